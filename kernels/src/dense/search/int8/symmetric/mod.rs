//! The int8 scan of a table for its own rows, which multiplies each pair once.
//!
//! The [key](crate::dense::search::shortlist) of a pair does not depend on which row is the query, so its bounds serve
//! both. The rows are divided into blocks, and each [`block`] keeps the candidates of its rows until the end.
//!
//! 1. Each block is multiplied with itself, which gives every row a first cutoff.
//! 2. Each block is multiplied with half of the others, its [`strip`]. A pair is offered to both of its rows.
//! 3. Each block reranks its candidates.
//!
//! Rows that the mask forbids are only queries, and for a row of zeros all cosines and dot products tie. These are in no
//! block, and the ordinary scan answers them.
//!
//! A block has little space for ties, and for other rows that the codes cannot tell apart. If the first one meets many,
//! the ordinary scan answers all rows.

mod block;
mod strip;

use self::block::Block;
use self::strip::Strip;
use super::{Int8Scan, PACKED_BATCH, PackedRows};
use crate::coding::selection::spread;
use crate::coding::{BATCH, CodedRows};
use crate::dense::search::DenseSearch;
use crate::platform::pool::map_tasks;
use crate::types::{Metric, Neighbor};

/// Rows of a block. A strip fetches each other row once for this many products.
const MIN_BLOCK_ROWS: usize = 128;
const MAX_BLOCK_ROWS: usize = 512;
/// With fewer, threads would be idle for much of the last strips.
const BLOCKS_PER_THREAD: usize = 8;
/// A candidate that is ranked early takes about as long as this many pairs of the scan.
const PAIRS_PER_CANDIDATE: u64 = 32;

/// About the memory of [`DenseSearch::by_symmetry`], with the packed rows and without the answers.
pub(crate) const fn symmetric_bytes(rows: usize, dim: usize, k: usize) -> usize {
    rows.saturating_mul(CodedRows::bytes_per_row(dim) + block::bytes_per_row(k))
}

/// The rows of a table, by how they are searched. Each list is ascending.
#[derive(Default)]
struct Roles {
    in_blocks: Vec<u32>,
    left_out: Vec<u32>,
    /// The rows that were left out and can still be results: the first `k` allowed rows of zeros.
    zeros: Vec<u32>,
}

impl DenseSearch<'_> {
    /// What [`by_int8`](Self::by_int8) answers if the queries are the rows, and have no limits of their own.
    pub(crate) fn by_symmetry(&mut self, packed: &PackedRows) -> Vec<Vec<Neighbor>> {
        let k = self.spec.goal.k.unwrap_or(self.rows.rows());
        let basis = self.adopt_basis(&packed.frame);
        let scan = Int8Scan::new(self, &packed.frame, &basis, Some(packed));
        let roles = self.roles(k);

        let block_rows = roles.in_blocks.len() / (BLOCKS_PER_THREAD * self.threads);
        let block_rows = block_rows.min(scan.cached_rows()).clamp(MIN_BLOCK_ROWS, MAX_BLOCK_ROWS);
        let parts = roles.in_blocks.chunks(block_rows.next_multiple_of(BATCH));
        let serial = self.on_one_thread();
        let blocks = map_tasks(self.threads, parts, |rows| Block::new(&serial, rows, k));

        let with_itself = |block| Strip::run(&scan, block, &[block]);
        if let Some((first, others)) = blocks.split_first() {
            with_itself(first);
            if serial.stats().candidates * PAIRS_PER_CANDIDATE > (first.rows.len() as u64).pow(2) {
                drop(blocks);
                return self.by_int8(self.rows, Some(packed), None);
            }
            map_tasks(self.threads, others, with_itself);
        }

        // In a sorted table, the natural order would bring each row ever nearer ones.
        map_tasks(self.threads, spread(blocks.len()), |own| {
            let others = Vec::from_iter(partners(own, blocks.len()).map(|other| &blocks[other]));
            Strip::run(&scan, &blocks[own], &others);
        });
        let found = map_tasks(self.threads, blocks, |block| block.finish(&roles.zeros));
        self.counts.add(serial.stats());

        let mut answers = vec![Vec::new(); self.rows.rows()];
        for (&row, nearest) in roles.in_blocks.iter().zip(found.into_iter().flatten()) {
            answers[row as usize] = nearest;
        }
        self.answer_left_out(&roles.left_out, packed, &mut answers);
        answers
    }

    fn roles(&self, k: usize) -> Roles {
        let mut roles = Roles::default();
        let mut scratch = self.rows.scratch();
        let zeros_tie = self.spec.metric != Metric::L2;

        for row in 0..self.rows.rows() {
            if !self.spec.allows(row) {
                roles.left_out.push(row as u32);
            } else if zeros_tie && self.rows.row(row, &mut scratch).iter().all(|&x| x == 0.0) {
                roles.left_out.push(row as u32);
                roles.zeros.push(row as u32);
            } else {
                roles.in_blocks.push(row as u32);
            }
        }
        roles.zeros.truncate(k);
        roles
    }

    fn answer_left_out(&mut self, rows: &[u32], packed: &PackedRows, answers: &mut [Vec<Neighbor>]) {
        for rows in rows.chunks(self.threads * PACKED_BATCH.end()) {
            if self.cancellation.is_cancelled() {
                return;
            }

            let values = self.rows.gather(rows.iter().map(|&row| row as usize));
            let found = self.by_int8(self.rows.view_of(&values).into(), Some(packed), None);
            for (&row, nearest) in rows.iter().zip(found) {
                answers[row as usize] = nearest;
            }
        }
    }
}

/// The blocks of a strip: the half that follows `own` in a circle. Of two opposite blocks, the lower takes the other.
fn partners(own: usize, blocks: usize) -> impl Iterator<Item = usize> {
    let count = if own < blocks / 2 { blocks / 2 } else { (blocks - 1) / 2 };
    spread(count).map(move |step| (own + 1 + step) % blocks)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_pair_of_blocks_is_in_one_strip() {
        for blocks in 0..12 {
            let strip = |own: usize| partners(own, blocks).map(move |other| (own.max(other), own.min(other)));
            let mut pairs = Vec::from_iter((0..blocks).flat_map(strip));
            pairs.sort_unstable();

            let expected = (0..blocks).flat_map(|high| (0..high).map(move |low| (high, low)));
            assert_eq!(pairs, Vec::from_iter(expected));
        }
    }
}
