//! The key that the int8 scan computes for a pair, its error bound, and the terms that rows and queries contribute to
//! both.
//!
//! # The key
//! Let q′ and x′ be query and row, scaled to length 1 for the cosine, and otherwise by a power of two that suits the
//! rows. Let c be the centre of the heads (see [`heads`](crate::coding::heads)). With r = x′ − c, the key of [`shortlist`](crate::dense::search::shortlist) is
//! K + shift:
//!
//! | metric | s | K, for each pair | shift, for each query |
//! |---|---|---|---|
//! | dot | q′ | s·r | q′·c |
//! | L2, cosine | q′ − c | s·r − ‖r‖²/2 | −‖s‖²/2 |
//!
//! A zero row has cosine 0, so it gets another −1/2, and 1 is added to ‖r‖² below. s·r is the product of the heads, in
//! f32, plus that of the tails, from their codes.
//!
//! # Error bound
//! **Codes.** If the tails are a = â + e and b = b̂ + f, where â and b̂ are the scaled codes, then a·b − â·b̂ = â·f +
//! e·b. By Cauchy–Schwarz that is at most ‖â‖‖f‖ + ‖e‖‖b‖. The product of the codes is an integer and exact.
//!
//! **Rounding.** Let u = 2⁻²⁴, and let λ be the relative error of a tail's length: 2u if the frame has directions and
//! it is summed in f64, otherwise below a third of the ε of [`bounds`]. Call the computed ‖s‖ and ‖r‖ the *radii* σ and
//! ρ, and N = σ + ρ.
//!
//! * The split is off by δ‖x′‖ ≤ δρ + Δ, with δ < u and Δ = δ‖c‖. Rounding head and tail to f32 adds uρ. For the
//!   cosine, ‖x‖ is off by λ times the tail's share of ‖x‖², which moves x′ by at most λρ. So r is off by at most (λ +
//!   2u)ρ + Δ, and s likewise. That moves −‖s − r‖²/2 by at most (λ + 3u)N² + 3ΔN + 4Δ².
//! * ‖r‖²/2 and ‖s‖²/2 are off by (λ + u)N² together.
//! * Codes are at most twice as long as their tail, so |â·b̂| ≤ 4σρ ≤ N². Converting and scaling it takes four
//!   roundings, and at most twelve additions have sums below 2N²: 28u · N².
//!
//! With ε = 2λ + 60u, K + shift is therefore off by at most εN² + 3ΔN + 4Δ². For the dot product the query is not
//! centred, and the same steps give (2λ + 4u + 16u + 28u)σρ + 4Δσ ≤ εσρ + 4Δσ. Both have the form ρ(weight + curvature
//! · ρ) + slack, where weight and slack belong to the query.
//!
//! **Margins.** By Cauchy–Schwarz again, ‖â‖‖f‖ + ‖e‖‖b‖ + weight · ρ is at most the product of the query's *margin*
//! √(β‖â‖² + ‖e‖²/β + weight²/2ε) and the row's √(‖f‖²/β + β‖b‖² + 2ερ²), for any β > 0. So the error takes one
//! multiplication for each pair. Both margins are raised by 1 + 2ε, which covers the roundings of the error itself.
//!
//! **Range.** Radii are raised to 2⁻⁴⁹, so that ε · σρ exceeds all errors from underflow. A query with a radius above
//! 2⁵⁹, a row with one above 2⁶¹, and a vector whose tail cannot be coded have NaN terms, so nothing else overflows. No
//! comparison drops a NaN.
//!
//! By L2, such a long row is *far* instead: K ≤ ρ(σ − ρ/2) < −2¹²⁰, and it has no lower bound. Half of that leaves room
//! for Δ, since the centre is no longer than a few typical rows.

use std::ops::RangeInclusive;

use super::packed::CodedTail;
use crate::coding::PANEL;
use crate::coding::heads::{Head, HeadFrame, MAX_DIRECTIONS, squared_length};
use crate::coding::scaling::factor_into;
use crate::dense::search::float::{bounds, dots};
use crate::dense::search::shortlist::enclose;
use crate::types::Metric;

const LEAST_RADIUS: f64 = 1.0 / (1u64 << 49) as f64;
const GREATEST_QUERY_RADIUS: f64 = (1u64 << 59) as f64;
const GREATEST_ROW_RADIUS: f64 = (1u64 << 61) as f64;
/// The upper bound of K for a far row.
const FAR_KEY: f32 = -((1u128 << 119) as f32);
/// Lengths with these binary exponents are well within the range of the bounds.
pub(super) const PLAIN_EXPONENTS: RangeInclusive<i32> = -20..=40;
/// No instruction set has fewer lanes, and sums over more lanes are shallower.
const LEAST_LANES: usize = 4;

/// β: the bound is tightest where this is ‖f‖ / ‖b‖.
const BALANCE: f64 = 1.0 / 80.0;

/// The terms of a row, in the order in which they are stored. The coordinates of its head follow.
pub(super) const SCALE: usize = 0;
/// −‖r‖²/2 or 0, plus the row's [`OWN_ERROR`].
pub(super) const OFFSET: usize = 1;
pub(super) const MARGIN: usize = 2;
/// curvature · ρ².
pub(super) const OWN_ERROR: usize = 3;
pub(super) const HEAD: usize = 4;

/// What the terms of all rows and queries of one frame and metric have in common.
pub(super) struct Basis {
    metric: Metric,
    directions: usize,
    /// The power of two that vectors are multiplied by.
    factor: f64,
    centre: Head,
    /// ε of the error bound.
    epsilon: f64,
    /// Δ of the error bound.
    drift: f64,
}

/// A vector in the units of a key.
struct Placed {
    /// The value of one code step.
    scale: f64,
    head: [f32; MAX_DIRECTIONS],
    /// ‖r‖² or ‖s‖².
    square: f64,
    radius: f64,
}

impl Basis {
    pub(super) fn new(frame: &HeadFrame, dim: usize, metric: Metric) -> Self {
        let in_f32 = bounds::epsilon(dim, dots::depth(dim, LEAST_LANES));
        let epsilon = 32.0 * f32::EPSILON + if frame.len() == 0 { in_f32 } else { 0.0 };
        let length = match metric {
            Metric::L2 => frame.typical_length(),
            // The longest rows have the greatest products.
            Metric::Dot => frame.greatest_length(),
            Metric::Cosine => None,
        };
        let factor = factor_into(PLAIN_EXPONENTS, length.unwrap_or(1.0));
        let centre = frame.centre(metric).map(|x| x * factor);
        let drift = frame.delta() * squared_length(&centre).sqrt();
        Self { metric, directions: frame.len(), factor, centre, epsilon: epsilon.into(), drift }
    }

    /// [`DenseSearch::key_scale`](crate::dense::search::DenseSearch::key_scale).
    pub(super) fn key_scale(&self) -> f64 {
        self.factor * self.factor
    }

    /// Terms of each row.
    pub(super) const fn stride(&self) -> usize {
        HEAD + self.directions
    }

    /// Writes the terms of a row.
    #[inline(always)]
    pub(super) fn row_terms(&self, head: &Head, coded: CodedTail, out: &mut [f32]) {
        let row = self.place(head, coded, &self.centre);
        if self.metric == Metric::L2 && row.radius > GREATEST_ROW_RADIUS {
            out.fill(0.0);
            out[OFFSET] = FAR_KEY;
            out[OWN_ERROR] = f32::INFINITY;
            return;
        }
        if row.radius.is_nan() || row.radius > GREATEST_ROW_RADIUS {
            out.fill(f32::NAN);
            return;
        }

        let is_dot = self.metric == Metric::Dot;
        let rounding = self.epsilon * row.radius * row.radius;
        let offset = if is_dot { 0.0 } else { -row.square / 2.0 };
        let own_error = if is_dot { 0.0 } else { rounding };

        out[SCALE] = row.scale as f32;
        out[OFFSET] = (offset + own_error) as f32;
        out[MARGIN] = self.margin(row.scale, coded, 2.0 * rounding);
        out[OWN_ERROR] = own_error as f32;
        for (out, coordinate) in out[HEAD..].iter_mut().zip(row.head) {
            *out = coordinate;
        }
    }

    #[inline(always)]
    fn margin(&self, scale: f64, coded: CodedTail, rounding: f64) -> f32 {
        let length = f64::from(coded.length) + f64::from(coded.rest);
        let rest = f64::from(coded.rest);
        let by_codes = scale * scale * (BALANCE * length * length + rest * rest / BALANCE);
        ((by_codes + rounding).sqrt() * (1.0 + 2.0 * self.epsilon)) as f32
    }

    /// A vector, normalised or scaled, minus `centre`. Its radius is NaN if its tail has no codes.
    #[inline(always)]
    fn place(&self, head: &Head, coded: CodedTail, centre: &Head) -> Placed {
        let tail = f64::from(coded.scale) * f64::from(coded.length);
        let (factor, extra) = match (self.metric, squared_length(head) + tail * tail) {
            (Metric::Cosine, 0.0) => (0.0, 1.0),
            (Metric::Cosine, square) => (1.0 / square.sqrt(), 0.0),
            _ => (self.factor, 0.0),
        };
        let centred: Head = std::array::from_fn(|i| head[i] * factor - centre[i]);
        let square = squared_length(&centred) + (tail * factor).powi(2) + extra;

        Placed {
            scale: f64::from(coded.scale) * factor,
            head: centred.map(|x| x as f32),
            square,
            radius: square.sqrt().clamp(LEAST_RADIUS, f64::INFINITY),
        }
    }
}

/// The terms of sixteen queries, one in each lane.
#[derive(Clone, Default)]
#[repr(C, align(64))]
pub(super) struct QueryTerms {
    pub(super) scale: [f32; PANEL],
    pub(super) margin: [f32; PANEL],
    /// By direction.
    pub(super) heads: [[f32; PANEL]; MAX_DIRECTIONS],
    shift: [f64; PANEL],
    slack: [f64; PANEL],
}

impl QueryTerms {
    pub(super) fn set(&mut self, lane: usize, basis: &Basis, head: &Head, coded: CodedTail) {
        let is_dot = basis.metric == Metric::Dot;
        // The cosine of a zero query is not a function of distance.
        let is_bounded = basis.metric != Metric::Cosine || coded.length != 0.0 || *head != Head::default();
        let centre = if is_dot { Head::default() } else { basis.centre };
        let query = basis.place(head, coded, &centre);
        if !is_bounded || query.radius.is_nan() || query.radius > GREATEST_QUERY_RADIUS {
            self.margin[lane] = f32::NAN;
            return;
        }

        let Basis { epsilon, drift, .. } = *basis;
        let radius = query.radius;
        if is_dot {
            self.shift[lane] = head.iter().zip(&basis.centre).map(|(a, b)| a * basis.factor * b).sum();
            self.slack[lane] = 4.0 * drift * radius;
        } else {
            self.shift[lane] = -query.square / 2.0;
            self.slack[lane] = (epsilon * radius + 3.0 * drift) * radius + 4.0 * drift * drift;
        }

        let weight = if is_dot { epsilon * radius } else { 2.0 * epsilon * radius + 3.0 * drift };
        self.scale[lane] = query.scale as f32;
        self.margin[lane] = basis.margin(query.scale, coded, weight * weight / (2.0 * epsilon));
        for (lanes, coordinate) in self.heads.iter_mut().zip(query.head) {
            lanes[lane] = coordinate;
        }
    }

    /// Turns a lower or an upper bound of K into that of the key.
    #[inline(always)]
    pub(super) fn key(&self, lane: usize, bound: f32) -> (f32, f32) {
        enclose(f64::from(bound) + self.shift[lane], self.slack[lane])
    }

    /// A row whose upper bound of K is below this value has a key below `cutoff`.
    pub(super) fn least_upper(&self, lane: usize, cutoff: f32) -> f32 {
        enclose(f64::from(cutoff.min(f32::MAX)) - self.shift[lane], self.slack[lane]).0
    }

    /// A row whose upper bound of K is below this value is farther than one with the bound `lower`.
    #[inline(always)]
    pub(super) fn beaten_by(&self, lane: usize, lower: f32) -> f32 {
        enclose(lower.into(), 2.0 * self.slack[lane]).0
    }
}
