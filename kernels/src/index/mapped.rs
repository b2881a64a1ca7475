//! [`MappedIndex`]: a saved index that is memory-mapped and searched in place.

use std::path::{Path, PathBuf};

use super::open_file::MAP_ALL;
use super::opening::OpenMode;
use super::{Approximate, Hit, Index, IndexError, Training, codes_file};
use crate::api::Kernels;
use crate::dense::bands::Guard;
use crate::run::Run;
use crate::types::{Answers, KernelError, Metric, Query, SearchRows, Threshold};

/// A saved [`Index`], read-only, that may be larger than memory.
///
/// Opening loads 12 bytes per row and a graph, if there is one, and maps the rest. Each row and each block of codes is
/// verified when a search reaches it. Damage is an error of that search and of all later ones, and never a wrong
/// answer. The files are mapped whatever their size, so they may be replaced by a rename but not modified in place: see
/// [`Index::open`].
#[derive(Debug)]
pub struct MappedIndex(Index);

impl MappedIndex {
    /// Opens the file, and the codes beside it if [`Index::save_prepared`] has written them.
    ///
    /// # Errors
    /// As [`Index::open`], except that damage in rows and blocks is not detected yet.
    pub fn open(path: impl AsRef<Path>) -> Result<Self, IndexError> {
        Ok(Self(Index::read(path.as_ref(), OpenMode::Mapped, MAP_ALL)?.0))
    }

    /// Where the codes of an index file are: its path with `.codes` added.
    #[must_use]
    pub fn codes_path(path: impl AsRef<Path>) -> PathBuf {
        codes_file::path_of(path.as_ref())
    }

    /// Whether the codes beside an index file are in an earlier format. They are then ignored: searches give the same
    /// answers, but are slower until [`rewrite_codes`](Self::rewrite_codes) has run.
    #[must_use]
    pub fn has_outdated_codes(path: impl AsRef<Path>) -> bool {
        codes_file::is_outdated(path.as_ref())
    }

    /// Writes the codes of a trained index file again, atomically: if they are outdated, missing or damaged. The index
    /// file itself is only read, and need not fit in memory. An index with a graph has no codes file, and is only
    /// verified.
    ///
    /// # Errors
    /// As [`Index::open`] and [`Index::save_prepared`], and [`IndexError::NotTrained`].
    pub fn rewrite_codes(kernels: &Kernels, path: impl AsRef<Path>) -> Result<(), IndexError> {
        Index::rewrite_codes(kernels, path.as_ref())
    }

    /// Components of each row.
    #[must_use]
    pub const fn dim(&self) -> usize {
        self.0.dim()
    }

    /// Number of rows.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether the index has no rows.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// As [`Index::training`].
    #[must_use]
    pub const fn training(&self) -> Option<&Training> {
        self.0.training()
    }

    /// As [`Index::attachment`].
    #[must_use]
    pub fn attachment(&self) -> &[u8] {
        self.0.attachment()
    }

    /// As [`Index::prepared_bytes`]. It is 0 after opening if the codes file is missing, outdated or of another index.
    /// Searches then give the same answers, but read all rows.
    #[must_use]
    pub fn prepared_bytes(&self) -> usize {
        self.0.prepared_bytes()
    }

    /// The id and the row at a position, in ascending order of id.
    ///
    /// # Errors
    /// The row is damaged, or a file has been modified.
    pub fn entry(&self, position: usize) -> Result<Option<(u64, &[f32])>, IndexError> {
        if position >= self.len() {
            return Ok(None);
        }
        let Some(segment) = self.0.segments.list.first() else { return Ok(None) };

        self.0.guarded(|| {
            if let Some(checks) = segment.rows.checks() {
                // This records any damage, which is reported below.
                checks.is_sound_row(position);
            }
            Ok::<_, IndexError>(())
        })?;
        self.unless_damaged(Ok(Some((segment.id(position), segment.rows.view().row(position)))))
    }

    /// As [`Index::query`].
    ///
    /// # Errors
    /// As there, or a file is damaged.
    pub fn query<'a>(
        &self,
        kernels: &Kernels,
        vectors: impl Into<SearchRows<'a>>,
        query: &Query<'_>,
    ) -> Result<Run<Answers<Hit>>, IndexError> {
        self.unless_damaged(self.0.query(kernels, vectors, query))
    }

    /// The exact search, as [`Index::search_among`].
    ///
    /// # Errors
    /// The queries have another dimension than the index, or a file is damaged.
    pub fn search_among<'a>(
        &self,
        kernels: &Kernels,
        queries: impl Into<SearchRows<'a>>,
        metric: Metric,
        k: Option<usize>,
        threshold: Option<Threshold>,
        only: Option<&[u64]>,
    ) -> Result<Run<Vec<Vec<Hit>>>, IndexError> {
        self.unless_damaged(
            self.0.search_among(kernels, queries, metric, k, threshold, only).map_err(Into::into),
        )
    }

    /// As [`Index::search_approximate`].
    ///
    /// # Errors
    /// As there, or a file is damaged.
    pub fn search_approximate<'a>(
        &self,
        kernels: &Kernels,
        queries: impl Into<SearchRows<'a>>,
        metric: Metric,
        k: usize,
        recall: f64,
        only: Option<&[u64]>,
    ) -> Result<Run<Approximate>, IndexError> {
        self.unless_damaged(self.0.search_approximate(kernels, queries, metric, k, recall, only))
    }

    /// As [`Index::check_files`].
    #[doc(hidden)]
    pub fn check_files(&self) -> Result<(), KernelError> {
        self.0.check_files()
    }

    fn unless_damaged<T>(&self, result: Result<T, IndexError>) -> Result<T, IndexError> {
        // Another index in the place of this one fails its checksums too, but is not damaged.
        if matches!(result, Err(IndexError::Input(KernelError::FileChanged { .. }))) {
            return result;
        }
        for segment in &self.0.segments.list {
            if let Some(checks) = segment.rows.checks() {
                checks.result()?;
            }
        }
        result
    }
}
