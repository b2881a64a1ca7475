//! The file next to an index that holds what [mapping](crate::graph::MappedArrays) its graph needs. It can be rebuilt,
//! so it is never migrated.

use std::fs::File;
use std::io::{self, Seek, SeekFrom, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};

use bytemuck::{Pod, Zeroable, bytes_of};
use crc32c::{crc32c, crc32c_append};

use super::checked_range::CheckedRange;
use super::file::{Header, read_array};
use super::graph_file::{Front, GraphHeader, GraphStamp, mismatch};
use super::open_file::{Access, MappedFiles, OpenFile};
use crate::graph::{Graph, GraphCounts, MappedArrays, NodeArray, TABLES};
use crate::index::IndexError;
use crate::platform::isa::Level;
use crate::types::Bytes;

pub(super) const MAGIC: [u8; 8] = *b"TCNODES\0";
pub(super) const INDEX_HEADER_AT: usize = std::mem::offset_of!(NodesHeader, index);
const VERSION: u32 = 1;
const HEADER_BYTES: u64 = size_of::<NodesHeader>() as u64;

/// The nibbles follow at once, and then the tables. Every version has the first two fields and the last one in the
/// same places.
#[derive(Clone, Copy, Zeroable, Pod)]
#[repr(C)]
struct NodesHeader {
    magic: [u8; 8],
    version: u32,
    /// The checksums in these two cover all content of the index file.
    index: [u8; 64],
    graph: GraphStamp,
    crowd_spread: f32,
    tables_crc: u32,
    padding: [u32; 2],
    header_crc: u32,
}

impl NodesHeader {
    fn checksum(&self) -> u32 {
        crc32c(&bytes_of(self)[..std::mem::offset_of!(Self, header_crc)])
    }
}

/// Where the nodes of an index file are.
pub(in crate::index) fn path_of(index: &Path) -> PathBuf {
    index.with_added_extension("nodes")
}

/// Writes the file for a graph that has been saved under these headers.
pub(super) fn write(
    mut file: &File,
    (index, stamp): (Header, GraphStamp),
    graph: &Graph,
    level: Option<Level>,
) -> io::Result<()> {
    let checksums = graph.checksums();
    let tables = graph.tables(&checksums);
    let mut header = NodesHeader {
        magic: MAGIC,
        version: VERSION,
        index: bytemuck::cast(index),
        graph: stamp,
        crowd_spread: graph.measured_crowd_spread(level),
        tables_crc: tables.into_iter().fold(0, crc32c_append),
        ..NodesHeader::zeroed()
    };
    header.header_crc = header.checksum();

    let mut parts = [bytes_of(&header), graph.array(NodeArray::Nibbles)].into_iter().chain(tables);
    parts.try_for_each(|part| file.write_all(part))
}

/// A graph in an index file whose length has been checked.
pub(super) struct StoredGraph<'a> {
    pub(in crate::index) path: &'a Path,
    pub(in crate::index) header: &'a Header,
    pub(super) head: GraphHeader,
    /// Where `head` lies.
    pub(in crate::index) offset: u64,
    pub(super) front: &'a Front,
}

impl StoredGraph<'_> {
    /// Maps it from the `index` file and its nodes. `None` if these are missing, damaged, or of another index or version.
    pub(in crate::index) fn map(
        &self,
        index: &mut OpenFile,
        mapped: &mut MappedFiles,
    ) -> Result<Option<Graph>, IndexError> {
        let path = path_of(self.path);
        let Ok((mut file, header)) = self.open_nodes(&path) else { return Ok(None) };
        if header.graph.front_crc != self.front.crc {
            return Err(mismatch(self.path));
        }
        let metric = self.front.validate(self.path, self.header)?;

        let ([bytes, edges], body) = self.head.mapped_parts(self.header, self.offset);
        index.watch(body);
        let mut part = |range: Range<u64>| {
            index
                .part(range.start, range.end - range.start)
                .map_err(|error| IndexError::opening(self.path, error))
        };
        let arrays = self.map_nodes(&mut file, &header, [part(bytes)?, part(edges)?]);
        let graph = arrays.ok().and_then(|arrays| arrays.into_graph(self.path, metric, self.head.graph));
        if graph.is_some() {
            mapped.add(file);
        }
        Ok(graph)
    }

    fn open_nodes(&self, path: &Path) -> io::Result<(OpenFile, NodesHeader)> {
        let file = OpenFile::new(File::open(path)?, path, Access::Map)?;
        let header = read_array::<NodesHeader>(&file.handle, 1)?[0];
        require(header.magic == MAGIC && header.checksum() == header.header_crc)?;
        require(header.version == VERSION && header.index == bytes_of(self.header))?;
        require(bytes_of(&header.graph.head) == bytes_of(&self.head))?;
        Ok((file, header))
    }

    /// Maps the whole file, and verifies its tables.
    fn map_nodes(
        &self,
        file: &mut OpenFile,
        header: &NodesHeader,
        [bytes, edges]: [Bytes; 2],
    ) -> io::Result<MappedArrays> {
        let dim = self.header.dim as usize;
        let tables_at = HEADER_BYTES + self.head.graph.nibble_bytes(dim);
        let lengths = self.head.graph.table_bytes(dim);
        let end = tables_at + lengths.iter().sum::<u64>();
        require(file.handle.seek(SeekFrom::End(0))? == end)?;

        let mut tables: [Bytes; TABLES] = std::array::from_fn(|_| Bytes::copy(&[]));
        let mut offset = tables_at;
        for (table, len) in tables.iter_mut().zip(lengths) {
            *table = file.part(offset, len)?;
            offset += len;
        }
        require(tables.iter().fold(0, |crc, table| crc32c_append(crc, table)) == header.tables_crc)?;

        let nibbles = file.part(HEADER_BYTES, tables_at - HEADER_BYTES)?;
        let arrays = MappedArrays { bytes, edges, nibbles, tables, crowd_spread: header.crowd_spread };
        let block_bytes = GraphCounts::nibble_block_bytes(dim);
        file.watch(CheckedRange::of_records(HEADER_BYTES..tables_at, block_bytes, arrays.nibbles_crc()));
        file.watch(CheckedRange::whole(tables_at..end, header.tables_crc));
        Ok(arrays)
    }
}

fn require(holds: bool) -> io::Result<()> {
    if holds { Ok(()) } else { Err(io::ErrorKind::InvalidData.into()) }
}
