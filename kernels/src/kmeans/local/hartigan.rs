//! Hartigan's rule: a point costs what it adds to the inertia once the centroid has followed it.
//!
//! A point of weight w that joins a cluster of mass m adds m / (m + w) of its weighted squared distance, and by leaving
//! one it saves m / (m − w) of it. So a point does not hold its own centroid in place, as it does in Lloyd's method.
//!
//! Here all points choose at once. Outliers and heavy points would flock to the lightest cluster, each expecting to
//! have it to itself. So a joining point reckons with one more member, and counts as no heavier than their mean.

/// What a point of a pair saves. One that outweighs the rest of its cluster would magnify the rounding of the codes.
const MAX_LEAVING_FACTOR: f32 = 2.0;

/// How far a centroid follows a point.
#[derive(Clone, Copy, Default)]
pub(super) struct ClusterSize {
    pub(super) mass: f32,
    /// The least joining factor, and the only one without weights.
    pub(super) usual_joining_factor: f32,
}

impl ClusterSize {
    /// So large that all factors are 1, and the nearest centroid is the cheapest.
    pub(super) const IMMOVABLE: Self = Self { mass: 1e30, usual_joining_factor: 1.0 };

    pub(super) fn new(count: usize, mass: f64) -> Self {
        Self { mass: mass as f32, usual_joining_factor: (count + 1) as f32 / (count + 2) as f32 }
    }

    #[inline(always)]
    pub(super) fn joining_factor(self, weight: f32) -> f32 {
        (self.mass / (self.mass + weight)).max(self.usual_joining_factor)
    }
}

/// A last point has nothing to save by leaving.
#[inline(always)]
pub(super) fn leaving_factor(mass: f32, weight: f32) -> f32 {
    if mass > weight { (mass / (mass - weight)).min(MAX_LEAVING_FACTOR) } else { 0.0 }
}
