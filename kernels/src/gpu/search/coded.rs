//! Rows and queries in integers under one scale each, and how far that can put a key wrong.
//!
//! Vectors are split as on the CPU (`simd/search/frame.rs`): into a *head* along the corpus' few dominant directions,
//! and a *tail*. Only tails become signed bytes, so a common mean or a few large columns do not coarsen the codes. What
//! is coded of a row x, scaled to length 1 for the cosine, is r = x − c, where c is the centre of the heads. A query q
//! orders rows by a *key*:
//!
//! | | s | key |
//! |---|---|---|
//! | dot product, and cosine without directions | q | s·r |
//! | distance, and otherwise cosine, of unit vectors | q − c | s·r − ‖r‖²/2 |
//!
//! In the second form a zero row has cosine 0 if 1 is added to its ‖r‖².
//!
//! # The bound
//! Let a and b be the inverse scales of corpus and query, so that a·b is the unit of keys. They keep a‖r‖ and b‖s‖ within
//! about 2¹⁵, and so keys within 32 bits. An integer key is off by at most the sum E of these:
//!
//! * **Tails.** If the scaled tails are f + g for the row and d + e for the query, with codes f and d, their product is
//!   off by d·g + e·(f + g), at most ‖d‖ρ + ‖e‖ν. Here ρ is the greatest ‖g‖ of the corpus and ν its greatest ‖f + g‖.
//!   These are f64 sums of at most 2¹⁶ terms, which a factor 1 + 2⁻²⁰ covers.
//! * **Heads.** Eight coordinates are each rounded by 2⁻¹⁵, which gives 2√8 for both sides. The shader leaves out the
//!   products of the fractions, 8/4, and rounds down once: less than 9 in all.
//! * **Offset.** In the second form b = a / 2ᵏ. The shader takes off ⌊o / 2ᵏ⌋, where o is the integer nearest to
//!   a²‖r‖²/2. That is within 2 of a·b‖r‖²/2, with the rounding of the scaling.
//! * **Split.** With R the greatest ‖r‖, N = R + ‖s‖ and δ the relative error of a split, r and s are each off by at
//!   most ε = 2δ(‖c‖ + N). That moves −‖s − r‖²/2 by at most 2ε(N + ε). In the first form s is off by δ‖s‖ only, and
//!   s·r + s·c by at most 8δ(‖c‖ + R)‖s‖.
//!
//! Of k rows whose integer keys reach some floor, the true keys reach floor − E. A row whose integer key is below
//! floor − 2E has a lower true key than these, and is not among the k nearest. Likewise a row whose integer key is below
//! the integer under a threshold, less E, has a true key below the threshold.

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use rayon::prelude::*;
use tensor_shaders::search::{FRACTION, Query};

use super::side::{Head, Side};
use crate::simd::coding::splitter::{Split, Splitter};
use crate::types::{DenseView, Metric, SearchRows, Wanted};

/// The greatest magnitude of a code. Bytes that are coded as themselves may also be −128.
const MOST_CODE: f64 = 127.0;
/// The greatest length of a scaled vector: that of 2¹⁶ bytes of −128.
const MOST_LENGTH: f64 = 32_768.0;
/// What the product of two heads can be off by.
const HEAD_ERROR: f64 = 9.0;
/// Covers the roundings of f64 sums.
const SLACK: f64 = 1.0 + 1.0 / (1 << 20) as f64;
/// Queries are coded at a scale of at most 2^this times the corpus'.
const MOST_SHIFT: u32 = 31;
/// The offset plays no part: it is below 2^this.
const NO_OFFSET: u32 = 31;

/// How the rows of a corpus are coded.
#[derive(Debug)]
pub(super) struct Coding {
    splitter: Splitter,
    is_normalised: bool,
    /// a: codes of a unit.
    inverse: f64,
}

/// What is known of coded rows: the ρ, ν and R of the bound.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Worst {
    rest: f64,
    tail: f64,
    radius: f64,
}

impl Worst {
    pub(super) fn join(self, other: Self) -> Self {
        Self {
            rest: self.rest.max(other.rest),
            tail: self.tail.max(other.tail),
            radius: self.radius.max(other.radius),
        }
    }
}

/// A row's r or a query's s, with its squared length.
struct Vector {
    split: Split,
    square: f64,
}

impl Vector {
    fn new(mut split: Split, centre: Option<&[f64; Splitter::MAX_DIRECTIONS]>) -> Self {
        for (coordinate, centre) in split.head.iter_mut().zip(centre.into_iter().flatten()) {
            *coordinate -= centre;
        }
        Self { square: square(&split.head) + square(&split.tail), split }
    }

    /// The greatest inverse scale at which it fits; infinite for zero.
    fn fit(&self) -> f64 {
        let greatest = self.split.tail.iter().fold(0f64, |greatest, x| greatest.max(x.abs()));
        (MOST_CODE / greatest).min(MOST_LENGTH / self.square.sqrt())
    }

    /// Writes the codes nearest to its scaled tail.
    fn encode(&self, inverse: f64, codes: &mut [i8]) -> Encoded {
        let (mut rest, mut tail, mut own) = (0.0, 0.0, 0.0);
        for (&x, code) in self.split.tail.iter().zip(codes) {
            let y = x * inverse;
            // Saturates: whatever the code, what it leaves out is measured.
            *code = y.round_ties_even() as i8;
            rest += (y - f64::from(*code)).powi(2);
            tail += y * y;
            own += f64::from(*code).powi(2);
        }
        let head = self.split.head.map(|x| (x * inverse * f64::from(1 << FRACTION)).round_ties_even() as i32);
        Encoded { head, rest: rest.sqrt(), tail: tail.sqrt(), codes: own.sqrt() }
    }
}

/// A coded head, and the lengths of what the codes leave out, of the scaled tail, and of the codes.
struct Encoded {
    head: Head,
    rest: f64,
    tail: f64,
    codes: f64,
}

impl Coding {
    /// Whether rows are coded the same for both metrics.
    pub(super) fn is_normalised(metric: Metric) -> bool {
        metric == Metric::Cosine
    }

    /// The scale at which every row just fits.
    pub(super) fn of(splitter: Splitter, rows: SearchRows<'_>, is_normalised: bool) -> Self {
        let coding = Self { splitter, is_normalised, inverse: 1.0 };
        if rows.are_integers() && !is_normalised {
            return coding;
        }
        let fit = |room: &mut Vec<f32>, row: usize| coding.row(rows.row(row, room)).fit();
        let fits = (0..rows.rows()).into_par_iter().map_init(|| vec![0.0; rows.dim()], fit);
        Self { inverse: finite_or_one(fits.reduce(|| f64::INFINITY, f64::min)), ..coding }
    }

    pub(super) const fn directions(&self) -> usize {
        self.splitter.directions()
    }

    /// The rows of `range`, filled up to a multiple of so many tiles. The value of a row is its offset.
    pub(super) fn code(&self, rows: SearchRows<'_>, range: Range<usize>, multiple: usize) -> (Side, Worst) {
        let greatest = [const { AtomicU64::new(0) }; 3];
        let coded = Side::new((range.len(), rows.dim(), self.directions()), multiple, |row, codes| {
            let row = self.row(rows.row(range.start + row, &mut rows.scratch()));
            let coded = row.encode(self.inverse, codes);
            for (greatest, value) in greatest.iter().zip([coded.rest, coded.tail, row.square.sqrt()]) {
                // The bits of numbers that are not negative are ordered as they are.
                greatest.fetch_max(value.to_bits(), Relaxed);
            }
            // At most 2²⁹.
            (coded.head, (row.square * self.inverse * self.inverse / 2.0).round_ties_even() as i32)
        });
        let [rest, tail, radius] = greatest.map(|bits| f64::from_bits(bits.into_inner()));
        (coded, Worst { rest, tail, radius })
    }

    fn centre(&self) -> &[f64; Splitter::MAX_DIRECTIONS] {
        self.splitter.centre(self.is_normalised)
    }

    /// Whether keys have the second form.
    const fn has_offset(&self, metric: Metric) -> bool {
        matches!(metric, Metric::L2) || self.is_normalised && self.directions() > 0
    }

    fn row(&self, values: &[f32]) -> Vector {
        let mut row = Vector::new(self.splitter.split(values, self.is_normalised), Some(self.centre()));
        if self.is_normalised && self.directions() > 0 && values.iter().all(|&x| x == 0.0) {
            row.square += 1.0;
        }
        row
    }

    fn query(&self, values: &[f32], metric: Metric) -> Vector {
        let has_offset = self.has_offset(metric);
        Vector::new(
            self.splitter.split(values, self.is_normalised && has_offset),
            has_offset.then(|| self.centre()),
        )
    }

    /// E for a query that is coded at this inverse scale.
    fn error(&self, worst: Worst, metric: Metric, (query, coded): (&Vector, &Encoded), inverse: f64) -> f64 {
        let (delta, centre, length) =
            (self.splitter.delta(), square(self.centre()).sqrt(), query.square.sqrt());
        let split = if self.has_offset(metric) {
            let epsilon = 2.0 * delta * (centre + worst.radius + length);
            2.0 * epsilon * (worst.radius + length + epsilon)
        } else {
            8.0 * delta * (centre + worst.radius) * length
        };
        let heads = if self.directions() > 0 { HEAD_ERROR } else { 0.0 };
        (coded.codes * worst.rest + coded.rest * worst.tail + split * self.inverse * inverse) * SLACK
            + heads
            + 2.0
    }

    /// A key that no row as near as the threshold stays below.
    ///
    /// f64 sums of at most 2¹⁶ terms and the few operations here are off by less than 2⁻³⁰ of the magnitudes involved.
    fn least_key(&self, metric: Metric, threshold: f64, query: &Vector) -> f64 {
        let within = |squared: f64| ((query.square - squared) / 2.0, (query.square + squared.abs()) / 2.0);
        let (key, magnitude) = match metric {
            Metric::Dot => {
                let terms = query.split.head.iter().zip(self.centre()).map(|(x, centre)| x * centre);
                (threshold - terms.clone().sum::<f64>(), threshold.abs() + terms.map(f64::abs).sum::<f64>())
            }
            // The last term covers the rounding of the threshold, which the difference may magnify.
            Metric::Cosine if self.has_offset(metric) => within(2.0 - 2.0 * threshold + 4.0 * f64::EPSILON),
            Metric::Cosine => (threshold * query.square.sqrt(), threshold.abs() * query.square.sqrt()),
            Metric::L2 => within(threshold * threshold),
        };
        key - magnitude / f64::from(1 << 30)
    }
}

/// Queries that are asked together.
pub(super) struct CodedQueries {
    pub(super) side: Side,
    /// One for every row of `side`, those that fill up included.
    pub(super) queries: Vec<Query>,
    /// What offsets are shifted by.
    pub(super) shift: u32,
}

impl CodedQueries {
    /// Codes the rows of `asked`; `is_bytes` says that they are bytes.
    pub(super) fn new(
        (corpus, worst): (&Coding, Worst),
        asked: DenseView<'_>,
        is_bytes: bool,
        metric: Metric,
        wanted: Wanted,
    ) -> Self {
        let vectors: Vec<_> =
            (0..asked.rows()).into_par_iter().map(|row| corpus.query(asked.row(row), metric)).collect();
        let (shift, inverses) = scales(corpus, &vectors, is_bytes, metric);
        // A query that no shift makes fit is left zero, and its reach lets every row through.
        let fits = |row: usize| vectors[row].square.sqrt() * inverses[row] <= MOST_LENGTH * SLACK * SLACK;
        let side = Side::new((asked.rows(), asked.dim(), corpus.directions()), 1, |row, codes| {
            (if fits(row) { vectors[row].encode(inverses[row], codes).head } else { Head::default() }, 0)
        });
        let mut codes = vec![0; asked.dim()];
        let queries = side.tails.infos.iter().enumerate().map(|(row, info)| {
            let (floor, reach) = match vectors.get(row) {
                None => (i32::MAX, 0),
                Some(_) if !fits(row) => (0, u32::MAX),
                Some(query) => {
                    let coded = query.encode(inverses[row], &mut codes);
                    let error = corpus.error(worst, metric, (query, &coded), inverses[row]);
                    // Saturating casts: a reach beyond its range lets every row through, and so does a floor above all
                    // keys with such a reach; without one it lets none through, as it should.
                    match wanted {
                        Wanted::Top(_) => (0, (2.0 * error).ceil() as u32),
                        Wanted::Within(near) => {
                            let key = corpus.least_key(metric, near.to_f64(), query);
                            ((key * corpus.inverse * inverses[row]).floor() as i32, error.ceil() as u32)
                        }
                    }
                }
            };
            Query { floor, reach, weights: info.weights }
        });
        let queries = queries.collect();
        Self { side, queries, shift }
    }
}

/// The shift of offsets, and b for each query.
fn scales(corpus: &Coding, queries: &[Vector], is_bytes: bool, metric: Metric) -> (u32, Vec<f64>) {
    let are_codes = is_bytes && corpus.directions() == 0;
    if !corpus.has_offset(metric) {
        let inverse = |query: &Vector| if are_codes { 1.0 } else { finite_or_one(query.fit()) };
        return (NO_OFFSET, queries.iter().map(inverse).collect());
    }
    let fit = queries.iter().map(Vector::fit).fold(f64::INFINITY, f64::min) * SLACK;
    let inverse = |shift: u32| corpus.inverse / f64::from(1u32 << shift);
    let fits = |&shift: &u32| are_codes && inverse(shift) == 1.0 || inverse(shift) <= fit;
    let shift = (0..MOST_SHIFT).find(fits).unwrap_or(MOST_SHIFT);
    (shift, vec![inverse(shift); queries.len()])
}

/// In f64 no square of an f32 overflows or vanishes.
fn square(values: &[f64]) -> f64 {
    values.iter().map(|x| x * x).sum()
}

/// Any scale suits vectors that are all zero.
fn finite_or_one(inverse: f64) -> f64 {
    if inverse.is_finite() { inverse } else { 1.0 }
}

#[cfg(test)]
mod tests;
