//! The task of computing all Euclidean distances between rows that need their given values.

use tensor_kernels::{KernelError, Kernels, Threads};

use super::rows::RowsView;
use crate::workers::Workers;

/// The multiply-adds of one task.
const TASK_WORK: usize = 1 << 18;

/// The distance of each dense `left` row from each `right` one, row by row, as `convert` turns it into a result.
pub fn given_distances<T: Copy + Default + Send>(
    kernels: &Kernels,
    left: RowsView<'_>,
    right: RowsView<'_>,
    convert: impl Fn(f64) -> T + Sync,
) -> Result<Vec<T>, KernelError> {
    let count = left.rows() * right.rows();
    let task_len = TASK_WORK.div_ceil(left.dim());
    let workers = Workers::new(Threads::from_count(kernels.threads()), count / task_len);
    let control = kernels.control().cloned().unwrap_or_default();
    control.begin(count as u64);

    let mut distances = Vec::new();
    let tasks = workers.grow(&mut distances, count).chunks_mut(task_len).enumerate();
    workers.map(tasks, |(task, out)| {
        if control.is_cancelled() {
            return;
        }
        for (at, distance) in (task * task_len..).zip(&mut *out) {
            *distance =
                convert(left.given_distance((at / right.rows()) as u32, right, (at % right.rows()) as u32));
        }
        control.advance(out.len() as u64);
    });
    if control.is_cancelled() { Err(KernelError::Cancelled) } else { Ok(distances) }
}
