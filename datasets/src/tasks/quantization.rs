//! What int8 codes have lost of their rows.

use tensor_kernels::{DenseView, Int8Mode, Int8Rows, Threads};

use crate::workers::Workers;

/// Values that one task reads.
const TASK_VALUES: usize = 1 << 17;

/// The values that a row of codes stands for. A `centre` has been subtracted from each row.
pub fn restored_row<'a>(
    codes: &'a Int8Rows,
    centre: Option<&'a [f32]>,
    row: usize,
) -> impl Iterator<Item = f64> {
    let code_at_offset = match codes.mode() {
        Int8Mode::Symmetric => 0.0,
        Int8Mode::MinMax => f64::from(i8::MIN),
    };
    let scale = codes.scales()[row];
    codes.codes()[row * codes.dim()..][..codes.dim()].iter().enumerate().map(move |(column, &code)| {
        let offset = centre.map_or(scale.offset, |centre| centre[column]);
        f64::from(offset) + (f64::from(code) - code_at_offset) * f64::from(scale.scale)
    })
}

/// The largest error of any value, and the first row that has it.
#[must_use]
pub fn largest_error(
    rows: DenseView<'_>,
    codes: &Int8Rows,
    centre: Option<&[f32]>,
    threads: Threads,
) -> (f64, usize) {
    let of_row = |row: usize| {
        let pairs = rows.row(row).iter().zip(restored_row(codes, centre, row));
        (pairs.map(|(&value, restored)| (f64::from(value) - restored).abs()).fold(0.0, f64::max), row)
    };
    let larger = |largest: (f64, usize), next: (f64, usize)| if next.0 > largest.0 { next } else { largest };

    let task_rows = TASK_VALUES.div_ceil(rows.dim().max(1));
    let of_task = |first| (first..rows.rows()).take(task_rows).map(of_row).fold((0.0, 0), larger);
    let of_tasks =
        Workers::new(threads, rows.rows() / task_rows).map((0..rows.rows()).step_by(task_rows), of_task);
    of_tasks.into_iter().fold((0.0, 0), larger)
}
