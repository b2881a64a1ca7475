//! [`Index`]: a mutable set of dense rows, keyed by id, with exact search and a file format.
//!
//! Rows are held in immutable segments, each more than twice as large as the next (the logarithmic method). A
//! removal only clears a bit; a segment is rewritten when fewer than half of its rows are live.

mod error;
mod file;
mod search;
mod segment;

pub use self::error::IndexError;
pub use self::search::Hit;
use self::segment::Segment;
use crate::types::{DenseView, KernelError};

/// Maximum number of rows, and of components in a row: the limits of a [`DenseView`].
const LIMIT: usize = u32::MAX as usize;

/// An exact nearest-neighbour index that owns its f32 rows, each under a `u64` id.
///
/// Results depend only on the ids and rows it holds, never on the order of earlier changes. A change either
/// succeeds completely or leaves the index as it was.
///
/// ```
/// use tensor_kernels::{DenseView, Index, Kernels, Metric, Wanted};
/// let kernels = Kernels::detect()?;
/// let mut index = Index::new(2)?;
/// index.add(&[10, 20, 30], DenseView::new(&[1.0, 0.0, 0.0, 1.0, 0.6, 0.8], 3, 2)?)?;
/// index.replace(&[10], DenseView::new(&[0.1, 1.0], 1, 2)?)?;
/// assert!(index.remove(20));
///
/// let query = DenseView::new(&[0.0, 2.0], 1, 2)?;
/// let hits = index.search(&kernels, query, Metric::Cosine, Wanted::Top(2))?.value;
/// assert_eq!(hits[0].iter().map(|hit| hit.id).collect::<Vec<_>>(), [10, 30]);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// # Cost
/// Adding n rows copies them once, and each is copied O(log [`len`](Self::len)) more times by later merges. One call
/// may therefore trigger a large merge, which needs memory for a second copy of the merged rows. A segment is packed
/// as a [`Corpus`](crate::Corpus) once, by the first search that reads it.
#[derive(Debug)]
pub struct Index {
    dim: usize,
    /// Largest first. An id is live in at most one of them.
    segments: Vec<Segment>,
}

impl Index {
    /// An empty index for rows of `dim` components.
    ///
    /// # Errors
    /// `dim` is 0 or above `u32::MAX`.
    pub fn new(dim: usize) -> Result<Self, IndexError> {
        match dim {
            0 => Err(KernelError::ZeroDimension.into()),
            1..=LIMIT => Ok(Self { dim, segments: Vec::new() }),
            _ => Err(KernelError::TooLarge { what: "dimension", got: dim, limit: LIMIT }.into()),
        }
    }

    /// Components of each row.
    #[must_use]
    pub const fn dim(&self) -> usize {
        self.dim
    }

    /// Number of rows.
    #[must_use]
    pub fn len(&self) -> usize {
        self.segments.iter().map(Segment::live_rows).sum()
    }

    /// Whether the index has no rows.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The row with this id.
    #[must_use]
    pub fn get(&self, id: u64) -> Option<&[f32]> {
        self.segments.iter().find_map(|segment| segment.find(id).map(|row| segment.view().row(row)))
    }

    /// Whether a row has this id.
    #[must_use]
    pub fn contains(&self, id: u64) -> bool {
        self.get(id).is_some()
    }

    /// Every id with its row, in unspecified order.
    pub fn iter(&self) -> impl Iterator<Item = (u64, &[f32])> {
        self.segments.iter().flat_map(Segment::entries)
    }

    /// Adds row `i` of `rows` under `ids[i]`.
    ///
    /// # Errors
    /// An id is already in the index, or any error of [`upsert`](Self::upsert).
    pub fn add(&mut self, ids: &[u64], rows: DenseView<'_>) -> Result<(), IndexError> {
        match ids.iter().find(|&&id| self.contains(id)) {
            Some(&id) => Err(IndexError::IdExists { id }),
            None => self.upsert(ids, rows),
        }
    }

    /// Replaces the row of `ids[i]` by row `i` of `rows`.
    ///
    /// # Errors
    /// An id is not in the index, or any error of [`upsert`](Self::upsert).
    pub fn replace(&mut self, ids: &[u64], rows: DenseView<'_>) -> Result<(), IndexError> {
        match ids.iter().find(|&&id| !self.contains(id)) {
            Some(&id) => Err(IndexError::NoSuchId { id }),
            None => self.upsert(ids, rows),
        }
    }

    /// Adds the rows whose ids are new and replaces the others.
    ///
    /// # Errors
    /// The numbers of ids and rows differ, the rows have another dimension, an id is given twice, or the index would
    /// exceed `u32::MAX` rows.
    pub fn upsert(&mut self, ids: &[u64], rows: DenseView<'_>) -> Result<(), IndexError> {
        if ids.len() != rows.rows() {
            let (got, expected) = (ids.len(), rows.rows());
            return Err(KernelError::LengthMismatch { what: "ids", got, expected }.into());
        }
        if ids.is_empty() {
            return Ok(());
        }
        self.check_dim(rows.dim())?;
        let mut entries: Vec<(u64, &[f32])> = ids.iter().copied().zip(rows.iter()).collect();
        entries.sort_unstable_by_key(|entry| entry.0);
        if let Some(pair) = entries.windows(2).find(|pair| pair[0].0 == pair[1].0) {
            return Err(IndexError::RepeatedId { id: pair[0].0 });
        }
        let total = self.len().saturating_add(ids.iter().filter(|&&id| !self.contains(id)).count());
        if total > LIMIT {
            return Err(KernelError::TooLarge { what: "rows", got: total, limit: LIMIT }.into());
        }
        for &id in ids {
            self.mark_removed(id);
        }
        self.merge(&entries);
        Ok(())
    }

    /// Removes the row with this id and returns whether there was one.
    pub fn remove(&mut self, id: u64) -> bool {
        let removed = self.mark_removed(id);
        self.merge(&[]);
        removed
    }

    fn check_dim(&self, got: usize) -> Result<(), KernelError> {
        if got == self.dim { Ok(()) } else { Err(KernelError::DimensionMismatch { got, expected: self.dim }) }
    }

    fn mark_removed(&mut self, id: u64) -> bool {
        self.segments.iter_mut().any(|segment| segment.remove(id))
    }

    /// Writes one new segment from `added` and the trailing segments that would break an invariant.
    ///
    /// The segments after a mostly removed one are together smaller than it, so its removals pay for rewriting them.
    fn merge(&mut self, added: &[(u64, &[f32])]) {
        let mostly_removed = |segment: &Segment| segment.live_rows() < segment.stored_rows().div_ceil(2);
        let mut first = self.segments.iter().position(mostly_removed).unwrap_or(self.segments.len());
        let mut rows = added.len() + self.segments[first..].iter().map(Segment::live_rows).sum::<usize>();
        while first > 0 && self.segments[first - 1].stored_rows().div_ceil(2) <= rows {
            first -= 1;
            rows += self.segments[first].live_rows();
        }
        let kept = self.segments[first..].iter().flat_map(Segment::entries);
        let merged = (rows > 0).then(|| Segment::copy(self.dim, kept.chain(added.iter().copied()).collect()));
        self.segments.truncate(first);
        self.segments.extend(merged);
    }
}
