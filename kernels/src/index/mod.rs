//! [`Index`], [`SparseIndex`] and [`BitIndex`]: mutable sets of rows, keyed by id, with exact search and a file format.
//! A dense index can also be trained for approximate search, and [`MappedIndex`] searches its files in place.
//! A [`TypedIndex`] is a dense index whose rows may be narrower than f32.
//!
//! # Rows
//! An index holds its rows in immutable [`segments`], which it merges as it grows. A [`segment`] has
//! [dense](dense_rows) rows, [`sparse`] rows or [`bits`] in ascending order of id.
//!
//! # Exact search
//! 1. [`search`] turns the filter into a mask for each segment, and searches the largest segment first. The method
//!    is chosen for each segment by [`crate::planner`].
//! 2. [`merge`] joins the results. Where rounded scores cannot order rows of different segments, it ranks them again
//!    with the [reference](crate::dense::reference), so the answer does not depend on how the rows are divided.
//!
//! # Approximate search and files
//! [`trained`] builds, searches and refreshes IVF lists or a graph. [`files`] saves and opens an index. Of a [`mapped`]
//! one, [`lazy_checks`] verifies the rows that searches reach.

mod bits;
mod dense_rows;
mod error;
mod files;
mod lazy_checks;
mod mapped;
mod merge;
mod search;
mod segment;
mod segments;
mod sparse;
#[cfg(test)]
mod tests;
mod trained;
mod typed;

pub use self::bits::BitIndex;
use self::dense_rows::DenseSegmentRows;
pub use self::error::IndexError;
use self::files::open_file::MappedFiles;
pub use self::files::replacing::is_index;
pub use self::files::saving::DerivedFile;
pub use self::mapped::MappedIndex;
pub use self::search::Hit;
use self::segment::Segment;
use self::segments::Segments;
pub use self::sparse::SparseIndex;
pub use self::trained::approximate::Approximate;
use self::trained::snapshot::ChangeCounts;
pub use self::trained::snapshot::{IndexSnapshot, NewTraining};
pub use self::trained::training::{TrainMethod, TrainOptions, Training};
pub use self::typed::TypedIndex;
use crate::graph::Graph;
use crate::types::{
    Bytes, DenseView, KernelError, MappedRows, NarrowRows, RowType, SearchRows, StoredRow, StoredRows,
};

/// An exact nearest-neighbour index that owns its f32 rows, each under a `u64` id.
///
/// Exact results depend only on the ids and rows it holds, never on the order of earlier changes. A change either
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
/// as a [`Corpus`](crate::Corpus) once, by the first search that reads it, and [prepared](Self::prepare) once that
/// pays.
#[derive(Debug)]
pub struct Index {
    segments: Segments<DenseSegmentRows>,
    /// Always f32, except inside a [`TypedIndex`] or a [`MappedIndex`], and after a hidden constructor.
    row_type: RowType,
    training: Option<Training>,
    attachment: Option<Bytes>,
    changes: ChangeCounts,
    prepares_by_itself: bool,
    refreshes_by_itself: bool,
    files: MappedFiles,
}

impl Index {
    /// An empty index for rows of `dim` components.
    ///
    /// # Errors
    /// `dim` is 0 or above `u32::MAX`.
    pub fn new(dim: usize) -> Result<Self, IndexError> {
        Self::of_type(dim, RowType::Float32)
    }

    /// The index inside a [`TypedIndex`]. Unless its rows are f32, [`get`](Self::get) and [`iter`](Self::iter) lend none.
    #[doc(hidden)]
    pub fn of_type(dim: usize, row_type: RowType) -> Result<Self, IndexError> {
        Ok(Self {
            segments: Segments::new(dim)?,
            row_type,
            training: None,
            attachment: None,
            changes: ChangeCounts::default(),
            prepares_by_itself: true,
            refreshes_by_itself: true,
            files: MappedFiles::default(),
        })
    }

    /// An index that uses the rows of a file in place, row `i` under `ids[i]`. They may be larger than memory.
    ///
    /// # Errors
    /// The numbers of ids and rows differ, or the ids are not strictly ascending.
    pub fn from_mapped(ids: Vec<u64>, rows: MappedRows) -> Result<Self, IndexError> {
        Self::new(rows.view().dim())?.with_rows(ids, rows.into_bytes())
    }

    /// The same for rows of float16, int8 or uint8, as in [`of_type`](Self::of_type).
    #[doc(hidden)]
    pub fn from_narrow(ids: Vec<u64>, rows: NarrowRows) -> Result<Self, IndexError> {
        let row_type =
            RowType::of(rows.view()).ok_or(KernelError::NotCanonical { what: "the type of the rows" })?;
        Self::of_type(rows.view().dim(), row_type)?.with_rows(ids, rows.into_bytes())
    }

    fn with_rows(mut self, ids: Vec<u64>, bytes: Bytes) -> Result<Self, IndexError> {
        let rows = StoredRows::new(bytes, self.row_type, self.dim());
        let got = ids.len();
        let expected = rows.len();
        if got != expected {
            return Err(KernelError::LengthMismatch { what: "ids", got, expected }.into());
        }
        if let Some(pair) = ids.windows(2).find(|pair| pair[0] >= pair[1]) {
            return Err(IndexError::UnorderedId { id: pair[1] });
        }

        if !ids.is_empty() {
            self.segments.list.push(Segment::new(ids, DenseSegmentRows::mapped(rows)));
        }
        Ok(self)
    }

    /// Bytes of the caller's that are saved with the index, such as the names of its rows. Empty at first.
    #[must_use]
    pub fn attachment(&self) -> &[u8] {
        self.attachment.as_deref().unwrap_or_default()
    }

    /// Replaces the [`attachment`](Self::attachment).
    pub fn attach(&mut self, bytes: &[u8]) {
        self.attachment = Some(Bytes::copy(bytes));
    }

    /// Components of each row.
    #[must_use]
    pub const fn dim(&self) -> usize {
        self.segments.dim
    }

    #[doc(hidden)]
    #[must_use]
    pub const fn row_type(&self) -> RowType {
        self.row_type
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
    pub fn get(&self, id: u64) -> Option<&[f32]> {
        self.segments.get(id)?.as_f32()
    }

    /// Appends the row with this id in f32, whatever its type, and returns whether there is one.
    #[doc(hidden)]
    pub fn append_row(&self, id: u64, values: &mut Vec<f32>) -> bool {
        let mut segments = self.segments.list.iter();
        let found = segments.find_map(|segment| segment.find(id).map(|row| segment.rows.checked_row(row)));
        found.map(|row| row.append_to(values)).is_some()
    }

    /// Whether a row has this id.
    #[must_use]
    pub fn contains(&self, id: u64) -> bool {
        self.segments.get(id).is_some()
    }

    /// Every id with its row, in unspecified order.
    pub fn iter(&self) -> impl Iterator<Item = (u64, &[f32])> {
        self.segments.iter().filter_map(|(id, row)| Some((id, row.as_f32()?)))
    }

    /// Every id, in unspecified order.
    pub fn ids(&self) -> impl Iterator<Item = u64> {
        self.segments.list.iter().flat_map(Segment::live_ids)
    }

    /// Adds row `i` of `rows` under `ids[i]`.
    ///
    /// # Errors
    /// An id is already in the index, or any error of [`upsert`](Self::upsert).
    pub fn add(&mut self, ids: &[u64], rows: DenseView<'_>) -> Result<(), IndexError> {
        self.add_any(ids, rows.into())
    }

    /// [`add`](Self::add) for rows of any type.
    #[doc(hidden)]
    pub fn add_any(&mut self, ids: &[u64], rows: SearchRows<'_>) -> Result<(), IndexError> {
        self.segments.require_new(ids)?;
        self.upsert_any(ids, rows)
    }

    /// Replaces the row of `ids[i]` by row `i` of `rows`.
    ///
    /// # Errors
    /// An id is not in the index, or any error of [`upsert`](Self::upsert).
    pub fn replace(&mut self, ids: &[u64], rows: DenseView<'_>) -> Result<(), IndexError> {
        self.segments.require_known(ids)?;
        self.upsert(ids, rows)
    }

    /// Adds the rows whose ids are new and replaces the others.
    ///
    /// # Errors
    /// The numbers of ids and rows differ, the rows have another dimension, an id is given twice, or the index would
    /// exceed `u32::MAX` rows; [`KernelError::FileChanged`].
    pub fn upsert(&mut self, ids: &[u64], rows: DenseView<'_>) -> Result<(), IndexError> {
        self.upsert_any(ids, rows.into())
    }

    /// [`upsert`](Self::upsert) for rows of any type.
    #[doc(hidden)]
    pub fn upsert_any(&mut self, ids: &[u64], rows: SearchRows<'_>) -> Result<(), IndexError> {
        self.verify()?;
        let row_type = self.row_type;
        let converted;
        let mut rows = rows;
        if rows.rows() > 0 && RowType::of(rows) != Some(row_type) {
            converted = StoredRows::new(Bytes::Memory(row_type.convert(rows, 0)?), row_type, rows.dim());
            rows = converted.view();
        }
        let stored = || (0..rows.rows()).map(|row| StoredRow { bytes: rows.stored(row), row_type });

        let mut changes = ChangeCounts::default();
        for (&id, row) in ids.iter().zip(stored()) {
            let old = self.segments.get(id);
            let is_same = old == Some(row);
            changes.changed += usize::from(!is_same);
            changes.removed += usize::from(old.is_some() && !is_same);
            if !is_same && let Some(lists) = self.training.as_mut().and_then(Training::as_lists_mut) {
                lists.note_change(id, old.into_iter().chain([row]));
            }
        }

        self.segments.upsert(ids, rows.dim(), stored())?;
        self.count(changes);
        self.finish_merge()?;
        self.refresh_if_due();
        Ok(())
    }

    /// Removes the row with this id and returns whether there was one.
    pub fn remove(&mut self, id: u64) -> bool {
        if let Some(lists) = self.training.as_mut().and_then(Training::as_lists_mut)
            && lists.knows_usual_reach()
        {
            let is_readable = self.files.check().is_ok();
            lists.note_change(id, self.segments.get(id).filter(|_| is_readable));
        }

        let is_removed = self.segments.mark_removed(id);
        if self.segments.needs_merge() && self.verify().is_ok() {
            self.segments.merge(&[]);
            // The next call that can fail reports it.
            let _ = self.finish_merge();
        }

        if is_removed {
            self.count(ChangeCounts { changed: 1, removed: 1 });
            self.refresh_if_due();
        }
        is_removed
    }

    /// Fails if a mapped file has been modified. A caller of [`get`](Self::get), [`iter`](Self::iter) or
    /// [`attachment`](Self::attachment), which lend parts of it, asks before and after reading them.
    #[doc(hidden)]
    pub fn check_files(&self) -> Result<(), KernelError> {
        self.files.check()
    }

    /// Runs a call that reads rows or codes. The first check keeps it away from lost pages, and the second discards
    /// what it has made of a file that changed meanwhile.
    fn guarded<T, E: From<KernelError>>(&self, call: impl FnOnce() -> Result<T, E>) -> Result<T, E> {
        self.check_files()?;
        let result = call();
        self.check_files()?;
        result
    }

    /// Checks that a merge has copied the right rows, and closes the files once nothing of them is in use.
    fn finish_merge(&mut self) -> Result<(), KernelError> {
        self.check_files()?;
        let has_rows = self.segments.list.iter().any(|segment| segment.rows.is_of_file());
        let has_graph = self.training().and_then(Training::as_graph).is_some_and(Graph::is_mapped);
        if !has_rows && !has_graph && !matches!(self.attachment, Some(Bytes::Mapped(_))) {
            self.files = MappedFiles::default();
        }
        Ok(())
    }
}
