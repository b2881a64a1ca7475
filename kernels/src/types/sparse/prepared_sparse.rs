//! A sparse vector laid out for fast intersection with others.
//!
//! It stores a presence bitmap, so one AND tests 64 positions for overlap. The number of set bits before a position
//! (its rank) locates that position's value. The bitmap and the ranks are computed once.

use super::sparse_score::{SharedSums, cosine_of, jaccard, magnitude};
use crate::types::SparseVec;

/// Up to this dimension every vector has presence bits: 64 words, eight vectors of 512 bits.
const ALWAYS_BITS: usize = 4_096;
/// Words that are compared at once; the bits of a vector fill whole groups.
pub(crate) const GROUP: usize = 8;

/// The input of [`Kernels::prepared_pair`](crate::Kernels::prepared_pair): a [`SparseVec`] with its magnitude and,
/// unless it would be much larger than the vector, a presence bitmap with ranks.
#[derive(Debug, Clone, PartialEq)]
pub struct PreparedSparse {
    vector: SparseVec,
    magnitude: f64,
    /// Bit `i % 64` of word `i / 64` says whether component `i` is stored; empty for a vector without.
    bits: Vec<[u64; GROUP]>,
    /// Entries before each word.
    before: Vec<[u32; GROUP]>,
}

impl PreparedSparse {
    /// Prepares a vector. Cost: O(nnz + dim / 64) where it gets presence bits, O(nnz) otherwise.
    #[must_use]
    pub fn new(vector: SparseVec) -> Self {
        let magnitude = magnitude(vector.values());
        let dim = vector.dim() as usize;
        let has_bits = dim <= ALWAYS_BITS || dim / 64 <= vector.nnz();
        let groups = if has_bits { dim.div_ceil(64 * GROUP) } else { 0 };

        let mut bits = vec![[0; GROUP]; groups];
        let mut before = vec![[0; GROUP]; groups];
        if groups > 0 {
            let words: &mut [u64] = bits.as_flattened_mut();
            for &index in vector.indices() {
                words[index as usize / 64] |= 1 << (index % 64);
            }

            let mut entries = 0;
            for (before, word) in before.as_flattened_mut().iter_mut().zip(&*words) {
                *before = entries;
                entries += word.count_ones();
            }
        }
        Self { vector, magnitude, bits, before }
    }

    /// The vector.
    #[must_use]
    pub const fn vector(&self) -> &SparseVec {
        &self.vector
    }

    /// √Σ xᵢ².
    #[must_use]
    pub const fn magnitude(&self) -> f64 {
        self.magnitude
    }

    /// Presence bits and the entries before each word, or nothing.
    pub(crate) fn ranks(&self) -> (&[[u64; GROUP]], &[[u32; GROUP]]) {
        (&self.bits, &self.before)
    }
}

/// What two sparse vectors have in common; each equals the [`Measure`](crate::Measure) of its name.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct PairScores {
    /// Positions that both store.
    pub shared: usize,
    /// Σ aᵢbᵢ.
    pub dot: f64,
    /// Σ aᵢbᵢ / (‖a‖ ‖b‖), in −1..=1; 0 where either vector is zero.
    pub cosine: f64,
    /// Shared positions / positions of either, in 0..=1; 1 for two zero vectors.
    pub jaccard: f64,
}

/// The scores of two vectors with these `sums`: those of [`score`](super::sparse_score::score).
#[inline(always)]
pub(crate) fn scores(a: &PreparedSparse, b: &PreparedSparse, sums: SharedSums) -> PairScores {
    let SharedSums { shared, dot } = sums;
    PairScores {
        shared,
        dot,
        cosine: cosine_of(dot, a.magnitude() * b.magnitude()),
        jaccard: jaccard(shared, a.vector().nnz(), b.vector().nnz()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranks_count_the_entries_before_each_word() {
        let indices = vec![0, 63, 64, 200, 511, 512, 767];
        let vector = SparseVec::new(768, indices.clone(), vec![1.0; 7]).unwrap();
        let prepared = PreparedSparse::new(vector);
        let (bits, before) = prepared.ranks();
        let bits = bits.as_flattened();
        let before = before.as_flattened();
        assert_eq!((bits.len(), before.len()), (16, 16));
        for (entry, index) in indices.into_iter().enumerate() {
            let word = index as usize / 64;
            let bit = index % 64;
            assert!(bits[word] >> bit & 1 == 1);
            assert_eq!(before[word] + (bits[word] & ((1 << bit) - 1)).count_ones(), entry as u32);
        }
        assert_eq!(bits.iter().map(|word| word.count_ones()).sum::<u32>(), 7);
    }

    #[test]
    fn a_wide_vector_of_few_entries_has_no_bits() {
        let few = SparseVec::new(u32::MAX, vec![7], vec![1.0]).unwrap();
        assert!(PreparedSparse::new(few).ranks().0.is_empty());
        let dense_enough = SparseVec::new(6_400, (0..100).collect(), vec![1.0; 100]).unwrap();
        assert_eq!(PreparedSparse::new(dense_enough).ranks().0.len(), 13);
        assert!(PreparedSparse::new(SparseVec::zero(0)).ranks().0.is_empty());
    }
}
