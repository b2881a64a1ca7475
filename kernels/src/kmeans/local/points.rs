//! The rows that take part in training, and their codes.
//!
//! For the cosine, a point is its row at length 1. For the distance, all rows are scaled by one power of two, so that
//! squares neither overflow nor underflow in f32.

use std::collections::HashSet;

use rayon::prelude::*;

use crate::coding::canonical::{Codes, Vectors, centre_of, read, sum_of_squares};
use crate::coding::{fetch, sample};
use crate::kmeans::KMeansFitOptions;
use crate::kmeans::fit::weight_of;
use crate::platform::isa::Level;
use crate::types::helpers::seed::mix;
use crate::types::{Cancellation, KernelError, Metric, SearchRows};

/// Rows from which the scale is taken.
const SCALE_SAMPLE: usize = 255;
/// Training raises a weight to this share of the greatest, so that ratios of weights stay finite in f32.
const LEAST_WEIGHT: f32 = 1e-18;

/// The rows that have a weight, and a direction if they need one. As [`Vectors`], they go by their row numbers.
pub(super) struct Points<'a> {
    pub(super) level: Option<Level>,
    pub(super) metric: Metric,
    pub(super) scale: f64,
    table: SearchRows<'a>,
    weights: Option<&'a [f32]>,
    rows: Vec<u32>,
}

impl<'a> Points<'a> {
    pub(super) fn new(level: Option<Level>, table: SearchRows<'a>, options: &KMeansFitOptions<'a>) -> Self {
        let KMeansFitOptions { metric, weights, .. } = *options;
        let takes_part = |scratch: &mut Vec<f32>, row: u32| {
            let is_usable =
                metric == Metric::L2 || read(level, table, row, scratch).iter().any(|&x| x != 0.0);
            is_usable && weight_of(weights, row as usize) > 0.0
        };
        let all = 0..table.rows() as u32;
        let is_point: Vec<bool> =
            all.clone().into_par_iter().map_init(|| table.scratch(), takes_part).collect();
        let rows = Vec::from_iter(all.filter(|&row| is_point[row as usize]));

        let scale = if metric == Metric::L2 { common_scale(table, &rows) } else { 1.0 };
        Self { level, metric, scale, table, weights, rows }
    }

    /// The row of each point, ascending.
    pub(super) fn rows(&self) -> &[u32] {
        &self.rows
    }

    /// The rows that are not points.
    pub(super) fn other_rows(&self) -> Vec<usize> {
        let mut points = self.rows.iter().map(|&row| row as usize).peekable();
        (0..self.table.rows()).filter(|row| points.next_if_eq(row).is_none()).collect()
    }

    #[inline(always)]
    pub(super) fn weight(&self, row: u32) -> f64 {
        weight_of(self.weights, row as usize)
    }

    /// Compares hashes of the values, and usually reads hardly more than `count` rows.
    pub(super) fn has_more_distinct_than(&self, count: usize) -> bool {
        let mut scratch = self.table.scratch();
        let mut hashes = HashSet::new();
        self.rows.iter().any(|&row| {
            let values = read(self.level, self.table, row, &mut scratch);
            // Adding zero removes the sign of a zero.
            let terms = (0..)
                .zip(values)
                .map(|(column, x): (u64, _)| mix(column << 32 | u64::from((x + 0.0).to_bits())));
            hashes.insert(terms.fold(0, u64::wrapping_add));
            hashes.len() > count
        })
    }

    /// Each point's share of the greatest weight, unless all are equal.
    fn relative_weights(&self) -> Option<Vec<f32>> {
        let of_rows = self.weights?;
        let weights = self.rows.iter().map(|&row| of_rows[row as usize]);
        let greatest = weights.clone().fold(0.0, f32::max);
        if weights.clone().all(|weight| weight >= greatest) {
            return None;
        }
        Some(weights.map(|weight| (weight / greatest).max(LEAST_WEIGHT)).collect())
    }
}

impl Vectors for Points<'_> {
    fn dim(&self) -> usize {
        self.table.dim()
    }

    #[inline(always)]
    fn values<'s>(&'s self, row: u32, scratch: &'s mut [f32]) -> (&'s [f32], f64) {
        let values = read(self.level, self.table, row, scratch);
        if self.metric == Metric::L2 {
            return (values, self.scale);
        }
        (values, sum_of_squares(values, values, |x, _| f64::from(x)).sqrt().recip())
    }

    #[inline(always)]
    fn prefetch(&self, row: u32) {
        fetch::prefetch_row(self.table, row as usize);
    }
}

/// The power of two that brings the greatest value of a typical row close to 1. Rows of zeros do not count.
fn common_scale(table: SearchRows<'_>, rows: &[u32]) -> f64 {
    let mut scratch = table.scratch();
    let greatest = |row: u32| {
        let values = table.row(row as usize, &mut scratch);
        values.iter().fold(0.0, |greatest, &x| f64::from(x).abs().max(greatest))
    };
    let drawn = (0..rows.len()).map(|draw| rows[sample::nth(rows.len(), draw)]);
    let magnitudes = Vec::from_iter(drawn.map(greatest).filter(|&x| x > 0.0).take(SCALE_SAMPLE));
    if magnitudes.is_empty() {
        return 1.0;
    }
    libm::ldexp(1.0, -libm::frexp(sample::median(magnitudes)).1)
}

/// The points as training sees them, numbered from 0.
pub(super) struct CodedPoints<'a> {
    pub(super) level: Option<Level>,
    pub(super) metric: Metric,
    pub(super) cancellation: &'a Cancellation,
    /// Of each point minus the centre.
    pub(super) codes: Codes,
    pub(super) centre: Vec<f64>,
    pub(super) weights: Option<Vec<f32>>,
    points: &'a Points<'a>,
}

impl<'a> CodedPoints<'a> {
    pub(super) fn new(points: &'a Points<'a>, cancellation: &'a Cancellation) -> Result<Self, KernelError> {
        let Points { level, metric, .. } = *points;
        let centre = centre_of(points, &points.rows);
        let codes = Codes::new(level, points, &points.rows, &centre, cancellation)?;
        Ok(Self { level, metric, cancellation, codes, centre, weights: points.relative_weights(), points })
    }

    pub(super) const fn len(&self) -> usize {
        self.points.rows.len()
    }

    /// The rows of the table, of which some may be no points.
    pub(super) fn table_rows(&self) -> usize {
        self.points.table.rows()
    }

    pub(super) fn row(&self, point: u32) -> usize {
        self.points.rows[point as usize] as usize
    }

    pub(super) const fn dim(&self) -> usize {
        self.codes.dim
    }

    #[inline(always)]
    pub(super) fn weight(&self, point: u32) -> f32 {
        self.weights.as_ref().map_or(1.0, |weights| weights[point as usize])
    }

    /// What rounding a point adds to the inertia of the rows, on average: a twelfth of a squared step for each value.
    pub(super) fn noise(&self, point: u32) -> f64 {
        let step = f64::from(self.codes.terms(point).step) / self.points.scale;
        let weight = self.points.weight(self.points.rows[point as usize]);
        weight * step * step * (self.dim() as f64 / 12.0)
    }
}
