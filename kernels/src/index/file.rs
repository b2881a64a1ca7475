//! The index file: atomic save, and open by memory map. `docs/kernels.md` gives the layout.

use std::fs::{self, File};
use std::io::{self, BufWriter, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use bytemuck::{Pod, Zeroable};
use crc32c::{crc32c, crc32c_append};

use super::dense_rows::Dense;
use super::segment::Segment;
use super::{Index, IndexError};
use crate::types::{MapError, MappedRows};

const MAGIC: [u8; 8] = *b"TCINDEX\0";
pub(super) const SPARSE_MAGIC: [u8; 8] = *b"TCSPARSE";
pub(super) const VERSION: u32 = 1;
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
    /// Stored values of sparse rows; 0 for dense rows.
    pub(super) nnz: u32,
    /// Zeros, so that the values start on a cache line.
    pub(super) padding: [u8; 28],
    pub(super) header_crc: u32,
}

impl Header {
    /// CRC-32C of everything before `header_crc`.
    pub(super) fn checksum(&self) -> u32 {
        crc32c(&bytemuck::bytes_of(self)[..std::mem::offset_of!(Self, header_crc)])
    }
}

impl Index {
    /// Writes the index to `path` atomically: after a crash the file has its old or its new content.
    ///
    /// The whole index is written to a temporary file beside `path`, synced and renamed. `path` may be the file that
    /// this index was opened from. Indexes with the same ids and rows give the same bytes.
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
    /// [`IndexError::Io`]. The file keeps its old content, unless only the final sync of its directory failed.
    pub fn save(&self, path: impl AsRef<Path>) -> Result<(), IndexError> {
        save(path.as_ref(), &|file| self.write(file))
    }

    /// Opens a saved index. The rows are memory-mapped and read to verify them; the ids are loaded.
    ///
    /// Changes stay in memory until [`save`](Self::save). While the index is open, the file may be replaced by a
    /// rename, as `save` does, but must not be modified in place or truncated: see [`MappedRows`].
    ///
    /// # Errors
    /// The file cannot be read, is not an index, has a newer format, is truncated or is damaged.
    pub fn open(path: impl AsRef<Path>) -> Result<Self, IndexError> {
        Self::read(path.as_ref())
    }

    fn write(&self, file: &File) -> io::Result<()> {
        let entries = self.segments.sorted();
        let ids: Vec<u64> = entries.iter().map(|entry| entry.0).collect();
        let mut header = Header {
            magic: MAGIC,
            version: VERSION,
            // Both are at most `LIMIT`.
            dim: self.dim() as u32,
            rows: ids.len() as u32,
            ids_crc: crc32c(bytemuck::cast_slice(&ids)),
            ..Header::zeroed()
        };
        let mut out = BufWriter::with_capacity(1 << 20, file);
        out.seek(SeekFrom::Start(HEADER_BYTES))?;
        for (_, row) in entries {
            header.values_crc = crc32c_append(header.values_crc, bytemuck::cast_slice(row));
            out.write_all(bytemuck::cast_slice(row))?;
        }
        out.write_all(bytemuck::cast_slice(&ids))?;
        header.header_crc = header.checksum();
        out.rewind()?;
        out.write_all(bytemuck::bytes_of(&header))?;
        out.flush()
    }

    fn read(path: &Path) -> Result<Self, IndexError> {
        let failed = |error| IndexError::Io { action: "open", path: path.to_owned(), error };
        let damaged = |reason| IndexError::Damaged { path: path.to_owned(), reason };
        require_little_endian().map_err(failed)?;
        let mut file = File::open(path).map_err(failed)?;
        let header = read_header(&file, path, MAGIC)?;
        let (rows, dim) = (header.rows as usize, header.dim as usize);
        let mut index = Self::new(dim).map_err(|_| damaged("its dimension is 0"))?;

        // The size is checked first, so that nothing is allocated for rows that the file does not have.
        let ids_bytes = u64::from(header.rows) * 8;
        let values_bytes = (u64::from(header.rows) * u64::from(header.dim)).saturating_mul(4);
        let expected = values_bytes.saturating_add(HEADER_BYTES + ids_bytes);
        check_len(&file, path, expected)?;
        file.seek(SeekFrom::Start(expected - ids_bytes)).map_err(failed)?;
        let ids = read_ids(&file, path, &header)?;

        let mapped = MappedRows::new(&file, HEADER_BYTES, rows, dim).map_err(|error| match error {
            MapError::Rows(_) => damaged("a row has a value that is not finite"),
            MapError::Io(error) => failed(error),
            other => failed(io::Error::other(other)),
        })?;
        let values = mapped.view().contiguous().unwrap_or_default();
        if crc32c(bytemuck::cast_slice(values)) != header.values_crc {
            return Err(damaged("the checksum of the rows does not match"));
        }
        if rows > 0 {
            index.segments.list.push(Segment::new(ids, Dense::mapped(mapped)));
        }
        Ok(index)
    }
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
    if header.version != VERSION {
        return Err(IndexError::UnsupportedVersion { path, got: header.version, supported: VERSION });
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
    let ids: Vec<u64> = read_array(file, header.rows).map_err(|error| IndexError::Io {
        action: "open",
        path: path.to_owned(),
        error,
    })?;
    if crc32c(bytemuck::cast_slice(&ids)) != header.ids_crc {
        return damaged("the checksum of the ids does not match");
    }
    if !ids.is_sorted_by(|a, b| a < b) {
        return damaged("its ids are not strictly ascending");
    }
    Ok(ids)
}

/// Reads `len` numbers at the file's position. The caller has checked that the file is long enough.
pub(super) fn read_array<T: Pod>(mut file: &File, len: u32) -> io::Result<Vec<T>> {
    let mut array = Vec::new();
    array.try_reserve_exact(len as usize)?;
    array.resize(len as usize, T::zeroed());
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

pub(super) fn save(path: &Path, write: &dyn Fn(&File) -> io::Result<()>) -> Result<(), IndexError> {
    require_little_endian().and_then(|()| replace_file(path, write)).map_err(|error| IndexError::Io {
        action: "save",
        path: path.to_owned(),
        error,
    })
}

/// Atomically creates or replaces the file at `path`, keeping its permissions.
fn replace_file(path: &Path, write: &dyn Fn(&File) -> io::Result<()>) -> io::Result<()> {
    let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let (file, temporary) = create_temporary(dir)?;
    let commit = || {
        if let Ok(old) = fs::metadata(path) {
            file.set_permissions(old.permissions())?;
        }
        write(&file)?;
        file.sync_all()?;
        fs::rename(&temporary, path)
    };
    commit().inspect_err(|_| drop(fs::remove_file(&temporary)))?;
    // Makes the rename durable. Other systems cannot open a directory as a file.
    if cfg!(unix) { File::open(dir)?.sync_all() } else { Ok(()) }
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
