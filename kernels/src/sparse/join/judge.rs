//! Decides which candidates reach the threshold, and scores them.
//!
//! A scan's f32 sums and counts first discard almost all pairs, sixteen at a time. What is left, or what a prefix
//! filter proposes, is decided exactly and scored by the one expression that every backend uses.

use crate::exact::{ExactRows, PairView, SquaredNorm, jaccard_at_least, shared_values};
use crate::sparse::scan::{Consumer, LANES, cosine_error, row_lens, take};
use crate::sparse::variant::Wants;
use crate::types::{Decimal, Pairs, ScoredPair, Similarity, SparseBatch};

/// What a scan has to compute.
pub(super) const fn wants(similarity: Similarity) -> Wants {
    match similarity {
        Similarity::Cosine => Cosines::WANTS,
        Similarity::Jaccard => Jaccards::WANTS,
    }
}

/// What a similarity brings to the search for pairs.
pub(super) trait Filter: Sync {
    const WANTS: Wants;

    /// What row `i` compares its partners with.
    fn limit(&self, i: usize) -> f32;
    /// What the right rows from `first` on bring to it; empty where they bring nothing.
    fn least(&self, first: usize) -> &[f32];
    /// Whether a pair may be at the threshold or above.
    fn may_pass(limit: f32, least: f32, dot: f32, count: u32) -> bool;
    /// The score of a pair that is. `count` is the number of shared positions, if it is known.
    fn score(&self, spread: &mut Spread, i: usize, j: usize, count: Option<u32>) -> Option<f64>;
}

/// One left row by position, for dot products with many others.
#[derive(Default)]
pub(super) struct Spread {
    row: Option<usize>,
    values: Vec<f32>,
}

/// The largest dimension that is spread out: 1 MiB, a share of one core's cache.
const MAX_SPREAD: u32 = 1 << 18;

impl Spread {
    /// The f64 sum, in ascending position, of products of row `i` of `left` and row `j` of `right`. Positions of
    /// `right` alone add a zero, which changes no sum.
    fn dot(&mut self, left: &SparseBatch<'_>, i: usize, right: &SparseBatch<'_>, j: usize) -> f64 {
        let Some(spread) = self.of(left, i) else { return left.dot(i, right, j) };
        let (indices, values) = right.row(j);
        let terms = indices.iter().zip(values);
        terms.fold(0.0, |sum, (&index, &value)| sum + f64::from(spread[index as usize]) * f64::from(value))
    }

    /// The number of positions that the two rows share.
    fn shared(&mut self, left: &SparseBatch<'_>, i: usize, right: &SparseBatch<'_>, j: usize) -> usize {
        let Some(spread) = self.of(left, i) else { return shared_values(left.row(i), right.row(j)).count() };
        right.row(j).0.iter().filter(|&&index| spread[index as usize] != 0.0).count()
    }

    /// Row `i` by position, unless the dimension is too large.
    #[inline]
    fn of(&mut self, left: &SparseBatch<'_>, i: usize) -> Option<&[f32]> {
        if left.dim() > MAX_SPREAD {
            return None;
        }
        if self.row != Some(i) {
            self.values.resize(left.dim() as usize, 0.0);
            for &index in self.row.map_or(&[][..], |row| left.row(row).0) {
                self.values[index as usize] = 0.0;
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
pub(super) struct Found<'a, F> {
    filter: &'a F,
    spread: &'a mut Spread,
    candidates: Vec<usize>,
    pub(super) pairs: Vec<ScoredPair>,
}

impl<'a, F: Filter> Found<'a, F> {
    pub(super) const fn new(filter: &'a F, spread: &'a mut Spread) -> Self {
        Self { filter, spread, candidates: Vec::new(), pairs: Vec::new() }
    }

    #[inline(always)]
    pub(super) fn judge(&mut self, i: usize, j: usize, count: Option<u32>) {
        if let Some(score) = self.filter.score(self.spread, i, j, count) {
            #[expect(clippy::cast_possible_truncation, reason = "batches have at most u32::MAX rows")]
            self.pairs.push(ScoredPair { left: i as u32, right: j as u32, score });
        }
    }
}

impl<F: Filter> Consumer for Found<'_, F> {
    const WANTS: Wants = F::WANTS;

    #[inline(always)]
    fn segment<S: pulp::Simd>(&mut self, _: S, i: usize, first: usize, dots: &mut [f32], counts: &mut [u32]) {
        let filter = self.filter;
        let limit = filter.limit(i);
        let mut least = filter.least(first);
        let len = dots.len().max(counts.len());
        let mut dots = &dots[..];
        let mut rest = &counts[..];
        let mut candidates = std::mem::take(&mut self.candidates);
        let mut at = 0;
        while !dots.is_empty() || !rest.is_empty() {
            // A last group that is not full is filled up with pairs that share nothing, which may pass as any.
            let dots = take(&mut dots);
            let counts = take(&mut rest);
            let least = take(&mut least);
            let mut passes = [false; LANES];
            for lane in 0..LANES {
                passes[lane] = F::may_pass(limit, least[lane], dots[lane], counts[lane]);
            }
            if passes.iter().fold(false, |any, &one| any | one) {
                candidates.extend((at..len).zip(passes).filter(|&(_, passes)| passes).map(|(at, _)| at));
            }
            at += LANES;
        }
        for at in candidates.drain(..) {
            self.judge(i, first + at, counts.get(at).copied());
        }
        self.candidates = candidates;
    }

    #[inline(always)]
    fn touched(&mut self, i: usize, j: usize, dot: f32, count: u32) {
        let least = self.filter.least(j).first().copied().unwrap_or(0.0);
        if F::may_pass(self.filter.limit(i), least, dot, count) {
            self.judge(i, j, Some(count));
        }
    }
}

pub(super) struct Cosines<'a> {
    pairs: &'a Pairs<'a>,
    at_least: Decimal,
    left_norms: Vec<SquaredNorm<f64>>,
    right_norms: Vec<SquaredNorm<f64>>,
    longest: usize,
}

impl<'a> Cosines<'a> {
    pub(super) fn new(pairs: &'a Pairs<'a>, at_least: Decimal) -> Self {
        let norms = |batch: &SparseBatch<'_>| {
            (0..batch.rows()).map(|row| SquaredNorm::of_values(batch.row(row).1)).collect()
        };
        let longest = pairs.right().indptr().windows(2).map(|row| row[1] - row[0]).max().unwrap_or(0);
        let left_norms = norms(pairs.left());
        let right_norms = norms(pairs.right());
        Self { pairs, at_least, left_norms, right_norms, longest }
    }
}

impl Filter for Cosines<'_> {
    const WANTS: Wants = Wants { dots: true, counts: false, every_pair: false };

    #[inline(always)]
    fn limit(&self, i: usize) -> f32 {
        let shared = self.pairs.left().row_len(i).min(self.longest);
        let limit = self.at_least.to_f64() - cosine_error(shared);
        #[expect(clippy::cast_possible_truncation, reason = "rounded down")]
        let limit = (limit as f32).next_down();
        limit
    }

    #[inline(always)]
    fn least(&self, _: usize) -> &[f32] {
        &[]
    }

    #[inline(always)]
    fn may_pass(limit: f32, _: f32, dot: f32, _: u32) -> bool {
        dot >= limit
    }

    fn score(&self, spread: &mut Spread, i: usize, j: usize, _: Option<u32>) -> Option<f64> {
        let (left, right) = (self.pairs.left(), self.pairs.right());
        let norms = (self.left_norms[i], self.right_norms[j]);
        if norms.0.squared == 0.0 || norms.1.squared == 0.0 {
            return None;
        }
        let dot = spread.dot(left, i, right, j);
        let passes = left.pair((i, norms.0), right, (j, norms.1), dot).cosine_at_least(self.at_least);
        passes.then(|| (dot / (norms.0.root * norms.1.root)).clamp(-1.0, 1.0))
    }
}

pub(super) struct Jaccards<'a> {
    pairs: &'a Pairs<'a>,
    at_least: Decimal,
    lens: Vec<u32>,
    /// What each right row's length adds to the least count times 10⁴, nearly: below the exact one.
    least: Vec<f32>,
}

/// Shrinks a bound by more than two roundings in f32 can have raised it.
const SLACK: f64 = 1.0 - 1.0 / (1u64 << 20) as f64;

impl<'a> Jaccards<'a> {
    pub(super) fn new(pairs: &'a Pairs<'a>, at_least: Decimal) -> Self {
        let lens = row_lens(pairs.right());
        #[expect(clippy::cast_possible_truncation, reason = "rounded")]
        let least = lens.iter().map(|&len| (f64::from(len) * share(at_least)) as f32).collect();
        Self { pairs, at_least, lens, least }
    }
}

/// shared / (a + b − shared) ≥ t is shared ≥ (a + b)·t/(1 + t): the factor of the lengths, made smaller.
fn share(t: Decimal) -> f64 {
    SLACK * t.to_f64() / (1.0 + t.to_f64())
}

impl Filter for Jaccards<'_> {
    const WANTS: Wants = Wants { dots: false, counts: true, every_pair: false };

    #[inline(always)]
    fn limit(&self, i: usize) -> f32 {
        #[expect(clippy::cast_possible_truncation, clippy::cast_precision_loss, reason = "rounded")]
        let limit = (self.pairs.left().row_len(i) as f64 * share(self.at_least)) as f32;
        limit
    }

    #[inline(always)]
    fn least(&self, first: usize) -> &[f32] {
        &self.least[first..]
    }

    #[inline(always)]
    fn may_pass(limit: f32, least: f32, _: f32, count: u32) -> bool {
        #[expect(clippy::cast_possible_wrap, clippy::cast_precision_loss, reason = "below 2^31; rounded")]
        let shared = count as i32 as f32;
        (count > 0) & (shared >= limit + least)
    }

    fn score(&self, spread: &mut Spread, i: usize, j: usize, count: Option<u32>) -> Option<f64> {
        let (left, right) = (self.pairs.left(), self.pairs.right());
        let shared = count.map_or_else(|| spread.shared(left, i, right, j) as u64, u64::from);
        let union = left.row_len(i) as u64 + u64::from(self.lens[j]) - shared;
        #[expect(clippy::cast_precision_loss, reason = "below 2^34")]
        jaccard_at_least(shared, union, self.at_least).then(|| shared as f64 / union as f64)
    }
}
