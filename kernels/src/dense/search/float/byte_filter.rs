//! Spares the f32 scan most rows of bytes when there are few queries: integer sums bound each key without widening.
//!
//! # Error bound
//! A row x is y = a·c + b rounded to f32, with n integers c. A query is q = step · t + e, with 16-bit integers t. Then
//!
//! * q·y = a · step · Σtc + b · Σq + a · e·c, where e·c ≤ ‖e‖‖c‖ by Cauchy–Schwarz;
//! * ‖y‖² = a² Σc² + 2ab Σc + nb².
//!
//! The sums over c are exact, and the rest is computed in f64. Unless ‖y‖² cancels to less than 2⁻²⁰ of a² Σc² + nb²,
//! that adds less than u‖q‖‖y‖ and u‖y‖², for n ≤ 2¹⁵. Rounding y to x adds u and 2u, and rounding both results to f32
//! another u. So they are as good as f32 sums of depth 5, and [`bounds`] applies. A key grows with the dot product, so
//! the term with e is simply added to that. Rows that cancel or are not ordinary always pass.

use super::bounds;
use super::byte_sums::{ByteSums, LINE, QueryLine, RUN};
use crate::coding::selection::RowSelection;
use crate::dense::search::shortlist::below;
use crate::dense::search::{DenseSearch, QueryRow};
use crate::platform::isa::Level;
use crate::simd::{LaneSimd, with_integers};
use crate::types::{ByteKind, ByteView, Int8Mode, Int8Scale, Metric, SearchRows};

/// More queries are faster if they share rows that are widened once.
const MAX_QUERIES: usize = 8;
/// With fewer rows for each result, too many pass before the cutoff has risen.
const MIN_ROWS_PER_RESULT: usize = 16;
/// These two keep Σc² and Σtc within an i32. The second limits Σ|t| before rounding.
const MAX_DIM: usize = 1 << 15;
const MAX_QUERY_STEPS: f64 = (1 << 23) as f64;
const MAX_CANCELLATION: f64 = (1 << 20) as f64;
const DEPTH: usize = 5;
/// Covers all roundings of the term with e.
const RESIDUAL_MARGIN: f64 = 1.001;

/// The rows of a search, and its queries as integers.
pub(super) struct ByteFilter<'a> {
    level: Level,
    corpus: ByteView<'a>,
    metric: Metric,
    queries: Vec<IntegerQuery>,
}

struct IntegerQuery {
    lines: Vec<QueryLine>,
    step: f64,
    /// At least ‖e‖.
    residual: f64,
    /// Σq.
    total: f64,
    norm: f32,
}

impl IntegerQuery {
    fn new(query: &QueryRow<'_>) -> Self {
        let values = || query.values.iter().map(|&value| f64::from(value));
        let peak = values().map(f64::abs).fold(f32::MIN_POSITIVE.into(), f64::max);
        let magnitudes: f64 = values().map(f64::abs).sum();
        let step = (peak / f64::from(i16::MAX)).max(magnitudes / MAX_QUERY_STEPS);

        let integers: Vec<i16> = values().map(|value| (value / step).round() as i16).collect();
        let errors = values().zip(&integers).map(|(value, &integer)| value - step * f64::from(integer));
        Self {
            lines: integers.chunks(LINE).map(QueryLine::new).collect(),
            step,
            residual: errors.map(|error| error * error).sum::<f64>().sqrt() * RESIDUAL_MARGIN,
            total: values().sum(),
            norm: bounds::query_norm(query.square),
        }
    }
}

impl<'a> ByteFilter<'a> {
    /// `None` if the rows are not bytes, or the filter would not pay.
    pub(super) fn new(search: &DenseSearch<'a>, queries: &[QueryRow<'_>]) -> Option<Self> {
        let SearchRows::Bytes(corpus) = search.rows else { return None };
        let is_selective = search.spec.goal.k.is_none_or(|k| k < corpus.rows() / MIN_ROWS_PER_RESULT);
        if queries.len() > MAX_QUERIES || corpus.dim() > MAX_DIM || !is_selective {
            return None;
        }

        let queries = queries.iter().map(IntegerQuery::new).collect();
        Some(Self { level: search.level, corpus, metric: search.spec.metric, queries })
    }

    /// Those of the rows that may reach the cutoff of some query. They are listed in `buffer`.
    pub(super) fn apply<'r>(
        &self,
        rows: RowSelection<'r>,
        cutoffs: &[f32],
        buffer: &'r mut Vec<u32>,
    ) -> RowSelection<'r> {
        if cutoffs.contains(&f32::NEG_INFINITY) {
            return rows;
        }

        // Whole lines of the last rows would reach past the codes.
        let dim = self.corpus.dim();
        let is_readable =
            |at: &usize| rows.row(*at) * dim + dim.next_multiple_of(LINE) <= self.corpus.codes().len();
        let readable = (0..rows.len()).rfind(is_readable).map_or(0, |last| last + 1);

        buffer.clear();
        with_integers!(self.level, |simd| {
            for first in (0..readable).step_by(RUN) {
                self.filter_run(simd, rows.part(first..readable.min(first + RUN)), cutoffs, buffer);
            }
        });
        buffer.extend(rows.part(readable..rows.len()).iter().map(|row| row as u32));
        RowSelection::Listed(buffer)
    }

    #[inline(always)]
    fn filter_run(
        &self,
        simd: impl LaneSimd,
        rows: RowSelection<'_>,
        cutoffs: &[f32],
        passed: &mut Vec<u32>,
    ) {
        let mut scales = [Int8Scale { scale: 1.0, offset: 0.0 }; RUN];
        if matches!(self.corpus.kind(), ByteKind::Quantized(_)) {
            for (scale, row) in scales.iter_mut().zip(rows.iter()) {
                *scale = self.corpus.scale(row).unwrap_or(*scale);
            }
        }

        let mut passes = [false; RUN];
        for (query, &cutoff) in self.queries.iter().zip(cutoffs) {
            let sums = ByteSums::of(simd, &self.corpus, rows, &query.lines);
            // A constant metric lets the loop be vectorised.
            let uppers = match self.metric {
                Metric::Dot => self.upper_bounds(Metric::Dot, query, &sums, &scales),
                Metric::Cosine => self.upper_bounds(Metric::Cosine, query, &sums, &scales),
                Metric::L2 => self.upper_bounds(Metric::L2, query, &sums, &scales),
            };
            for (passes, &upper) in passes.iter_mut().zip(&uppers) {
                *passes |= !below(upper, cutoff);
            }
        }

        if passes != [false; RUN] {
            passed.extend((0..rows.len()).filter(|&at| passes[at]).map(|at| rows.row(at) as u32));
        }
    }

    /// The upper bound of each row's key, or NaN.
    #[inline(always)]
    fn upper_bounds(
        &self,
        metric: Metric,
        query: &IntegerQuery,
        sums: &ByteSums,
        scales: &[Int8Scale; RUN],
    ) -> [f32; RUN] {
        let epsilon = bounds::epsilon(self.corpus.dim(), DEPTH);
        let dim = self.corpus.dim() as f64;
        let has_offsets = self.corpus.kind() == ByteKind::Quantized(Int8Mode::MinMax);
        let code_of_offset = if has_offsets { f64::from(i8::MIN) } else { 0.0 };

        let mut uppers = [0.0; RUN];
        for at in 0..RUN {
            let a = f64::from(scales[at].scale);
            let b = f64::from(scales[at].offset) - code_of_offset * a;
            let positive_terms = a * a * f64::from(sums.squares[at]) + dim * b * b;
            let square = positive_terms + 2.0 * a * b * f64::from(sums.totals[at]);

            let by_residual = query.residual * f64::from((sums.squares[at] as f32).sqrt());
            let dot = a * (query.step * f64::from(sums.products[at]) + by_residual) + b * query.total;

            let terms = bounds::ordinary_row_terms(metric, epsilon, square as f32);
            let (_, upper) = terms.bounds(dot as f32, query.norm);
            let is_bounded =
                bounds::is_ordinary(square as f32) & (square * MAX_CANCELLATION >= positive_terms);
            uppers[at] = if is_bounded { upper } else { f32::NAN };
        }
        uppers
    }
}
