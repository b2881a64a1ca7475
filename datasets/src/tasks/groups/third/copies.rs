//! Lets the first of some equal rows, their *original*, stand for all of them.

use std::io;

use tensor_kernels::{ScoredPair, Threads};

use crate::memory::check_memory;
use crate::tasks::rows::{Block, RowsView};

pub(super) struct Copies {
    /// For each row, the first one of its block that equals it.
    originals: Vec<u32>,
    /// How many rows each row stands for; 0 for a copy.
    weights: Vec<u32>,
    is_paired: Vec<bool>,
    /// The pairs so far, with those of the copies.
    pairs: u64,
}

impl Copies {
    /// Takes the copies out of the blocks. The first copy of each row stays, so that the kernel decides whether the two
    /// are a pair: zero rows are none by cosine.
    pub(super) fn set_aside(rows: RowsView<'_>, blocks: &mut [Block], threads: Threads) -> io::Result<Self> {
        check_memory(9 * rows.rows() as u64)?;
        let mut originals = Vec::from_iter(0..rows.rows() as u32);
        let mut weights = vec![1; rows.rows()];
        for block in blocks {
            for (copy, original) in rows.set_copies_aside(&mut block.first, 1, threads)? {
                if weights[original as usize] == 1 {
                    block.first.push(copy);
                }
                originals[copy as usize] = original;
                weights[copy as usize] = 0;
                weights[original as usize] += 1;
            }
            // The stable sort merges two runs in linear time.
            block.first.sort();
        }
        Ok(Self { originals, weights, is_paired: vec![false; rows.rows()], pairs: 0 })
    }

    /// Counts a pair of the join, and returns whether it is one of two originals.
    pub(super) fn count(&mut self, ScoredPair { left, right, .. }: ScoredPair) -> bool {
        let [of_left, of_right] = [left, right].map(|row| self.weight(row));
        if self.originals[right as usize] == left {
            self.pairs += of_left * (of_left - 1) / 2;
        }
        self.pairs += of_left * of_right;
        self.is_paired[left as usize] = true;
        self.is_paired[right as usize] = true;
        of_left > 0 && of_right > 0
    }

    pub(super) fn weight(&self, row: u32) -> u64 {
        self.weights[row as usize].into()
    }

    pub(super) const fn pairs(&self) -> u64 {
        self.pairs
    }

    /// Puts each copy into the group of its original, unless that is in no pair at all.
    pub(super) fn follow_originals(&self, lowest: &mut [u32]) {
        for (row, &original) in self.originals.iter().enumerate() {
            if self.is_paired[original as usize] {
                lowest[row] = lowest[original as usize];
            }
        }
    }
}
