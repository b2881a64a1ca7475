//! Estimates the recall of pairs: the mean, over the points that have partners, of the share of those that was found.
//!
//! It is the lower of two figures. One is measured on a sample with exact answers, which sees nothing if pairs are rare.
//! The other assumes that the *gains* of further partitions would fall geometrically, as the last one did.

use crate::approximate::job::Job;
use crate::approximate::points::Points;
use crate::types::{KernelError, ScoredPair, SearchSpec, Threshold};

const SAMPLE_POINTS: usize = 256;
/// The sample counts no more partners of a point, which bounds its time and memory.
const MAX_COUNTED_PARTNERS: usize = 2_048;
/// A smaller table counts proportionally more, since a crowd is then a greater share of its work.
const LARGE_TABLE: usize = 1 << 18;
/// With more partners than this for each point, scoring takes long in any case, and the exact join need not hold them.
const MANY_PARTNERS: usize = 512;
/// The pairs that are left get ever harder to find, so gains fall more slowly than they did, by about this factor.
const SLOWDOWN: f64 = 1.2;
/// The limits of the assumed ratio of a gain to the one before.
const MIN_RATIO: f64 = 0.5;
const MAX_RATIO: f64 = 0.95;
/// The ratio of two gains of fewer rows than this is mostly chance, and is drawn toward the lower limit.
const SMOOTHING: f64 = 8.0;

/// What a partition has added.
struct Gain {
    /// For each row that has partners, the share of them that is new.
    sum: f64,
    rows: f64,
}

/// The partners of a row that have been found.
#[derive(Clone, Copy, Default)]
struct Partners {
    all: u32,
    new: u32,
}

/// A left row of the sample that has partners.
struct Known {
    row: usize,
    partners: usize,
}

pub(super) struct Estimate<'a> {
    points: &'a Points<'a>,
    sample: Vec<Known>,
    /// For the left rows, and then for those of a second table.
    partners: Vec<Partners>,
    last_gain: f64,
    /// The gain for a pair that each partition finds with even odds. One such pair is imagined, so that a table with
    /// hardly any is not finished by a lucky partition.
    imagined_gain: f64,
}

impl<'a> Estimate<'a> {
    /// `None` if the sample has so many partners that the exact join is faster.
    pub(super) fn new(
        job: &Job<'_>,
        points: &'a Points<'a>,
        threshold: Threshold,
    ) -> Result<Option<Self>, KernelError> {
        let left = points.left.rows;
        let right = points.right().rows;
        let ids = job.seed().part(usize::MAX).sample(points.left_len, SAMPLE_POINTS);
        let rows = Vec::from_iter(ids.map(|id| points.row(id as u32) as usize));

        let most = MAX_COUNTED_PARTNERS * LARGE_TABLE.div_ceil(right.rows());
        let only = points.right_mask();
        let spec =
            SearchSpec { only: only.as_ref(), ..SearchSpec::new(points.metric, Some(most), Some(threshold)) };
        let truth = job.search_exactly(right, left, rows.iter().copied(), spec)?;

        let own = usize::from(!points.has_two_tables());
        let known = rows
            .iter()
            .zip(truth)
            .map(|(&row, within)| Known { row, partners: within.len().saturating_sub(own) });
        let sample = Vec::from_iter(known.filter(|known| known.partners > 0));
        let counted: usize = sample.iter().map(|known| known.partners).sum();
        if counted * points.left_len / rows.len() > MANY_PARTNERS * points.len() {
            return Ok(None);
        }

        let partners = vec![Partners::default(); first_right(points) + right.rows()];
        Ok(Some(Self { points, sample, partners, last_gain: 0.0, imagined_gain: 1.0 }))
    }

    /// The recall after a partition that has added these pairs.
    pub(super) fn update<'p>(&mut self, new: impl Iterator<Item = &'p ScoredPair>) -> f64 {
        for pair in new {
            self.partners[pair.left as usize].new += 1;
            self.partners[first_right(self.points) + pair.right as usize].new += 1;
        }

        let Gain { sum, rows } = self.take_gain();
        let ratio = (SLOWDOWN * sum + MIN_RATIO * SMOOTHING) / (self.last_gain + SMOOTHING);
        let ratio = ratio.clamp(MIN_RATIO, MAX_RATIO);
        self.last_gain = sum;
        let later_gains = sum / rows * ratio / (1.0 - ratio);
        1.0 - later_gains.max(self.missed_in_sample())
    }

    fn take_gain(&mut self) -> Gain {
        self.imagined_gain /= 2.0;
        let mut rows = 2.0;
        let mut sum = rows * self.imagined_gain;
        for partners in &mut self.partners {
            let new = std::mem::take(&mut partners.new);
            partners.all += new;
            if partners.all > 0 {
                rows += 1.0;
                sum += f64::from(new) / f64::from(partners.all);
            }
        }
        Gain { sum, rows }
    }

    fn missed_in_sample(&self) -> f64 {
        let missed =
            |known: &Known| (1.0 - f64::from(self.partners[known.row].all) / known.partners as f64).max(0.0);
        self.sample.iter().map(missed).sum::<f64>() / self.sample.len().max(1) as f64
    }
}

/// Where the counts of the right rows start.
const fn first_right(points: &Points<'_>) -> usize {
    if points.has_two_tables() { points.left.rows.rows() } else { 0 }
}
