//! Saves a dense index, and the codes or the nodes beside it.

use std::fs::{self, File};
use std::io::{self, BufWriter, Seek, SeekFrom, Write};
use std::path::Path;

use bytemuck::{Zeroable, cast_slice};
use crc32c::{crc32c, crc32c_append};

use super::atomic::save;
use super::file::{
    GRAPH_VERSION, HAS_COPIES, HEADER_BYTES, Header, MAGIC, METRICS, TRAINED_VERSION, UPKEEP_VERSION,
    VERSION, WRITE_BUFFER_BYTES,
};
use super::graph_file::GraphStamp;
use super::open_file::{MAP_ALL, MappedFiles, OpenFile};
use super::opening::{OpenMode, rows_of};
use super::{codes_file, graph_file, nodes_file, upkeep_file};
use crate::api::Kernels;
use crate::graph::Graph;
use crate::index::dense_rows::DenseSegmentRows;
use crate::index::trained::lists::IvfLists;
use crate::index::trained::training::{Structure, Training};
use crate::index::{Index, IndexError};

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
    /// [`IndexError::Io`], or a mapped file has been modified. The file at `path` keeps its old content, unless
    /// only the final sync of its directory failed.
    pub fn save(&self, path: impl AsRef<Path>) -> Result<(), IndexError> {
        self.save_stamped(path.as_ref()).map(drop)
    }

    /// Also returns a handle, which keeps this content whoever replaces the file next.
    fn save_stamped(&self, path: &Path) -> Result<(File, Stamp), IndexError> {
        self.verify()?;
        self.guarded(|| save(path, &|file| Ok((file.try_clone()?, self.write(file)?))))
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
    /// As [`save`](Self::save), and [`KernelError::Cancelled`](crate::KernelError::Cancelled). The index may then be
    /// saved without its codes.
    pub fn save_prepared(&self, kernels: &Kernels, path: impl AsRef<Path>) -> Result<(), IndexError> {
        let path = path.as_ref();
        let (file, stamp) = self.save_stamped(path)?;
        let header = stamp.header;
        self.save_nodes(kernels, path, stamp)?;

        let Some(lists) = self.training().and_then(Training::as_lists) else {
            // Codes of the index that a graph has replaced would be ignored, but reveal its rows.
            let codes = codes_file::path_of(path);
            if self.training.is_some() && codes.is_file() {
                fs::remove_file(&codes).map_err(|error| IndexError::Io {
                    action: "remove",
                    path: codes,
                    error,
                })?;
            }
            return Ok(());
        };
        match &self.segments.list[..] {
            [] => Ok(()),
            [only] if only.live().is_none() => {
                save_codes(kernels, path, header, &only.rows, &self.files, lists)
            }
            _ => {
                // Only the saved file has the live rows as one segment.
                let failed = |error| IndexError::opening(path, error);
                let mut file = OpenFile::new(file, path, MAP_ALL).map_err(failed)?;
                let saved = DenseSegmentRows::mapped(rows_of(&mut file, &header).map_err(failed)?);
                let mut files = MappedFiles::default();
                files.add(file);
                save_codes(kernels, path, header, &saved, &files, lists)
            }
        }
    }

    /// Writes the nodes beside a saved graph, or else removes those of an earlier one.
    fn save_nodes(&self, kernels: &Kernels, path: &Path, stamp: Stamp) -> Result<(), IndexError> {
        let Some((graph, of_graph)) = self.training().and_then(Training::as_graph).zip(stamp.graph) else {
            return nodes_file::remove(path);
        };
        let write = |file: &File| {
            // The nodes reveal the rows, so they are no more readable than those.
            file.set_permissions(fs::metadata(path)?.permissions())?;
            nodes_file::write(file, (stamp.header, of_graph), graph, kernels.context().simd)?;
            self.check_files().map_err(io::Error::other)
        };
        self.guarded(|| save(&nodes_file::path_of(path), &write))
    }

    /// Writes the codes or the nodes of a saved index again, and leaves its file as it is.
    pub(in crate::index) fn rewrite_codes(kernels: &Kernels, path: &Path) -> Result<(), IndexError> {
        let (index, stamp) = Self::read(path, OpenMode::RowsOnly, MAP_ALL)?;
        let training = index.training().ok_or(IndexError::NotTrained)?;
        let Some(lists) = training.as_lists() else { return index.save_nodes(kernels, path, stamp) };
        let Some(segment) = index.segments.list.first() else { return Ok(()) };
        save_codes(kernels, path, stamp.header, &segment.rows, &index.files, lists)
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
        header.set_format(layout, self.row_type);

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
            let rows =
                segment.uncovered(graph).iter().map(|&row| row as usize).filter(|&row| segment.is_live(row));
            positions.extend(rows.map(|row| ids.partition_point(|&id| id < segment.id(row)) as u32));
        }
        positions.sort_unstable();
        positions
    }
}

/// Writes the codes file of an index file with this header, whose rows are one segment.
fn save_codes(
    kernels: &Kernels,
    path: &Path,
    header: Header,
    rows: &DenseSegmentRows,
    files: &MappedFiles,
    lists: &IvfLists,
) -> Result<(), IndexError> {
    files.check()?;
    let run = kernels.run_watched(|_, _| {
        let context = kernels.context();
        let source = rows.corpus().source();
        let Some(prepared) = source.sort(context, &lists.centroids) else { return Ok(()) };
        save(&codes_file::path_of(path), &|file| {
            codes_file::write(file, bytemuck::cast(header), source.rows, prepared, context)?;
            files.check().map_err(io::Error::other)
        })
    });
    files.check()?;
    run?.value
}
