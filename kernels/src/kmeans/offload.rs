//! Offers the comparison of many rows with all centroids to an accelerator. The results are those of the CPU.

use std::cell::Cell;
use std::ops::Range;

use crate::run::Fallback;
use crate::types::{DenseView, Neighbor};

/// Values of rows that are converted for an accelerator at a time.
const BATCH_VALUES: usize = 1 << 25;

/// Given centroids, rows and a count, finds that many centroids for each row, nearest first by distance. After a
/// cancellation the lists mean nothing.
pub(crate) type Search<'a> =
    &'a dyn Fn(DenseView<'_>, DenseView<'_>, usize) -> Result<Vec<Vec<Neighbor>>, Fallback>;

/// The size of a comparison.
#[derive(Clone, Copy)]
pub(crate) struct Shape {
    pub(crate) rows: usize,
    pub(crate) centroids: usize,
    pub(crate) dim: usize,
}

impl Shape {
    /// The rows in batches of nearly equal size, since an accelerator refuses a short one.
    pub(super) fn batches(self) -> impl Iterator<Item = Range<usize>> {
        let count = (self.rows * self.dim).div_ceil(BATCH_VALUES).min(self.rows);
        (0..count).map(move |batch| batch * self.rows / count..(batch + 1) * self.rows / count)
    }
}

/// Chooses the side that makes a comparison.
pub(crate) trait Offload: Sync {
    /// Calls `on_device` if an accelerator is chosen, and `on_cpu` if none is or that fails.
    fn run(&self, shape: Shape, on_device: &dyn Fn(Search<'_>) -> Result<(), Fallback>, on_cpu: &dyn Fn());
}

/// The value of the side that `offload` chooses, or without one that of the CPU.
pub(super) fn either<T: Default>(
    offload: Option<&dyn Offload>,
    shape: Shape,
    on_device: impl Fn(Search<'_>) -> Result<T, Fallback>,
    on_cpu: impl Fn() -> T,
) -> T {
    let Some(offload) = offload else { return on_cpu() };
    let value = Cell::default();
    offload.run(shape, &|search| on_device(search).map(|found| value.set(found)), &|| value.set(on_cpu()));
    value.take()
}
