//! [`BitIndex`]: rows of packed bits by id.
//!
//! Each segment holds [`rows`] with their bit planes. The [`mod@file`] holds no planes, and is always loaded.

mod file;
mod rows;
#[cfg(test)]
mod tests;

use std::time::Instant;

use self::rows::BitSegmentRows;
use super::segments::{Segments, take_share};
use super::{Hit, IndexError};
use crate::api::Kernels;
use crate::exact::SetThreshold;
use crate::run::Run;
use crate::sparse::sets::SetGoal;
use crate::types::{BitMetric, BitView, Filter, KernelError, Threshold};

/// An [`Index`](super::Index) of packed bits, with the same guarantees: fingerprints, hashes or binary embeddings.
///
/// ```
/// use tensor_kernels::{BitIndex, BitMetric, BitView, Kernels};
/// let mut index = BitIndex::new(1)?;
/// index.add(&[10, 20, 30], BitView::new(&[0b1111, 0b0110, 0b0001], 3, 1)?)?;
///
/// let query = BitView::new(&[0b0010], 1, 1)?;
/// let hits = index.search(&Kernels::detect()?, query, BitMetric::Jaccard, Some(1), None, None)?.value;
/// assert_eq!((hits[0][0].id, hits[0][0].score), (20, 0.5));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// # Cost
/// Changes cost what they do in an `Index`. The first search that reads a segment transposes it into bit planes, which
/// take as much memory again. A query then reads only the planes of its own set bits.
#[derive(Debug)]
pub struct BitIndex {
    segments: Segments<BitSegmentRows>,
}

impl BitIndex {
    /// An empty index for rows of `width` bytes.
    ///
    /// # Errors
    /// `width` is 0 or above 2²².
    pub fn new(width: usize) -> Result<Self, IndexError> {
        BitView::new(&[], 0, width)?;
        Ok(Self { segments: Segments::new(width)? })
    }

    /// Bytes of each row.
    #[must_use]
    pub const fn width(&self) -> usize {
        self.segments.dim
    }

    /// Number of rows.
    #[must_use]
    pub fn len(&self) -> usize {
        self.segments.len()
    }

    /// Whether the index has no rows.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Bytes that searches have added to the rows.
    #[must_use]
    pub fn prepared_bytes(&self) -> usize {
        self.segments.list.iter().map(|segment| segment.rows.plane_bytes()).sum()
    }

    /// The row with this id.
    #[must_use]
    pub fn get(&self, id: u64) -> Option<&[u8]> {
        self.segments.get(id)
    }

    /// Whether a row has this id.
    #[must_use]
    pub fn contains(&self, id: u64) -> bool {
        self.get(id).is_some()
    }

    /// Every id with its row, in unspecified order.
    pub fn iter(&self) -> impl Iterator<Item = (u64, &[u8])> {
        self.segments.iter()
    }

    /// Adds row `i` of `rows` under `ids[i]`.
    ///
    /// # Errors
    /// An id is already in the index, or any error of [`upsert`](Self::upsert).
    pub fn add(&mut self, ids: &[u64], rows: BitView<'_>) -> Result<(), IndexError> {
        self.segments.require_new(ids)?;
        self.upsert(ids, rows)
    }

    /// Replaces the row of `ids[i]` by row `i` of `rows`.
    ///
    /// # Errors
    /// An id is not in the index, or any error of [`upsert`](Self::upsert).
    pub fn replace(&mut self, ids: &[u64], rows: BitView<'_>) -> Result<(), IndexError> {
        self.segments.require_known(ids)?;
        self.upsert(ids, rows)
    }

    /// Adds the rows whose ids are new and replaces the others.
    ///
    /// # Errors
    /// The numbers of ids and rows differ, the rows have another width, an id is given twice, or the index would exceed
    /// `u32::MAX` rows.
    pub fn upsert(&mut self, ids: &[u64], rows: BitView<'_>) -> Result<(), IndexError> {
        self.segments.upsert(ids, rows.width(), (0..rows.rows()).map(|row| rows.row(row)))
    }

    /// Removes the row with this id and returns whether there was one.
    pub fn remove(&mut self, id: u64) -> bool {
        self.segments.remove(id)
    }

    /// For each query the `k` nearest rows that pass the filter and meet the threshold: nearest first, ties by the lower
    /// id. Each limit may be absent.
    ///
    /// The result is that of [`Kernels::search_bits`] on those rows, sorted by id.
    ///
    /// # Errors
    /// The queries have another width than the index; [`KernelError::Cancelled`].
    pub fn search(
        &self,
        kernels: &Kernels,
        queries: BitView<'_>,
        metric: BitMetric,
        k: Option<usize>,
        threshold: Option<Threshold>,
        filter: Option<Filter<'_>>,
    ) -> Result<Run<Vec<Vec<Hit>>>, KernelError> {
        let start = Instant::now();
        if queries.rows() > 0 {
            self.segments.check_dim(queries.width())?;
        }
        let k = k.unwrap_or(usize::MAX);
        let threshold = SetThreshold::new(metric, threshold);

        let mut nearest = vec![Vec::new(); queries.rows()];
        let mut rows_left = self.segments.stored_rows();
        for (segment, mask) in self.segments.list.iter().zip(self.segments.masks(filter)) {
            let kernels = kernels.part(take_share(segment.stored_rows(), &mut rows_left));
            let goal = SetGoal { k, threshold, only: mask.as_deref(), triangle: false };
            for (hits, found) in nearest.iter_mut().zip(segment.rows.search(&kernels, queries, goal)?) {
                hits.extend(segment.hits(found));
                // Scores of bits are in exact order. The stable sort merges the two runs.
                hits.sort_by(|a: &Hit, b| metric.nearer_first(a.score, b.score).then(a.id.cmp(&b.id)));
                hits.truncate(k);
            }
        }
        kernels.complete_progress();
        Ok(kernels.ran(nearest, start))
    }
}
