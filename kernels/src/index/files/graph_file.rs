//! The graph within an index file. It defines the answers, and holds codes of removed rows, so it cannot be rebuilt.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::path::Path;

use bytemuck::{Pod, Zeroable, bytes_of, cast_slice};
use crc32c::{crc32c, crc32c_append};

use super::checked_range::CheckedRange;
use super::file::{Header, damaged, read_array, read_part_header};
use crate::graph::{BeamRecall, Graph, GraphArrays, GraphCounts};
use crate::index::IndexError;
use crate::index::trained::training::MAX_RANKS;
use crate::types::Metric;

const HEAD_BYTES: u64 = size_of::<GraphHeader>() as u64;

/// It is followed by the [`Front`], and then by the arrays of the graph.
#[derive(Clone, Copy, Zeroable, Pod)]
#[repr(C)]
pub(super) struct GraphHeader {
    pub(in crate::index) graph: GraphCounts,
    beams: u32,
    uncovered: u32,
    /// Of all that follows.
    body_crc: u32,
    head_crc: u32,
}

/// What tells one saved graph from another, and verifies its front without the arrays.
#[derive(Clone, Copy, Zeroable, Pod)]
#[repr(C)]
pub(super) struct GraphStamp {
    pub(super) head: GraphHeader,
    pub(super) front_crc: u32,
}

/// The beams, their counts and the uncovered rows, as they were read.
pub(super) struct Front {
    pub(in crate::index) recall: BeamRecall,
    pub(in crate::index) uncovered: Vec<u32>,
    pub(in crate::index) crc: u32,
}

impl Front {
    /// The metric of the graph, if training could have given these values.
    pub(super) fn validate(&self, path: &Path, header: &Header) -> Result<Metric, IndexError> {
        let BeamRecall { queries, max_k, ref beams, .. } = self.recall;
        let is_valid = queries.saturating_mul(max_k) <= MAX_RANKS
            && (queries == 0) == (max_k == 0)
            && beams.is_sorted_by(|a, b| a < b)
            && self.uncovered.is_sorted_by(|a, b| a < b)
            && self.uncovered.last().is_none_or(|&row| row < header.rows);
        header.metric().filter(|_| is_valid).ok_or_else(|| invalid(path))
    }
}

pub(super) fn mismatch(path: &Path) -> IndexError {
    damaged(path, "the checksum of the graph does not match")
}

fn invalid(path: &Path) -> IndexError {
    damaged(path, "its graph is not valid")
}

/// Writes the graph at the file's position. `uncovered` are rows of the file.
pub(super) fn write(
    out: &mut (impl Write + Seek),
    graph: &Graph,
    recall: &BeamRecall,
    uncovered: &[u32],
) -> io::Result<GraphStamp> {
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
        out.write_all(bytes).map(|()| head.body_crc)
    };
    write(cast_slice(&recall.beams))?;
    write(cast_slice(&recall.found))?;
    let front_crc = write(cast_slice(uncovered))?;
    graph.write_arrays(|bytes| write(bytes).map(drop))?;

    head.head_crc = head.checksum();
    out.seek(SeekFrom::Start(start))?;
    out.write_all(bytes_of(&head))?;
    out.seek(SeekFrom::End(0))?;
    Ok(GraphStamp { head, front_crc })
}

impl GraphHeader {
    fn checksum(&self) -> u32 {
        crc32c(&bytes_of(self)[..std::mem::offset_of!(Self, head_crc)])
    }

    pub(in crate::index) fn read(file: &File, path: &Path, offset: u64) -> Result<Self, IndexError> {
        let head: Self = read_part_header(file, path, offset)?;
        if head.checksum() != head.head_crc {
            return Err(damaged(path, "the checksum of the graph's header does not match"));
        }
        Ok(head)
    }

    /// Its own bytes and those that follow it.
    pub(in crate::index) fn bytes(&self, header: &Header) -> u64 {
        self.arrays_offset(header).saturating_add(self.graph.bytes(header.dim as usize))
    }

    /// Its own bytes and those of the front.
    fn arrays_offset(&self, header: &Header) -> u64 {
        let counts = u64::from(self.beams).saturating_mul(u64::from(header.max_k) + 1);
        let words = counts.saturating_add(self.uncovered.into());
        words.saturating_mul(4).saturating_add(HEAD_BYTES)
    }

    /// Where the codes and the edges lie in a file that has this header at `offset`, and what verifies them.
    pub(super) fn mapped_parts(&self, header: &Header, offset: u64) -> ([Range<u64>; 2], CheckedRange) {
        let parts = self.graph.codes_and_edges(header.dim as usize, offset + self.arrays_offset(header));
        (parts, CheckedRange::whole(offset + HEAD_BYTES..offset + self.bytes(header), self.body_crc))
    }

    /// Reads the front, unverified, from a file that has this header at `offset`.
    pub(super) fn read_front(&self, mut file: &File, header: &Header, offset: u64) -> io::Result<Front> {
        let queries = header.queries as usize;
        let max_k = header.max_k as usize;
        file.seek(SeekFrom::Start(offset + HEAD_BYTES))?;

        let mut crc = 0;
        let mut read = |len| -> io::Result<Vec<u32>> {
            let array = read_array(file, len)?;
            crc = crc32c_append(crc, cast_slice(&array));
            Ok(array)
        };
        let beams = read(self.beams as usize)?;
        let found = read(beams.len() * max_k)?;
        let uncovered = read(self.uncovered as usize)?;
        Ok(Front { recall: BeamRecall { queries, max_k, beams, found }, uncovered, crc })
    }

    /// Loads the arrays, at whose start the file is, and verifies them with the front.
    pub(in crate::index) fn load(
        &self,
        mut file: &File,
        path: &Path,
        header: &Header,
        front: &Front,
    ) -> Result<Graph, IndexError> {
        let mut crc = front.crc;
        let mut stored = GraphArrays::zeroed(self.graph, header.dim as usize)?;
        for array in stored.arrays() {
            file.read_exact(array).map_err(|error| IndexError::opening(path, error))?;
            crc = crc32c_append(crc, array);
        }

        if crc != self.body_crc {
            return Err(mismatch(path));
        }
        if !stored.is_valid() {
            return Err(invalid(path));
        }
        Ok(stored.into_graph(front.validate(path, header)?)?)
    }
}
