//! [`MappedIndex`]: a saved index that is memory-mapped and searched in place.

use std::borrow::Cow;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use super::files::opening::OpenMode;
use super::files::{codes_file, nodes_file};
use super::{Approximate, Hit, Index, IndexError, Training};
use crate::api::Kernels;
use crate::run::Run;
use crate::types::{Answers, KernelError, Metric, Query, RowType, SearchRows, StoredRow, Threshold};

/// A saved [`Index`], read-only, that may be larger than memory. Processes that open it share one copy.
///
/// Opening loads 8 bytes per row, or 12 with lists, and maps the rest. Each row and each block of codes or of a graph is
/// verified when a search reaches it. Damage in the index file is an error of that search and of all later ones, and never
/// a wrong answer. After damage in its codes or nodes, searches [do without them](Self::lacks_codes).
///
/// # Replacing the files
/// They may be replaced by a rename, as [`Index::save`] does, but not modified in place, as `cp` does. A search compares
/// their length, modification time and header before and after its work. If only the time differs, as after `touch`, it
/// verifies the checksums again. Once the content differs, it fails with [`KernelError::FileChanged`]. That cannot protect
/// a search during which a file is truncated, or overwritten and restored: see [`MappedRows`](crate::MappedRows).
#[derive(Debug)]
pub struct MappedIndex {
    index: Index,
    path: PathBuf,
    digest: [u8; 32],
    /// The same file without its codes or nodes, once those have turned out to be damaged.
    alone: OnceLock<Index>,
}

impl MappedIndex {
    /// Opens the file, and the codes or the nodes beside it if [`Index::save_prepared`] has written them.
    ///
    /// # Errors
    /// As [`Index::open`], except that damage in rows and blocks is not detected yet.
    pub fn open(path: impl AsRef<Path>) -> Result<Self, IndexError> {
        let path = path.as_ref().to_owned();
        let (index, digest) = Index::open_with_digest(&path)?;
        Ok(Self { index, path, digest, alone: OnceLock::new() })
    }

    /// The index that searches read.
    fn current(&self) -> &Index {
        self.alone.get().unwrap_or(&self.index)
    }

    /// Runs a call that reads the files. If it meets damaged codes or nodes, it runs again without them.
    fn read<'a, T>(&'a self, call: impl Fn(&'a Index) -> Result<T, IndexError>) -> Result<T, IndexError> {
        let checked = |index: &'a Index| index.unless_damaged(call(index));
        match checked(self.current()) {
            Err(error @ IndexError::DamagedCodes { .. }) => {
                match Index::map(&self.path, OpenMode::MappedAlone) {
                    Ok((alone, digest)) if digest == self.digest => checked(self.alone.get_or_init(|| alone)),
                    _ => Err(error),
                }
            }
            result => result,
        }
    }

    /// Where the codes of an index file are: its path with `.codes` added.
    #[must_use]
    pub fn codes_path(path: impl AsRef<Path>) -> PathBuf {
        codes_file::path_of(path.as_ref())
    }

    /// Where the nodes of an index file with a graph are: its path with `.nodes` added.
    #[must_use]
    pub fn nodes_path(path: impl AsRef<Path>) -> PathBuf {
        nodes_file::path_of(path.as_ref())
    }

    /// Whether the file beside a trained index was missing, outdated or of another index, or has turned out to be
    /// damaged. Searches give the same answers, but lists then read all rows, and a graph has been loaded into this process.
    /// [`rewrite_codes`](Self::rewrite_codes) writes that file.
    #[must_use]
    pub fn lacks_codes(&self) -> bool {
        self.current().lacks_codes()
    }

    /// Verifies now all that searches would verify when they reach it.
    ///
    /// # Errors
    /// A file is damaged, or has been modified.
    pub fn verify(&self) -> Result<(), IndexError> {
        self.index.verify()
    }

    /// Whether the codes beside an index file are in an earlier format. They are then ignored: searches give the same
    /// answers, but are slower until [`rewrite_codes`](Self::rewrite_codes) has run.
    #[must_use]
    pub fn has_outdated_codes(path: impl AsRef<Path>) -> bool {
        codes_file::is_outdated(path.as_ref())
    }

    /// Writes the codes or the nodes of a trained index file again, atomically: if they are outdated, missing or
    /// damaged. The index file itself is only read and verified. Its rows need not fit in memory, but a graph must.
    ///
    /// # Errors
    /// As [`Index::open`] and [`Index::save_prepared`], and [`IndexError::NotTrained`].
    pub fn rewrite_codes(kernels: &Kernels, path: impl AsRef<Path>) -> Result<(), IndexError> {
        Index::rewrite_codes(kernels, path.as_ref())
    }

    /// Components of each row.
    #[must_use]
    pub const fn dim(&self) -> usize {
        self.index.dim()
    }

    /// The type in which the file stores each component.
    #[must_use]
    pub const fn row_type(&self) -> RowType {
        self.index.row_type
    }

    /// Number of rows.
    #[must_use]
    pub fn len(&self) -> usize {
        self.index.len()
    }

    /// Whether the index has no rows.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.index.is_empty()
    }

    /// As [`Index::training`].
    #[must_use]
    pub const fn training(&self) -> Option<&Training> {
        self.index.training()
    }

    /// As [`Index::attachment`].
    #[must_use]
    pub fn attachment(&self) -> &[u8] {
        self.index.attachment()
    }

    /// As [`Index::prepared_bytes`]. It is 0 after opening if the codes file is missing, outdated or of another index.
    /// Searches then give the same answers, but read all rows.
    #[must_use]
    pub fn prepared_bytes(&self) -> usize {
        self.current().prepared_bytes()
    }

    /// The id and the row at a position, in ascending order of id.
    ///
    /// # Errors
    /// The row is damaged, or a file has been modified; [`IndexError::NarrowRows`].
    pub fn entry(&self, position: usize) -> Result<Option<(u64, &[f32])>, IndexError> {
        let Some((id, row)) = self.stored_entry(position)? else { return Ok(None) };
        Ok(Some((id, row.as_f32().ok_or(IndexError::NarrowRows { row_type: row.row_type })?)))
    }

    /// [`entry`](Self::entry) for rows of any [type](Self::row_type). Narrow ones are widened.
    ///
    /// # Errors
    /// The row is damaged, or a file has been modified.
    #[expect(clippy::type_complexity, reason = "an alias would hide what the caller gets")]
    pub fn widened_entry(&self, position: usize) -> Result<Option<(u64, Cow<'_, [f32]>)>, IndexError> {
        Ok(self.stored_entry(position)?.map(|(id, row)| (id, row.values())))
    }

    fn stored_entry(&self, position: usize) -> Result<Option<(u64, StoredRow<'_>)>, IndexError> {
        self.read(|index| {
            let segment = index.segments.list.first().filter(|_| position < self.len());
            index.guarded(|| {
                Ok(segment.map(|segment| (segment.id(position), segment.rows.checked_row(position))))
            })
        })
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
        let vectors = vectors.into();
        self.read(|index| index.query(kernels, vectors, query))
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
        let queries = queries.into();
        self.read(|index| Ok(index.search_among(kernels, queries, metric, k, threshold, only)?))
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
        let queries = queries.into();
        self.read(|index| index.search_approximate(kernels, queries, metric, k, recall, only))
    }

    /// As [`Index::check_files`].
    #[doc(hidden)]
    pub fn check_files(&self) -> Result<(), KernelError> {
        self.current().check_files()
    }
}

impl Index {
    /// [`MappedIndex::lacks_codes`], for an index that has just been [opened lazily](Self::open_lazily).
    #[doc(hidden)]
    #[must_use]
    pub fn lacks_codes(&self) -> bool {
        self.training().is_some_and(|training| match training.as_graph() {
            Some(graph) => !graph.is_mapped(),
            None => !self.is_empty() && self.prepared_bytes() == 0,
        })
    }
}
