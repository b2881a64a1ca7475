//! The graph within an index file. It defines the answers, and holds codes of removed rows, so it cannot be rebuilt.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::Path;
use std::sync::Arc;

use bytemuck::{Pod, Zeroable, bytes_of, cast_slice};
use crc32c::{crc32c, crc32c_append};

use super::IndexError;
use super::file::{Header, damaged, read_array, read_part_header};
use super::training::{MAX_RANKS, Structure};
use crate::graph::{BeamRecall, Graph, GraphArrays, GraphCounts};

const HEAD_BYTES: u64 = size_of::<GraphHeader>() as u64;

/// It is followed by the beams, their counts, the uncovered rows and the arrays of the graph.
#[derive(Clone, Copy, Zeroable, Pod)]
#[repr(C)]
pub(super) struct GraphHeader {
    graph: GraphCounts,
    beams: u32,
    uncovered: u32,
    /// Of all that follows.
    body_crc: u32,
    head_crc: u32,
}

/// Writes the graph at the file's position. `uncovered` are rows of the file.
pub(super) fn write(
    out: &mut (impl Write + Seek),
    graph: &Graph,
    recall: &BeamRecall,
    uncovered: &[u32],
) -> io::Result<()> {
    let beams = recall.beams.len() as u32;
    let start = out.stream_position()?;
    let mut head = GraphHeader {
        graph: graph.counts(),
        beams,
        uncovered: uncovered.len() as u32,
        ..GraphHeader::zeroed()
    };
    out.write_all(bytes_of(&head))?;

    let mut write = |bytes: &[u8]| {
        head.body_crc = crc32c_append(head.body_crc, bytes);
        out.write_all(bytes)
    };
    write(cast_slice(&recall.beams))?;
    write(cast_slice(&recall.found))?;
    write(cast_slice(uncovered))?;
    graph.write_arrays(write)?;

    head.head_crc = head.checksum();
    out.seek(SeekFrom::Start(start))?;
    out.write_all(bytes_of(&head))?;
    out.seek(SeekFrom::End(0)).map(drop)
}

impl GraphHeader {
    fn checksum(&self) -> u32 {
        crc32c(&bytes_of(self)[..std::mem::offset_of!(Self, head_crc)])
    }

    pub(super) fn read(file: &File, path: &Path, offset: u64) -> Result<Self, IndexError> {
        let head: Self = read_part_header(file, path, offset)?;
        if head.checksum() != head.head_crc {
            return Err(damaged(path, "the checksum of the graph's header does not match"));
        }
        Ok(head)
    }

    /// Its own bytes and those that follow it.
    pub(super) fn bytes(&self, header: &Header) -> u64 {
        let counts = u64::from(self.beams).saturating_mul(u64::from(header.max_k) + 1);
        let words = counts.saturating_add(self.uncovered.into());
        words
            .saturating_mul(4)
            .saturating_add(self.graph.bytes(header.dim as usize))
            .saturating_add(HEAD_BYTES)
    }

    /// Reads and verifies what follows it, if the file is at its start. Also returns the uncovered rows.
    pub(super) fn read_body(
        &self,
        mut file: &File,
        path: &Path,
        header: &Header,
    ) -> Result<(Structure, Vec<u32>), IndexError> {
        let queries = header.queries as usize;
        let max_k = header.max_k as usize;
        let failed = |error| IndexError::opening(path, error);
        file.seek_relative(HEAD_BYTES.cast_signed()).map_err(failed)?;

        let mut crc = 0;
        let mut read = |len| -> Result<Vec<u32>, IndexError> {
            let array = read_array(file, len).map_err(failed)?;
            crc = crc32c_append(crc, cast_slice(&array));
            Ok(array)
        };
        let beams = read(self.beams as usize)?;
        let found = read(beams.len() * max_k)?;
        let uncovered = read(self.uncovered as usize)?;
        let mut stored = GraphArrays::zeroed(self.graph, header.dim as usize)?;
        for array in stored.arrays() {
            file.read_exact(array).map_err(failed)?;
            crc = crc32c_append(crc, array);
        }
        if crc != self.body_crc {
            return Err(damaged(path, "the checksum of the graph does not match"));
        }

        let is_valid = stored.is_valid()
            && queries.saturating_mul(max_k) <= MAX_RANKS
            && (queries == 0) == (max_k == 0)
            && beams.is_sorted_by(|a, b| a < b)
            && uncovered.is_sorted_by(|a, b| a < b)
            && uncovered.last().is_none_or(|&row| row < header.rows);
        let metric = match header.metric() {
            Some(metric) if is_valid => metric,
            _ => return Err(damaged(path, "its graph is not valid")),
        };

        let recall = BeamRecall { queries, max_k, beams, found };
        Ok((Structure::Graph(Arc::new(stored.into_graph(metric)?), recall), uncovered))
    }
}
