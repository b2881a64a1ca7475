//! Centroids as int8, with their quantisation error.

use super::points::{Frame, Terms};
use super::{GREATEST, TINY, U};
use crate::simd::tile::{ByteRows, SIDE};

/// Covers the roundings of a bound's own computation.
const RAISE: f64 = 1.0 + 1.0 / (1 << 20) as f64;

/// Adding it rounds to an integer, without the call that `round_ties_even` is before SSE4.1.
const ROUNDER: f64 = (3_u64 << 51) as f64;

/// Centroids, as the rows of a product.
#[derive(Debug)]
pub(crate) struct ByteCentroids {
    rows: ByteRows,
    /// Padded to whole blocks with centroids whose keys are −∞.
    centroids: Vec<Centroid>,
    /// The greatest of each term over all centroids.
    worst: Error,
}

/// What turns a centroid's products into keys. Each has its own scale and error, so that one distant centroid does not
/// loosen the bounds of all others.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Centroid {
    /// t.
    pub(super) scale: f32,
    /// β.
    pub(super) offset: f32,
    pub(super) error: Error,
}

/// E = `by_norm`·N + `by_residual`·R + `fixed`.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Error {
    pub(super) by_norm: f32,
    pub(super) by_residual: f32,
    pub(super) fixed: f32,
}

impl Error {
    /// For a centroid of norm at most A, with a residual of at most ρ and an offset of magnitude B.
    fn new(norm: f64, residual: f64, offset: f64) -> Self {
        // f64 sums of at most 2^17 terms: what they lost is far less.
        let (norm, residual) = (norm * RAISE + TINY, residual * RAISE + TINY);
        Self {
            by_norm: (RAISE * (residual + 8.0 * U * (norm + residual))) as f32,
            by_residual: (RAISE * norm) as f32,
            fixed: (RAISE * (8.0 * U * offset + TINY)) as f32,
        }
    }

    fn max(self, other: Self) -> Self {
        Self {
            by_norm: self.by_norm.max(other.by_norm),
            by_residual: self.by_residual.max(other.by_residual),
            fixed: self.fixed.max(other.fixed),
        }
    }

    #[inline(always)]
    fn of(self, terms: &Terms, lane: usize) -> f64 {
        let (norm, residual) = (f64::from(terms.norm[lane]), f64::from(terms.residual[lane]));
        f64::from(self.by_norm) * norm + f64::from(self.by_residual) * residual + f64::from(self.fixed)
    }
}

/// For each row of a panel s, N and R. All are 0 for a row without a finite bound, so that its keys are numbers.
pub(super) struct RowTerms {
    pub(super) scales: [f32; SIDE],
    pub(super) norms: [f32; SIDE],
    pub(super) residuals: [f32; SIDE],
}

/// For each row of a panel s, and the key up to which a centroid is not near.
#[derive(Debug, Clone, Copy)]
pub(super) struct Limits {
    pub(super) scales: [f32; SIDE],
    pub(super) limits: [f32; SIDE],
}

impl ByteCentroids {
    /// Rounds centroids in the frame of their rows. `euclidean` says whether β = −‖a‖²/2; otherwise it is 0.
    pub(crate) fn round<'a>(
        frame: &Frame,
        euclidean: bool,
        centroids: impl ExactSizeIterator<Item = &'a [f32]>,
    ) -> Self {
        Self::round_up_to(127, frame, euclidean, centroids)
    }

    /// The same with codes of at most this magnitude.
    pub(crate) fn round_up_to<'a>(
        most: u8,
        frame: &Frame,
        euclidean: bool,
        centroids: impl ExactSizeIterator<Item = &'a [f32]>,
    ) -> Self {
        let most = f64::from(most);
        let dim = frame.centre().len();
        let sigma = frame.sigma();
        let padding = Centroid { offset: f32::NEG_INFINITY, ..Centroid::default() };
        let mut rounded = Self {
            rows: ByteRows::zeroed(centroids.len(), dim),
            centroids: vec![padding; centroids.len().next_multiple_of(SIDE)],
            worst: Error::default(),
        };
        let mut codes = vec![0; dim];
        for (id, centroid) in centroids.enumerate() {
            let components = centroid.iter().zip(frame.centre());
            let components = components.map(|(&x, &centre)| f64::from(x) * sigma - f64::from(centre));
            let greatest = components.clone().fold(0.0f64, |greatest, a| greatest.max(a.abs()));
            if greatest > f64::from(GREATEST) {
                (rounded.centroids[id], rounded.worst.fixed) = (Centroid::default(), f32::INFINITY);
                continue;
            }
            let scale = (greatest / most) as f32;
            let inverse = if scale > 1e-30 { 1.0 / f64::from(scale) } else { 0.0 };
            let (mut square, mut lost) = (0.0, 0.0);
            for (code, a) in codes.iter_mut().zip(components) {
                let nearest = ((a * inverse).clamp(-most, most) + ROUNDER) - ROUNDER;
                *code = nearest as i8;
                let rest = a - nearest * f64::from(scale);
                square += a * a;
                lost += rest * rest;
            }
            rounded.rows.set(id, &codes);
            let offset = if euclidean { square / 2.0 } else { 0.0 };
            let error = Error::new(square.sqrt(), lost.sqrt(), offset);
            rounded.centroids[id] = Centroid { scale, offset: -offset as f32, error };
            rounded.worst = rounded.worst.max(error);
        }
        rounded
    }

    pub(crate) fn len(&self) -> usize {
        self.rows.rows()
    }

    pub(super) fn rows(&self) -> &ByteRows {
        &self.rows
    }

    pub(super) fn of_block(&self, block: usize) -> &[Centroid] {
        &self.centroids[block * SIDE..][..SIDE]
    }

    #[inline(always)] // so that it is compiled for the level of the caller
    pub(super) fn row_terms(&self, terms: &Terms) -> RowTerms {
        let mut rows = RowTerms { scales: terms.scale, norms: terms.norm, residuals: terms.residual };
        for lane in 0..SIDE {
            if !self.worst.of(terms, lane).is_finite() {
                (rows.scales[lane], rows.norms[lane], rows.residuals[lane]) = (0.0, 0.0, 0.0);
            }
        }
        rows
    }

    /// 2E of a row and a centroid, or infinity if any centroid has no finite bound for that row.
    #[inline(always)]
    pub(super) fn slack(&self, terms: &Terms, lane: usize, id: u32) -> f32 {
        match self.centroids.get(id as usize).filter(|_| self.worst.of(terms, lane).is_finite()) {
            Some(centroid) => (2.0 * RAISE * centroid.error.of(terms, lane)) as f32,
            None => f32::INFINITY,
        }
    }

    /// The keys up to which a centroid is surely no nearer than `squares`, the squared distances that f32 sums of
    /// `dim` terms gave.
    ///
    /// K = (‖y‖² − D) / 2 for the real squared distance D, so D ≥ d where v ≤ (‖y‖² − d) / 2 − E. An f32 sum
    /// is at least D(1 − γ) less what underflowed, so it is no less than `square` where D ≥ d = square · (1
    /// + 2γ) + tiny.
    #[inline(always)] // so that it is compiled for the level of the caller
    pub(super) fn farther_than(&self, terms: &Terms, squares: &[f32; SIDE]) -> Limits {
        let mut limits = [0.0; SIDE];
        let mu = (self.rows.dim() as f64 + 8.0) * U;
        for lane in 0..SIDE {
            let distance = f64::from(squares[lane]) * (1.0 + 2.0 * mu / (1.0 - mu)) + TINY;
            let key = (f64::from(terms.square[lane]) - distance) / 2.0 - RAISE * self.worst.of(terms, lane);
            // Times the neighbour of 1 on the far side: a rounded key would not be safe.
            limits[lane] = (key - key.abs() * f64::from(f32::EPSILON)) as f32;
        }
        Limits { scales: terms.scale, limits }
    }
}
