//! The index file: saving it atomically, and opening it. `docs/internals/formats.md` gives the layout.

use std::fs::{self, File};
use std::io::{self, BufWriter, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use bytemuck::{Pod, Zeroable, cast_slice};
use crc32c::{crc32c, crc32c_append};

use super::checks::Checks;
use super::dense_rows::Dense;
use super::lists::Lists;
use super::open_file::{LARGE, MappedFiles, OpenFile};
use super::segment::Segment;
use super::training::{MAX_CHANGED_ROWS, MAX_RANKS, Structure, Training};
use super::{Index, IndexError, codes_file, graph_file};
use crate::api::Kernels;
use crate::dense::bands::Guard;
use crate::graph::Graph;
use crate::platform::files::{Directory, replace};
use crate::search::ivf::Centroids;
use crate::types::{Codebook, MappedRows, Metric};

const MAGIC: [u8; 8] = *b"TCINDEX\0";
pub(super) const SPARSE_MAGIC: [u8; 8] = *b"TCSPARSE";
pub(super) const VERSION: u32 = 1;
/// Of an index with lists or an attachment. Any other is written as before, so that earlier releases open it.
pub(super) const TRAINED_VERSION: u32 = 2;
/// Of one with a graph.
const GRAPH_VERSION: u32 = 3;
/// The bit of [`Header::nnz`] for [`Lists::has_copies`].
const HAS_COPIES: u32 = 1 << 31;
/// The metrics of a training, by their numbers in the header.
const METRICS: [Metric; 2] = [Metric::Cosine, Metric::L2];
pub(super) const HEADER_BYTES: u64 = size_of::<Header>() as u64;

/// Every version keeps `magic`, `version` and `header_crc` in place, so a newer file can be told from a damaged one.
#[derive(Clone, Copy, Zeroable, Pod)]
#[repr(C)]
pub(super) struct Header {
    pub(super) magic: [u8; 8],
    pub(super) version: u32,
    pub(super) dim: u32,
    pub(super) rows: u32,
    pub(super) values_crc: u32,
    pub(super) ids_crc: u32,
    /// Stored values of sparse rows. A trained index keeps [`HAS_COPIES`] and its count of changed rows here.
    pub(super) nnz: u32,
    /// These are 0 in version 1.
    pub(super) attachment_bytes: u64,
    pub(super) metric: u32,
    pub(super) lists: u32,
    pub(super) queries: u32,
    pub(super) max_k: u32,
    /// Of the centroids, the ranks and the attachment.
    pub(super) training_crc: u32,
    pub(super) header_crc: u32,
}

impl Header {
    pub(super) fn metric(&self) -> Option<Metric> {
        METRICS.get(self.metric as usize).copied()
    }

    /// CRC-32C of everything before `header_crc`.
    pub(super) fn checksum(&self) -> u32 {
        crc32c(&bytemuck::bytes_of(self)[..std::mem::offset_of!(Self, header_crc)])
    }
}

/// How an index file is opened.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reading {
    /// All rows and codes are verified at once.
    Verified,
    /// They are left to their [`Checks`].
    Mapped,
    /// The rows are verified, and the codes ignored.
    RowsOnly,
}

/// Writes the codes file of an index file with this header, whose rows are one segment.
fn save_codes(
    kernels: &Kernels,
    path: &Path,
    header: Header,
    (rows, files): (&Dense, &MappedFiles),
    lists: &Lists,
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

impl Index {
    /// Writes the index to `path` atomically: after a crash the file has its old or its new content.
    ///
    /// The whole index is written to a temporary file beside `path`, synced and renamed. `path` may be the file that
    /// this index was opened from. Indexes with the same ids, rows, training, count of
    /// [changed rows](Training::changed_rows) and attachment give the same bytes.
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
        self.guarded(|| save(path.as_ref(), &|file| self.write(file))).map(drop)
    }

    /// [`save`](Self::save), and for an index with lists their rows and codes in a second file, whose name ends in
    /// `.codes`.
    ///
    /// The index is then fast from the first search after [`open`](Self::open), and [`MappedIndex`](crate::MappedIndex)
    /// can search it without loading it. The codes are written piece by piece, so they need not fit in memory. They
    /// belong to this content only, and are ignored once `path` has another.
    ///
    /// # Errors
    /// As [`save`](Self::save), and [`KernelError::Cancelled`](crate::KernelError::Cancelled). The index may then be
    /// saved without its codes.
    pub fn save_prepared(&self, kernels: &Kernels, path: impl AsRef<Path>) -> Result<(), IndexError> {
        let path = path.as_ref();
        let Some(lists) = self.training().and_then(Training::as_lists) else {
            self.save(path)?;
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
        // The handle keeps this content, whoever replaces the file next.
        let (file, header) =
            self.guarded(|| save(path, &|file| Ok((file.try_clone()?, self.write(file)?))))?;
        let saved;
        let mut files = MappedFiles::default();
        let rows = match &self.segments.list[..] {
            [] => return Ok(()),
            [only] if only.live().is_none() => (&only.rows, &self.files),
            _ => {
                let failed = |error| IndexError::opening(path, error);
                let mut file = OpenFile::new(file, path, 0).map_err(failed)?;
                saved = Dense::mapped(rows_of(&mut file, &header).map_err(failed)?);
                files.add(file);
                (&saved, &files)
            }
        };
        save_codes(kernels, path, header, rows, lists)
    }

    /// Writes the codes of a saved index again, and leaves its file as it is.
    pub(super) fn rewrite_codes(kernels: &Kernels, path: &Path) -> Result<(), IndexError> {
        let (index, header) = Self::read(path, Reading::RowsOnly, 0)?;
        let training = index.training().ok_or(IndexError::NotTrained)?;
        let Some((lists, segment)) = training.as_lists().zip(index.segments.list.first()) else {
            return Ok(());
        };
        save_codes(kernels, path, header, (&segment.rows, &index.files), lists)
    }

    /// Opens and verifies a saved index, with the codes of [`save_prepared`](Self::save_prepared) if they belong to
    /// this file. Changes stay in memory until [`save`](Self::save).
    ///
    /// Rows and codes of less than 256 MiB each are loaded, so that nothing that happens to their file affects the
    /// index.
    ///
    /// # Mapped files
    /// Larger ones are memory-mapped. Their file may be replaced by a rename, as `save` does, but not modified in
    /// place, as `cp` does. Searching, adding, preparing, training and saving compare its length, modification time and
    /// header before and after their work, and fail with [`FileChanged`](crate::KernelError::FileChanged) from the
    /// first difference on. That cannot protect a call during which the file is truncated, or the slices that
    /// [`get`](Self::get) and [`iter`](Self::iter) lend: see [`MappedRows`].
    ///
    /// # Errors
    /// The file cannot be read, is not an index, has a newer format, is truncated or is damaged.
    pub fn open(path: impl AsRef<Path>) -> Result<Self, IndexError> {
        Ok(Self::read(path.as_ref(), Reading::Verified, LARGE)?.0)
    }

    /// [`open`](Self::open) for a caller that is short of memory: it maps the files whatever their size.
    #[doc(hidden)]
    pub fn open_mapped(path: impl AsRef<Path>) -> Result<Self, IndexError> {
        Ok(Self::read(path.as_ref(), Reading::Verified, 0)?.0)
    }

    /// The same for a caller that watches the files itself, and may have too many to keep a handle for each.
    #[doc(hidden)]
    pub fn open_unwatched(path: impl AsRef<Path>) -> Result<Self, IndexError> {
        Ok(Self { files: MappedFiles::default(), ..Self::open_mapped(path)? })
    }

    fn write(&self, file: &File) -> io::Result<Header> {
        let is_plain = self.training.is_none() && self.attachment().is_empty();
        let version = match self.training().and_then(Training::as_graph) {
            Some(_) => GRAPH_VERSION,
            None if is_plain => VERSION,
            None => TRAINED_VERSION,
        };
        // Both are at most `LIMIT`.
        let mut header = Header {
            magic: MAGIC,
            version,
            dim: self.dim() as u32,
            rows: self.len() as u32,
            ..Header::zeroed()
        };
        let mut out = BufWriter::with_capacity(1 << 20, file);
        out.seek(SeekFrom::Start(HEADER_BYTES))?;
        let mut ids = Vec::with_capacity(self.len());
        let mut row_crcs = Vec::new();
        for (id, row) in self.segments.ascending() {
            match is_plain {
                true => header.values_crc = crc32c_append(header.values_crc, cast_slice(row)),
                false => row_crcs.push(crc32c(cast_slice(row))),
            }
            out.write_all(cast_slice(row))?;
            ids.push(id);
        }
        header.ids_crc = crc32c(cast_slice(&ids));
        out.write_all(cast_slice(&ids))?;
        if !is_plain {
            (header.values_crc, header.attachment_bytes) =
                (crc32c(cast_slice(&row_crcs)), self.attachment().len() as u64);
            out.write_all(cast_slice(&row_crcs))?;
            let mut parts = vec![self.attachment()];
            if let Some(training) = self.training() {
                header.metric = u32::from(training.metric() == METRICS[1]);
                [header.lists, header.queries, header.max_k] =
                    [training.lists(), training.queries(), training.max_k()].map(|count| count as u32);
                header.nnz = training.changed_rows as u32;
                match &training.structure {
                    Structure::Lists(lists) => {
                        header.nnz |= if lists.has_copies { HAS_COPIES } else { 0 };
                        parts.splice(
                            ..0,
                            [cast_slice(lists.centroids.book.centroids()), cast_slice(&lists.ranks)],
                        );
                    }
                    Structure::Graph(graph, recall) => {
                        graph_file::write(&mut out, graph, recall, &self.uncovered_among(graph, &ids))?;
                    }
                }
            }
            for part in parts {
                header.training_crc = crc32c_append(header.training_crc, part);
                out.write_all(part)?;
            }
        }
        // Rows of another file must not be saved under valid checksums.
        self.check_files().map_err(io::Error::other)?;
        header.header_crc = header.checksum();
        out.rewind()?;
        out.write_all(bytemuck::bytes_of(&header))?;
        out.flush().map(|()| header)
    }

    /// Parts of fewer than `maps_from` bytes are loaded.
    pub(super) fn read(path: &Path, reading: Reading, maps_from: u64) -> Result<(Self, Header), IndexError> {
        let failed = |error| IndexError::Io { action: "open", path: path.to_owned(), error };
        require_little_endian().map_err(failed)?;
        let mut file =
            File::open(path).and_then(|file| OpenFile::new(file, path, maps_from)).map_err(failed)?;
        let header = read_header(&file.handle, path, MAGIC)?;
        let mut index = Self::new(header.dim as usize).map_err(|_| damaged(path, "its dimension is 0"))?;

        // The size is checked first, so that nothing is allocated for rows that the file does not have.
        let [rows, dim, lists, queries, max_k] =
            [header.rows, header.dim, header.lists, header.queries, header.max_k].map(u64::from);
        let ids_at = (rows * dim).saturating_mul(4).saturating_add(HEADER_BYTES);
        let crcs_at = ids_at.saturating_add(8 * rows);
        let is_plain = header.version == VERSION;
        let training_at = crcs_at.saturating_add(4 * rows);
        let graph = (header.version == GRAPH_VERSION)
            .then(|| graph_file::Head::read(&file.handle, path, training_at));
        let graph = graph.transpose()?;
        let lists_bytes = (lists * dim).saturating_add(queries * max_k).saturating_mul(4);
        let attachment_at =
            training_at.saturating_add(graph.map_or(lists_bytes, |graph| graph.bytes(&header)));
        check_len(
            &file.handle,
            path,
            if is_plain { crcs_at } else { attachment_at.saturating_add(header.attachment_bytes) },
        )?;
        file.handle.seek(SeekFrom::Start(ids_at)).map_err(failed)?;
        let ids = read_ids(&file.handle, path, &header)?;
        let mut row_crcs = None;
        let mut uncovered = None;
        if !is_plain {
            row_crcs = Some(file.part(crcs_at, 4 * rows).map_err(failed)?);
            index.attachment = Some(file.part(attachment_at, header.attachment_bytes).map_err(failed)?);
            file.handle.seek(SeekFrom::Start(training_at)).map_err(failed)?;
            let structure = match graph {
                Some(head) => {
                    check_training_crc(path, &header, &[index.attachment()])?;
                    let (graph, rows) = head.read_body(&file.handle, path, &header)?;
                    uncovered = Some(rows);
                    Some(graph)
                }
                None => read_lists(&file.handle, path, &header, index.attachment())?.map(Structure::Lists),
            };
            let changed_rows = header.nnz as usize & MAX_CHANGED_ROWS;
            index.training = structure.map(|structure| Training { structure, changed_rows });
        }

        let content = (bytemuck::cast(header), ids.len());
        let codes = index
            .training
            .as_ref()
            .and_then(Training::as_lists)
            .filter(|_| reading != Reading::RowsOnly)
            .map(|lists| codes_file::read(path, content, &lists.centroids, (maps_from, &mut index.files)));
        let (prepared, block_crcs) = codes.transpose()?.flatten().unzip();
        let block_crcs = block_crcs.unwrap_or_default();
        let rows = rows_of(&mut file, &header).map_err(failed)?;
        index.files.add(file);
        index.check_files()?;
        let checks = Checks::new(path, rows, (row_crcs, header.values_crc), &block_crcs);
        let mut rows = if reading != Reading::Mapped {
            let codes = prepared.as_ref().and_then(|prepared| prepared.codes.get());
            let _ = checks.are_all_rows_sound()
                && codes.is_none_or(|codes| {
                    (0..block_crcs.len()).all(|block| checks.is_sound_block(codes, block))
                });
            index.check_files()?;
            checks.result()?;
            Dense::mapped(checks.rows)
        } else {
            index.prepares_by_itself = false;
            Dense::unchecked(checks)
        };
        rows.set_uncovered(uncovered);
        if let Some(prepared) = prepared {
            rows.set_prepared(prepared.centroids.book.metric(), Some(prepared));
        }
        index.segments.list.extend((!ids.is_empty()).then(|| Segment::new(ids, rows)));
        Ok((index, header))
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

/// Reads the centroids and the ranks at the file's position; `None` if the index is not trained.
fn read_lists(
    file: &File,
    path: &Path,
    header: &Header,
    attachment: &[u8],
) -> Result<Option<Lists>, IndexError> {
    let failed = |error| IndexError::opening(path, error);
    let [dim, lists, queries, max_k] =
        [header.dim, header.lists, header.queries, header.max_k].map(|count| count as usize);
    let centroids: Vec<f32> = read_array(file, lists * dim).map_err(failed)?;
    let ranks: Vec<u32> = read_array(file, queries * max_k).map_err(failed)?;
    check_training_crc(path, header, &[cast_slice(&centroids), cast_slice(&ranks), attachment])?;
    if lists == 0 {
        return Ok(None);
    }
    let are_ranks = ranks.len() <= MAX_RANKS
        && ranks.is_empty() == (max_k == 0)
        && ranks.iter().all(|&rank| rank < header.lists);
    let book = header
        .metric()
        .filter(|_| are_ranks)
        .and_then(|metric| Codebook::new(metric, lists, dim, centroids).ok());
    let centroids = Centroids::new(book.ok_or_else(|| damaged(path, "its lists are not valid"))?);
    Ok(Some(Lists::new(centroids, ranks, max_k, header.nnz & HAS_COPIES != 0)))
}

fn check_training_crc(path: &Path, header: &Header, parts: &[&[u8]]) -> Result<(), IndexError> {
    if parts.iter().copied().fold(0, crc32c_append) != header.training_crc {
        return Err(damaged(path, "the checksum of the lists and the attachment does not match"));
    }
    Ok(())
}

pub(super) fn damaged(path: &Path, reason: &'static str) -> IndexError {
    IndexError::Damaged { path: path.to_owned(), reason }
}

/// The rows of a dense file that is long enough, unchecked.
fn rows_of(file: &mut OpenFile, header: &Header) -> io::Result<MappedRows> {
    let bytes = file.part(HEADER_BYTES, 4 * u64::from(header.rows) * u64::from(header.dim))?;
    Ok(MappedRows::unchecked(bytes, header.rows as usize, header.dim as usize))
}

pub(super) fn read_header(file: &File, path: &Path, magic: [u8; 8]) -> Result<Header, IndexError> {
    let path = path.to_owned();
    let mut bytes = Vec::new();
    if let Err(error) = file.take(HEADER_BYTES).read_to_end(&mut bytes) {
        return Err(IndexError::Io { action: "open", path, error });
    }
    if !bytes.starts_with(&magic) && !magic.starts_with(&bytes) {
        let kinds = [(MAGIC, "Index"), (SPARSE_MAGIC, "SparseIndex")];
        return Err(match kinds.into_iter().find(|(magic, _)| bytes.starts_with(magic)) {
            Some((_, kind)) => IndexError::WrongKind { path, kind },
            None => IndexError::NotAnIndex { path },
        });
    }
    let Ok(header) = bytemuck::try_pod_read_unaligned::<Header>(&bytes) else {
        return Err(IndexError::Truncated { path, got: bytes.len() as u64, expected: HEADER_BYTES });
    };
    if header.checksum() != header.header_crc {
        return Err(IndexError::Damaged { path, reason: "the checksum of the header does not match" });
    }
    let supported = if magic == MAGIC { GRAPH_VERSION } else { TRAINED_VERSION };
    if !(VERSION..=supported).contains(&header.version) {
        return Err(IndexError::UnsupportedVersion { path, got: header.version, supported });
    }
    Ok(header)
}

pub(super) fn check_len(file: &File, path: &Path, expected: u64) -> Result<(), IndexError> {
    let path = path.to_owned();
    match file.metadata().map(|metadata| metadata.len()) {
        Err(error) => Err(IndexError::Io { action: "open", path, error }),
        Ok(got) if got < expected => Err(IndexError::Truncated { path, got, expected }),
        Ok(got) if got > expected => {
            Err(IndexError::Damaged { path, reason: "it is longer than its header says" })
        }
        Ok(_) => Ok(()),
    }
}

/// Reads the ids at the file's position, and verifies them.
pub(super) fn read_ids(file: &File, path: &Path, header: &Header) -> Result<Vec<u64>, IndexError> {
    let damaged = |reason| Err(IndexError::Damaged { path: path.to_owned(), reason });
    let ids: Vec<u64> = read_array(file, header.rows as usize).map_err(|error| IndexError::Io {
        action: "open",
        path: path.to_owned(),
        error,
    })?;
    if crc32c(cast_slice(&ids)) != header.ids_crc {
        return damaged("the checksum of the ids does not match");
    }
    if !ids.is_sorted_by(|a, b| a < b) {
        return damaged("its ids are not strictly ascending");
    }
    Ok(ids)
}

/// Reads `len` numbers at the file's position. The caller has checked that the file is long enough.
pub(super) fn read_array<T: Pod>(mut file: &File, len: usize) -> io::Result<Vec<T>> {
    let mut array = Vec::new();
    array.try_reserve_exact(len)?;
    array.resize(len, T::zeroed());
    file.read_exact(bytemuck::cast_slice_mut(&mut array))?;
    Ok(array)
}

/// The file is little-endian, and its rows are used in place.
pub(super) fn require_little_endian() -> io::Result<()> {
    if cfg!(target_endian = "little") {
        return Ok(());
    }
    Err(io::Error::new(io::ErrorKind::Unsupported, "index files need a little-endian processor"))
}

pub(super) fn save<T>(path: &Path, write: &dyn Fn(&File) -> io::Result<T>) -> Result<T, IndexError> {
    require_little_endian().and_then(|()| replace_file(path, write)).map_err(|error| IndexError::Io {
        action: "save",
        path: path.to_owned(),
        error,
    })
}

/// Atomically creates or replaces the file at `path`, keeping its permissions.
fn replace_file<T>(path: &Path, write: &dyn Fn(&File) -> io::Result<T>) -> io::Result<T> {
    let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let (file, temporary) = create_temporary(dir)?;
    let commit = || {
        if let Ok(old) = fs::metadata(path) {
            file.set_permissions(old.permissions())?;
        }
        let written = write(&file)?;
        file.sync_all()?;
        replace(&temporary, path).map(|()| written)
    };
    let written = commit().inspect_err(|_| drop(fs::remove_file(&temporary)))?;
    Directory::open(dir)?.sync()?;
    Ok(written)
}

fn create_temporary(dir: &Path) -> io::Result<(File, PathBuf)> {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    loop {
        let path =
            dir.join(format!(".index.tmp.{}.{}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed)));
        match File::create_new(&path) {
            // Left by a crashed process that had the same id.
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            created => return created.map(|file| (file, path)),
        }
    }
}
