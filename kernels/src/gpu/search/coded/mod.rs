//! Rows and queries in integers, and how far that can put a key wrong.
//!
//! Vectors are [split](crate::coding::heads) as on the CPU: into a *head* along the corpus' few dominant
//! directions, and a *tail*. Only tails become int8 codes, so a common mean or a few large columns do not coarsen the
//! codes. For the cosine, all vectors are scaled to length 1. What is coded of a row x is r = x − c, where c is the
//! centre of the heads. A query q orders rows by a *key*. With the query's *base* added, that is the key of the CPU's
//! reranking: the dot product, the cosine less 1, or minus half the squared distance.
//!
//! | | s | key | base |
//! |---|---|---|---|
//! | dot product; cosine without directions | q | s·r | s·c; −1 |
//! | distance, and otherwise cosine | q − c | s·r − ‖r‖²/2 | −‖s‖²/2 |
//!
//! In the second form a zero vector has cosine 0 if 1 is added to its squared length.
//!
//! Each tail is rounded with a step of its own, so rows are read only once. The unit of keys is chosen afterwards.
//!
//! # The bound
//! Rows are multiplied by a and the query by b, so a key counts a·b times. They keep a‖r‖ and b‖s‖ within about 2¹⁵, and
//! so keys within 32 bits, and they make no step greater than 1. An integer key is off by at most the sum E of these:
//!
//! * **Tails.** Let the scaled tails be f + g for the row and d + e for the query, where f and d are the codes times
//!   their steps in fixed point. The product is off by d·g + e·(f + g), at most ‖d‖‖g‖ + ‖e‖ν, where ν is the greatest
//!   ‖f + g‖. These are f64 sums of at most 2¹⁶ terms, which a factor 1 + 2⁻²⁰ covers. The shader rounds down twice.
//! * **Heads.** Eight coordinates are each rounded by 2⁻¹⁵, which gives 2√8 for both sides. The shader leaves out the
//!   products of the fractions, 8/4, and rounds down once: less than 9 in all.
//! * **Offset.** In the second form b = a / 2ᵏ. The shader takes off ⌊o / 2ᵏ⌋, where o is the integer nearest to
//!   a²‖r‖²/2. That is within 2 of a·b‖r‖²/2, with the rounding of the scaling.
//! * **Split.** With R the greatest ‖r‖, N = R + ‖s‖ and δ the relative error of a split, r and s are each off by at
//!   most ε = 2δ(‖c‖ + N). That moves −‖s − r‖²/2 by at most 2ε(N + ε). In the first form s is off by δ‖s‖ only, and
//!   s·r + s·c by at most 8δ(‖c‖ + R)‖s‖. A quarter more covers the rounding of the base.
//!
//! Of k rows whose integer keys reach some floor, the true keys reach floor − E. A row whose integer key is below
//! floor − 2E has a lower true key than these, and is not among the k nearest. Likewise a row whose integer key is below
//! the integer under a threshold, less E, has a true key below the threshold.

use std::ops::Range;

use tensor_shaders::search::Query;

use super::heads::{CodedVector, CodedVectors, Heads};
use super::limit::Limit;
use crate::coding::heads::{Head, HeadFrame, squared_length};
use crate::coding::selection::RowSelection;
use crate::gpu::rows::tile_rows::TileRows;
use crate::platform::isa::Level;
use crate::types::{Metric, SearchRows};

/// What the product of two heads can be off by.
const HEAD_ERROR: f64 = 9.0;
/// The same for the roundings of the product of the tails, and of the offset.
const ROUNDING_ERROR: f64 = 4.0;
/// Covers the roundings of f64 sums.
const SLACK: f64 = 1.0 + 1.0 / (1 << 20) as f64;
/// The greatest k. With it, offsets play no part, since they are below 2³¹.
const MAX_SHIFT: u32 = 31;

/// How the rows of a corpus and its queries are split and centred.
#[derive(Debug)]
pub(super) struct Coding {
    level: Level,
    frame: HeadFrame,
    is_normalised: bool,
    centre: Head,
}

/// What the bound needs to know of the coded rows.
#[derive(Debug)]
pub(super) struct RowBounds {
    /// a.
    pub(super) factor: f64,
    /// ‖g‖ of each row, and the greatest of them.
    pub(super) rests: Vec<f32>,
    rest: f32,
    /// ν.
    tail: f64,
    /// R.
    radius: f64,
}

impl RowBounds {
    pub(super) fn of(rows: &CodedVectors) -> Self {
        let mut step = 0f64;
        let mut square = 0f64;
        let mut tail = 0f64;
        for row in rows.iter() {
            step = step.max(row.step);
            square = square.max(row.square);
            tail = tail.max(row.tail);
        }

        let factor = finite_or_one(CodedVector { step, square, ..CodedVector::default() }.greatest_factor());
        let rests: Vec<f32> = rows.iter().map(|row| (row.scaled_rest(factor) as f32).next_up()).collect();
        let rest = rests.iter().copied().fold(0.0, f32::max);
        Self { factor, rests, rest, tail: tail * factor, radius: square.sqrt() }
    }
}

impl Coding {
    pub(super) fn new(level: Level, rows: SearchRows<'_>, range: Range<usize>, metric: Metric) -> Self {
        let frame = HeadFrame::find(level, rows, RowSelection::all(rows.rows()).part(range));
        Self { level, is_normalised: Self::is_normalised(metric), centre: *frame.centre(metric), frame }
    }

    /// Metrics for which this is the same share their coded rows.
    pub(super) fn is_normalised(metric: Metric) -> bool {
        metric == Metric::Cosine
    }

    pub(super) const fn directions(&self) -> usize {
        self.frame.len()
    }

    /// The tails of some rows, padded to a multiple of so many tiles, and what else is known of each.
    pub(super) fn rows(
        &self,
        rows: SearchRows<'_>,
        range: Range<usize>,
        multiple: usize,
    ) -> (TileRows, Vec<CodedVector>) {
        self.code(rows, RowSelection::all(rows.rows()).part(range), multiple, &self.centre)
    }

    fn code(
        &self,
        rows: SearchRows<'_>,
        selection: RowSelection<'_>,
        multiple: usize,
        centre: &Head,
    ) -> (TileRows, Vec<CodedVector>) {
        let are_codes = rows.are_integers() && self.directions() == 0;
        TileRows::coded(self.level, selection.len(), rows.dim(), multiple, |coder, at, codes| {
            coder.load(rows, selection.row(at));
            let (head, extent) = coder.split(&self.frame);
            let step = if are_codes { 1.0 } else { extent.step() };
            let rest = coder.round(step, codes);

            // The split is linear, so normalising its results saves a pass over the row.
            let by = if self.is_normalised { extent.inverse_length(&head) } else { 1.0 };
            let head = std::array::from_fn(|k| head[k] * by - centre[k]);
            let tail = extent.length * by;
            let of_zero = if by == 0.0 && self.directions() > 0 { 1.0 } else { 0.0 };
            let square = squared_length(&head) + tail * tail + of_zero;
            (0, CodedVector { head, square, tail, step: step * by, rest: rest * by })
        })
    }

    /// Whether keys have the second form.
    const fn has_offset(&self, metric: Metric) -> bool {
        matches!(metric, Metric::L2) || self.is_normalised && self.directions() > 0
    }

    /// The bound of a query that is multiplied by `factor`.
    fn bound(&self, rows: &RowBounds, metric: Metric, query: &CodedVector, factor: f64) -> KeyBound {
        let delta = self.frame.delta();
        let centre = squared_length(&self.centre).sqrt();
        let length = query.square.sqrt();

        // The factors 2.5 and 10 are the 2 and 8 of "Split" in the module's proof, with a quarter more.
        let (base, split) = if self.has_offset(metric) {
            let epsilon = 2.0 * delta * (centre + rows.radius + length);
            let split = 2.5 * epsilon * (rows.radius + length + epsilon);
            (-query.square / 2.0, split)
        } else {
            let along_centre = query.head.iter().zip(&self.centre).map(|(x, centre)| x * centre).sum();
            let base = if self.is_normalised { -1.0 } else { along_centre };
            let split = 10.0 * delta * (centre + rows.radius) * length;
            (base, split)
        };

        let unit = (rows.factor * factor).recip();
        let rest = query.scaled_rest(factor);
        let heads = if self.directions() > 0 { HEAD_ERROR } else { 0.0 };
        let fixed = (rest * rows.tail + split / unit) * SLACK + heads + ROUNDING_ERROR;
        KeyBound { unit, base, by_rest: (query.tail * factor + rest) * SLACK, fixed }
    }
}

/// What the integer keys of one query say of the true ones.
#[derive(Debug, Clone, Copy)]
pub(super) struct KeyBound {
    /// 1 / (a·b).
    unit: f64,
    base: f64,
    /// E = `by_rest` · ‖g‖ + `fixed`.
    by_rest: f64,
    fixed: f64,
}

impl KeyBound {
    /// That of a query which is too long for every shift.
    const UNBOUNDED: Self = Self { unit: 1.0, base: 0.0, by_rest: 0.0, fixed: f64::INFINITY };

    fn error(&self, rest: f32) -> f64 {
        self.by_rest * f64::from(rest) + self.fixed
    }

    /// At least the true key, with its base, of a row that has this integer key and this ‖g‖.
    #[inline]
    pub(super) fn upper(&self, key: i32, rest: f32) -> f32 {
        (((f64::from(key) + self.error(rest)) * self.unit + self.base) as f32).next_up()
    }

    /// The floor and the reach. The casts saturate, which lets more rows through, or none if the floor is above all keys.
    fn limits(&self, rows: &RowBounds, metric: Metric, limit: Limit) -> (i32, u32) {
        let error = self.error(rows.rest);
        match limit {
            Limit::Top(_) => (0, (2.0 * error).ceil() as u32),
            Limit::Within(near) => {
                let floor = (least_key(metric, near.clamped()) - self.base) / self.unit;
                ((floor.floor() - 1.0) as i32, error.ceil() as u32)
            }
        }
    }
}

/// At most the key, with its base, of a rounded score. f64 sums of at most 2¹⁶ terms are off by less than 2⁻³⁴.
pub(super) fn least_key(metric: Metric, score: f64) -> f64 {
    let (key, magnitude) = match metric {
        Metric::Dot => (score, score.abs()),
        Metric::Cosine => (score - 1.0, score.abs() + 1.0),
        Metric::L2 => (-score * score / 2.0, score * score),
    };
    key - magnitude / (1u64 << 34) as f64
}

/// One batch of queries.
pub(super) struct CodedQueries {
    pub(super) tails: TileRows,
    pub(super) heads: Heads,
    /// One for every row of `tails`, padding included.
    pub(super) queries: Vec<Query>,
    pub(super) bounds: Vec<KeyBound>,
    /// k.
    pub(super) shift: u32,
}

impl CodedQueries {
    /// Codes the queries with the numbers `batch`.
    pub(super) fn new(
        coding: &Coding,
        rows: &RowBounds,
        all: SearchRows<'_>,
        batch: &[u32],
        metric: Metric,
        limit: Limit,
    ) -> Self {
        let has_offset = coding.has_offset(metric);
        let centre = if has_offset { coding.centre } else { Head::default() };
        let (tails, vectors) = coding.code(all, RowSelection::Listed(batch), 1, &centre);

        let shifted = |shift: u32| rows.factor / f64::from(1u32 << shift);
        let fits = |vector: &CodedVector, factor: f64| factor <= vector.greatest_factor() * SLACK;
        let all_fit = |&shift: &u32| vectors.iter().all(|vector| fits(vector, shifted(shift)));
        let shift = if has_offset { (0..MAX_SHIFT).find(all_fit).unwrap_or(MAX_SHIFT) } else { MAX_SHIFT };

        let mut heads = Heads::zeroed(tails.infos.len(), coding.directions());
        let mut bounds = vec![KeyBound::UNBOUNDED; vectors.len()];
        for (at, vector) in vectors.iter().enumerate() {
            let factor = if has_offset { shifted(shift) } else { finite_or_one(vector.greatest_factor()) };
            if fits(vector, factor) {
                heads.set(at, vector, factor);
                bounds[at] = coding.bound(rows, metric, vector, factor);
            }
        }

        let queries = tails.infos.iter().enumerate().map(|(at, info)| {
            let (floor, reach) = match bounds.get(at) {
                Some(bound) => bound.limits(rows, metric, limit),
                // Padding.
                None => (i32::MAX, 0),
            };
            Query { floor, reach, weights: info.weights }
        });
        Self { queries: queries.collect(), tails, heads, bounds, shift }
    }
}

/// Any factor suits vectors that are all zero.
fn finite_or_one(factor: f64) -> f64 {
    if factor.is_finite() { factor } else { 1.0 }
}

#[cfg(test)]
mod tests;
