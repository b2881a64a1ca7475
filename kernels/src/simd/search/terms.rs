//! The key that the int8 scan computes for a pair, its error bound, and the terms that rows contribute to both.
//!
//! # The key
//! Let q′ and x′ be query and row, scaled to length 1 for the cosine, and c the centre of the heads (see
//! [`frame`](super::frame)). With r = x′ − c, the key of [`shortlist`](super::shortlist) is K + shift:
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
//! **Codes.** If the tails are a = â + e and b = b̂ + f, where â and b̂ are the scaled codes, then a·b − â·b̂ = â·f + e·b.
//! By Cauchy–Schwarz that is at most ‖â‖‖f‖ + ‖e‖‖b‖. The product of the codes is an integer and exact.
//!
//! **Rounding.** Let u = 2⁻²⁴, and let λ be the relative error of a tail's length: 2u if the frame has directions and it
//! is summed in f64, otherwise below a third of the ε of [`bounds`]. Call the computed ‖s‖ and ‖r‖ the *radii* σ and ρ,
//! and N = σ + ρ.
//!
//! * The split is off by δ‖x′‖ ≤ δρ + Δ, with δ < u and Δ = δ‖c‖. Rounding head and tail to f32 adds uρ. For the cosine,
//!   ‖x‖ is off by λ times the tail's share of ‖x‖², which moves x′ by at most λρ. So r is off by at most (λ + 2u)ρ + Δ,
//!   and s likewise. That moves −‖s − r‖²/2 by at most (λ + 3u)N² + 3ΔN + 4Δ².
//! * ‖r‖²/2 and ‖s‖²/2 are off by (λ + u)N² together.
//! * Codes are at most twice as long as their tail, so |â·b̂| ≤ 4σρ ≤ N². Converting and scaling it takes four roundings,
//!   and at most nine fused additions have sums below 2N²: 22u · N².
//!
//! With ε = 2λ + 44u, K + shift is therefore off by at most εN² + 3ΔN + 4Δ². For the dot product the query is not centred,
//! and the same steps give (2λ + 4u + 16u + 13u)σρ + 4Δσ ≤ εσρ + 4Δσ. Both have the form
//! ρ(weight + curvature · ρ) + slack, where weight and slack belong to the query. What is left of ε covers the roundings
//! of evaluating this in f32, and the query's factors of the first bound are raised by 1 + 2ε.
//!
//! **Range.** Radii are raised to 2⁻⁴⁹, so that ε · σρ exceeds all errors from underflow. A vector with a radius above 2⁶¹,
//! or with a tail that cannot be coded, has NaN terms, so nothing else overflows. No comparison drops a NaN.

use super::coded::Coded;
use super::frame::{Frame, Head, MAX_DIRECTIONS, squared_length};
use super::{bounds, dots};
use crate::simd::tile::SIDE;
use crate::types::Metric;

const LEAST_RADIUS: f64 = 1.0 / (1u64 << 49) as f64;
const GREATEST_RADIUS: f64 = (1u64 << 61) as f64;
/// No instruction set has fewer lanes, and sums over more lanes are shallower.
const LEAST_LANES: usize = 4;

/// One value for each row of a panel, or for each query of a block.
#[derive(Debug, Clone, Copy, Default)]
#[repr(align(64))]
pub(super) struct Lanes(pub(super) [f32; SIDE]);

/// What the terms of all rows and queries of one frame and metric have in common.
pub(super) struct Basis {
    pub(super) metric: Metric,
    pub(super) directions: usize,
    pub(super) centre: Head,
    /// ε of the error bound.
    pub(super) epsilon: f64,
    /// Δ of the error bound.
    pub(super) drift: f64,
}

/// A vector in the units of a key.
pub(super) struct Placed {
    /// The value of one code step.
    pub(super) scale: f64,
    pub(super) head: [f32; MAX_DIRECTIONS],
    /// ‖r‖² or ‖s‖².
    pub(super) square: f64,
    pub(super) radius: f64,
}

impl Basis {
    pub(super) fn new(frame: &Frame, dim: usize, metric: Metric) -> Self {
        let in_f32 = bounds::epsilon(dim, dots::depth(dim, LEAST_LANES));
        let epsilon = 24.0 * f32::EPSILON + if frame.len() == 0 { in_f32 } else { 0.0 };
        let centre = *frame.centre(metric);
        let drift = frame.delta() * squared_length(&centre).sqrt();
        Self { metric, directions: frame.len(), centre, epsilon: epsilon.into(), drift }
    }

    /// The curvature of the error bound.
    pub(super) fn curvature(&self) -> f32 {
        if self.metric == Metric::Dot { 0.0 } else { self.epsilon as f32 }
    }

    /// A vector, normalised for the cosine, minus `centre`; `None` if it is outside the range of the error bound.
    #[inline(always)]
    pub(super) fn place(&self, head: &Head, coded: Coded, centre: &Head) -> Option<Placed> {
        let tail = f64::from(coded.scale) * f64::from(coded.length);
        let (factor, extra) = match (self.metric, squared_length(head) + tail * tail) {
            (Metric::Cosine, 0.0) => (0.0, 1.0),
            (Metric::Cosine, square) => (1.0 / square.sqrt(), 0.0),
            _ => (1.0, 0.0),
        };
        let centred: Head = std::array::from_fn(|i| head[i] * factor - centre[i]);
        let square = squared_length(&centred) + (tail * factor).powi(2) + extra;
        let radius = square.sqrt();
        (radius <= GREATEST_RADIUS).then(|| Placed {
            scale: f64::from(coded.scale) * factor,
            head: centred.map(|x| x as f32),
            square,
            radius: radius.max(LEAST_RADIUS),
        })
    }
}

/// What the 32 rows of a panel add to K and to its error bound.
#[derive(Debug)]
pub(super) struct PanelTerms {
    /// The value of one code step.
    pub(super) scale: Lanes,
    /// −‖r‖²/2, or 0 for the dot product.
    pub(super) offset: Lanes,
    pub(super) radius: Lanes,
    /// By direction.
    pub(super) heads: Box<[Lanes]>,
    /// The greatest ‖f‖, ‖b‖ and ρ of the panel.
    pub(super) most_rest: f32,
    pub(super) most_length: f32,
    pub(super) most_radius: f32,
    /// 1 / scale if all rows have the same scale, no head and no offset, as bytes have for the dot product; else infinite.
    inverse: f32,
}

/// Covers the roundings of a product, of its key and of [`PanelTerms::least_product`], each a few units of 2⁻²⁴.
const SLACK: f32 = 1.0 / (1 << 20) as f32;

impl PanelTerms {
    /// The terms of as many rows as there are `heads`.
    pub(super) fn new(basis: &Basis, heads: &[Head], coded: &[Coded; SIDE]) -> Self {
        let mut panel = Self::zeroed(basis.directions);
        for (lane, (head, &coded)) in heads.iter().zip(coded).enumerate() {
            let Some(row) = basis.place(head, coded, &basis.centre) else {
                panel.scale.0[lane] = f32::NAN;
                continue;
            };
            panel.scale.0[lane] = row.scale as f32;
            panel.offset.0[lane] = if basis.metric == Metric::Dot { 0.0 } else { (-row.square / 2.0) as f32 };
            panel.radius.0[lane] = row.radius as f32;
            for (lanes, coordinate) in panel.heads.iter_mut().zip(row.head) {
                lanes.0[lane] = coordinate;
            }
        }
        panel.summarised(basis.metric, coded)
    }

    /// The terms of up to 32 `rows` of all panels.
    pub(super) fn gather(metric: Metric, all: &[Self], rows: &[usize], coded: &[Coded; SIDE]) -> Self {
        let mut panel = Self::zeroed(all[0].heads.len());
        for (lane, row) in rows.iter().enumerate() {
            let (from, place) = (&all[row / SIDE], row % SIDE);
            panel.scale.0[lane] = from.scale.0[place];
            panel.offset.0[lane] = from.offset.0[place];
            panel.radius.0[lane] = from.radius.0[place];
            panel.heads.iter_mut().zip(&from.heads).for_each(|(to, from)| to.0[lane] = from.0[place]);
        }
        panel.summarised(metric, coded)
    }

    fn zeroed(directions: usize) -> Self {
        Self {
            scale: Lanes::default(),
            offset: Lanes::default(),
            radius: Lanes::default(),
            heads: vec![Lanes::default(); directions].into(),
            most_rest: 0.0,
            most_length: 0.0,
            most_radius: 0.0,
            inverse: f32::INFINITY,
        }
    }

    /// Adds what holds for all rows. `max` passes over the NaN of a row without bounds.
    fn summarised(mut self, metric: Metric, coded: &[Coded; SIDE]) -> Self {
        let scales = &self.scale.0;
        for ((scale, radius), coded) in scales.iter().zip(self.radius.0).zip(coded) {
            self.most_rest = self.most_rest.max(scale * coded.rest);
            self.most_length = self.most_length.max(scale * coded.length);
            self.most_radius = self.most_radius.max(radius);
        }
        if metric == Metric::Dot && self.heads.is_empty() && scales.iter().all(|&x| x == scales[0]) {
            self.inverse = 1.0 / scales[0];
        }
        self
    }

    /// Bytes that the terms of one panel take.
    pub(super) const fn bytes(directions: usize) -> usize {
        size_of::<Self>() + directions * size_of::<Lanes>()
    }

    /// Whether K is the same multiple of the integer product for all rows, so that products can be compared directly.
    pub(super) fn is_even(&self) -> bool {
        self.inverse.is_finite()
    }

    /// In an even panel, a product below this one has a K below `bound`, for a query whose scale is 1 / `inverse`. NaN if
    /// nothing is known. Products may be rounded to f32 before they are compared.
    #[inline(always)] // so that it is compiled for the instruction set of the caller
    pub(super) fn least_product(&self, bound: f32, inverse: f32) -> f32 {
        let inverse = inverse * self.inverse;
        let least = bound * if bound > 0.0 { 1.0 - SLACK } else { 1.0 + SLACK } * inverse;
        // An inverse that overflowed says nothing.
        if inverse < f32::INFINITY { least } else { f32::NAN }
    }
}
