//! k-means on sparse rows, with the seeds, assignments and means of their dense form.
//!
//! Centroids stay sparse until a run ends, so no round touches k × dimension values.
//!
//! | module | job |
//! |---|---|
//! | [`vector`], [`centroid`] | sparse vectors, and their distances in the reference's order |
//! | [`index`] | an inverted index, which multiplies one vector with many |
//! | [`seeding`], [`shard`] | k-means++ through an index of the rows |
//! | [`assign`], [`exact`] | the nearest centroid through an index of the centroids: in f32, in f64, then exactly |
//! | [`means`], [`rounds`] | Lloyd's rounds, on the clusters that have changed |
//! | [`distances`] | the distances that are reported |
//! | [`predict`] | labels and distances for trained centroids |
//!
//! Each filter states its error bound in its module. In all of them, u = 2⁻²⁴ is the unit roundoff of f32.

mod assign;
mod centroid;
mod distances;
mod exact;
mod index;
mod means;
mod predict;
mod rounds;
mod seeding;
mod shard;
#[cfg(test)]
mod tests;
mod vector;

use std::borrow::Cow;
use std::sync::OnceLock;

use rayon::prelude::*;

use self::assign::{Assigner, Nearest};
use self::centroid::SparseCentroid;
pub(crate) use self::predict::SparsePredictor;
use self::rounds::SparseRounds;
use self::vector::Vector;
use super::{Clusters, Points, Rounds, Seeds};
use crate::platform::cpu_level::CpuLevel;
use crate::platform::isa::Level;
use crate::platform::prefetch::prefetch;
use crate::types::{Cancellation, Metric, SparseBatch};

const WORD_BITS: usize = u64::BITS as usize;
/// The entries that are worth a task of their own.
const TASK_ENTRIES: usize = 4096;
/// How many rows ahead a loop over scattered rows prefetches.
const PREFETCH_ROWS: usize = 6;
/// What seeding or the rounds hold for each row.
const WORKING_BYTES_PER_ROW: usize = 24;
/// The same for each non-zero of the centroids: their copies and indexes.
const WORKING_BYTES_PER_CENTROID_ENTRY: usize = 32;

/// The rows of one training run: as given for `L2`, normalised for `Cosine`.
pub(crate) struct SparsePoints<'a> {
    level: Option<Level>,
    rows: Vec<RowHeader>,
    columns: &'a [u32],
    values: Cow<'a, [f32]>,
    norms: OnceLock<Vec<f32>>,
    /// The number of entries in `rows`.
    entries: usize,
    dim: usize,
    metric: Metric,
    weights: Option<&'a [f32]>,
    cancellation: &'a Cancellation,
}

/// Where a row's entries are. A batch has fewer than 2³² of them.
struct RowHeader {
    columns_start: u32,
    values_start: u32,
    len: u32,
}

impl<'a> SparsePoints<'a> {
    /// The rows `kept` of `batch`, with a weight for each.
    pub(crate) fn new(
        level: CpuLevel,
        batch: &'a SparseBatch<'_>,
        kept: &[usize],
        metric: Metric,
        weights: Option<&'a [f32]>,
        cancellation: &'a Cancellation,
    ) -> Self {
        let is_cosine = metric == Metric::Cosine;
        let starts = batch.indptr();
        let entries = kept.iter().map(|&row| starts[row + 1] - starts[row]).sum();

        let mut rows = Vec::with_capacity(kept.len());
        let mut normalized = Vec::with_capacity(if is_cosine { entries } else { 0 });
        for &row in kept {
            let (_, values) = batch.row(row);
            let start = starts[row] as u32;
            let len = values.len() as u32;
            let mut header = RowHeader { columns_start: start, values_start: start, len };
            if is_cosine {
                header.values_start = normalized.len() as u32;
                let norm = vector::squared_norm(values.iter().copied()).sqrt();
                normalized.extend(values.iter().map(|&x| (f64::from(x) / norm) as f32));
            }
            rows.push(header);
        }

        Self {
            level: Level::open(level),
            rows,
            columns: batch.indices(),
            values: if is_cosine { normalized.into() } else { batch.values().into() },
            norms: OnceLock::new(),
            entries,
            dim: batch.dim() as usize,
            metric,
            weights,
            cancellation,
        }
    }

    #[inline(always)]
    fn row(&self, row: usize) -> Vector<'_> {
        let header = &self.rows[row];
        let len = header.len as usize;
        Vector {
            columns: &self.columns[header.columns_start as usize..][..len],
            values: &self.values[header.values_start as usize..][..len],
        }
    }

    /// The row `list[at]`, for a loop over the list. It prefetches the rows that follow.
    #[inline(always)]
    fn listed_row(&self, list: &[u32], at: usize) -> Vector<'_> {
        if let Some(&far) = list.get(at + 2 * PREFETCH_ROWS) {
            prefetch(&self.rows[far as usize], 0);
            let near = self.row(list[at + PREFETCH_ROWS] as usize);
            prefetch(near.columns, 0);
            prefetch(near.values, 0);
        }
        self.row(list[at] as usize)
    }

    /// ‖x‖ of each row, for error bounds.
    fn norms(&self) -> &[f32] {
        self.norms.get_or_init(|| {
            let rows = (0..self.rows()).into_par_iter().with_min_len(self.task_rows());
            rows.map(|row| vector::squared_norm(self.row(row).values.iter().copied()).sqrt() as f32).collect()
        })
    }

    /// How many rows have about [`TASK_ENTRIES`].
    fn task_rows(&self) -> usize {
        let mean_len = self.entries / self.rows().max(1);
        TASK_ENTRIES.div_ceil(mean_len + 1)
    }
}

/// The threads to share work on this many entries.
fn threads_for(entries: usize) -> usize {
    (entries / TASK_ENTRIES).clamp(1, rayon::current_num_threads())
}

/// Appends the positions of the set bits, counted from `first`.
#[inline(always)]
fn push_set_bits(mut bits: u64, first: usize, positions: &mut Vec<u32>) {
    while bits != 0 {
        positions.push(first as u32 + bits.trailing_zeros());
        bits &= bits - 1;
    }
}

impl Points for SparsePoints<'_> {
    type Value = SparseCentroid;
    type Deviation = f64;

    fn rows(&self) -> usize {
        self.rows.len()
    }

    fn gather(&self, rows: &[usize]) -> Vec<SparseCentroid> {
        let rows = rows.iter().map(|&row| self.row(row));
        rows.map(|row| SparseCentroid::new(row.columns.to_vec(), row.values.to_vec())).collect()
    }

    fn cancellation(&self) -> Cancellation {
        self.cancellation.clone()
    }

    /// The index of the rows is not counted: seeding keeps it only if there is memory for it.
    fn working_bytes(&self, k: usize) -> usize {
        let centroid_entries = self.entries.min(k.saturating_mul(self.dim));
        self.rows() * WORKING_BYTES_PER_ROW + centroid_entries * WORKING_BYTES_PER_CENTROID_ENTRY
    }

    fn seeds(&self, k: usize, seed: u64) -> Seeds {
        seeding::seed_rows(self, k, seed, seeding::Plan::new(self, k)).into()
    }

    fn rounds(&self, k: usize) -> Box<dyn Rounds<SparseCentroid> + '_> {
        Box::new(SparseRounds::new(self, k))
    }

    fn assign(&self, centroids: &[SparseCentroid]) -> Vec<u32> {
        let mut nearest = vec![Nearest::UNKNOWN; self.rows()];
        Assigner::new(self, centroids, None).assign(&mut nearest);
        nearest.iter().map(|nearest| nearest.id).collect()
    }

    fn update(&self, clusters: &Clusters, changed: &[bool], centroids: &mut [SparseCentroid]) {
        means::update(self, clusters, changed, centroids);
    }

    fn deviations(&self, centroids: &[SparseCentroid], assignments: &[u32]) -> Vec<f64> {
        distances::deviations(self, centroids, assignments)
    }
}
