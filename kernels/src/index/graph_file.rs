//! The graph within an index file. It defines the answers, and holds codes of removed rows, so it cannot be rebuilt.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::Path;

use bytemuck::{Pod, Zeroable, bytes_of, cast_slice};
use crc32c::{crc32c, crc32c_append};

use super::IndexError;
use super::file::{Header, damaged, read_array};
use super::training::{MAX_RANKS, Structure};
use crate::graph::{BeamRecall, Counts, Graph, Stored};

const HEAD_BYTES: u64 = size_of::<Head>() as u64;

/// It is followed by the beams, their counts, the uncovered rows and the arrays of the graph.
#[derive(Clone, Copy, Zeroable, Pod)]
#[repr(C)]
pub(super) struct Head {
    graph: Counts,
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
    let mut head = Head { graph: graph.counts(), beams, uncovered: uncovered.len() as u32, ..Head::zeroed() };
    out.write_all(bytes_of(&head))?;
    let mut write = |bytes: &[u8]| {
        head.body_crc = crc32c_append(head.body_crc, bytes);
        out.write_all(bytes)
    };
    [&recall.beams, &recall.found, uncovered].into_iter().try_for_each(|array| write(cast_slice(array)))?;
    graph.write_arrays(write)?;
    head.head_crc = head.checksum();
    out.seek(SeekFrom::Start(start))?;
    out.write_all(bytes_of(&head))?;
    out.seek(SeekFrom::End(0)).map(drop)
}

impl Head {
    fn checksum(&self) -> u32 {
        crc32c(&bytes_of(self)[..std::mem::offset_of!(Self, head_crc)])
    }

    pub(super) fn read(mut file: &File, path: &Path, offset: u64) -> Result<Self, IndexError> {
        let failed = |error| IndexError::opening(path, error);
        let got = file.metadata().map_err(failed)?.len();
        let expected = offset.saturating_add(HEAD_BYTES);
        if got < expected {
            return Err(IndexError::Truncated { path: path.to_owned(), got, expected });
        }
        let head =
            file.seek(SeekFrom::Start(offset)).and_then(|_| read_array::<Self>(file, 1)).map_err(failed)?[0];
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
        let [beams, uncovered, queries, max_k] =
            [self.beams, self.uncovered, header.queries, header.max_k].map(|count| count as usize);
        let failed = |error| IndexError::opening(path, error);
        let mut crc = 0;
        file.seek_relative(HEAD_BYTES.cast_signed()).map_err(failed)?;
        let mut read = |len| {
            read_array::<u32>(file, len)
                .inspect(|array| crc = crc32c_append(crc, cast_slice(array)))
                .map_err(failed)
        };
        let (beams, found, uncovered) = (read(beams)?, read(beams * max_k)?, read(uncovered)?);
        let mut stored = Stored::zeroed(self.graph, header.dim as usize)?;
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
        let metric =
            header.metric().filter(|_| is_valid).ok_or_else(|| damaged(path, "its graph is not valid"))?;
        let recall = BeamRecall { queries, max_k, beams, found };
        Ok((Structure::Graph(Box::new(stored.into_graph(metric)?), recall), uncovered))
    }
}
