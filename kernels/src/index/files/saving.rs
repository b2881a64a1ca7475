//! Saves a dense index, and the codes or the nodes beside it.

use std::fs::{self, File, Permissions};
use std::io::{self, BufWriter, Seek, SeekFrom, Write};
use std::path::Path;

use bytemuck::{Zeroable, cast_slice};
use crc32c::{crc32c, crc32c_append};

use super::atomic::StagedFile;
use super::file::{
    GRAPH_VERSION, HAS_COPIES, HEADER_BYTES, Header, MAGIC, METRICS, TRAINED_VERSION, UPKEEP_VERSION,
    VERSION, WRITE_BUFFER_BYTES,
};
use super::graph_file::GraphStamp;
use super::open_file::{Access, MappedFiles, OpenFile};
use super::opening::{OpenMode, rows_of};
use super::replacing::{remove_stale, stage_index};
use super::{codes_file, graph_file, limits_file, nodes_file, upkeep_file};
use crate::api::Kernels;
use crate::graph::Graph;
use crate::index::dense_rows::DenseSegmentRows;
use crate::index::trained::lists::IvfLists;
use crate::index::trained::refresh::unlinked_in;
use crate::index::trained::remoteness::Remoteness;
use crate::index::trained::training::Structure;
use crate::index::{Index, IndexError};

/// Whether a trained index is saved with its codes or its nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DerivedFile {
    /// It is saved alone.
    Omitted,
    /// It is saved alone if that file cannot be written.
    IfPossible,
    /// It is not saved at all if that file cannot be written.
    Required,
}

/// The headers of a saved index, which tie the files beside it to its content.
#[derive(Clone, Copy)]
pub(super) struct Stamp {
    pub(in crate::index) header: Header,
    pub(in crate::index) graph: Option<GraphStamp>,
}

impl Index {
    /// Writes the index to `path` atomically: after a crash the file has its old or its new content.
    ///
    /// The whole index is written to a temporary file beside `path`, synced and renamed. `path` may be the file that
    /// this index was opened from. Indexes with the same ids, rows, training, counts of
    /// [changed](Training::changed_rows) and removed rows and attachment give the same bytes.
    ///
    /// No code of a removed or replaced row is saved: a graph that still has any is saved as a
    /// [`refresh`](Self::refresh) would leave it. The codes and nodes of an earlier index at `path` are deleted.
    ///
    /// On a volume that has no sync, such as some network shares, the file is saved without one.
    ///
    /// ```
    /// use tensor_kernels::{DenseView, Index};
    /// # let dir = tempfile::tempdir()?;
    /// let path = dir.path().join("rows.index");
    /// let mut index = Index::new(2)?;
    /// index.add(&[7], DenseView::new(&[0.6, 0.8], 1, 2)?)?;
    /// index.save(&path)?;
    /// assert_eq!(Index::open(&path)?.get(7), Some(&[0.6, 0.8][..]));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// [`IndexError::Io`], also if `path` is a file of another kind; or a mapped file has been modified. The file at
    /// `path` keeps its old content, unless only the final sync of its directory failed.
    pub fn save(&self, path: impl AsRef<Path>) -> Result<(), IndexError> {
        self.verify()?;
        if self.has_codes_of_removed_rows() {
            return self.save_with(&Kernels::detect()?, path.as_ref(), DerivedFile::Omitted).map(drop);
        }
        let (staged, stamp) = self.stage(path.as_ref())?;
        remove_stale(path.as_ref(), Some(&stamp.header))?;
        staged.commit()
    }

    /// [`save`](Self::save), and for a trained index a second file, which can be rebuilt from the first.
    ///
    /// For lists, its name ends in `.codes`, and it holds their rows and codes. The index is then fast from the first
    /// search after [`open`](Self::open). The codes are written piece by piece, so they need not fit in memory. For a
    /// graph, its name ends in `.nodes`.
    ///
    /// With either file, [`MappedIndex`](crate::MappedIndex) searches the index without loading it. They belong to this
    /// content only, and are ignored once `path` has another.
    ///
    /// # Errors
    /// As [`save`](Self::save), and [`KernelError::Cancelled`](crate::KernelError::Cancelled). Both files are written
    /// before the index is replaced.
    pub fn save_prepared(&self, kernels: &Kernels, path: impl AsRef<Path>) -> Result<(), IndexError> {
        self.save_with(kernels, path.as_ref(), DerivedFile::Required).map(drop)
    }

    /// Saves the index. If it is saved without a derived file that was wanted, it returns the reason.
    #[doc(hidden)]
    pub fn save_with(
        &self,
        kernels: &Kernels,
        path: &Path,
        derived: DerivedFile,
    ) -> Result<Option<IndexError>, IndexError> {
        self.verify()?;
        let refreshed = self.has_codes_of_removed_rows().then(|| self.refreshed_copy(kernels)).transpose()?;
        let index = refreshed.as_ref().unwrap_or(self);
        let (staged, stamp) = index.stage(path)?;

        let mut reason = None;
        if derived != DerivedFile::Omitted {
            let saved = SavedIndex { path, file: &staged.file, stamp, permissions: staged.permissions()? };
            match index.save_derived(kernels, &saved) {
                Err(error @ IndexError::Io { .. }) if derived == DerivedFile::IfPossible => {
                    reason = Some(error)
                }
                result => result?,
            }
        }
        remove_stale(path, Some(&stamp.header))?;
        staged.commit()?;
        Ok(reason)
    }

    fn stage(&self, path: &Path) -> Result<(StagedFile, Stamp), IndexError> {
        let staged = stage_index(path)?;
        let stamp = self.guarded(|| staged.fill(|file| self.write(file)))?;
        Ok((staged, stamp))
    }

    /// Writes the codes or the nodes of a saved index again, and leaves its file as it is.
    pub(in crate::index) fn rewrite_codes(kernels: &Kernels, path: &Path) -> Result<(), IndexError> {
        let failed = |error| IndexError::opening(path, error);
        let (index, stamp) = Self::read(path, OpenMode::RowsOnly, Access::Map)?;
        index.training().ok_or(IndexError::NotTrained)?;
        let file = &File::open(path).map_err(failed)?;
        let permissions = fs::metadata(path).map_err(failed)?.permissions();
        index.save_derived(kernels, &SavedIndex { path, file, stamp, permissions })
    }

    fn save_derived(&self, kernels: &Kernels, saved: &SavedIndex<'_>) -> Result<(), IndexError> {
        match (self.training().map(|training| &training.structure), &self.segments.list[..]) {
            (Some(Structure::Graph(graph, _)), _) => {
                self.guarded(|| saved.save_nodes(kernels, graph, &self.files))
            }
            (None, _) | (_, []) => Ok(()),
            (Some(Structure::Lists(lists)), [only]) if only.live().is_none() => {
                saved.save_codes(kernels, &only.rows, &self.files, lists)
            }
            (Some(Structure::Lists(lists)), _) => {
                // Only the saved file has the live rows as one segment.
                let rows = saved.map_rows().map_err(|error| IndexError::opening(saved.path, error))?;
                saved.save_codes(kernels, &rows, &MappedFiles::default(), lists)
            }
        }
    }

    fn write(&self, file: &File) -> io::Result<Stamp> {
        let is_plain = self.training.is_none() && self.attachment().is_empty();
        let layout = match self.training() {
            Some(training) if training.has_upkeep() => UPKEEP_VERSION,
            Some(training) if training.as_graph().is_some() => GRAPH_VERSION,
            _ if is_plain => VERSION,
            _ => TRAINED_VERSION,
        };
        // The dimension and the number of rows are at most `LIMIT`.
        let mut header =
            Header { magic: MAGIC, dim: self.dim() as u32, rows: self.len() as u32, ..Header::zeroed() };
        let limits = self.training().and_then(|training| match &training.remoteness {
            Remoteness::Calibrated(limits) => limits.get(..training.max_k()),
            Remoteness::Estimated(_) => None,
        });
        header.set_format(layout, self.row_type, limits.is_some());

        let mut out = BufWriter::with_capacity(WRITE_BUFFER_BYTES, file);
        out.seek(SeekFrom::Start(HEADER_BYTES))?;
        let mut ids = Vec::with_capacity(self.len());
        let mut row_crcs = Vec::new();
        for (id, row) in self.segments.ascending() {
            if is_plain {
                header.values_crc = crc32c_append(header.values_crc, row.bytes);
            } else {
                row_crcs.push(row.checksum());
            }
            out.write_all(row.bytes)?;
            ids.push(id);
        }
        out.write_all(&vec![0; header.padding_bytes()])?;

        header.ids_crc = crc32c(cast_slice(&ids));
        out.write_all(cast_slice(&ids))?;

        let mut graph = None;
        if !is_plain {
            header.values_crc = crc32c(cast_slice(&row_crcs));
            out.write_all(cast_slice(&row_crcs))?;
            graph = self.write_training(&mut out, &mut header, &ids)?;
        }
        if let Some(training) = self.training().filter(|training| training.has_upkeep()) {
            upkeep_file::write(&mut out, training, self.dim())?;
        }
        if let Some(limits) = limits {
            limits_file::write(&mut out, limits)?;
        }

        // Rows of another file must not be saved under valid checksums.
        self.check_files().map_err(io::Error::other)?;
        header.header_crc = header.checksum();
        out.rewind()?;
        out.write_all(bytemuck::bytes_of(&header))?;
        out.flush()?;
        Ok(Stamp { header, graph })
    }

    /// Writes the lists or the graph, if any, and then the attachment, and enters them in the header.
    fn write_training(
        &self,
        out: &mut BufWriter<&File>,
        header: &mut Header,
        ids: &[u64],
    ) -> io::Result<Option<GraphStamp>> {
        let mut stamp = None;
        let mut parts: Vec<&[u8]> = Vec::new();
        if let Some(training) = self.training() {
            header.metric = METRICS.iter().take_while(|&&metric| metric != training.metric()).count() as u16;
            header.lists = training.lists() as u32;
            header.queries = training.queries() as u32;
            header.max_k = training.max_k() as u32;
            header.nnz = training.changed_rows as u32;
            match &training.structure {
                Structure::Lists(lists) => {
                    if lists.has_copies {
                        header.nnz |= HAS_COPIES;
                    }
                    parts.push(cast_slice(lists.centroids.book.centroids()));
                    parts.push(cast_slice(&lists.ranks));
                }
                // A graph has checksums of its own.
                Structure::Graph(graph, recall) => {
                    stamp = Some(graph_file::write(out, graph, recall, &self.uncovered_among(graph, ids))?);
                }
            }
        }
        header.attachment_bytes = self.attachment().len() as u64;
        parts.push(self.attachment());

        for part in parts {
            header.training_crc = crc32c_append(header.training_crc, part);
            out.write_all(part)?;
        }
        Ok(stamp)
    }

    /// The positions of the rows that the graph does not cover, among all ids in ascending order.
    fn uncovered_among(&self, graph: &Graph, ids: &[u64]) -> Vec<u32> {
        let mut positions = Vec::new();
        for segment in &self.segments.list {
            let rows = unlinked_in(segment, graph);
            positions.extend(rows.map(|row| ids.partition_point(|&id| id < segment.id(row)) as u32));
        }
        positions.sort_unstable();
        positions
    }
}

/// An index file that has been written, for which a derived file is made.
struct SavedIndex<'a> {
    path: &'a Path,
    file: &'a File,
    stamp: Stamp,
    /// A derived file reveals the rows, so it is no more readable than they are.
    permissions: Permissions,
}

impl SavedIndex<'_> {
    fn map_rows(&self) -> io::Result<DenseSegmentRows> {
        let mut file = OpenFile::new(self.file.try_clone()?, self.path, Access::Map)?;
        Ok(DenseSegmentRows::mapped(rows_of(&mut file, &self.stamp.header)?))
    }

    fn save_nodes(&self, kernels: &Kernels, graph: &Graph, files: &MappedFiles) -> Result<(), IndexError> {
        let Some(of_graph) = self.stamp.graph else { return Ok(()) };
        let staged = StagedFile::create(&nodes_file::path_of(self.path), Some(self.permissions.clone()))?;
        staged.fill(|file| {
            nodes_file::write(file, (self.stamp.header, of_graph), graph, kernels.context().simd)
        })?;
        files.check()?;
        staged.commit()
    }

    /// The rows are those of the file, as one segment. They may lie in the mapped `files`.
    fn save_codes(
        &self,
        kernels: &Kernels,
        rows: &DenseSegmentRows,
        files: &MappedFiles,
        lists: &IvfLists,
    ) -> Result<(), IndexError> {
        files.check()?;
        let staged = StagedFile::create(&codes_file::path_of(self.path), Some(self.permissions.clone()))?;
        let header = bytemuck::cast(self.stamp.header);
        let run = kernels.run_watched(|_, _| {
            let context = kernels.context();
            let source = rows.corpus().source();
            let Some(prepared) = source.sort(context, &lists.centroids) else { return Ok(false) };
            staged.fill(|file| codes_file::write(file, header, source.rows, prepared, context)).map(|()| true)
        });
        files.check()?;
        if run?.value? { staged.commit() } else { Ok(()) }
    }
}
