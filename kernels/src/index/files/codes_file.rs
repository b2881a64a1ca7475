//! The file next to a trained index that holds its IVF lists and codes. It can be rebuilt, so it is never migrated.

use std::fs::File;
use std::io::{self, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use bytemuck::{Pod, Zeroable, bytes_of, cast_slice};
use crc32c::{crc32c, crc32c_append};

use super::checked_range::CheckedRange;
use super::file::{Header, read_array};
use super::open_file::{Access, MappedFiles, OpenFile};
use crate::dense::bands::{BAND, Codes, Encoder, MAX_DIM, Matrix, Members, Profile, Projection, bands};
use crate::planner::ivf::Centroids;
use crate::planner::{Context, Prepared};
use crate::platform::aligned::AlignedBuf;
use crate::types::{Bytes, SearchRows};

pub(super) const MAGIC: [u8; 8] = *b"TCCODES\0";
pub(super) const INDEX_HEADER_AT: usize = std::mem::offset_of!(CodesHeader, index);
const VERSION: u32 = 2;
/// Bytes of blocks that are coded and written at a time.
const WRITTEN_AT_ONCE: usize = 8 << 20;

/// The blocks follow at once, and then the *tables*: their checksums, the sizes and the rows of the lists, and the
/// projection. Every version has the first four fields and the last one in the same places.
#[derive(Clone, Copy, Zeroable, Pod)]
#[repr(C)]
struct CodesHeader {
    magic: [u8; 8],
    version: u32,
    /// 0 if there are only members.
    blocks: u32,
    /// The header of the index file, whose checksums cover all its content.
    index: [u8; 64],
    step: f32,
    defect: f32,
    profile: Profile,
    tables_crc: u32,
    padding: [u32; 22],
    header_crc: u32,
}

impl CodesHeader {
    fn checksum(&self) -> u32 {
        crc32c(&bytes_of(self)[..std::mem::offset_of!(Self, header_crc)])
    }
}

/// Where the codes of an index file are.
pub(in crate::index) fn path_of(index: &Path) -> PathBuf {
    index.with_added_extension("codes")
}

/// Writes the lists and the codes of all `rows` of an index file. Codes that are not in memory are made piece by piece.
pub(in crate::index) fn write(
    mut file: &File,
    index: [u8; 64],
    rows: SearchRows<'_>,
    prepared: &Prepared,
    context: Context<'_>,
) -> io::Result<()> {
    let mut header = CodesHeader { magic: MAGIC, version: VERSION, index, ..CodesHeader::zeroed() };
    let block_bytes = Codes::block_bytes(rows.dim());
    let members = &prepared.members;

    // The blocks come first, since the tables and the header hold their checksums.
    let mut crcs = Vec::new();
    let start = file.seek(SeekFrom::Start(size_of::<CodesHeader>() as u64))?;
    let blocks = Codes::blocks_for(members);
    let mut write_blocks = |blocks: &[u8]| {
        crcs.extend(blocks.chunks_exact(block_bytes).map(crc32c));
        { file }.write_all(blocks)
    };
    let mut made = None;
    if let Some(codes) = prepared.codes.get() {
        write_blocks(&codes.blocks)?;
    } else if let Some(level) = context.simd
        && prepared.suits_codes()
    {
        let store = |encoder: &Encoder<'_>| {
            let piece = WRITTEN_AT_ONCE.div_ceil(block_bytes);
            for first in (0..blocks).step_by(piece) {
                let mut out = AlignedBuf::zeroed(piece.min(blocks - first) * block_bytes);
                encoder.encode(first, &mut out, context.cancellation);
                context.cancellation.check().map_err(io::Error::other)?;
                write_blocks(&out)?;
            }
            Bytes::map(file, start, blocks as u64 * block_bytes as u64)
        };
        made = Some(prepared.encode(level, rows, None, None, store, context.cancellation)?);
        context.cancellation.check().map_err(io::Error::other)?;
    }

    let mut tables: Vec<&[u8]> =
        vec![cast_slice(&crcs), cast_slice(&members.sizes), cast_slice(&members.rows)];
    if let Some(Codes { projection, profile, .. }) = made.as_ref().or(prepared.codes.get())
        && !crcs.is_empty()
    {
        header.blocks = blocks as u32;
        header.step = projection.step;
        header.defect = projection.defect;
        header.profile = *profile;
        tables.push(cast_slice(&projection.matrix.words));
    }
    for table in tables {
        header.tables_crc = crc32c_append(header.tables_crc, table);
        file.write_all(table)?;
    }

    header.header_crc = header.checksum();
    file.rewind()?;
    file.write_all(bytes_of(&header))
}

/// Whether the codes file of an index is of an earlier version.
pub(in crate::index) fn is_outdated(index_path: &Path) -> bool {
    let header = File::open(path_of(index_path)).and_then(|file| read_array::<CodesHeader>(&file, 1));
    header.is_ok_and(|header| header[0].magic == MAGIC && header[0].version < VERSION)
}

/// What the codes file of an index holds, and the checksums of its blocks, which are not verified yet. `None` if there
/// is no such file that can be read, or it is damaged, or of another index or version.
pub(super) fn read(
    index_path: &Path,
    index: &Header,
    centroids: &Arc<Centroids>,
    access: Access,
    mapped: &mut MappedFiles,
) -> Option<(Prepared, Vec<u32>)> {
    let path = path_of(index_path);
    let mut file = OpenFile::new(File::open(&path).ok()?, &path, access).ok()?;
    let content = read_file(&mut file, index, centroids).ok()?;
    mapped.add(file);
    content
}

fn read_file(
    opened: &mut OpenFile,
    index: &Header,
    centroids: &Arc<Centroids>,
) -> io::Result<Option<(Prepared, Vec<u32>)>> {
    let require = |holds: bool| if holds { Ok(()) } else { Err(io::Error::from(io::ErrorKind::InvalidData)) };
    let mut file = &opened.handle;
    let header = read_array::<CodesHeader>(file, 1)?[0];
    require(header.magic == MAGIC && header.checksum() == header.header_crc)?;
    if header.version != VERSION || header.index != bytes_of(index) {
        return Ok(None);
    }

    let dim = centroids.book.dim();
    let lists = centroids.book.len();
    let blocks = header.blocks as usize;
    require(blocks == 0 || dim <= MAX_DIM && header.step.is_normal() && header.defect >= 0.0)?;
    let weights = if blocks == 0 { 0 } else { bands(dim) * BAND * dim.div_ceil(2) };
    let start = size_of::<CodesHeader>() as u64;
    let block_bytes = blocks as u64 * Codes::block_bytes(dim) as u64;
    let lengths = [blocks, lists, index.rows as usize, weights];
    let table_bytes: u64 = lengths.iter().map(|&len| 4 * len as u64).sum();
    require(file.metadata()?.len() == start + block_bytes + table_bytes)?;

    file.seek(SeekFrom::Start(start + block_bytes))?;
    let mut tables: [Vec<u32>; 4] = Default::default();
    for (table, len) in tables.iter_mut().zip(lengths) {
        *table = read_array(file, len)?;
    }
    require(tables.iter().fold(0, |crc, table| crc32c_append(crc, cast_slice(table))) == header.tables_crc)?;

    let [crcs, sizes, members, weights] = tables;
    require(Members::are_valid(&sizes, &members))?;
    let members = Members::new(sizes, members);
    let mut codes = OnceLock::new();
    if blocks > 0 {
        require(blocks == Codes::blocks_for(&members))?;
        let mut matrix = Matrix::zeroed(bands(dim) * BAND, dim);
        matrix.words.copy_from_slice(cast_slice(&weights));
        let projection = Arc::new(Projection { dim, matrix, step: header.step, defect: header.defect });

        let crc = crc32c(cast_slice(&crcs));
        opened.watch(CheckedRange::of_records(start..start + block_bytes, Codes::block_bytes(dim), crc));
        let blocks = opened.part(start, block_bytes)?;
        codes = OnceLock::from(Codes { projection, profile: header.profile, blocks });
    }
    Ok(Some((Prepared { centroids: centroids.clone(), is_trained: true, members, codes }, crcs)))
}
