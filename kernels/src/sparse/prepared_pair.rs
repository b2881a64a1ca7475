//! Scores of prepared sparse vectors: presence bits are ANDed eight words at a time, and the few positions
//! that remain are looked up by rank.

use pulp::{Simd, WithSimd};

use super::intersect::windows_of_longer;
use crate::platform::isa::Level;
use crate::types::sparse::sparse_score::SharedSums;
use crate::types::{GROUP, PairScores, PreparedSparse, scores};

/// The scores of a pair.
pub(crate) fn prepared_pair(level: Level, a: &PreparedSparse, b: &PreparedSparse) -> PairScores {
    level.dispatch(ScoreOne { a, b })
}

struct ScoreOne<'a> {
    a: &'a PreparedSparse,
    b: &'a PreparedSparse,
}

impl WithSimd for ScoreOne<'_> {
    type Output = PairScores;

    #[inline(always)]
    fn with_simd<S: Simd>(self, _: S) -> PairScores {
        score(self.a, self.b)
    }
}

#[inline(always)]
fn score(a: &PreparedSparse, b: &PreparedSparse) -> PairScores {
    let (a_bits, a_before) = a.ranks();
    let (b_bits, b_before) = b.ranks();
    let (x, y) = (a.vector().values(), b.vector().values());
    let mut sums = SharedSums::default();

    if a_bits.len() == b_bits.len() && !a_bits.is_empty() {
        let groups = a_bits.iter().zip(a_before).zip(b_bits.iter().zip(b_before));
        for ((a_bits, a_before), (b_bits, b_before)) in groups {
            let mut shared_words = 0u32;
            for word in 0..GROUP {
                shared_words |= u32::from(a_bits[word] & b_bits[word] != 0) << word;
            }

            while shared_words != 0 {
                let word = shared_words.trailing_zeros() as usize % GROUP;
                shared_words &= shared_words - 1;
                let mut both = a_bits[word] & b_bits[word];
                while both != 0 {
                    let below = both.isolate_lowest_one() - 1;
                    both &= both - 1;
                    let rank = |bits: u64, before: u32| (before + (bits & below).count_ones()) as usize;
                    sums.add(x[rank(a_bits[word], a_before[word])], y[rank(b_bits[word], b_before[word])]);
                }
            }
        }
    } else {
        // Without presence bits on both sides, intersect the index lists.
        let a_indices = a.vector().indices();
        let b_indices = b.vector().indices();
        if a_indices.len() <= b_indices.len() {
            windows_of_longer(a_indices, b_indices, |i, j| sums.add(x[i as usize], y[j as usize]));
        } else {
            windows_of_longer(b_indices, a_indices, |j, i| sums.add(x[i as usize], y[j as usize]));
        }
    }
    scores(a, b, sums)
}
