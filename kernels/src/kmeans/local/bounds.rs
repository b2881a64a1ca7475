//! Keeps what the full round has learnt about the distances, so that the exact labels [need not](crate::kmeans::nearest::moved)
//! compare every row with all centroids again.
//!
//! # The bound
//! At any centroid but its own, a point costs at most its computed D². That is off by at most 2⁻²¹ S², where S is the sum of the
//! two lengths, and the point is within ε times its length of its code (see [`Codes`](crate::coding::canonical::Codes)). So its
//! distance from the decoded centroid is at least √cost − (ε + 2⁻¹⁰) S. The longest centroid stands in for each in S.

use super::centroids::Centroids;
use super::points::CodedPoints;
use super::scan::MAX_CANDIDATES;
use crate::kmeans::nearest::moved::{EarlierDistances, LIST, ListBounds};
use crate::types::DenseView;

/// With fewer lists, a row needs most of them.
const MIN_CENTROIDS: usize = 8 * LIST;
const RELATIVE_MARGIN: f64 = 1.0 / (1 << 10) as f64;
/// Covers the rounding of unit vectors to f32. A typical row has about the length 1 here.
const ABSOLUTE_MARGIN: f64 = 1.0 / (1 << 18) as f64;

const _: () = assert!(LIST == MAX_CANDIDATES);

/// The bounds of the rows, and the centroids for which they hold.
pub(super) struct RoundBounds {
    bounds: ListBounds,
    /// Decoded, around the centre.
    centroids: Vec<f32>,
    centre: Vec<f64>,
    longest: f64,
}

impl RoundBounds {
    /// The bytes for each row; 0 if the bounds are not worth keeping.
    pub(super) const fn row_bytes(k: usize, dim: usize) -> usize {
        let bytes = ListBounds::row_bytes(k);
        if k >= MIN_CENTROIDS && 2 * bytes <= dim { bytes } else { 0 }
    }

    pub(super) fn new(points: &CodedPoints<'_>, centroids: &Centroids) -> Option<Self> {
        (Self::row_bytes(centroids.len(), points.dim()) > 0).then(|| Self {
            bounds: ListBounds::new(points.table_rows(), centroids.len()),
            centroids: centroids.codes.decode(&centroids.ids()),
            centre: points.centre.clone(),
            longest: centroids.longest(),
        })
    }

    /// Takes the least cost of a point in a list that does not have its own centroid.
    pub(super) fn record(&self, points: &CodedPoints<'_>, point: u32, list: usize, cost: f32) {
        let lengths = f64::from(points.codes.terms(point).square).sqrt() + self.longest;
        let error = (points.codes.error + RELATIVE_MARGIN) * lengths + ABSOLUTE_MARGIN;
        self.bounds.set(points.row(point), list, (f64::from(cost).sqrt() - error) as f32);
    }

    /// The bounds for the final centroids, which training has multiplied by `scale`.
    pub(super) fn moved_to(self, centroids: DenseView<'_>, scale: f64) -> EarlierDistances {
        let distance = |(now, before): (&[f32], &[f32])| {
            let around_centre =
                now.iter().zip(&self.centre).map(|(&x, centre)| f64::from(x) * scale - centre);
            let square: f64 =
                around_centre.zip(before).map(|(now, &before)| (now - f64::from(before)).powi(2)).sum();
            ((1.0 + RELATIVE_MARGIN) * square.sqrt()) as f32
        };
        let moves = centroids.iter().zip(self.centroids.chunks(centroids.dim())).map(distance).collect();
        EarlierDistances { bounds: self.bounds, moves, scale }
    }
}
