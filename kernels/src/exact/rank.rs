//! Exact reranking of one query's candidates. It defines both the returned scores and their order.
//!
//! Every backend ends here. A backend may drop rows that provably are not wanted; whichever it keeps, the result has
//! the same bytes, because scores and order are defined by this file alone.
//!
//! A comparison takes the first of these steps that decides it: the scores with their worst-case error, the chords of
//! nearly parallel rows, equality of the rows, the scores with their measured error, big integers.

use std::cell::OnceCell;
use std::cmp::Ordering;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use super::{Dyadic, Sum};
use crate::types::{Goal, Metric, Neighbor, ScoredPair, SearchRows, Threshold};

/// Unit roundoff of f64.
const U: f64 = f64::EPSILON / 2.0;
/// A cosine above this keeps few digits of its distance from 1.
const NEARLY_PARALLEL: f64 = 1.0 - 1e-6;

/// Scores and ranks candidate rows of a corpus for one query.
#[derive(Debug)]
pub(crate) struct Refiner<'a> {
    metric: Metric,
    corpus: SearchRows<'a>,
    query: &'a [f32],
    /// ‖query‖² summed in ascending dimension; not needed for `L2`.
    query_square: f64,
    measured_query_square: OnceLock<Sum>,
    exact_rows: AtomicU64,
}

/// A row with its score, ready to be compared.
#[derive(Debug)]
pub(crate) struct Candidate {
    row: u32,
    /// What is ordered: the dot product, the cosine or the squared distance.
    key: Interval,
    /// The cosine minus 1, where a backend has computed it.
    chord: Interval,
    measured: OnceCell<Box<MeasuredSums>>,
}

/// A real number known to lie within `bound` of `value`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Interval {
    pub(crate) value: f64,
    pub(crate) bound: f64,
}

/// The sums of a candidate again, with the rounding error that they really have: none for small integers.
#[derive(Debug)]
struct MeasuredSums {
    key: Interval,
    /// Dot product, or squared distance for `L2`.
    sum: Sum,
    /// ‖row‖², for `Cosine` only.
    square: Sum,
    exact: OnceCell<ExactSums>,
}

/// `sum` and `square` without rounding.
#[derive(Debug)]
struct ExactSums {
    sum: Dyadic,
    square: Dyadic,
}

impl Interval {
    const UNKNOWN: Self = Self { value: 0.0, bound: f64::INFINITY };

    /// The order of the two numbers, if f64 can tell. The subtraction rounds by a relative u, and all bounds are
    /// generous by more than that.
    fn compare(self, other: Self) -> Option<Ordering> {
        let bound = self.bound + other.bound;
        let apart = (self.value - other.value).abs() > bound;
        if apart || bound == 0.0 { self.value.partial_cmp(&other.value) } else { None }
    }
}

impl Candidate {
    /// The row, if its dot product or cosine was computed as negative.
    pub(crate) fn row_if_opposed(&self) -> Option<u32> {
        (self.key.value < 0.0).then_some(self.row)
    }

    /// Whether this cosine is so close to 1 that f64 keeps few digits of the difference.
    pub(crate) fn is_nearly_parallel(&self) -> bool {
        self.key.value > NEARLY_PARALLEL
    }

    /// Adds the cosine minus 1, computed without cancellation.
    pub(crate) const fn set_chord(&mut self, chord: Interval) {
        self.chord = chord;
    }
}

impl<'a> Refiner<'a> {
    pub(crate) fn new(metric: Metric, corpus: SearchRows<'a>, query: &'a [f32]) -> Self {
        let query_square = if metric == Metric::L2 { 0.0 } else { ordered_sum(query, query, |a, b| a * b) };
        Self {
            metric,
            corpus,
            query,
            query_square,
            measured_query_square: OnceLock::new(),
            exact_rows: AtomicU64::new(0),
        }
    }

    /// The row with its score, in O(dim). `scratch` is [`SearchRows::scratch`].
    pub(crate) fn candidate(&self, row: u32, scratch: &mut [f32]) -> Candidate {
        let values = self.corpus.row(row as usize, scratch);
        if self.metric == Metric::L2 {
            return self.scored(row, ordered_sum(self.query, values, |a, b| (a - b) * (a - b)), 0.0);
        }
        let dot = |other| ordered_sum(other, values, |a, b| a * b);
        self.scored(row, dot(self.query), dot(values))
    }

    /// The same from f64 sums in ascending dimension: the dot product and ‖row‖², or for `L2` the squared distance.
    ///
    /// # Error bound
    /// Products of two f32 are exact in f64 and a squared difference has three roundings; nothing overflows or
    /// underflows. So a sum of n < 2³² terms is off by at most γ/2 of the sum of their magnitudes, to first order, with
    /// γ = 2(n + 8)u. That is γ/2 of a squared distance or norm, and by Cauchy–Schwarz γ/2 · ‖q‖‖x‖ for a dot product.
    /// The cosine gets γ/2 from the dot product, γ/4 from each root and 4u from its own operations. The bounds below
    /// are twice these, which covers higher orders and the rounding of the bounds themselves.
    pub(crate) fn scored(&self, row: u32, sum: f64, square: f64) -> Candidate {
        let gamma = 2.0 * (self.query.len() + 8) as f64 * U;
        let (value, bound) = match self.metric {
            Metric::Dot => (sum, gamma * (self.query_square * square).sqrt()),
            Metric::L2 => (sum, gamma * sum),
            Metric::Cosine if self.query_square == 0.0 || square == 0.0 => (0.0, 0.0),
            Metric::Cosine => (cosine_score(sum, self.query_square, square), 2.0 * gamma + 8.0 * U),
        };
        Candidate { row, key: Interval { value, bound }, chord: Interval::UNKNOWN, measured: OnceCell::new() }
    }

    /// The wanted ones of `candidates`, nearest first, ties by the lower row.
    pub(crate) fn nearest(&self, mut candidates: Vec<Candidate>, goal: Goal) -> Vec<Neighbor> {
        let Goal { k, threshold } = goal;
        let nearer = |a: &Candidate, b: &Candidate| self.compare(a, b);
        if let Some(threshold) = threshold {
            candidates.retain(|candidate| self.is_within(candidate, threshold));
        }

        // Small items sort much faster than candidates do.
        let mut order: Vec<&Candidate> = candidates.iter().collect();
        match k {
            Some(k) if k < order.len() / 2 => {
                order.select_nth_unstable_by(k, |a, b| nearer(a, b));
                order.truncate(k);
            }
            _ => order = self.sort_by_score(&order),
        }

        // The stable sort takes linear time where the rounded scores already gave the exact order.
        order.sort_by(|a, b| nearer(a, b));
        order.truncate(k.unwrap_or(usize::MAX));
        order.iter().map(|c| Neighbor { row: c.row, score: self.score(c, threshold) }).collect()
    }

    /// The candidates that are within the threshold, in their order, as pairs with the row `left`.
    pub(crate) fn pairs_within(
        &self,
        left: u32,
        candidates: impl IntoIterator<Item = Candidate>,
        threshold: Threshold,
    ) -> impl Iterator<Item = ScoredPair> {
        let within = candidates.into_iter().filter(move |candidate| self.is_within(candidate, threshold));
        within.map(move |c| ScoredPair { left, right: c.row, score: self.score(&c, Some(threshold)) })
    }

    /// Sorts by the leading bits of the rounded scores, nearest first. Ties keep their order.
    fn sort_by_score<'c>(&self, candidates: &[&'c Candidate]) -> Vec<&'c Candidate> {
        let sign = if self.metric == Metric::L2 { 1.0 } else { -1.0 };
        // Plain integers sort fastest, so the position takes the low bits.
        let position_mask = candidates.len().next_power_of_two().cast_signed() as i64 - 1;
        let key = |(position, candidate): (i64, &&Candidate)| {
            let bits = (sign * candidate.key.value).to_bits().cast_signed();
            // With the magnitude of a negative number inverted, the integers have the order of the floats.
            let ordered = bits ^ ((bits >> 63) & i64::MAX);
            (ordered & !position_mask) | position
        };

        let mut keys: Vec<i64> = (0..).zip(candidates).map(key).collect();
        keys.sort_unstable();
        keys.into_iter().map(|key| candidates[(key & position_mask) as usize]).collect()
    }

    /// Rows that have needed big integers so far.
    pub(crate) fn exact_rows(&self) -> u64 {
        self.exact_rows.load(Relaxed)
    }

    /// The score of a wanted row. If rounding has carried it across the threshold, the threshold is closer to the
    /// truth.
    fn score(&self, candidate: &Candidate, threshold: Option<Threshold>) -> f64 {
        let is_l2 = self.metric == Metric::L2;
        let score = if is_l2 { candidate.key.value.sqrt() } else { candidate.key.value };
        let Some(threshold) = threshold else { return score };

        let limit = threshold.to_f64();
        let has_crossed = if is_l2 { score > limit } else { score < limit };
        if has_crossed { limit } else { score }
    }

    /// `Less` for the one that comes first.
    #[inline]
    fn compare(&self, a: &Candidate, b: &Candidate) -> Ordering {
        let ascending = a.key.compare(b.key).unwrap_or_else(|| self.compare_close(a, b));
        let nearest_first = if self.metric == Metric::L2 { ascending } else { ascending.reverse() };
        nearest_first.then(a.row.cmp(&b.row))
    }

    #[inline(never)]
    fn compare_close(&self, a: &Candidate, b: &Candidate) -> Ordering {
        if let Some(order) = a.chord.compare(b.chord) {
            return order;
        }
        if let (Some(a), Some(b)) = (a.measured.get(), b.measured.get())
            && let Some(order) = a.key.compare(b.key)
        {
            return order;
        }
        if a.key.value == b.key.value && self.corpus.are_identical(a.row as usize, b.row as usize) {
            return Ordering::Equal;
        }
        let (of_a, of_b) = (self.measured(a), self.measured(b));
        if let Some(order) = of_a.key.compare(of_b.key) {
            return order;
        }
        // Rows of small integers often have the same cosine, which no f64 holds.
        if of_a.sum.is_exactly(of_b.sum) && of_a.square.is_exactly(of_b.square) {
            return Ordering::Equal;
        }

        let (a, b) = (self.exact(a), self.exact(b));
        match self.metric {
            Metric::Dot | Metric::L2 => a.sum.cmp(&b.sum),
            // The query's norm is common: compare dot/‖row‖, by sign and then by square. The dot product of a zero row
            // has sign 0.
            Metric::Cosine => a.sum.signum().cmp(&b.sum.signum()).then_with(|| {
                let scaled = |x: &ExactSums, y: &ExactSums| x.sum.squared() * y.square.clone();
                let squares = scaled(a, b).cmp(&scaled(b, a));
                if a.sum.signum() < 0 { squares.reverse() } else { squares }
            }),
        }
    }

    /// Whether the row is at least as near as the threshold.
    pub(crate) fn is_within(&self, candidate: &Candidate, threshold: Threshold) -> bool {
        let t = threshold.clamped();
        let is_l2 = self.metric == Metric::L2;
        if is_l2 && t < 0.0 {
            return false;
        }

        // The threshold is rounded once, and for L2 once more as it is squared. A square that underflows still lies
        // below every squared distance but 0.
        let value = if is_l2 { t * t } else { t };
        let limit = Interval { value, bound: value.abs() * 8.0 * U };
        let ascending = match candidate.key.compare(limit) {
            Some(order) => order,
            None => self.compare_close_to_threshold(candidate, threshold, limit),
        };
        if is_l2 { ascending.is_le() } else { ascending.is_ge() }
    }

    /// The order of a key and the threshold, whose key is `limit`, where their worst-case errors overlap.
    fn compare_close_to_threshold(
        &self,
        candidate: &Candidate,
        threshold: Threshold,
        limit: Interval,
    ) -> Ordering {
        let t = threshold.clamped();
        let chord_limit = Interval { value: t - 1.0, bound: (t.abs() + 1.0) * 2.0 * U };
        if let Some(order) = candidate.chord.compare(chord_limit) {
            return order;
        }
        if self.is_query_itself(candidate) {
            return threshold.cmp_ratio(&Dyadic::integer(1), &Dyadic::integer(1));
        }
        if let Some(order) = self.measured(candidate).key.compare(limit) {
            return order;
        }

        let ExactSums { sum, square } = self.exact(candidate);
        match self.metric {
            Metric::Dot => threshold.cmp_ratio(sum, &Dyadic::integer(1)),
            Metric::L2 => threshold.cmp_root(sum),
            Metric::Cosine => {
                let query = self.measured_query_square().exact();
                let query = query.unwrap_or_else(|| exact_square(self.query));
                threshold.cmp_cosine(sum, &(square.clone() * query))
            }
        }
    }

    /// Whether the cosine is exactly 1 because the row equals the query, which is not zero.
    fn is_query_itself(&self, candidate: &Candidate) -> bool {
        self.metric == Metric::Cosine
            && candidate.key.value == 1.0
            && self.corpus.row(candidate.row as usize, &mut self.corpus.scratch()) == self.query
    }

    fn measured<'c>(&self, candidate: &'c Candidate) -> &'c MeasuredSums {
        candidate.measured.get_or_init(|| {
            let mut scratch = self.corpus.scratch();
            let values = self.corpus.row(candidate.row as usize, &mut scratch);
            let (sum, square) = match self.metric {
                Metric::Dot => (Sum::dot(self.query, values), Sum::default()),
                Metric::Cosine => (Sum::dot(self.query, values), Sum::dot(values, values)),
                Metric::L2 => (Sum::squared_distance(self.query, values), Sum::default()),
            };
            let key = match self.metric {
                Metric::Dot | Metric::L2 => Interval { value: sum.value(), bound: sum.bound() },
                Metric::Cosine => measured_cosine(sum, self.measured_query_square(), square),
            };
            Box::new(MeasuredSums { key, sum, square, exact: OnceCell::new() })
        })
    }

    fn measured_query_square(&self) -> Sum {
        *self.measured_query_square.get_or_init(|| Sum::dot(self.query, self.query))
    }

    fn exact<'c>(&self, candidate: &'c Candidate) -> &'c ExactSums {
        let measured = self.measured(candidate);
        measured.exact.get_or_init(|| {
            self.exact_rows.fetch_add(1, Relaxed);
            let mut scratch = self.corpus.scratch();
            let values = self.corpus.row(candidate.row as usize, &mut scratch);
            let pairs = || self.query.iter().copied().zip(values.iter().copied());
            let sum = measured.sum.exact().unwrap_or_else(|| match self.metric {
                Metric::Dot | Metric::Cosine => Dyadic::dot(pairs()),
                Metric::L2 => Dyadic::squared_distance(pairs()),
            });
            ExactSums { sum, square: measured.square.exact().unwrap_or_else(|| exact_square(values)) }
        })
    }
}

/// The cosine that a search returns, from a dot product and two squared norms: 0 if a vector is zero, 1 for equal ones.
#[inline(always)]
pub(crate) fn cosine_score(dot: f64, a: f64, b: f64) -> f64 {
    // Rounding can step over ±1; the true value cannot. No branch is taken, so that loops over this vectorise.
    let cosine = (dot / (a.sqrt() * b.sqrt())).clamp(-1.0, 1.0);
    let cosine = if (dot == a) & (dot == b) { 1.0 } else { cosine };
    // A sum of squares is zero only if every square is.
    if (a == 0.0) | (b == 0.0) { 0.0 } else { cosine }
}

/// The cosine with the bound that follows from the measured errors.
///
/// With exact D and squared norms N, M behind the sums D̂, N̂, M̂ and their bounds d, n, m: D̂/√(N̂M̂) differs from
/// D/√(NM) by at most d/√(N̂M̂) plus the relative error (n/N̂ + m/M̂)/2 of the roots, to first order; the two roots,
/// the product and the division add 4u. Twice that covers higher orders, because n/N̂ and m/M̂ are below 2⁻¹⁹.
pub(super) fn measured_cosine(dot: Sum, a: Sum, b: Sum) -> Interval {
    if a.value() == 0.0 || b.value() == 0.0 {
        return Interval { value: 0.0, bound: 0.0 };
    }
    let value = cosine_score(dot.value(), a.value(), b.value());
    let relative = a.bound() / a.value() + b.bound() / b.value() + 8.0 * U;
    let roots = a.value().sqrt() * b.value().sqrt();
    Interval { value, bound: value.abs() * relative + 2.0 * dot.bound() / roots }
}

/// Σ term(aᵢ, bᵢ) in f64, in ascending dimension.
fn ordered_sum(a: &[f32], b: &[f32], term: impl Fn(f64, f64) -> f64) -> f64 {
    a.iter().zip(b).fold(0.0, |sum, (&a, &b)| sum + term(a.into(), b.into()))
}

/// Σ xᵢ², exactly.
fn exact_square(values: &[f32]) -> Dyadic {
    Dyadic::dot(values.iter().map(|&x| (x, x)))
}
