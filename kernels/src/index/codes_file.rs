//! The file beside a trained index that holds its lists and codes. It can be made again, so it is never migrated.

use std::fs::File;
use std::io::{self, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use bytemuck::{Pod, Zeroable, bytes_of, cast_slice};
use crc32c::{crc32c, crc32c_append};

use super::IndexError;
use super::file::read_array;
use crate::backend::Engine;
use crate::backend::prepared::{Centroids, Fitted, Prepared};
use crate::platform::aligned::AlignedBuf;
use crate::simd::search::bands::codes::{BLOCK, Codes, Rounding};
use crate::simd::search::bands::projection::{MAX_DIM, Projection};
use crate::simd::search::bands::scan::Members;
use crate::types::{Bytes, SearchRows, Watch};

const MAGIC: [u8; 8] = *b"TCCODES\0";
const VERSION: u32 = 1;
/// Bytes of blocks that are coded and written at a time.
const WRITTEN_AT_ONCE: usize = 8 << 20;

/// The blocks follow at once, and then the *tables*: their checksums, the members, the centre and the rotation.
#[derive(Clone, Copy, Zeroable, Pod)]
#[repr(C)]
struct Header {
    magic: [u8; 8],
    version: u32,
    /// 0 if there are only members.
    blocks: u32,
    /// The header of the index file, whose checksums cover all its content.
    index: [u8; 64],
    step: f64,
    share: f32,
    tables_crc: u32,
    rounding: Rounding,
    padding: [u8; 28],
    header_crc: u32,
}

impl Header {
    fn checksum(&self) -> u32 {
        crc32c(&bytes_of(self)[..std::mem::offset_of!(Self, header_crc)])
    }
}

/// Where the codes of an index file are.
pub(super) fn path_of(index: &Path) -> PathBuf {
    index.with_added_extension("codes")
}

/// Writes the lists and the codes of all `rows` of an index file. Codes that are not in memory are made piece by piece.
pub(super) fn write(
    mut file: &File,
    (index, rows): ([u8; 64], SearchRows<'_>),
    prepared: &Prepared,
    (engine, watch): (&Engine, &Watch),
) -> io::Result<()> {
    let mut header = Header { magic: MAGIC, version: VERSION, index, ..Header::zeroed() };
    let (block_bytes, members, mut crcs) = (Codes::block_bytes(rows.dim()), &prepared.members, Vec::new());
    file.seek(SeekFrom::Start(size_of::<Header>() as u64))?;
    let mut write_blocks = |blocks: &[u8]| {
        crcs.extend(blocks.chunks_exact(block_bytes).map(crc32c));
        file.write_all(blocks)
    };
    let mut fitted = prepared.fitted();
    if let Some(Some((codes, _))) = prepared.codes.get() {
        write_blocks(&codes.blocks)?;
        header.rounding = codes.rounding;
    } else if let Some(level) = engine.simd()
        && let Some(made) = Fitted::new(level, rows, prepared.centroids.book.metric(), watch)
    {
        watch.begin(rows.rows() as u64);
        for picked in members.rows.chunks(WRITTEN_AT_ONCE.div_ceil(block_bytes) * BLOCK) {
            let mut blocks = AlignedBuf::zeroed(picked.len().div_ceil(BLOCK) * block_bytes);
            header.rounding =
                Codes::join(header.rounding, made.encode(level, (rows, picked), &mut blocks, watch));
            watch.check().map_err(io::Error::other)?;
            write_blocks(&blocks)?;
        }
        fitted = Some(made);
    }
    let mut tables: Vec<&[u8]> =
        vec![cast_slice(&crcs), cast_slice(&members.starts), cast_slice(&members.rows)];
    if let Some(Fitted { projection, share }) = &fitted {
        (header.blocks, header.step, header.share) = (crcs.len() as u32, projection.step, *share);
        tables.extend([cast_slice(&projection.centre), cast_slice(&projection.rotation)]);
    }
    for table in tables {
        header.tables_crc = crc32c_append(header.tables_crc, table);
        file.write_all(table)?;
    }
    header.header_crc = header.checksum();
    file.rewind()?;
    file.write_all(bytes_of(&header))
}

/// What the codes file of an index holds, and the checksums of its blocks, which are not verified yet. `None` if there is
/// no such file, or it is of another index or version.
pub(super) fn read(
    index_path: &Path,
    (index, rows): ([u8; 64], usize),
    centroids: &Arc<Centroids>,
) -> Result<Option<(Prepared, Vec<u32>)>, IndexError> {
    let path = path_of(index_path);
    let read = File::open(&path).and_then(|file| read_file(&file, (index, rows), centroids));
    read.or_else(|error| match error.kind() {
        io::ErrorKind::NotFound => Ok(None),
        io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof => Err(IndexError::DamagedCodes { path }),
        _ => Err(IndexError::Io { action: "open", path, error }),
    })
}

fn read_file(
    mut file: &File,
    (index, rows): ([u8; 64], usize),
    centroids: &Arc<Centroids>,
) -> io::Result<Option<(Prepared, Vec<u32>)>> {
    let require = |holds: bool| if holds { Ok(()) } else { Err(io::Error::from(io::ErrorKind::InvalidData)) };
    let header = read_array::<Header>(file, 1)?[0];
    require(header.magic == MAGIC && header.checksum() == header.header_crc)?;
    if header.version != VERSION || header.index != index {
        return Ok(None);
    }
    let (dim, lists, blocks) = (centroids.book.dim(), centroids.book.len(), header.blocks as usize);
    require(
        blocks == 0
            || blocks == rows.div_ceil(BLOCK)
                && dim <= MAX_DIM
                && header.step.is_normal()
                && header.step > 0.0,
    )?;
    let (centre, rotation) = if blocks == 0 { (0, 0) } else { (dim, Projection::rotation_len(dim)) };
    let (start, block_bytes) = (size_of::<Header>() as u64, blocks as u64 * Codes::block_bytes(dim) as u64);
    let lengths = [blocks, lists + 1, rows, centre, rotation];
    require(
        file.metadata()?.len()
            == start + block_bytes + lengths.iter().map(|&len| 4 * len as u64).sum::<u64>(),
    )?;

    file.seek(SeekFrom::Start(start + block_bytes))?;
    let mut tables: [Vec<u32>; 5] = Default::default();
    for (table, len) in tables.iter_mut().zip(lengths) {
        *table = read_array(file, len)?;
    }
    require(tables.iter().fold(0, |crc, table| crc32c_append(crc, cast_slice(table))) == header.tables_crc)?;
    let [crcs, starts, members, centre, weights] = tables;
    let members = Members { starts, rows: members };
    require(members.are_all_of(rows))?;
    let codes = OnceLock::new();
    if blocks > 0 {
        let mut rotation = AlignedBuf::zeroed(rotation);
        rotation.copy_from_slice(cast_slice(&weights));
        let (metric, centre) = (centroids.book.metric(), cast_slice(&centre).to_vec());
        let projection = Arc::new(Projection { metric, step: header.step, centre, rotation });
        let blocks = Bytes::map(file, start, block_bytes)?;
        codes.get_or_init(|| Some((Codes { projection, rounding: header.rounding, blocks }, header.share)));
    }
    Ok(Some((Prepared { centroids: centroids.clone(), members, codes }, crcs)))
}
