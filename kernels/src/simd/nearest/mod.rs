//! A certified int8 filter for the centroids that can be nearest to a row.
//!
//! Rows and centroids are rounded to bytes, all products are made by tiles, and what rounding can have hidden
//! is bounded per row. Most rows are left with one centroid, which then is the nearest; the caller
//! decides among the few of the others exactly. So the answer is exact at the speed of bytes.
//!
//! # The bound
//! A row counts as y = σx − μ and a centroid as a = σc − μ, with a power of two σ and a common centre μ,
//! neither of which changes what is nearest. The nearest centroid has the greatest key K = y·a + β, with β
//! = −‖a‖²/2 for Euclidean distance and β = 0 where only directions count (a then has norm 1). With the
//! rounded vectors ŷ = s·q and â = t·p (q and p of bytes, s of the row, t of the centroid):
//!
//! |y·a − ŷ·â| = |ŷ·(a − â) + (y − ŷ)·a| ≤ N·ρ + R·A, where N = ‖ŷ‖, R ≥ ‖y − ŷ‖, ρ ≥ ‖a − â‖, A ≥ ‖a‖.
//!
//! With u = 2^-24 and B ≥ |β|, let E = N·(ρ + 8u(A + ρ)) + R·A + 8u·B, raised by 2^-20 of itself. The filter computes
//! v = fma(q·p, s·t, β + E). The integer q·p is exact. Rounding it, s·t, the terms of β + E and v costs at most
//! 3.1u·N(A + ρ) + 5.1u·B + 6u·E, so K ≤ v ≤ K + 2E. What remains of E covers the rounding of a threshold v − 2E.
//! Hence every centroid that can be nearest reaches that threshold of the centroid with the greatest v.
//!
//! All values lie within 2^52 of zero, so that squares of norms stay below 2^122 and nothing overflows; what
//! is lost below 2^-126 is far less than 2^-60, which is added to R and E. A row or centroid outside that
//! range makes E infinite: then nothing is ruled out.

mod centroids;
mod farther;
mod points;

use pulp::{Simd, WithSimd};

use super::tile::{self, Dots, Next, SIDE};
use crate::platform::isa::Level;
pub(crate) use centroids::ByteCentroids;
use centroids::{Centroid, RowTerms};
pub(crate) use farther::{Gain, perhaps_gains, perhaps_nearer};
pub(crate) use points::{BytePoints, Frame, unit_exponent};

/// Unit roundoff of f32.
const U: f64 = f32::EPSILON as f64 / 2.0;
/// Beside values of 1 this is nothing; it covers whatever underflowed.
const TINY: f64 = 1.0 / (1u64 << 60) as f64;
/// Vectors of rows whose greatest keys are in registers at once.
const TOGETHER: usize = 2;
/// Centroids that are looked at one by one where one of them is a candidate.
const GROUP: usize = 8;
/// Greatest component that is taken part in the filter, after scaling.
const GREATEST: f32 = (1u64 << 52) as f32;

/// The candidates of one panel of rows.
#[derive(Debug, Default)]
pub(crate) struct Candidates {
    /// Whether only one centroid is left of each row, by bits.
    decided: u32,
    /// That one.
    only: [u32; SIDE],
    /// How many are left of each of the other rows.
    counts: [u32; SIDE],
    /// Row of the panel and centroid for all of those, ascending by centroid.
    all: Vec<(u8, u32)>,
}

/// What is known of the nearest centroid of one row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Found {
    /// It can only be this one.
    Decided(u32),
    /// It is one of so many.
    OneOf(u32),
}

impl Candidates {
    /// What is known of row `lane` of the panel.
    #[inline(always)]
    pub(crate) fn of(&self, lane: usize) -> Found {
        if self.decided >> lane & 1 != 0 {
            Found::Decided(self.only[lane])
        } else {
            Found::OneOf(self.counts[lane])
        }
    }

    /// The centroids left for a row that is not decided, ascending.
    pub(crate) fn ids(&self, lane: usize) -> impl Iterator<Item = u32> {
        self.all.iter().filter(move |&&(of, _)| usize::from(of) == lane).map(|&(_, id)| id)
    }

    #[inline(always)]
    fn note(&mut self, id: u32, keys: &[f32; SIDE], thresholds: &[f32; SIDE]) {
        let mut reached = 0u32;
        for lane in 0..SIDE {
            reached |= u32::from(keys[lane] >= thresholds[lane]) << lane;
        }
        while reached != 0 {
            let lane = reached.trailing_zeros();
            reached &= reached - 1;
            self.counts[lane as usize] += 1;
            self.all.push((lane as u8, id)); // below 32
        }
    }
}

/// The filter of one list of centroids, with its scratch, for one thread.
pub(crate) struct Filter<'a> {
    level: Level,
    centroids: &'a ByteCentroids,
    keys: Vec<[f32; SIDE]>,
    found: Candidates,
    /// What multiplying blocks needs.
    _tiles: tile::Prepared,
}

impl<'a> Filter<'a> {
    pub(crate) fn new(level: Level, centroids: &'a ByteCentroids) -> Self {
        let keys = vec![[0.0; SIDE]; centroids.rows().blocks() * SIDE];
        Self { level, centroids, keys, found: Candidates::default(), _tiles: tile::prepare(level) }
    }

    /// The candidates of the rows of panel `panel`.
    pub(crate) fn candidates(&mut self, points: &BytePoints, panel: usize) -> &Candidates {
        self.level.dispatch(Sift { filter: self, points, panel });
        &self.found
    }
}

struct Sift<'f, 'a> {
    filter: &'f mut Filter<'a>,
    points: &'f BytePoints,
    panel: usize,
}

impl WithSimd for Sift<'_, '_> {
    type Output = ();

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) {
        let Filter { level, centroids, ref mut keys, ref mut found, .. } = *self.filter;
        let terms = self.points.terms(self.panel);
        let rows = centroids.row_terms(terms);
        let panel = self.points.panels().panel(self.panel);
        let mut two = GreatestTwo::default();
        let mut dots = tile::Aligned::default();
        for (block, keys) in keys.as_chunks_mut().0.iter_mut().enumerate() {
            centroids.rows().block(block).times(level, panel, Next::SamePanel, &mut dots.0);
            upper_keys(&dots.0, &rows, centroids.of_block(block), keys);
            two.take(simd, (block * SIDE) as u32, keys);
        }

        // Only the greatest key of a decided row reaches the threshold.
        let mut thresholds = [f32::INFINITY; SIDE];
        found.decided = 0;
        for (lane, out) in thresholds.iter_mut().enumerate() {
            let threshold = two.greatest[lane] - centroids.slack(terms, lane, two.ids[lane]);
            let decided = two.second[lane] < threshold;
            found.decided |= u32::from(decided) << lane;
            *out = if decided { f32::INFINITY } else { threshold };
        }
        found.only = two.ids;
        found.all.clear();
        found.counts = [0; SIDE];
        if found.decided == u32::MAX {
            return;
        }
        for (first, keys) in (0u32..).step_by(GROUP).zip(keys[..centroids.len()].chunks(GROUP)) {
            let mut greatest = [f32::NEG_INFINITY; SIDE];
            for keys in keys {
                for (greatest, &key) in
                    S::as_mut_simd_f32s(&mut greatest).0.iter_mut().zip(S::as_simd_f32s(keys).0)
                {
                    *greatest = simd.max_f32s(*greatest, key);
                }
            }
            let mut reached = false;
            for lane in 0..SIDE {
                reached |= greatest[lane] >= thresholds[lane];
            }
            if reached {
                for (id, keys) in (first..).zip(keys) {
                    found.note(id, keys, &thresholds);
                }
            }
        }
    }
}

/// Turns the products of a block into v, the upper bounds of its keys.
#[inline(always)]
fn upper_keys(dots: &Dots, rows: &RowTerms, centroids: &[Centroid], keys: &mut [[f32; SIDE]; SIDE]) {
    for ((keys, dots), &Centroid { scale, offset, error }) in keys.iter_mut().zip(dots).zip(centroids) {
        let fixed = offset + error.fixed;
        for lane in 0..SIDE {
            let raised = rows.residuals[lane].mul_add(error.by_residual, fixed);
            let raised = rows.norms[lane].mul_add(error.by_norm, raised);
            keys[lane] = (dots[lane] as f32).mul_add(rows.scales[lane] * scale, raised);
        }
    }
}

/// The greatest key of each row of a panel and whose it is, and the second greatest.
struct GreatestTwo {
    greatest: [f32; SIDE],
    second: [f32; SIDE],
    ids: [u32; SIDE],
}

impl Default for GreatestTwo {
    fn default() -> Self {
        let least = [f32::NEG_INFINITY; SIDE];
        Self { greatest: least, second: least, ids: [0; SIDE] }
    }
}

impl GreatestTwo {
    /// Takes the keys of a block into account, whose centroids begin with `first`.
    #[inline(always)]
    fn take<S: Simd>(&mut self, simd: S, first: u32, keys: &[[f32; SIDE]; SIDE]) {
        // What is known of some rows stays in registers while all centroids of the block pass.
        let (greatest, _) = S::as_mut_simd_f32s(&mut self.greatest);
        let (second, _) = S::as_mut_simd_f32s(&mut self.second);
        let (ids, _) = S::as_mut_simd_u32s(&mut self.ids);
        let known = greatest.as_chunks_mut::<TOGETHER>().0.iter_mut();
        let known = known.zip(second.as_chunks_mut::<TOGETHER>().0).zip(ids.as_chunks_mut::<TOGETHER>().0);
        for (part, ((all_greatest, all_second), all_ids)) in known.enumerate() {
            let (mut greatest, mut second, mut ids) = (*all_greatest, *all_second, *all_ids);
            let mut id = simd.splat_u32s(first);
            for keys in keys {
                let keys = &S::as_simd_f32s(keys).0.as_chunks::<TOGETHER>().0[part];
                for at in 0..TOGETHER {
                    let key = keys[at];
                    let greater = simd.less_than_f32s(greatest[at], key);
                    second[at] = simd.max_f32s(second[at], simd.min_f32s(greatest[at], key));
                    greatest[at] = simd.max_f32s(greatest[at], key);
                    ids[at] = simd.select_u32s(greater, id, ids[at]);
                }
                id = simd.add_u32s(id, simd.splat_u32s(1));
            }
            (*all_greatest, *all_second, *all_ids) = (greatest, second, ids);
        }
    }
}

#[cfg(test)]
mod tests;
