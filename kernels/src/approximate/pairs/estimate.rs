//! Estimates the recall of pairs: the mean, over the points that have partners, of the share of those that was found.
//!
//! It is the lower of two figures. One is measured on a sample with exact answers, which sees nothing if pairs are rare.
//! The other assumes that the *gains* of further partitions would fall geometrically, as the last one did.

use crate::approximate::job::Job;
use crate::approximate::points::Points;
use crate::types::{KernelError, ScoredPair, SearchSpec, Threshold};

const SAMPLE_POINTS: usize = 256;
/// If more than one pair in so many is within the threshold, scoring them costs more than the exact join's filter.
const MIN_PAIRS_PER_PARTNER: usize = 100;
/// That rule spares points with no more partners than this.
const FEW_PARTNERS: usize = 256;
/// The pairs that are left get ever harder to find, so gains fall more slowly than they did, by about this factor.
const SLOWDOWN: f64 = 1.2;
/// The limits of the assumed ratio of a gain to the one before.
const MIN_RATIO: f64 = 0.5;
const MAX_RATIO: f64 = 0.95;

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

        // The cap bounds the memory of a loose threshold.
        let many = (right.rows() / MIN_PAIRS_PER_PARTNER).max(FEW_PARTNERS);
        let only = points.right_mask();
        let spec = SearchSpec {
            only: only.as_ref(),
            ..SearchSpec::new(points.metric, Some(4 * many), Some(threshold))
        };
        let truth = job.search_exactly(right, left, rows.iter().copied(), spec)?;

        let own = usize::from(!points.has_two_tables());
        let known = rows
            .iter()
            .zip(truth)
            .map(|(&row, within)| Known { row, partners: within.len().saturating_sub(own) });
        let sample = Vec::from_iter(known.filter(|known| known.partners > 0));
        if sample.iter().map(|known| known.partners).sum::<usize>() > many * rows.len() {
            return Ok(None);
        }

        let partners = vec![Partners::default(); first_right(points) + right.rows()];
        Ok(Some(Self { points, sample, partners, last_gain: f64::MIN_POSITIVE, imagined_gain: 1.0 }))
    }

    /// The recall after a partition that has added these pairs.
    pub(super) fn update<'p>(&mut self, new: impl Iterator<Item = &'p ScoredPair>) -> f64 {
        for pair in new {
            self.partners[pair.left as usize].new += 1;
            self.partners[first_right(self.points) + pair.right as usize].new += 1;
        }

        let gain = self.take_gain();
        let ratio = (SLOWDOWN * gain / self.last_gain).clamp(MIN_RATIO, MAX_RATIO);
        self.last_gain = gain;
        let later_gains = gain * ratio / (1.0 - ratio);
        1.0 - later_gains.max(self.missed_in_sample())
    }

    /// The mean share of a row's partners that is new.
    fn take_gain(&mut self) -> f64 {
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
        sum / rows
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
