//! Prepares queries for the int8 scan: their codes, and their terms of the key and the error bound in
//! [`terms`](super::terms).

use pulp::{Simd, WithSimd};

use super::Search;
use super::coded::{Coded, Encoder, Steps};
use super::frame::{Frame, Head, MAX_DIRECTIONS};
use super::shortlist::enclose;
use super::terms::{Basis, Lanes};
use crate::simd::tile::{ByteRows, SEVEN_BITS, SIDE};
use crate::types::Metric;

/// Seven-bit queries make the products at least a fifth faster without VNNI, and the error half as large again. That pays
/// while few rows are wanted, and while the error, which grows with √dim, stays below the spread of the scores.
/// Scores lie closer together where the rows have no dominant directions: the first figure is for those.
const SEVEN_BIT_ROWS_PER_RESULT: [usize; 2] = [1_024, 256];
const SEVEN_BIT_MAX_DIM: usize = 2_048;

/// The terms of a block of queries, one lane each.
#[derive(Clone, Default)]
pub(super) struct QueryTerms {
    /// The value of one code step, and its inverse.
    pub(super) scale: Lanes,
    pub(super) inverse: Lanes,
    /// By direction.
    pub(super) heads: [Lanes; MAX_DIRECTIONS],
    /// ‖â‖, ‖e‖ and the weight of the error bound.
    length: Lanes,
    rest: Lanes,
    weight: Lanes,
    curvature: f32,
    shift: [f64; SIDE],
    slack: [f64; SIDE],
    /// Whether the error bound holds for the query.
    pub(super) is_bounded: [bool; SIDE],
}

impl QueryTerms {
    fn set(&mut self, lane: usize, basis: &Basis, head: &Head, coded: Coded) {
        let is_dot = basis.metric == Metric::Dot;
        let is_zero = coded.length == 0.0 && *head == Head::default();
        let Some(query) = basis.place(head, coded, &if is_dot { Head::default() } else { basis.centre })
        else {
            return;
        };
        // The cosine of a zero query is not a function of distance.
        self.is_bounded[lane] = !(is_zero && basis.metric == Metric::Cosine);
        let (epsilon, drift, radius) = (basis.epsilon, basis.drift, query.radius);
        let (shift, weight, slack) = if is_dot {
            let shift = head.iter().zip(&basis.centre).map(|(a, b)| a * b).sum();
            (shift, epsilon * radius, 4.0 * drift * radius)
        } else {
            let slack = (epsilon * radius + 3.0 * drift) * radius + 4.0 * drift * drift;
            (-query.square / 2.0, 2.0 * epsilon * radius + 3.0 * drift, slack)
        };
        let step = query.scale * (1.0 + 2.0 * epsilon);
        self.scale.0[lane] = query.scale as f32;
        self.inverse.0[lane] = 1.0 / query.scale as f32;
        for (lanes, coordinate) in self.heads.iter_mut().zip(query.head) {
            lanes.0[lane] = coordinate;
        }
        self.length.0[lane] = (step * (f64::from(coded.length) + f64::from(coded.rest))) as f32;
        self.rest.0[lane] = (step * f64::from(coded.rest)) as f32;
        self.weight.0[lane] = weight as f32;
        self.curvature = basis.curvature();
        (self.shift[lane], self.slack[lane]) = (shift, slack);
    }

    /// The error bound of K, without the query's slack, for a row with this ‖f‖, ‖b‖ and ρ.
    #[inline(always)]
    pub(super) fn error(&self, lane: usize, rest: f32, length: f32, radius: f32) -> f32 {
        let codes = self.length.0[lane] * rest + self.rest.0[lane] * length;
        codes + radius * (self.weight.0[lane] + self.curvature * radius)
    }

    /// Lower and upper bound of the key, from K and its [`error`](Self::error).
    #[inline(always)]
    pub(super) fn bounds(&self, lane: usize, estimate: f32, error: f32) -> (f32, f32) {
        enclose(f64::from(estimate) + self.shift[lane], f64::from(error) + self.slack[lane])
    }

    /// A row whose K plus its [`error`](Self::error) is below this value has a key below `floor`.
    #[inline(always)]
    pub(super) fn least_estimate(&self, lane: usize, floor: f32) -> f32 {
        enclose(f64::from(floor.min(f32::MAX)) - self.shift[lane], self.slack[lane]).0
    }
}

/// The codes of the queries, and their terms by block.
pub(super) fn prepare(search: &Search<'_>, frame: &Frame, queries: &[&[f32]]) -> (ByteRows, Vec<QueryTerms>) {
    search.level.dispatch(Prepare { search, frame, queries })
}

struct Prepare<'a> {
    search: &'a Search<'a>,
    frame: &'a Frame,
    queries: &'a [&'a [f32]],
}

impl WithSimd for Prepare<'_> {
    type Output = (ByteRows, Vec<QueryTerms>);

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) -> Self::Output {
        let Self { search, frame, queries } = self;
        let dim = search.rows.dim();
        let seven_bits_pay = search.level.lacks_vnni()
            && queries.len() > 1
            && dim <= SEVEN_BIT_MAX_DIM
            && search.spec.goal.k.unwrap_or(1)
                <= search.picks().len() / SEVEN_BIT_ROWS_PER_RESULT[usize::from(frame.len() > 0)];
        let steps = if search.has_byte_queries && frame.len() == 0 {
            Steps::Integers
        } else if seven_bits_pay {
            Steps::UpTo(SEVEN_BITS.into())
        } else {
            Steps::UpTo(127.0)
        };
        let mut packed = ByteRows::zeroed(queries.len(), dim);
        let (basis, mut encoder) =
            (Basis::new(frame, dim, search.spec.metric), Encoder::new(frame, dim, steps));
        let (mut terms, mut codes) = (vec![QueryTerms::default(); packed.blocks()], vec![0; dim]);
        for (index, query) in queries.iter().enumerate() {
            let (head, coded) = encoder.encode(simd, query, &mut codes);
            packed.set(index, &codes);
            terms[index / SIDE].set(index % SIDE, &basis, &head, coded);
        }
        (packed, terms)
    }
}
