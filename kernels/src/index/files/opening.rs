//! Opens the file of a dense index, and verifies it.

use std::fs::File;
use std::io::{self, Seek, SeekFrom};
use std::path::Path;
use std::sync::Arc;

use bytemuck::{bytes_of, cast_slice};
use crc32c::crc32c_append;
use sha2::{Digest, Sha256};

use super::checked_range::CheckedRange;
use super::checks::report;
use super::file::{
    GRAPH_VERSION, HAS_COPIES, HEADER_BYTES, Header, MAGIC, UPKEEP_VERSION, VERSION, check_len, damaged,
    read_array, read_header, read_ids, require_little_endian,
};
use super::graph_file::{GraphHeader, GraphStamp};
use super::nodes_file::StoredGraph;
use super::open_file::{Access, MappedFiles, OpenFile};
use super::saving::Stamp;
use super::upkeep_file::UpkeepHeader;
use super::{codes_file, limits_file};
use crate::index::dense_rows::DenseSegmentRows;
use crate::index::lazy_checks::{Damage, LazyChecks};
use crate::index::segment::Segment;
use crate::index::trained::lists::IvfLists;
use crate::index::trained::training::{MAX_CHANGED_ROWS, MAX_RANKS, Structure, Training};
use crate::index::{Index, IndexError};
use crate::planner::ivf::Centroids;
use crate::types::{Codebook, KernelError, Metric, RowType, StoredRows};

/// How an index file is opened.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::index) enum OpenMode {
    /// All rows and codes are verified at once.
    Verified,
    /// They are left to their [`LazyChecks`], and a graph is mapped if its nodes lie beside the file.
    Mapped,
    /// The rows are left to their checks, and the codes or the nodes ignored.
    MappedAlone,
    /// The rows are verified, and the codes or the nodes ignored.
    RowsOnly,
}

/// Where the parts of a dense file begin, in bytes. One of version 1 ends with its ids.
struct Sections {
    row_crcs_at: u64,
    training_at: u64,
    attachment_at: u64,
    upkeep_at: u64,
    end: u64,
    /// The start of the training, if that is a graph.
    graph: Option<GraphHeader>,
    upkeep: Option<UpkeepHeader>,
}

impl Sections {
    /// The sums saturate, so counts that no file can hold fail the check of its length.
    fn read(file: &File, path: &Path, header: &Header) -> Result<Self, IndexError> {
        let rows = u64::from(header.rows);
        let dim = u64::from(header.dim);
        let ids_at = header.value_bytes().saturating_add(HEADER_BYTES + header.padding_bytes() as u64);
        let row_crcs_at = ids_at.saturating_add(8 * rows);
        let training_at = row_crcs_at.saturating_add(4 * rows);

        let graph = match (header.layout(), header.lists) {
            (GRAPH_VERSION, _) | (UPKEEP_VERSION, 0) => Some(GraphHeader::read(file, path, training_at)?),
            _ => None,
        };
        let training_bytes = match graph {
            Some(graph) => graph.bytes(header),
            None => {
                let centroid_values = u64::from(header.lists) * dim;
                let ranks = u64::from(header.queries) * u64::from(header.max_k);
                centroid_values.saturating_add(ranks).saturating_mul(4)
            }
        };

        let attachment_at = training_at.saturating_add(training_bytes);
        let upkeep_at = attachment_at.saturating_add(header.attachment_bytes);
        let upkeep = match header.layout() {
            UPKEEP_VERSION => Some(UpkeepHeader::read(file, path, upkeep_at)?),
            _ => None,
        };

        let end = match header.layout() {
            VERSION => row_crcs_at,
            _ => upkeep_at.saturating_add(upkeep.map_or(0, |upkeep| upkeep.bytes(header.dim))),
        };
        let end = end.saturating_add(limits_file::bytes(header));
        Ok(Self { row_crcs_at, training_at, attachment_at, upkeep_at, end, graph, upkeep })
    }
}

impl Index {
    /// Reads a saved index into memory and verifies it, with the codes of [`save_prepared`](Self::save_prepared) if they
    /// are sound and belong to this file. Changes stay in memory until [`save`](Self::save).
    ///
    /// Nothing that then happens to the files affects the index. [`MappedIndex`](crate::MappedIndex) searches one that is
    /// larger than memory. The narrow rows of a [`TypedIndex`](crate::TypedIndex) are widened to f32, and saved as that.
    ///
    /// # Errors
    /// The file cannot be read, is not an index, has a newer format, is truncated or is damaged.
    pub fn open(path: impl AsRef<Path>) -> Result<Self, IndexError> {
        Ok(Self::open_as_stored(path)?.widened()?)
    }

    /// [`open`](Self::open), but the rows keep their [type](Self::row_type), as they do in the other hidden ways to open
    /// a file.
    #[doc(hidden)]
    pub fn open_as_stored(path: impl AsRef<Path>) -> Result<Self, IndexError> {
        Ok(Self::read(path.as_ref(), OpenMode::Verified, Access::Load)?.0)
    }

    fn widened(mut self) -> Result<Self, KernelError> {
        if std::mem::take(&mut self.row_type) == RowType::Float32 {
            return Ok(self);
        }
        let metric = self.training().map(Training::metric);
        for segment in &mut self.segments.list {
            let mut wide = segment.rows.widened()?;
            if let Some(metric) = metric {
                wide.set_prepared(metric, segment.rows.take_prepared(metric));
            }
            segment.rows = wide;
        }
        self.check_files()?;
        Ok(self)
    }

    /// [`open`](Self::open) for a caller that is short of memory, and owns the files: it maps them.
    #[doc(hidden)]
    pub fn open_mapped(path: impl AsRef<Path>) -> Result<Self, IndexError> {
        Ok(Self::read(path.as_ref(), OpenMode::Verified, Access::Map)?.0)
    }

    /// The index inside a [`MappedIndex`](crate::MappedIndex). It can be changed too, which [verifies](Self::verify) it
    /// first. Of its searches, only [`query`](Self::query) reports damage.
    #[doc(hidden)]
    pub fn open_lazily(path: impl AsRef<Path>) -> Result<Self, IndexError> {
        Ok(Self::open_with_digest(path)?.0)
    }

    /// [`open_lazily`](Self::open_lazily), and a hash of the checksums that cover the file's content.
    #[doc(hidden)]
    pub fn open_with_digest(path: impl AsRef<Path>) -> Result<(Self, [u8; 32]), IndexError> {
        Self::map(path.as_ref(), OpenMode::Mapped)
    }

    pub(in crate::index) fn map(path: &Path, mode: OpenMode) -> Result<(Self, [u8; 32]), IndexError> {
        let (index, stamp) = Self::read(path, mode, Access::Map)?;
        let mut hash = Sha256::new_with_prefix(bytes_of(&stamp.header));
        if let Some(graph) = &stamp.graph {
            hash.update(bytes_of(graph));
        }
        Ok((index, hash.finalize().into()))
    }

    /// [`open_mapped`](Self::open_mapped) for a caller that watches the files itself, and may have too many to keep a handle for each.
    #[doc(hidden)]
    pub fn open_unwatched(path: impl AsRef<Path>) -> Result<Self, IndexError> {
        Ok(Self { files: MappedFiles::default(), ..Self::open_mapped(path)? })
    }

    pub(super) fn read(path: &Path, mode: OpenMode, access: Access) -> Result<(Self, Stamp), IndexError> {
        let failed = |error| IndexError::opening(path, error);
        require_little_endian().map_err(failed)?;
        let handle = File::open(path).map_err(failed)?;
        let mut file = OpenFile::new(handle, path, access).map_err(failed)?;
        let header = read_header(&file.handle, path, MAGIC)?;
        let mut index = Self::of_type(header.dim as usize, header.row_type())
            .map_err(|_| damaged(path, "its dimension is 0"))?;

        // The size is checked first, so that nothing is allocated for rows that the file does not have.
        let sections = Sections::read(&file.handle, path, &header)?;
        check_len(&file.handle, path, sections.end)?;

        file.handle.seek(SeekFrom::Start(HEADER_BYTES + header.value_bytes())).map_err(failed)?;
        if read_array::<u8>(&file.handle, header.padding_bytes())
            .map_err(failed)?
            .iter()
            .any(|&byte| byte != 0)
        {
            return Err(damaged(path, "the padding of the rows is not zero"));
        }
        let ids = read_ids(&file.handle, path, &header)?;
        let mut row_crcs = None;
        let mut of_graph = None;
        if header.layout() != VERSION {
            row_crcs = Some(file.part(sections.row_crcs_at, 4 * u64::from(header.rows)).map_err(failed)?);
            file.watch(CheckedRange::whole(sections.row_crcs_at..sections.training_at, header.values_crc));
            of_graph = index.read_training(&mut file, path, &header, &sections, mode)?;
        }
        let (uncovered, graph) = of_graph.unzip();
        if let (Some(upkeep), Some(training)) = (sections.upkeep, &mut index.training) {
            upkeep.read_into(&file.handle, path, sections.upkeep_at, header.dim as usize, training)?;
        }
        let remoteness = limits_file::read(&file.handle, path, &header)?;
        if let Some(training) = &mut index.training {
            training.remoteness = remoteness;
        }

        let codes = match index.training.as_ref().and_then(Training::as_lists) {
            Some(lists) if matches!(mode, OpenMode::Verified | OpenMode::Mapped) => {
                codes_file::read(path, &header, &lists.centroids, access, &mut index.files)
            }
            _ => None,
        };
        let (mut prepared, block_crcs) = codes.unzip();
        let block_crcs = block_crcs.unwrap_or_default();

        let rows = rows_of(&mut file, &header).map_err(failed)?;
        index.files.add(file);
        index.check_files()?;
        let checks = LazyChecks::new(path, rows, row_crcs, header.values_crc, &block_crcs);
        let mut rows = if matches!(mode, OpenMode::Mapped | OpenMode::MappedAlone) {
            index.prepares_by_itself = false;
            DenseSegmentRows::unchecked(checks)
        } else {
            checks.verify_all(prepared.as_ref().and_then(|prepared| prepared.codes.get()));
            index.check_files()?;
            match checks.damage() {
                Some((_, Damage::Codes)) => prepared = None,
                _ => report(&checks)?,
            }
            DenseSegmentRows::mapped(checks.rows)
        };

        rows.set_uncovered(uncovered);
        if let Some(prepared) = prepared {
            rows.set_prepared(prepared.centroids.book.metric(), Some(prepared));
        }
        if !ids.is_empty() {
            index.segments.list.push(Segment::new(ids, rows));
        }
        Ok((index, Stamp { header, graph }))
    }

    /// Reads the attachment, and the lists or the graph. For a graph, returns the rows that it does not cover, and its
    /// stamp.
    fn read_training(
        &mut self,
        file: &mut OpenFile,
        path: &Path,
        header: &Header,
        sections: &Sections,
        mode: OpenMode,
    ) -> Result<Option<(Vec<u32>, GraphStamp)>, IndexError> {
        let failed = |error| IndexError::opening(path, error);
        self.attachment = Some(file.part(sections.attachment_at, header.attachment_bytes).map_err(failed)?);
        // Lists share a checksum with the attachment, and a graph has its own.
        let checked_from =
            if sections.graph.is_some() { sections.attachment_at } else { sections.training_at };
        file.watch(CheckedRange::whole(checked_from..sections.upkeep_at, header.training_crc));

        let offset = sections.training_at;
        let changed_rows = header.nnz as usize & MAX_CHANGED_ROWS;
        if let Some(head) = sections.graph {
            check_training_crc(path, header, &[self.attachment()])?;
            let front = head.read_front(&file.handle, header, offset).map_err(failed)?;
            let stored = StoredGraph { path, header, head, offset, front: &front };
            let mapped = if mode == OpenMode::Mapped { stored.map(file, &mut self.files)? } else { None };
            let graph = mapped.map_or_else(|| head.load(&file.handle, path, header, &front), Ok)?;

            let structure = Structure::Graph(Arc::new(graph), front.recall);
            self.training = Some(Training::new(structure, changed_rows));
            return Ok(Some((front.uncovered, GraphStamp { head, front_crc: front.crc })));
        }

        file.handle.seek(SeekFrom::Start(offset)).map_err(failed)?;
        if let Some(lists) = read_lists(&file.handle, path, header, self.attachment())? {
            self.training = Some(Training::new(Structure::Lists(lists), changed_rows));
        }
        Ok(None)
    }
}

/// Reads the centroids and the ranks at the file's position; `None` if the index is not trained.
fn read_lists(
    file: &File,
    path: &Path,
    header: &Header,
    attachment: &[u8],
) -> Result<Option<IvfLists>, IndexError> {
    let failed = |error| IndexError::opening(path, error);
    let dim = header.dim as usize;
    let lists = header.lists as usize;
    let queries = header.queries as usize;
    let max_k = header.max_k as usize;

    let centroids: Vec<f32> = read_array(file, lists * dim).map_err(failed)?;
    let ranks: Vec<u32> = read_array(file, queries * max_k).map_err(failed)?;
    check_training_crc(path, header, &[cast_slice(&centroids), cast_slice(&ranks), attachment])?;
    if lists == 0 {
        return Ok(None);
    }

    let invalid = || damaged(path, "its lists are not valid");
    let are_ranks = ranks.len() <= MAX_RANKS
        && ranks.is_empty() == (max_k == 0)
        && ranks.iter().all(|&rank| rank < header.lists);
    if !are_ranks {
        return Err(invalid());
    }
    let metric = header.metric().filter(|&metric| metric != Metric::Dot).ok_or_else(invalid)?;
    let book = Codebook::new(metric, lists, dim, centroids).map_err(|_| invalid())?;
    let has_copies = header.nnz & HAS_COPIES != 0;
    Ok(Some(IvfLists::new(Centroids::new(book), ranks, max_k, has_copies)))
}

fn check_training_crc(path: &Path, header: &Header, parts: &[&[u8]]) -> Result<(), IndexError> {
    if parts.iter().copied().fold(0, crc32c_append) != header.training_crc {
        return Err(damaged(path, "the checksum of the lists and the attachment does not match"));
    }
    Ok(())
}

/// The rows of a dense file that is long enough, unchecked.
pub(super) fn rows_of(file: &mut OpenFile, header: &Header) -> io::Result<StoredRows> {
    let dim = header.dim as usize;
    let range = HEADER_BYTES..HEADER_BYTES + header.value_bytes();
    file.watch(match header.layout() {
        VERSION => CheckedRange::whole(range, header.values_crc),
        _ => CheckedRange::of_records(range, dim * header.row_type().bytes(), header.values_crc),
    });
    Ok(StoredRows::new(file.part(HEADER_BYTES, header.value_bytes())?, header.row_type(), dim))
}
