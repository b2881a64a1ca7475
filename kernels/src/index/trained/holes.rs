//! Notices that a query lies in a *hole*: a dense region whose rows have been removed from the lists.
//!
//! Its neighbours then lie all around the hole, in more lists than the calibration saw. The *reach* of a query shows
//! that: the squared distance of its k-th row, over that of the last centroid that it is meant to probe. The usual reach
//! is measured on a sample of today's rows, so it depends on nothing but the rows and the lists.

use super::lists::IvfLists;
use super::training::DEFAULT_SEED;
use crate::api::Kernels;
use crate::coding::canonical::sum_of_squares;
use crate::index::{Hit, Index};
use crate::types::helpers::seed::mix;
use crate::types::{DenseView, KernelError, Metric, Query, StoredRow};

const SAMPLE_ROWS: usize = 64;
/// So many rows of the sample reach further than is usual.
const UNUSUAL_ROWS: usize = 2;
/// The most settings whose usual reach is kept.
const MAX_SETTINGS: usize = 8;
/// A sampled row's squared radius is widened by this factor and this term, which cover the rounding of its scores.
const RADIUS_FACTOR: f64 = 1.001;
const RADIUS_TERM: f64 = 1e-6;

/// The neighbours that are wanted, and the lists that are probed for them.
type Setting = (usize, usize);

/// The usual reaches, which are kept until a change may alter one.
#[derive(Debug, Default)]
pub(super) struct UsualReach {
    known: Vec<(Setting, f64)>,
    /// The sampled rows, end to end. They are those whose hash is at most `last_hash`.
    sample: Vec<f32>,
    last_hash: u64,
    /// For each of them, the squared distance beyond which no row has counted.
    radii: Vec<f64>,
}

impl IvfLists {
    /// The reach of a query that has found this k-th row in these lists, of which it is meant to probe so many.
    pub(super) fn reach(&self, query: &[f32], kth: &Hit, lists: &[u32], probed: usize) -> f64 {
        let book = &self.centroids.book;
        let factor = unit_factor(book.metric(), query);
        let distance = |&list: &u32| squared_distance((query, factor), (book.view().row(list as usize), 1.0));

        let mut distances = Vec::from_iter(lists.iter().map(distance));
        let last = probed.min(lists.len()) - 1;
        squared_score(book.metric(), kth) / *distances.select_nth_unstable_by(last, f64::total_cmp).1
    }

    pub(in crate::index) fn knows_usual_reach(&mut self) -> bool {
        self.usual_reach.get_mut().is_ok_and(|usual| !usual.known.is_empty())
    }

    /// Forgets the usual reaches if they may depend on a row that changes. It has these values before and afterwards.
    pub(in crate::index) fn note_change<'a>(
        &mut self,
        id: u64,
        values: impl IntoIterator<Item = StoredRow<'a>>,
    ) {
        let metric = self.centroids.book.metric();
        let dim = self.centroids.book.dim();
        let Some(usual) = self.usual_reach.get_mut().ok().filter(|usual| !usual.known.is_empty()) else {
            return;
        };

        let is_near_sample = |row: StoredRow<'_>| {
            let row = row.values();
            let row = (&*row, unit_factor(metric, &row));
            usual.sample.chunks(dim).zip(&usual.radii).any(|(sampled, &radius)| {
                squared_distance((sampled, unit_factor(metric, sampled)), row) <= radius
            })
        };
        if sample_hash(id) <= usual.last_hash || values.into_iter().any(is_near_sample) {
            *usual = UsualReach::default();
        }
    }
}

impl Index {
    /// The reach that few rows exceed, when they look for `k` others in so many lists.
    pub(super) fn usual_reach(
        &self,
        kernels: &Kernels,
        ivf: &IvfLists,
        setting: Setting,
    ) -> Result<f64, KernelError> {
        // A forked process may have inherited the lock, so nobody waits for it.
        if let Ok(usual) = ivf.usual_reach.try_lock()
            && let Some(&(_, reach)) = usual.known.iter().find(|&&(known, _)| known == setting)
        {
            return Ok(reach);
        }

        let (reach, mut measured) = self.measure_reach(kernels, ivf, setting)?;
        if let Ok(mut usual) = ivf.usual_reach.try_lock() {
            if usual.known.len() < MAX_SETTINGS {
                measured.known.append(&mut usual.known);
                for (radius, &earlier) in measured.radii.iter_mut().zip(&usual.radii) {
                    *radius = radius.max(earlier);
                }
            }
            *usual = measured;
        }
        Ok(reach)
    }

    /// The rows with these ids, end to end.
    pub(super) fn sampled_rows(&self, ids: &[u64]) -> Vec<f32> {
        let mut sample = Vec::new();
        for &id in ids {
            self.append_row(id, &mut sample);
        }
        // A damaged row is reported by the caller, and may not be finite.
        sample.iter_mut().filter(|x| !x.is_finite()).for_each(|x| *x = 0.0);
        sample
    }

    fn measure_reach(
        &self,
        kernels: &Kernels,
        ivf: &IvfLists,
        (k, probed): Setting,
    ) -> Result<(f64, UsualReach), KernelError> {
        let metric = ivf.centroids.book.metric();
        let ids = self.draw(DEFAULT_SEED, SAMPLE_ROWS);
        let sample = self.sampled_rows(&ids);

        // Each row finds itself too.
        let query = Query::new(metric).top(k + 1);
        let vectors = DenseView::from_checked(&sample, ids.len(), self.dim());
        let ones = vec![1; ivf.len()];
        let live = self.segments.masks(None);
        let (run, probes) =
            self.probe_lists(kernels, vectors, &query, &live, ivf, &|nearest| nearest(&ones, probed))?;

        let mut reaches = Vec::new();
        let mut radii = Vec::new();
        for ((row, hits), probe) in vectors.iter().zip(&run.value.nearest).zip(&probes) {
            let kth = hits.get(k);
            reaches.extend(
                kth.map(|kth| ivf.reach(row, kth, &probe.lists, probed)).filter(|reach| !reach.is_nan()),
            );
            radii.push(
                kth.map_or(f64::INFINITY, |kth| RADIUS_FACTOR * squared_score(metric, kth) + RADIUS_TERM),
            );
        }
        reaches.sort_by(f64::total_cmp);
        let reach = reaches.into_iter().nth_back(UNUSUAL_ROWS).unwrap_or(f64::INFINITY);

        let last_hash = ids.get(SAMPLE_ROWS - 1).map_or(u64::MAX, |&id| sample_hash(id));
        Ok((reach, UsualReach { known: vec![((k, probed), reach)], sample, last_hash, radii }))
    }
}

/// The order of [`Index::draw`].
const fn sample_hash(id: u64) -> u64 {
    mix(id ^ mix(DEFAULT_SEED))
}

/// For the cosine, distances are those between vectors of length 1.
fn squared_score(metric: Metric, hit: &Hit) -> f64 {
    if metric == Metric::Cosine { 2.0 - 2.0 * hit.score } else { hit.score * hit.score }
}

/// The factor that gives a vector the length 1 if the metric needs that, and otherwise 1.
fn unit_factor(metric: Metric, vector: &[f32]) -> f64 {
    if metric != Metric::Cosine {
        return 1.0;
    }
    let square = sum_of_squares(vector, vector, |x, _| f64::from(x));
    if square > 0.0 { square.sqrt().recip() } else { 1.0 }
}

/// Of two vectors, each times its factor.
fn squared_distance((a, a_factor): (&[f32], f64), (b, b_factor): (&[f32], f64)) -> f64 {
    sum_of_squares(a, b, |x, y| f64::from(x) * a_factor - f64::from(y) * b_factor)
}
