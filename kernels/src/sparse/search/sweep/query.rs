//! A query as 16-bit factors, and the error bound of its sums.
//!
//! # The bound
//! Let q be a value of the query, and m the greatest magnitude in its column. No dot product exceeds Σ |q|·m, nor the
//! product of the norms. Each query has its own unit, in which the smaller of these is at most [`TOP`], so any norms
//! will do. In that unit let w = q·m, so that |w| ≤ [`TOP`].
//!
//! * A posting holds c = round(32,767·x/m), and adds ⌊c·w/32,767⌋. Rounding c moves that by less than 0.46, and the
//!   floor lowers it by less than 1. The row, which is stored in the bits below c, moves it by less than 0.12.
//! * A byte holds b = round(s·c/32,767) for s = 255, or 127 if there are signs. It adds round(b·f/128) with
//!   f = round(128·w/s). Rounding b moves that by at most |w|/2s, c by 0.46, f by s/256 < 1, and the product by 1/2.
//! * For a distance, each row's [shortfall](super::lengths) is scaled in f32 and rounded, which moves it by less than a
//!   posting. One that no dot product can outweigh is raised to just that size: the sum is then still not positive, and
//!   stays in range.
//!
//! So a posting is off by less than 1.62, and a byte by less than |w|/2s + 2. Each leaves 0.04 for the errors of f64,
//! which are below 2⁻²⁰·|w| even in the norm of 2³² values. Sums wrap around, but end within ±([`TOP`] + error).

use std::cmp::Reverse;

use super::super::SparseGoal;
use super::index::{POSTING_STEPS, SweepIndex, SweepPosting, round};
use crate::sparse::columns::Vocabulary;
use crate::types::SparseMetric;
use crate::types::sparse::sparse_score::{Row, magnitude};

/// The greatest magnitude of a true sum. The rest of an i16 is room for the error.
const TOP: f64 = 30_000.0;
/// The most that one posting is off, in units of a sum.
const POSTING_ERROR: f64 = 1.62;
/// The most that one byte is off, besides the rounding of the byte itself.
const BYTE_ERROR: f64 = 2.0;
/// A greater factor would magnify the underflow of a stored shortfall.
const MAX_SHORTFALL_FACTOR: f32 = 1e30;

/// A list or a byte column, and what its codes are multiplied by.
#[derive(Clone, Copy, Default)]
pub(super) struct SweepTerm {
    pub(super) source: u32,
    pub(super) factor: i32,
}

/// What the stored shortfalls are multiplied by, and the least result.
#[derive(Clone, Copy)]
pub(super) struct ShortfallScale {
    pub(super) factor: f32,
    pub(super) least: f32,
}

pub(super) struct SweepQuery {
    /// The first `lists` are lists, and the others byte columns.
    terms: Vec<SweepTerm>,
    lists: usize,
    /// What the rare columns add to which rows, last row first.
    pub(super) rare: Vec<(u32, i16)>,
    /// Cancels what the bytes of zeros add.
    pub(super) bias: i16,
    /// For a distance.
    pub(super) shortfalls: Option<ShortfallScale>,
    /// The true sum of a row that meets the threshold is at least this; 0 without a threshold.
    pub(super) least_sum: i16,
    /// The norm of the common columns, scaled like a factor.
    pub(super) common_norm: f64,
    /// The most that the common columns truly add to any row.
    pub(super) common_most: i16,
    /// How far a sum may be from the truth: before the bytes are added, and after.
    pub(super) postings_error: i32,
    pub(super) error: i32,
}

impl SweepQuery {
    /// `None` if it shares no column with any row, or is so long that a sum could leave 16 bits.
    pub(super) fn new(
        index: &SweepIndex,
        vocabulary: &Vocabulary,
        (columns, values): Row<'_>,
        goal: SparseGoal<'_>,
    ) -> Option<Self> {
        // Weigh each value by the greatest magnitude in its column.
        let mut entries = Vec::with_capacity(columns.len());
        let mut by_maxima = 0.0;
        let mut common_square = 0.0;
        for (&column, &value) in columns.iter().zip(values) {
            let Some(number) = vocabulary.find(column) else { continue };
            let column = index.columns[number as usize];
            let value = f64::from(value);
            let weight = value * POSTING_STEPS / f64::from(column.scale);
            by_maxima += weight.abs();
            common_square += f64::from(index.common.contains(&column.list)) * value * value;
            entries.push((number, column.list, weight));
        }
        if entries.is_empty() {
            return None;
        }

        // Choose the query's unit.
        let norm = magnitude(values);
        let common_norm = common_square.sqrt();
        let is_distance = goal.metric == SparseMetric::L2;
        let max_dot = (norm * index.lengths.longest).min(by_maxima);
        let range = if is_distance {
            let may_be_negative = index.is_signed || values.iter().any(|&value| value < 0.0);
            max_dot + index.lengths.max_shortfall.max(if may_be_negative { max_dot } else { 0.0 })
        } else {
            max_dot
        };
        // The bound on the common columns has to fit as well.
        let scale = TOP / range.max(common_norm * index.longest_common);

        let shortfalls = ShortfallScale {
            factor: (scale * index.lengths.longest.powi(2)) as f32,
            least: -(scale * max_dot) as f32,
        };
        if is_distance && shortfalls.factor > MAX_SHORTFALL_FACTOR {
            return None;
        }

        let least_sum = goal.threshold.map_or(0.0, |threshold| match goal.metric {
            SparseMetric::L2 => index.lengths.least_score(values, threshold.to_f64()) * scale - 1.0,
            SparseMetric::Cosine => threshold.to_f64() * (scale * norm) - 1.0,
            _ => threshold.to_f64() * scale - 1.0,
        });

        // Take out the columns that are stored as postings.
        let mut terms = Vec::with_capacity(entries.len());
        let mut rare = Vec::new();
        let mut postings_error = if is_distance { POSTING_ERROR } else { 0.0 };
        entries.retain(|&(number, list, weight)| {
            let factor = (scale * weight * (SweepPosting::ONE / POSTING_STEPS)) as i32;
            if list < index.common.start {
                terms.push(SweepTerm { source: list, factor });
            } else if list == index.common.end {
                let postings = &index.rare_postings[index.rare_lists.range(number)];
                rare.extend(postings.iter().map(|rare| (rare.row, rare.posting.times(factor))));
            } else {
                return true;
            }
            postings_error += POSTING_ERROR;
            false
        });
        rare.sort_unstable_by_key(|&(row, _)| Reverse(row));
        let lists = terms.len();

        // The remaining ones are stored as bytes.
        let (zero, steps) = index.byte_range();
        let mut error = postings_error;
        let mut bias = 0_i16;
        let mut common_most = 0.0;
        for (_, list, weight) in entries {
            let weight = scale * weight;
            let factor = round(weight * (128.0 / steps));
            terms.push(SweepTerm { source: list - index.common.start, factor: factor.into() });
            error += weight.abs() * (0.5 / steps) + BYTE_ERROR;
            bias = bias.wrapping_sub(i16::from(zero) / 128 * factor);
            common_most += if index.is_signed { weight.abs() } else { weight.max(0.0) };
        }

        let sums_fit = TOP + error + 1.0 < i16::MAX.into();
        if !sums_fit {
            return None;
        }
        Some(Self {
            terms,
            lists,
            rare,
            bias,
            shortfalls: is_distance.then_some(shortfalls),
            least_sum: least_sum as i16,
            common_norm: scale * common_norm,
            common_most: (common_most + 1.0) as i16,
            postings_error: (postings_error + 1.0) as i32,
            error: (error + 1.0) as i32,
        })
    }

    pub(super) fn lists(&self) -> &[SweepTerm] {
        &self.terms[..self.lists]
    }

    pub(super) fn byte_columns(&self) -> &[SweepTerm] {
        &self.terms[self.lists..]
    }
}
