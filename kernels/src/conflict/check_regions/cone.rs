//! A bound on the angle between a point and any codebook entry that passes its check, for filters on directions.

use super::{Point, Region};
use crate::types::{ConsensusCodebook, Decimal, Metric};

/// More than f64 arithmetic moves the square of a bound, in up to 2¹⁶ dimensions.
const FLOAT_ERROR: f64 = 1e-9;

/// The codebook of a check, and a positive cosine that the point has at least with every entry that passes. `None` if
/// the region has no codebook, entries at right angles can pass, or the check is invalid.
pub(crate) fn entry_cone<'a>(
    point: Point<'_>,
    region: Region<'a>,
) -> Option<(&'a ConsensusCodebook, Decimal)> {
    let book = region.codebook()?;
    if book.is_empty() || book.dim() != point.dim() {
        return None;
    }

    // A ball of radius r around x is seen from the origin within the angle whose sine is r / ‖x‖.
    let of_sine = |sine: f64| 1.0 - sine * sine;
    let squared_cosine = match region {
        Region::NearEntry { metric: Metric::Cosine, radius, .. } => (1.0 - radius.to_f64()).max(0.0).powi(2),
        Region::NearEntry { metric: Metric::L2, radius, .. } => {
            // By components: the terms of a short step's squared norm cancel.
            let mut squared_norm = 0.0;
            point.for_components(false, |_, value, _| squared_norm += value * value);
            of_sine(radius.to_f64() / f64::sqrt(squared_norm))
        }
        Region::Reconstructed { metric: Metric::Cosine | Metric::L2, max_error, .. } => {
            of_sine(max_error.to_f64())
        }
        _ => return None,
    };

    // A zero point has made it infinite or not a number, which the cast turns into 0.
    let cosine = ((squared_cosine - FLOAT_ERROR).sqrt() * 1e4) as i32;
    if cosine <= 0 {
        return None;
    }
    Some((book, Decimal::from_ten_thousandths(cosine.min(10_000))))
}

impl Point<'_> {
    /// Writes the components, rounded to f64, over zeros.
    pub(crate) fn write_dense(self, vector: &mut [f64]) {
        self.for_components(false, |index, value, _| vector[index as usize] = value);
    }
}
