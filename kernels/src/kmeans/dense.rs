//! Dense rows as all backends see them: their scale, their weights, and the definition of a mean.

use std::borrow::Cow;

use rayon::prelude::*;

use super::fit::weight_of;
use super::normalize::{InverseNorm, normalize, normalize_in_place};
use super::rows::PointRows;
use crate::coding::MAX_DIM;
use crate::exact::nearest::squared_distance;
use crate::platform::aligned::AlignedBuf;
use crate::simd::vectors::greatest_magnitude;
use crate::types::{DenseView, KernelError, MemoryBudget, Metric};

/// Where scaling takes the greatest component.
const SCALED_EXPONENT: i32 = 40;
/// The greatest exponent of the first factor of the scale. The second factor takes the rest.
const MAX_FIRST_EXPONENT: i32 = 100;
/// A pass over fewer values stays on one thread.
const MIN_PARALLEL_VALUES: usize = 1 << 18;
/// Values of one task in the search for the greatest magnitude.
const VALUES_PER_TASK: usize = 1 << 16;
/// Rows that need a conversion are copied if they have at most this many values: 4 MiB.
const MAX_COPIED_VALUES: usize = if cfg!(test) { 1 } else { 1 << 20 };
/// Rows that need a conversion are also copied if they have fewer columns than this. They are read in every round, and
/// training keeps as much for each anyway.
const MIN_UNCOPIED_COLUMNS: usize = 32;

/// The rows of one training run: as given for `L2`, normalised for `Cosine`.
pub(crate) struct DensePoints<'a> {
    source: PointRows<'a>,
    /// The values of `source`, if they are converted once and not whenever they are read.
    copy: Option<AlignedBuf<f32>>,
    /// For `Cosine` without a copy.
    inverse_norms: Vec<InverseNorm>,
    metric: Metric,
    weights: Option<&'a [f32]>,
    /// The product is a power of two: see [`DensePoints::scaled`].
    factors: [f32; 2],
}

impl<'a> DensePoints<'a> {
    /// Prepares rows for a metric. Without a SIMD level, those that need a conversion are always copied.
    ///
    /// # Errors
    /// [`KernelError::UnsupportedMetric`] for `Dot`, under which a longer centroid is always nearer;
    /// [`KernelError::OutOfMemory`].
    pub(crate) fn new(rows: impl Into<PointRows<'a>>, metric: Metric) -> Result<Self, KernelError> {
        if metric == Metric::Dot {
            return Err(KernelError::UnsupportedMetric { operation: "kmeans", got: metric });
        }
        let rows = rows.into();
        let source = rows.for_metric(metric);

        let mut copy = None;
        let mut inverse_norms = Vec::new();
        let factors = if let Some(view) = source.direct() {
            factors_of(view)
        } else if is_copied(&rows) {
            factors_of(DenseView::from_checked(copy.insert(source.copy()?), rows.rows(), rows.dim()))
        } else if metric == Metric::Cosine {
            let bytes = rows.rows() * size_of::<InverseNorm>();
            MemoryBudget::NONE.require_address_space("the norms of the rows", bytes)?;
            inverse_norms.resize(rows.rows(), InverseNorm::UNUSABLE);
            factors_of_directions(rows, &mut inverse_norms)
        } else {
            factors_of_blocks(rows)
        };
        Ok(Self { source, copy, inverse_norms, metric, weights: None, factors })
    }

    /// The memory that [`new`](Self::new) takes.
    pub(super) fn bytes(rows: PointRows<'_>, metric: Metric) -> usize {
        if rows.for_metric(metric).direct().is_some() {
            0
        } else if is_copied(&rows) {
            rows.rows() * rows.dim() * size_of::<f32>()
        } else if metric == Metric::Cosine {
            rows.rows() * size_of::<InverseNorm>()
        } else {
            0
        }
    }

    /// As [`new`](Self::new) for `Cosine` or `L2`, but normalises finite `values` in place instead of copying them.
    pub(crate) fn in_place(values: &'a mut [f32], dim: usize, metric: Metric) -> Self {
        if metric == Metric::Cosine {
            normalize_in_place(values, dim);
        }
        let view = DenseView::from_checked(values, values.len() / dim, dim);
        let factors = factors_of(view);
        Self { source: view.into(), copy: None, inverse_norms: Vec::new(), metric, weights: None, factors }
    }

    /// Gives each row a positive weight in means.
    pub(crate) fn weighted(self, weights: Option<&'a [f32]>) -> Self {
        Self { weights, ..self }
    }

    /// Lowers the scale where centroids that are not means of these rows would overflow it.
    pub(crate) fn covering(mut self, centroids: &[f32]) -> Self {
        let factors = factors_for(centroids.iter());
        let are_all_zero = || (0..self.rows()).all(|row| self.row(row).iter().all(|&x| x == 0.0));
        if centroids.iter().any(|&c| c != 0.0) && (factors < self.factors || are_all_zero()) {
            self.factors = factors;
        }
        self
    }

    pub(crate) fn rows(&self) -> usize {
        self.source.rows()
    }

    pub(crate) fn dim(&self) -> usize {
        self.source.dim()
    }

    /// All rows, as [`row`](Self::row) gives them.
    pub(crate) fn view(&self) -> PointRows<'_> {
        match &self.copy {
            Some(rows) => DenseView::from_checked(rows, self.rows(), self.dim()).into(),
            None => self.source.with_inverse_norms(&self.inverse_norms),
        }
    }

    #[inline(always)]
    pub(crate) fn row(&self, row: usize) -> Cow<'_, [f32]> {
        match &self.copy {
            Some(rows) => Cow::Borrowed(&rows[row * self.dim()..(row + 1) * self.dim()]),
            None => self.source.row(row),
        }
    }

    /// One component as the f32 arithmetic sees it: times the power of two that takes the greatest
    /// component of all rows into [2^40, 2^41).
    ///
    /// So no square or sum overflows, no difference above 2^-115 of the greatest component vanishes, and
    /// rows scaled by a power of two are clustered alike. The product is rounded only where it falls below
    /// 2^-126.
    #[inline(always)]
    pub(crate) fn scaled(&self, component: f32) -> f32 {
        component * self.factors[0] * self.factors[1]
    }

    /// What [`scaled`](Self::scaled) multiplies by, one after the other.
    pub(crate) const fn factors(&self) -> [f32; 2] {
        self.factors
    }

    /// The exponent of their product.
    pub(crate) fn exponent(&self) -> i32 {
        self.factors.into_iter().map(libm::ilogbf).sum()
    }

    pub(crate) const fn metric(&self) -> Metric {
        self.metric
    }

    pub(crate) const fn weights(&self) -> Option<&'a [f32]> {
        self.weights
    }

    #[inline(always)]
    pub(crate) fn weight(&self, row: usize) -> f64 {
        weight_of(self.weights, row)
    }

    /// The sum of the weights of some rows, in their order.
    pub(crate) fn mass(&self, rows: &[u32]) -> f64 {
        if self.weights.is_none() {
            return rows.len() as f64;
        }
        rows.iter().map(|&row| self.weight(row as usize)).sum()
    }

    /// The mean of the rows `members` (at least one) as a centroid: sums in f64 in ascending row, divided
    /// by the weights for `L2` or by their norm for `Cosine`, rounded once to f32. Where directions cancel each other
    /// out the centroid stays where it is. `sums` is scratch of `dim` values.
    #[inline(always)] // so that the loops are compiled for the level of the caller
    pub(crate) fn mean(&self, members: &[u32], sums: &mut [f64], centroid: &mut [f32]) {
        self.sum(members, sums);
        self.round_sum(members, sums, centroid);
    }

    /// The centroid of the rows `members`, given their [`sum`](Self::sum).
    #[inline(always)]
    pub(crate) fn round_sum(&self, members: &[u32], sums: &mut [f64], centroid: &mut [f32]) {
        round_mean(self.metric, sums, self.mass(members), centroid);
    }

    /// The weighted sum of the rows `members` in f64, in ascending row.
    #[inline(always)]
    pub(crate) fn sum(&self, members: &[u32], sums: &mut [f64]) {
        sums.fill(0.0);
        for &row in members {
            let weight = self.weight(row as usize);
            for (sum, &x) in sums.iter_mut().zip(&*self.row(row as usize)) {
                *sum += weight * f64::from(x);
            }
        }
    }

    /// A mean as a centroid: rounded once to f32, for `Cosine` after division by its norm.
    #[inline(always)]
    pub(crate) fn round(&self, mean: &[f64], centroid: &mut [f32]) {
        round(self.metric, mean, centroid);
    }

    /// Squared distance of a row from its own centroid, in f64 in ascending dimension.
    #[inline(always)]
    pub(crate) fn deviation(&self, row: usize, id: u32, centroids: &[f32]) -> f64 {
        let start = id as usize * self.dim();
        squared_distance(&self.row(row), &centroids[start..start + self.dim()])
    }
}

/// Whether rows that need a conversion are converted once, and not whenever they are read.
fn is_copied(rows: &PointRows<'_>) -> bool {
    rows.level().is_none()
        || rows.rows() * rows.dim() <= MAX_COPIED_VALUES
        || !(MIN_UNCOPIED_COLUMNS..=MAX_DIM).contains(&rows.dim())
}

/// The centroid of rows with these weighted `sums` and total weight.
#[inline(always)]
pub(super) fn round_mean(metric: Metric, sums: &mut [f64], mass: f64, centroid: &mut [f32]) {
    if metric == Metric::L2 {
        for sum in &mut *sums {
            *sum /= mass;
        }
    }
    round(metric, sums, centroid);
}

#[inline(always)]
fn round(metric: Metric, mean: &[f64], centroid: &mut [f32]) {
    if metric == Metric::Cosine {
        return normalize(mean, centroid);
    }
    for (c, &mean) in centroid.iter_mut().zip(mean) {
        // A mean lies between its greatest and least member; a rounded sum of billions of rows might not.
        *c = (mean as f32).clamp(f32::MIN, f32::MAX);
    }
}

/// Whether a pass over this many values is shared out. Outside a pool that would start rayon's global one.
pub(super) fn is_worth_threads(values: usize) -> bool {
    values >= MIN_PARALLEL_VALUES && rayon::current_thread_index().is_some()
}

/// [`factors_for`] all components of these rows.
fn factors_of(rows: DenseView<'_>) -> [f32; 2] {
    let greatest = match rows.contiguous() {
        Some(all) if is_worth_threads(all.len()) => {
            all.par_chunks(VALUES_PER_TASK).map(greatest_magnitude).reduce(|| 0.0, f32::max)
        }
        Some(all) => greatest_magnitude(all),
        None => rows.iter().map(greatest_magnitude).fold(0.0, f32::max),
    };
    factors_for([greatest].iter())
}

/// The same for rows that are converted a block at a time.
fn factors_of_blocks(rows: PointRows<'_>) -> [f32; 2] {
    let len = rows.block_rows();
    let magnitudes = (0..rows.rows()).into_par_iter().step_by(len).map_init(Vec::new, |values, first| {
        let block = rows.slice(first, len.min(rows.rows() - first));
        values.resize(block.rows() * rows.dim(), 0.0);
        block.write_all(values);
        greatest_magnitude(values)
    });
    factors_for([magnitudes.reduce(|| 0.0, f32::max)].iter())
}

/// The same for the normalised rows. It also writes their inverse norms.
fn factors_of_directions(rows: PointRows<'_>, inverse_norms: &mut [InverseNorm]) -> [f32; 2] {
    let len = rows.block_rows();
    let magnitudes =
        inverse_norms.par_chunks_mut(len).enumerate().map_init(Vec::new, |values, (block, out)| {
            values.resize(out.len() * rows.dim(), 0.0);
            rows.slice(block * len, out.len()).write_all(values);
            InverseNorm::record(rows.level(), values, rows.dim(), out);
            greatest_magnitude(values)
        });
    factors_for([magnitudes.reduce(|| 0.0, f32::max)].iter())
}

/// Two factors of the power of two that takes the greatest magnitude into [2^40, 2^41); of 1 where all are zero.
/// One f32 cannot hold powers above 2^127; below 1 the second factor is 1, so that a product is rounded once.
pub(super) fn factors_for<'a>(components: impl Iterator<Item = &'a f32>) -> [f32; 2] {
    // Magnitudes order as their bits do; integers compare faster.
    let greatest = f32::from_bits(components.fold(0, |greatest, x| greatest.max(x.abs().to_bits())));
    let exponent = if greatest > 0.0 { SCALED_EXPONENT - libm::ilogbf(greatest) } else { 0 };
    let first = exponent.min(MAX_FIRST_EXPONENT);
    [libm::ldexpf(1.0, first), libm::ldexpf(1.0, exponent - first)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_scale_takes_the_greatest_component_to_two_to_the_forty() {
        for greatest in [f32::MAX, 1.0, 1.999, 1e-30, f32::from_bits(1)] {
            let data = [0.0, -greatest, greatest / 2.0];
            let points = DensePoints::new(DenseView::new(&data, 3, 1).unwrap(), Metric::L2).unwrap();
            let scaled = points.scaled(-greatest).abs();
            assert!((2f32.powi(40)..2f32.powi(41)).contains(&scaled), "{greatest} {scaled}");
            let back = points.factors.iter().fold(f64::from(scaled), |x, &factor| x / f64::from(factor));
            assert!((back - f64::from(greatest)).abs() <= 0.0);
        }
    }

    #[test]
    fn norms_neither_overflow_nor_vanish() {
        for scale in [2f32.powi(125), 1.0, 2f32.powi(-100), f32::from_bits(1)] {
            let data = [3.0 * scale, 4.0 * scale, 0.0, 0.0];
            let points = DensePoints::new(DenseView::new(&data, 2, 2).unwrap(), Metric::Cosine).unwrap();
            assert_eq!((&*points.row(0), &*points.row(1)), (&[0.6, 0.8][..], &[0.0, 0.0][..]));
        }
    }
}
