//! The header of an index file, and what all kinds of them share. `docs/internals/formats.md` gives the layout.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;

use bytemuck::{Pod, Zeroable, cast_slice};
use crc32c::crc32c;

use crate::index::IndexError;
use crate::types::{Metric, RowType};

pub(super) const MAGIC: [u8; 8] = *b"TCINDEX\0";
pub(in crate::index) const SPARSE_MAGIC: [u8; 8] = *b"TCSPARSE";
pub(in crate::index) const BITS_MAGIC: [u8; 8] = *b"TCBITS\0\0";
pub(in crate::index) const VERSION: u32 = 1;
/// Of an index with lists or an attachment. A file has the lowest version that can hold its index.
pub(in crate::index) const TRAINED_VERSION: u32 = 2;
/// Of one with a graph.
pub(super) const GRAPH_VERSION: u32 = 3;
/// Of one that must [remember](super::upkeep_file) something for its refreshes, or is trained for the dot product. It
/// has a graph if it has no lists.
pub(super) const UPKEEP_VERSION: u32 = 4;
/// Of one whose rows are narrower than f32. It has the [layout](Header::layout) of an earlier version.
pub(super) const NARROW_VERSION: u32 = 5;
/// Of one that also has the [limits](super::limits_file) of its calibration. Its rows may have any type.
pub(super) const LIMITS_VERSION: u32 = 6;
/// The bit of [`Header::nnz`] for [`has_copies`](crate::index::trained::lists::IvfLists::has_copies).
pub(super) const HAS_COPIES: u32 = 1 << 31;
/// The metrics of a training, by their numbers in the header.
pub(super) const METRICS: [Metric; 3] = [Metric::Cosine, Metric::L2, Metric::Dot];
pub(in crate::index) const HEADER_BYTES: u64 = size_of::<Header>() as u64;
pub(in crate::index) const WRITE_BUFFER_BYTES: usize = 1 << 20;

/// Every version keeps `magic`, `version` and `header_crc` in place, so a newer file can be told from a damaged one.
#[derive(Clone, Copy, Zeroable, Pod)]
#[repr(C)]
pub(in crate::index) struct Header {
    pub(in crate::index) magic: [u8; 8],
    pub(in crate::index) version: u32,
    pub(in crate::index) dim: u32,
    pub(in crate::index) rows: u32,
    pub(in crate::index) values_crc: u32,
    pub(in crate::index) ids_crc: u32,
    /// Stored values of sparse rows. A trained index keeps [`HAS_COPIES`] and its count of changed rows here.
    pub(in crate::index) nnz: u32,
    /// These are 0 in version 1.
    pub(in crate::index) attachment_bytes: u64,
    pub(in crate::index) metric: u16,
    /// These two are 0 before version 5.
    pub(in crate::index) row_type: u8,
    pub(in crate::index) layout: u8,
    pub(in crate::index) lists: u32,
    pub(in crate::index) queries: u32,
    pub(in crate::index) max_k: u32,
    /// Of the centroids, the ranks and the attachment.
    pub(in crate::index) training_crc: u32,
    pub(in crate::index) header_crc: u32,
}

impl Header {
    pub(in crate::index) fn metric(&self) -> Option<Metric> {
        METRICS.get(self.metric as usize).copied()
    }

    pub(in crate::index) fn row_type(&self) -> RowType {
        RowType::ALL.get(usize::from(self.row_type)).copied().unwrap_or_default()
    }

    /// The version up to 4 that says which parts a dense file has.
    pub(super) fn layout(&self) -> u32 {
        if self.version >= NARROW_VERSION { self.layout.into() } else { self.version }
    }

    /// Sets the version of a dense file.
    pub(super) fn set_format(&mut self, layout: u32, row_type: RowType, has_limits: bool) {
        self.version = layout;
        if has_limits || row_type != RowType::Float32 {
            self.version = if has_limits { LIMITS_VERSION } else { NARROW_VERSION };
            self.layout = layout as u8;
            self.row_type = RowType::ALL.iter().take_while(|&&other| other != row_type).count() as u8;
        }
    }

    fn has_valid_format(&self) -> bool {
        match self.version {
            NARROW_VERSION => {
                self.row_type() != RowType::Float32 && (VERSION..NARROW_VERSION).contains(&self.layout())
            }
            LIMITS_VERSION => {
                usize::from(self.row_type) < RowType::ALL.len()
                    && (TRAINED_VERSION..NARROW_VERSION).contains(&self.layout())
            }
            _ => self.row_type == 0 && self.layout == 0,
        }
    }

    /// The bytes of all dense rows. The product saturates.
    pub(super) fn value_bytes(&self) -> u64 {
        (u64::from(self.rows) * u64::from(self.dim)).saturating_mul(self.row_type().bytes() as u64)
    }

    /// The zeros after the rows, which keep the later parts of a file aligned for mapping.
    pub(super) fn padding_bytes(&self) -> usize {
        (self.value_bytes().wrapping_neg() % 4) as usize
    }

    /// CRC-32C of everything before `header_crc`.
    pub(in crate::index) fn checksum(&self) -> u32 {
        crc32c(&bytemuck::bytes_of(self)[..std::mem::offset_of!(Self, header_crc)])
    }
}

pub(in crate::index) fn damaged(path: &Path, reason: &'static str) -> IndexError {
    IndexError::Damaged { path: path.to_owned(), reason }
}

pub(in crate::index) fn read_header(file: &File, path: &Path, magic: [u8; 8]) -> Result<Header, IndexError> {
    let path = path.to_owned();
    let mut bytes = Vec::new();
    if let Err(error) = file.take(HEADER_BYTES).read_to_end(&mut bytes) {
        return Err(IndexError::Io { action: "open", path, error });
    }

    if !bytes.starts_with(&magic) && !magic.starts_with(&bytes) {
        let kinds = [(MAGIC, "Index"), (SPARSE_MAGIC, "SparseIndex"), (BITS_MAGIC, "BitIndex")];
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

    let supported = match magic {
        MAGIC => LIMITS_VERSION,
        SPARSE_MAGIC => TRAINED_VERSION,
        _ => VERSION,
    };
    if !(VERSION..=supported).contains(&header.version) {
        return Err(IndexError::UnsupportedVersion { path, got: header.version, supported });
    }
    if !header.has_valid_format() {
        return Err(IndexError::Damaged { path, reason: "the type of its rows is not valid" });
    }
    Ok(header)
}

/// Reads the header of a later part, before the length of the file has been checked.
pub(super) fn read_part_header<T: Pod>(mut file: &File, path: &Path, offset: u64) -> Result<T, IndexError> {
    let failed = |error| IndexError::opening(path, error);
    let got = file.metadata().map_err(failed)?.len();
    let expected = offset.saturating_add(size_of::<T>() as u64);
    if got < expected {
        return Err(IndexError::Truncated { path: path.to_owned(), got, expected });
    }

    file.seek(SeekFrom::Start(offset)).map_err(failed)?;
    Ok(read_array(file, 1).map_err(failed)?[0])
}

pub(in crate::index) fn check_len(file: &File, path: &Path, expected: u64) -> Result<(), IndexError> {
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
pub(in crate::index) fn read_ids(file: &File, path: &Path, header: &Header) -> Result<Vec<u64>, IndexError> {
    let ids: Vec<u64> =
        read_array(file, header.rows as usize).map_err(|error| IndexError::opening(path, error))?;
    if crc32c(cast_slice(&ids)) != header.ids_crc {
        return Err(damaged(path, "the checksum of the ids does not match"));
    }
    if !ids.is_sorted_by(|a, b| a < b) {
        return Err(damaged(path, "its ids are not strictly ascending"));
    }
    Ok(ids)
}

/// Reads `len` numbers at the file's position. The caller has checked that the file is long enough.
pub(in crate::index) fn read_array<T: Pod>(mut file: &File, len: usize) -> io::Result<Vec<T>> {
    let mut array = Vec::new();
    array.try_reserve_exact(len)?;
    array.resize(len, T::zeroed());
    file.read_exact(bytemuck::cast_slice_mut(&mut array))?;
    Ok(array)
}

/// The file is little-endian, and its rows are used in place.
pub(in crate::index) fn require_little_endian() -> io::Result<()> {
    if cfg!(target_endian = "little") {
        return Ok(());
    }
    Err(io::Error::new(io::ErrorKind::Unsupported, "index files need a little-endian processor"))
}
