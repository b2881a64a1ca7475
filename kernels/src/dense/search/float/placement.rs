//! Moves rows and queries to where f32 can tell them apart.
//!
//! The error of a key grows with the lengths of both vectors. So an offset, or a column of timestamps, hides the
//! differences between rows, and the squares of tiny or huge values leave the range of f32. If a [`RowSample`] shows
//! either, the scan compares *placed* vectors, which rank the rows alike:
//!
//! | metric | a vector x is placed at | and compared by |
//! |---|---|---|
//! | L2 | (x − c) · f | distance |
//! | cosine | x / ‖x‖ − c | distance, which is √(2 − 2 · cosine) |
//! | dot | (x − c) · f, and a query at q · g | dot product, which lacks q·c for all rows alike |
//!
//! For distances the centre c lies among the queries, and so near the rows that they want. The factors f and g are powers
//! of two. None of these affects an answer.
//!
//! # Error bound
//! A vector is placed in f64 and rounded once to f32. That moves it by at most 1.01u of its length, plus the *drift*:
//! [`wide::gamma`] for normalising it, and otherwise far more than can underflow. A query loses another u with its
//! negligible components. A key therefore moves by less than 4u(‖q‖‖x‖ + ‖x‖²/2), and the key of a limit by 3u‖q‖², for
//! which [`bounds`](super::bounds) has room. [`RowTerms::with_drift`](super::bounds::RowTerms::with_drift) adds the rest.

use std::ops::RangeInclusive;

use pulp::{Simd, WithSimd};

use crate::coding::sample::{Sample, median};
use crate::coding::scaling::factor_into;
use crate::coding::wide;
use crate::dense::search::{DenseSearch, QueryRow};
use crate::platform::aligned::AlignedBuf;
use crate::platform::isa::Level;
use crate::simd::vectors::greatest_magnitude;
use crate::types::Metric;

/// The rows of a sample, and the vectors of which a centre is the median.
const SAMPLE_ROWS: usize = 7;
/// A scan of fewer pairs ends too soon to repay a sample.
const MIN_PAIRS: usize = 2_048;
/// Vectors with these squared lengths need no factor.
const PLAIN_SQUARES: RangeInclusive<f64> = 1e-18..=1e30;
/// Queries need no centre unless their squared lengths are this many times the squared distance between rows.
const MAX_PLAIN_OFFSET: f64 = 256.0;
/// The binary exponent of the length of the longest placed vectors. It is high, to leave room for the shortest.
const PLACED_EXPONENT: i32 = 56;
/// A query's components below this share of its greatest are dropped, since their products would be slow subnormals.
const NEGLIGIBLE: f32 = 1.0 / (1u64 << 40) as f32;
const UNDERFLOW_DRIFT: f32 = 1.0 / (1u128 << 100) as f32;

/// A few of the rows of a search.
pub(super) struct RowSample {
    level: Level,
    metric: Metric,
    dim: usize,
    /// One padded vector after the other; unit vectors for the cosine.
    vectors: AlignedBuf<f64>,
    /// The squared lengths of the rows that are not zero.
    squares: Vec<f64>,
    /// The median squared distance between the vectors.
    spread: f64,
}

impl RowSample {
    /// `None` if this many queries are soon answered anyway.
    pub(super) fn draw(search: &DenseSearch<'_>, queries: usize) -> Option<Self> {
        if search.selection().len() * queries < MIN_PAIRS || search.rows.dim() == 0 {
            return None;
        }
        Some(search.level.narrowed().dispatch(Draw(search)))
    }

    /// The median length of the rows; `None` if all are zero.
    pub(super) fn typical_length(&self) -> Option<f64> {
        if self.squares.is_empty() { None } else { Some(median(self.squares.clone()).sqrt()) }
    }

    /// The placement for these queries; `None` if they need none.
    pub(super) fn placement(&self, queries: &[QueryRow<'_>]) -> Option<Placement> {
        let query_squares = queries.iter().map(|query| query.square).filter(|&square| square != 0.0);
        let all_squares = query_squares.clone().chain(self.squares.iter().copied());
        let are_in_range = all_squares.clone().all(|square| PLAIN_SQUARES.contains(&square));
        let offset = match self.metric {
            Metric::L2 => query_squares.fold(0.0, f64::max),
            Metric::Cosine => 1.0,
            // The products spread more as the offset grows, so only its root counts.
            Metric::Dot => self.typical_length().unwrap_or(0.0) * self.spread.sqrt(),
        };
        if are_in_range && offset <= MAX_PLAIN_OFFSET * self.spread {
            return None;
        }

        let mut centre = self.centre(if self.metric == Metric::Dot { &[] } else { queries });
        let factor = match self.metric {
            Metric::L2 => placing_factor(self.reach(&centre, queries)),
            Metric::Cosine => 1.0,
            Metric::Dot => placing_factor(all_squares.fold(0.0, f64::max)),
        };
        for x in &mut centre {
            *x *= factor;
        }
        Some(Placement { level: self.level, metric: self.metric, centre, factor })
    }

    fn rows(&self) -> impl Iterator<Item = &[f64]> {
        self.vectors.chunks_exact(wide::padded(self.dim)).map(|vector| &vector[..self.dim])
    }

    /// The median of each column of some queries. Where they are too few to outvote an outlier, rows join them.
    fn centre(&self, queries: &[QueryRow<'_>]) -> Vec<f64> {
        let widened = |query: &QueryRow<'_>| {
            let is_normalised = self.metric == Metric::Cosine && query.square > 0.0;
            let length = if is_normalised { query.square.sqrt() } else { 1.0 };
            Vec::from_iter(query.values.iter().map(|&x| f64::from(x) / length))
        };
        let some_queries = queries.iter().step_by((queries.len() / SAMPLE_ROWS).max(1)).map(widened);
        let vectors = Vec::from_iter(some_queries.chain(self.rows().map(Vec::from)).take(SAMPLE_ROWS));

        (0..self.dim).map(|column| median(vectors.iter().map(|vector| vector[column]).collect())).collect()
    }

    /// The squared distance from the centre within which all queries and half of the rows lie.
    fn reach(&self, centre: &[f64], queries: &[QueryRow<'_>]) -> f64 {
        let of_rows = median(self.rows().map(|row| squared_distance(row, centre)).collect());
        queries.iter().map(|query| squared_distance(query.values, centre)).fold(of_rows, f64::max)
    }
}

fn squared_distance<T: Copy + Into<f64>>(vector: &[T], centre: &[f64]) -> f64 {
    vector.iter().zip(centre).map(|(&x, centre)| (x.into() - centre).powi(2)).sum()
}

/// The factor for vectors of up to this squared length.
fn placing_factor(square: f64) -> f64 {
    factor_into(PLACED_EXPONENT..=PLACED_EXPONENT, square.sqrt())
}

struct Draw<'a>(&'a DenseSearch<'a>);

impl WithSimd for Draw<'_> {
    type Output = RowSample;

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) -> RowSample {
        let &DenseSearch { level, rows, spec, .. } = self.0;
        let selection = self.0.selection();
        let sample = Sample { level, rows, selection, count: SAMPLE_ROWS, as_units: false };
        let (mut vectors, _) = sample.with_simd(simd);
        let stride = wide::padded(rows.dim());

        let mut squares = Vec::with_capacity(SAMPLE_ROWS);
        for vector in vectors.chunks_exact_mut(stride) {
            squares.push(wide::dot(simd, vector, vector));
            if spec.metric == Metric::Cosine {
                wide::normalise(simd, vector);
            }
        }
        squares.retain(|&square| square != 0.0);

        let mut distances = Vec::with_capacity(SAMPLE_ROWS);
        for (vector, next) in vectors.chunks_exact(stride).zip(vectors.chunks_exact(stride).skip(1)) {
            distances.push(wide::squared_distance(simd, vector, 1.0, next));
        }
        RowSample { level, metric: spec.metric, dim: rows.dim(), vectors, squares, spread: median(distances) }
    }
}

/// Where the vectors of one scan are placed.
pub(super) struct Placement {
    level: Level,
    metric: Metric,
    /// c · f.
    centre: Vec<f64>,
    /// f.
    factor: f64,
}

impl Placement {
    /// The metric by which placed vectors are compared.
    pub(super) fn metric(&self) -> Metric {
        if self.metric == Metric::Dot { Metric::Dot } else { Metric::L2 }
    }

    pub(super) fn drift(&self) -> f32 {
        if self.metric == Metric::Cosine { wide::gamma(self.centre.len()) as f32 } else { UNDERFLOW_DRIFT }
    }

    /// Writes the placed rows to `buffer`.
    pub(super) fn rows<'b>(&self, rows: &[&[f32]], buffer: &'b mut Vec<f32>) -> Vec<&'b [f32]> {
        buffer.resize(rows.len() * self.centre.len(), 0.0);
        self.level.dispatch(Place { placement: self, vectors: rows, out: buffer });
        buffer.chunks_exact(self.centre.len()).collect()
    }

    /// The same for queries, with their limits as scores of placed vectors.
    pub(super) fn queries<'b>(
        &self,
        queries: &[QueryRow<'_>],
        buffer: &'b mut Vec<f32>,
    ) -> Vec<QueryRow<'b>> {
        let dim = self.centre.len();
        buffer.resize(queries.len() * dim, 0.0);
        for (query, out) in queries.iter().zip(buffer.chunks_exact_mut(dim)) {
            if self.metric == Metric::Dot {
                let factor = placing_factor(query.square);
                for (out, &x) in out.iter_mut().zip(query.values) {
                    *out = (f64::from(x) * factor) as f32;
                }
            } else {
                self.level.dispatch(Place { placement: self, vectors: &[query.values], out });
            }

            let least = NEGLIGIBLE * greatest_magnitude(out);
            for x in out {
                *x = if x.abs() < least { 0.0 } else { *x };
            }
        }

        let placed = queries.iter().zip(buffer.chunks_exact(dim)).map(|(query, values)| QueryRow {
            index: query.index,
            values,
            square: values.iter().map(|&x| f64::from(x) * f64::from(x)).sum(),
            limit: self.limit(query),
        });
        placed.collect()
    }

    fn limit(&self, query: &QueryRow<'_>) -> Option<f64> {
        let limit = query.limit?;
        match self.metric {
            Metric::L2 => Some(limit * self.factor),
            Metric::Dot => {
                let terms = query.values.iter().zip(&self.centre).map(|(&x, centre)| f64::from(x) * centre);
                let magnitudes: f64 = terms.clone().map(f64::abs).sum();
                let most_from_centre = terms.sum::<f64>() + wide::gamma(self.centre.len()) * magnitudes;
                // The limit itself may have been rounded.
                let least = (limit - limit.abs() * f64::EPSILON) * self.factor;
                Some((least - most_from_centre) * placing_factor(query.square))
            }
            Metric::Cosine if query.square == 0.0 => None,
            // The last term covers the rounding of the limit.
            Metric::Cosine => Some((2.0 - 2.0 * limit.min(1.0) + 4.0 * f64::EPSILON).sqrt()),
        }
    }
}

/// Places some vectors. For the cosine a vector of zeros has no place: it becomes NaN, which passes every filter.
struct Place<'a> {
    placement: &'a Placement,
    vectors: &'a [&'a [f32]],
    out: &'a mut [f32],
}

impl WithSimd for Place<'_> {
    type Output = ();

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) {
        let Placement { metric, centre, factor, .. } = self.placement;
        let mut widened = wide::vector(centre.len());
        for (values, out) in self.vectors.iter().zip(self.out.chunks_exact_mut(centre.len())) {
            let factor = if *metric == Metric::Cosine {
                wide::widen(values, &mut widened);
                wide::dot(simd, &widened, &widened).sqrt().recip()
            } else {
                *factor
            };
            for ((out, &x), centre) in out.iter_mut().zip(*values).zip(centre) {
                *out = (f64::from(x) * factor - centre) as f32;
            }
        }
    }
}
