//! Decides which candidates reach the threshold, and scores them.
//!
//! A scan's f32 sums and counts first discard almost all pairs, sixteen at a time. What is left, or what a prefix
//! filter proposes, is decided exactly and scored by the one expression that every backend uses.

use crate::exact::{ExactRows, PairView, SquaredNorm, jaccard_at_least, shared_values};
use crate::platform::prefetch::prefetch;
use crate::sparse::max_row_len;
use crate::sparse::scan::{Consumer, LANES, cosine_error, row_lens, take};
use crate::sparse::variant::Wants;
use crate::types::{Decimal, Pairs, ScoredPair, Similarity, SparseBatch};

/// What a scan has to compute.
pub(super) const fn wants(similarity: Similarity) -> Wants {
    match similarity {
        Similarity::Cosine => CosineVerifier::WANTS,
        Similarity::Jaccard => JaccardVerifier::WANTS,
    }
}

/// A similarity's two tests: a quick one on a scan's sums, and the exact one.
pub(super) trait Verifier: Sync {
    const WANTS: Wants;

    /// Left row `i`'s part of the cutoff below which a sum cannot reach the threshold.
    fn left_cutoff(&self, i: usize) -> f32;
    /// The parts of the right rows from `first` on; empty if the cutoff does not depend on them.
    fn right_cutoffs(&self, first: usize) -> &[f32];
    /// Whether a pair may be at the threshold or above.
    fn may_pass(left_cutoff: f32, right_cutoff: f32, dot: f32, count: u32) -> bool;
    /// Requests what [`score`](Self::score) reads of right row `j`.
    fn prefetch(&self, j: usize);
    /// The score of a pair, if it reaches the threshold. `count` is the number of shared positions, if known.
    fn score(&self, scattered: &mut ScatteredRow, i: usize, j: usize, count: Option<u32>) -> Option<f64>;
}

/// Requests all of a short row, without a branch on its length.
fn prefetch_ends<T>(row: &[T]) {
    prefetch(row, 0);
    prefetch(row, size_of_val(row));
}

/// One left row scattered into a dense vector, for dot products with many others.
#[derive(Default)]
pub(super) struct ScatteredRow {
    row: Option<usize>,
    values: Vec<f32>,
}

/// The largest dimension that is scattered: 1 MiB, a share of one core's cache.
const MAX_SCATTERED_DIM: u32 = 1 << 18;

impl ScatteredRow {
    /// The f64 sum, in ascending position, of products of row `i` of `left` and row `j` of `right`. Positions of
    /// `right` alone add a zero, which changes no sum.
    fn dot(&mut self, left: &SparseBatch<'_>, i: usize, right: &SparseBatch<'_>, j: usize) -> f64 {
        let Some(scattered) = self.of(left, i) else { return left.dot(i, right, j) };
        let (indices, values) = right.row(j);
        let terms = indices.iter().zip(values);
        terms.fold(0.0, |sum, (&index, &value)| sum + f64::from(scattered[index as usize]) * f64::from(value))
    }

    /// The number of positions that the two rows share.
    fn shared(&mut self, left: &SparseBatch<'_>, i: usize, right: &SparseBatch<'_>, j: usize) -> usize {
        let Some(scattered) = self.of(left, i) else {
            return shared_values(left.row(i), right.row(j)).count();
        };
        right.row(j).0.iter().filter(|&&index| scattered[index as usize] != 0.0).count()
    }

    /// Row `i` by position, unless the dimension is too large.
    #[inline]
    fn of(&mut self, left: &SparseBatch<'_>, i: usize) -> Option<&[f32]> {
        if left.dim() > MAX_SCATTERED_DIM {
            return None;
        }

        if self.row != Some(i) {
            self.values.resize(left.dim() as usize, 0.0);
            if let Some(previous) = self.row {
                for &index in left.row(previous).0 {
                    self.values[index as usize] = 0.0;
                }
            }
            let (indices, values) = left.row(i);
            for (&index, &value) in indices.iter().zip(values) {
                self.values[index as usize] = value;
            }
            self.row = Some(i);
        }
        Some(&self.values)
    }
}

/// The pairs of one task that were found.
pub(super) struct VerifiedPairs<'a, V> {
    verifier: &'a V,
    scattered: &'a mut ScatteredRow,
    candidates: Vec<usize>,
    pub(super) pairs: Vec<ScoredPair>,
}

impl<'a, V: Verifier> VerifiedPairs<'a, V> {
    pub(super) const fn new(verifier: &'a V, scattered: &'a mut ScatteredRow) -> Self {
        Self { verifier, scattered, candidates: Vec::new(), pairs: Vec::new() }
    }

    #[inline(always)]
    pub(super) fn verify(&mut self, i: usize, j: usize, count: Option<u32>) {
        if let Some(score) = self.verifier.score(self.scattered, i, j, count) {
            #[expect(clippy::cast_possible_truncation, reason = "batches have at most u32::MAX rows")]
            self.pairs.push(ScoredPair { left: i as u32, right: j as u32, score });
        }
    }
}

impl<V: Verifier> Consumer for VerifiedPairs<'_, V> {
    const WANTS: Wants = V::WANTS;

    #[inline(always)]
    fn segment<S: pulp::Simd>(&mut self, _: S, i: usize, first: usize, dots: &mut [f32], counts: &mut [u32]) {
        let verifier = self.verifier;
        let left_cutoff = verifier.left_cutoff(i);
        let mut right_cutoffs = verifier.right_cutoffs(first);
        let len = dots.len().max(counts.len());
        let mut dots = &dots[..];
        let mut rest = &counts[..];

        let mut candidates = std::mem::take(&mut self.candidates);
        let mut at = 0;
        while !dots.is_empty() || !rest.is_empty() {
            // A last group that is not full is padded with zeros. Those lanes may pass, but lie beyond `len`.
            let dots = take(&mut dots);
            let counts = take(&mut rest);
            let right_cutoffs = take(&mut right_cutoffs);
            let mut passes = [false; LANES];
            for lane in 0..LANES {
                passes[lane] = V::may_pass(left_cutoff, right_cutoffs[lane], dots[lane], counts[lane]);
            }
            if passes.iter().fold(false, |any, &one| any | one) {
                candidates.extend((at..len).zip(passes).filter(|&(_, passes)| passes).map(|(at, _)| at));
            }
            at += LANES;
        }

        for at in candidates.drain(..) {
            self.verify(i, first + at, counts.get(at).copied());
        }
        self.candidates = candidates;
    }

    #[inline(always)]
    fn touched(&mut self, i: usize, j: usize, dot: f32, count: u32) {
        let right_cutoff = self.verifier.right_cutoffs(j).first().copied().unwrap_or(0.0);
        if V::may_pass(self.verifier.left_cutoff(i), right_cutoff, dot, count) {
            self.verify(i, j, Some(count));
        }
    }
}

pub(super) struct CosineVerifier<'a> {
    pairs: &'a Pairs<'a>,
    at_least: Decimal,
    /// `None` within one table.
    left_norms: Option<Vec<SquaredNorm<f64>>>,
    right_norms: Vec<SquaredNorm<f64>>,
    longest: usize,
}

impl<'a> CosineVerifier<'a> {
    pub(super) fn new(pairs: &'a Pairs<'a>, at_least: Decimal) -> Self {
        let norms = |batch: &SparseBatch<'_>| {
            (0..batch.rows()).map(|row| SquaredNorm::of_values(batch.row(row).1)).collect()
        };
        Self {
            pairs,
            at_least,
            left_norms: (!pairs.is_triangle()).then(|| norms(pairs.left())),
            right_norms: norms(pairs.right()),
            longest: max_row_len(pairs.right()),
        }
    }
}

impl Verifier for CosineVerifier<'_> {
    const WANTS: Wants = Wants { dots: true, counts: false, every_pair: false };

    #[inline(always)]
    fn left_cutoff(&self, i: usize) -> f32 {
        let shared = self.pairs.left().row_len(i).min(self.longest);
        let left_cutoff = self.at_least.to_f64() - cosine_error(shared);
        #[expect(clippy::cast_possible_truncation, reason = "rounded down")]
        let left_cutoff = (left_cutoff as f32).next_down();
        left_cutoff
    }

    #[inline(always)]
    fn right_cutoffs(&self, _: usize) -> &[f32] {
        &[]
    }

    #[inline(always)]
    fn may_pass(left_cutoff: f32, _: f32, dot: f32, _: u32) -> bool {
        dot >= left_cutoff
    }

    fn prefetch(&self, j: usize) {
        let (columns, values) = self.pairs.right().row(j);
        prefetch_ends(columns);
        prefetch_ends(values);
        prefetch(&self.right_norms[j], 0);
    }

    fn score(&self, scattered: &mut ScatteredRow, i: usize, j: usize, _: Option<u32>) -> Option<f64> {
        let (left, right) = (self.pairs.left(), self.pairs.right());
        let left_norm = self.left_norms.as_ref().unwrap_or(&self.right_norms)[i];
        let right_norm = self.right_norms[j];
        if left_norm.squared == 0.0 || right_norm.squared == 0.0 {
            return None;
        }

        let dot = scattered.dot(left, i, right, j);
        let passes = left.pair((i, left_norm), right, (j, right_norm), dot).cosine_at_least(self.at_least);
        if !passes {
            return None;
        }
        Some((dot / (left_norm.root * right_norm.root)).clamp(-1.0, 1.0))
    }
}

pub(super) struct JaccardVerifier<'a> {
    pairs: &'a Pairs<'a>,
    at_least: Decimal,
    lens: Vec<u32>,
    /// What each right row's length adds to the count that a pair needs, rounded down.
    right_cutoffs: Vec<f32>,
}

/// Shrinks a bound by more than two roundings in f32 can have raised it.
const SLACK: f64 = 1.0 - 1.0 / (1u64 << 20) as f64;

impl<'a> JaccardVerifier<'a> {
    pub(super) fn new(pairs: &'a Pairs<'a>, at_least: Decimal) -> Self {
        let lens = row_lens(pairs.right());
        #[expect(clippy::cast_possible_truncation, reason = "rounded")]
        let right_cutoffs =
            lens.iter().map(|&len| (f64::from(len) * length_factor(at_least)) as f32).collect();
        Self { pairs, at_least, lens, right_cutoffs }
    }
}

/// shared / (a + b − shared) ≥ t is shared ≥ (a + b)·t/(1 + t): the factor of the lengths, made smaller.
fn length_factor(t: Decimal) -> f64 {
    SLACK * t.to_f64() / (1.0 + t.to_f64())
}

impl Verifier for JaccardVerifier<'_> {
    const WANTS: Wants = Wants { dots: false, counts: true, every_pair: false };

    #[inline(always)]
    fn left_cutoff(&self, i: usize) -> f32 {
        #[expect(clippy::cast_possible_truncation, clippy::cast_precision_loss, reason = "rounded")]
        let left_cutoff = (self.pairs.left().row_len(i) as f64 * length_factor(self.at_least)) as f32;
        left_cutoff
    }

    #[inline(always)]
    fn right_cutoffs(&self, first: usize) -> &[f32] {
        &self.right_cutoffs[first..]
    }

    #[inline(always)]
    fn may_pass(left_cutoff: f32, right_cutoff: f32, _: f32, count: u32) -> bool {
        #[expect(clippy::cast_possible_wrap, clippy::cast_precision_loss, reason = "below 2^31; rounded")]
        let shared = count as i32 as f32;
        (count > 0) & (shared >= left_cutoff + right_cutoff)
    }

    fn prefetch(&self, j: usize) {
        prefetch_ends(self.pairs.right().row(j).0);
        prefetch(&self.lens[j], 0);
    }

    fn score(&self, scattered: &mut ScatteredRow, i: usize, j: usize, count: Option<u32>) -> Option<f64> {
        let (left, right) = (self.pairs.left(), self.pairs.right());
        let shared = match count {
            Some(count) => u64::from(count),
            None => scattered.shared(left, i, right, j) as u64,
        };
        let union = left.row_len(i) as u64 + u64::from(self.lens[j]) - shared;
        if !jaccard_at_least(shared, union, self.at_least) {
            return None;
        }
        #[expect(clippy::cast_precision_loss, reason = "below 2^34")]
        Some(shared as f64 / union as f64)
    }
}
