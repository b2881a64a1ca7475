//! Whether integer vectors, or differences of two, lie in geometric regions. All backends share this code.
//!
//! Dot products and squared norms are integers below 2⁵⁰ times a power of two, so f64 holds them exactly. Each test
//! compares two products of sums of such terms, which [`product_at_most`] decides exactly.
//!
//! [`point`] computes the terms, and [`entries`] searches codebooks. `cone` bounds the angle to a passing entry, for
//! the GPU's filter.

#[cfg(feature = "gpu")]
mod cone;
mod entries;
mod point;
#[cfg(test)]
mod tests;

#[cfg(feature = "gpu")]
pub(crate) use cone::entry_cone;
pub use entries::RecentEntries;
pub use point::Point;

use crate::exact::product_at_most;
use crate::types::{ConsensusCodebook, Decimal, DeltaVector, KernelError, Metric};
use entries::Tolerance;

/// 1 as a [`Decimal`].
const ONE: i64 = 10_000;
/// The square of the unit of a [`Decimal`], inverted.
const DECIMAL_SQUARED: f64 = 1e8;

/// A closed set of points x. A zero vector has cosine 0 with every vector.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub enum Region<'a> {
    /// ‖x‖ ≤ `radius`.
    Ball {
        /// A finite number.
        radius: f64,
    },
    /// cos(x, `axis`) ≥ `min_cosine`.
    Cone {
        /// The direction.
        axis: &'a DeltaVector,
        /// The smallest cosine inside.
        min_cosine: Decimal,
    },
    /// `lower[i]` ≤ `x[i]` ≤ `upper[i]`. Each list has no number (no bound), one for all components, or one for each.
    Box {
        /// Finite lower bounds.
        lower: &'a [f64],
        /// Finite upper bounds.
        upper: &'a [f64],
    },
    /// `normal` · x ≤ `offset`.
    HalfSpace {
        /// Points out of the region.
        normal: &'a DeltaVector,
        /// A finite number.
        offset: f64,
    },
    /// Some entry c is within `radius`: ‖x − c‖ for [`Metric::L2`], 1 − cos(x, c) for [`Metric::Cosine`].
    NearEntry {
        /// The entries.
        book: &'a ConsensusCodebook,
        /// How distance is measured.
        metric: Metric,
        /// The largest distance inside.
        radius: Decimal,
    },
    /// Some entry c has ‖x − s·c‖ ≤ `max_error` · ‖x‖: with s = 1 for [`Metric::L2`], and with the best s ≥ 0 for
    /// [`Metric::Cosine`].
    Reconstructed {
        /// The entries.
        book: &'a ConsensusCodebook,
        /// How x is reconstructed.
        metric: Metric,
        /// The largest relative error inside.
        max_error: Decimal,
    },
}

impl<'a> Region<'a> {
    /// The codebook that a check of this region searches, if any.
    pub(crate) const fn codebook(self) -> Option<&'a ConsensusCodebook> {
        match self {
            Self::NearEntry { book, .. } | Self::Reconstructed { book, .. } => Some(book),
            Self::Ball { .. } | Self::Cone { .. } | Self::Box { .. } | Self::HalfSpace { .. } => None,
        }
    }
}

/// How a point misses a region. The numbers are rounded, the same way on every machine.
#[derive(Debug, Clone, Copy, PartialEq)]
#[non_exhaustive]
pub struct Outside {
    /// What the region bounds: the norm, cosine, component, dot product, distance or relative error. It is finite; a
    /// zero vector has the relative error 1, or just above a bound that is higher.
    pub value: f64,
    /// The bound that it passes.
    pub bound: f64,
    /// The component farthest outside a box, or the nearest entry of a codebook. The lowest among equals.
    pub index: Option<u32>,
}

/// Tests each point against its region, and returns `None` for those inside. `recent` only saves work on codebook
/// regions; the result does not depend on it.
///
/// It runs on the caller's thread; [`Kernels::check_regions`](crate::Kernels::check_regions) can also use a GPU.
///
/// Agreement: exact. Cost of a check: O(nnz) or O(dim), and that for each entry tried of a codebook.
///
/// ```
/// use tensor_kernels::{DeltaVector, Point, RecentEntries, Region, SparseVec, check_regions};
/// let x = DeltaVector::from_sparse(&SparseVec::from_dense(&[3.0, 4.0])?)?;
/// let checks = [5.0, 4.5].map(|radius| (Point::at(&x), Region::Ball { radius }));
/// let found = check_regions(&checks, &mut RecentEntries::default())?;
/// assert_eq!((found[0], found[1].map(|outside| outside.value)), (None, Some(5.0)));
/// # Ok::<(), tensor_kernels::KernelError>(())
/// ```
///
/// # Errors
/// Dimensions that differ, a bound that is not finite, a codebook without entries, or [`Metric::Dot`].
pub fn check_regions(
    checks: &[(Point<'_>, Region<'_>)],
    recent: &mut RecentEntries,
) -> Result<Vec<Option<Outside>>, KernelError> {
    check_with_candidates(checks, &[], recent)
}

/// [`check_regions`] that tries each check's `candidates` before the rest of its codebook. The result does not depend
/// on them, and they may be missing or out of range.
pub(crate) fn check_with_candidates(
    checks: &[(Point<'_>, Region<'_>)],
    candidates: &[Vec<u32>],
    recent: &mut RecentEntries,
) -> Result<Vec<Option<Outside>>, KernelError> {
    let candidates = candidates.iter().map(Vec::as_slice).chain(std::iter::repeat(&[][..]));
    checks.iter().zip(candidates).map(|(&(point, region), ids)| check(point, region, ids, recent)).collect()
}

fn check(
    point: Point<'_>,
    region: Region<'_>,
    candidates: &[u32],
    recent: &mut RecentEntries,
) -> Result<Option<Outside>, KernelError> {
    match region {
        Region::Ball { radius } => outside_ball(point, radius),
        Region::Cone { axis, min_cosine } => outside_cone(point, axis, min_cosine),
        Region::Box { lower, upper } => outside_box(point, lower, upper),
        Region::HalfSpace { normal, offset } => outside_half_space(point, normal, offset),
        Region::NearEntry { book, metric, radius } => {
            recent.search(point, book, metric, Tolerance::Distance(radius), candidates)
        }
        Region::Reconstructed { book, metric, max_error } => {
            recent.search(point, book, metric, Tolerance::Error(max_error), candidates)
        }
    }
}

fn outside_ball(point: Point<'_>, radius: f64) -> Result<Option<Outside>, KernelError> {
    check_finite(&[radius])?;

    let norm = point.squared_norm();
    if radius >= 0.0 && product_at_most(&[&norm], &[&[radius], &[radius]]) {
        return Ok(None);
    }
    Ok(Some(Outside { value: root(&norm), bound: radius, index: None }))
}

fn outside_cone(
    point: Point<'_>,
    axis: &DeltaVector,
    min_cosine: Decimal,
) -> Result<Option<Outside>, KernelError> {
    point.check_dim(axis.dim() as usize)?;

    let [axis_norm, ..] = Point::at(axis).squared_norm();
    let pair = PairTerms { dot: point.dot(axis), norm: point.squared_norm(), other_norm: axis_norm };
    if pair.cosine_at_least(signed_square(min_cosine.ten_thousandths().into())) {
        return Ok(None);
    }
    Ok(Some(Outside { value: pair.cosine(), bound: min_cosine.to_f64(), index: None }))
}

fn outside_half_space(
    point: Point<'_>,
    normal: &DeltaVector,
    offset: f64,
) -> Result<Option<Outside>, KernelError> {
    check_finite(&[offset])?;
    point.check_dim(normal.dim() as usize)?;

    let dot = point.dot(normal);
    if product_at_most(&[&dot], &[&[offset]]) {
        return Ok(None);
    }
    Ok(Some(Outside { value: dot[0] + dot[1], bound: offset, index: None }))
}

fn outside_box(point: Point<'_>, lower: &[f64], upper: &[f64]) -> Result<Option<Outside>, KernelError> {
    for bounds in [lower, upper] {
        check_finite(bounds)?;
        if bounds.len() > 1 {
            point.check_dim(bounds.len())?;
        }
    }

    // A vector whose extremes satisfy every bound is inside.
    let is_in_cube = |(least, greatest)| {
        lower.iter().all(|&bound| bound <= least) && upper.iter().all(|&bound| greatest <= bound)
    };
    if point.range().is_some_and(is_in_cube) {
        return Ok(None);
    }

    let mut worst = None;
    let mut worst_excess = 0.0;
    let has_bound_per_component = lower.len().max(upper.len()) > 1;
    point.for_components(has_bound_per_component, |index, value, rest| {
        for (bounds, side) in [(lower, -1.0), (upper, 1.0)] {
            let Some(&bound) = bounds.get(index as usize).or(bounds.first()) else { continue };
            // The sign is exact: `rest` is at most half the distance from `value` to the next f64 on its side.
            let excess = side * (value - bound + rest);
            if excess > worst_excess {
                worst = Some(Outside { value, bound, index: Some(index) });
                worst_excess = excess;
            }
        }
    });
    Ok(worst)
}

fn check_finite(bounds: &[f64]) -> Result<(), KernelError> {
    match bounds.iter().position(|bound| !bound.is_finite()) {
        Some(position) => Err(KernelError::NonFinite { position }),
        None => Ok(()),
    }
}

/// The root of a sum that is not negative, though it may be once rounded.
fn root(terms: &[f64]) -> f64 {
    let sum: f64 = terms.iter().sum();
    if sum > 0.0 { sum.sqrt() } else { 0.0 }
}

/// t · |t| of a cosine in ten-thousandths. All cosines beyond ±1 act alike.
fn signed_square(cosine: i64) -> f64 {
    let cosine = cosine.clamp(-ONE - 1, ONE + 1);
    (cosine * cosine.abs()) as f64
}

/// A point and another vector, as exact terms of their dot product and their squared norms.
#[derive(Debug, Clone, Copy)]
struct PairTerms {
    dot: [f64; 2],
    norm: [f64; 3],
    other_norm: f64,
}

impl PairTerms {
    /// Whether cos · |cos| · 10⁸ ≥ `least`.
    #[inline]
    fn cosine_at_least(&self, least: f64) -> bool {
        // A rounded sum of two terms has the sign of the real one. A zero vector has the dot product 0.
        let dot = self.dot[0] + self.dot[1];
        if dot == 0.0 {
            return least <= 0.0;
        }
        let scale = DECIMAL_SQUARED.copysign(dot);
        product_at_most(&[&[least], &[self.other_norm], &self.norm], &[&[scale], &self.dot, &self.dot])
    }

    fn cosine(&self) -> f64 {
        let roots = root(&self.norm) * self.other_norm.sqrt();
        if roots == 0.0 { 0.0 } else { ((self.dot[0] + self.dot[1]) / roots).clamp(-1.0, 1.0) }
    }

    /// The terms of the squared distance between the two.
    #[inline]
    fn squared_distance(&self) -> [f64; 6] {
        let Self { dot, norm, other_norm } = *self;
        [norm[0], norm[1], norm[2], other_norm, -2.0 * dot[0], -2.0 * dot[1]]
    }
}
