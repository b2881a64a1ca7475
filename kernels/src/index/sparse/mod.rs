//! [`SparseIndex`]: sparse rows by id.
//!
//! Each segment holds [`rows`] with their inverted lists. A [`search`] asks every segment, and ranks their results
//! again exactly. The [`mod@file`] holds no lists, and is always loaded.

mod file;
mod rows;
mod search;
#[cfg(test)]
mod tests;

use self::rows::SparseSegmentRows;
use super::IndexError;
use super::segments::{LIMIT, Segments};
use crate::types::{KernelError, SparseBatch};

/// An [`Index`](super::Index) of sparse rows, with the same guarantees. A row is its columns and their values.
///
/// ```
/// use tensor_kernels::{Kernels, SparseBatch, SparseIndex, SparseMetric};
/// let rows = SparseBatch::view(1_000, &[0, 2, 3, 4], &[5, 999, 7, 999], &[3.0, 4.0, 1.0, 2.0])?;
/// let mut index = SparseIndex::new(1_000)?;
/// index.add(&[10, 20, 30], &rows)?;
/// assert!(index.remove(10));
///
/// let hits = index.search(&Kernels::detect()?, &rows, SparseMetric::Cosine, Some(1), None)?.value;
/// assert_eq!((hits[0][0].id, hits[0][0].score), (30, 0.8));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// # Cost
/// Changes cost what they do in an `Index`. The first search that reads a segment builds its
/// [`SparseCorpus`](crate::SparseCorpus).
#[derive(Debug)]
pub struct SparseIndex {
    segments: Segments<SparseSegmentRows>,
    attachment: Vec<u8>,
}

impl SparseIndex {
    /// An empty index for rows of `dim` columns.
    ///
    /// # Errors
    /// `dim` is 0.
    pub fn new(dim: u32) -> Result<Self, IndexError> {
        Ok(Self { segments: Segments::new(dim as usize)?, attachment: Vec::new() })
    }

    /// As [`Index::attachment`](super::Index::attachment).
    #[doc(hidden)]
    #[must_use]
    pub fn attachment(&self) -> &[u8] {
        &self.attachment
    }

    /// Replaces the [`attachment`](Self::attachment).
    #[doc(hidden)]
    pub fn attach(&mut self, bytes: &[u8]) {
        self.attachment = bytes.to_vec();
    }

    /// Columns of each row.
    #[must_use]
    pub const fn dim(&self) -> u32 {
        self.segments.dim as u32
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

    /// The row with this id.
    #[must_use]
    pub fn get(&self, id: u64) -> Option<(&[u32], &[f32])> {
        self.segments.get(id)
    }

    /// Whether a row has this id.
    #[must_use]
    pub fn contains(&self, id: u64) -> bool {
        self.get(id).is_some()
    }

    /// Every id with its row, in unspecified order.
    pub fn iter(&self) -> impl Iterator<Item = (u64, (&[u32], &[f32]))> {
        self.segments.iter()
    }

    /// Adds row `i` of `rows` under `ids[i]`.
    ///
    /// # Errors
    /// An id is already in the index, or any error of [`upsert`](Self::upsert).
    pub fn add(&mut self, ids: &[u64], rows: &SparseBatch<'_>) -> Result<(), IndexError> {
        self.segments.require_new(ids)?;
        self.upsert(ids, rows)
    }

    /// Replaces the row of `ids[i]` by row `i` of `rows`.
    ///
    /// # Errors
    /// An id is not in the index, or any error of [`upsert`](Self::upsert).
    pub fn replace(&mut self, ids: &[u64], rows: &SparseBatch<'_>) -> Result<(), IndexError> {
        self.segments.require_known(ids)?;
        self.upsert(ids, rows)
    }

    /// Adds the rows whose ids are new and replaces the others.
    ///
    /// # Errors
    /// The numbers of ids and rows differ, the rows have another dimension, an id is given twice, or the index would
    /// exceed `u32::MAX` rows or values. The values of removed rows count until their segment is rewritten.
    pub fn upsert(&mut self, ids: &[u64], rows: &SparseBatch<'_>) -> Result<(), IndexError> {
        let stored: usize = self.segments.list.iter().map(|segment| segment.rows.nnz()).sum();
        let got = stored.saturating_add(rows.nnz());
        if got > LIMIT {
            return Err(KernelError::TooLarge { what: "stored values", got, limit: LIMIT }.into());
        }
        self.segments.upsert(ids, rows.dim() as usize, (0..rows.rows()).map(|row| rows.row(row)))
    }

    /// Removes the row with this id and returns whether there was one.
    pub fn remove(&mut self, id: u64) -> bool {
        self.segments.remove(id)
    }
}
