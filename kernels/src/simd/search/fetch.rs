//! Reads rows of any element type as f32.

use crate::platform::isa::Level;
use crate::simd::half::widen_block;
use crate::simd::rounding::AHEAD;
use crate::simd::stream::{prefetch, prefetch_lines};
use crate::types::SearchRows;

/// [`SearchRows::row`], with 16-bit floats widened in SIMD.
#[inline(always)]
pub(super) fn row<'a>(level: Level, rows: SearchRows<'a>, row: usize, room: &'a mut [f32]) -> &'a [f32] {
    match rows {
        SearchRows::F32(rows) => rows.row(row),
        SearchRows::Half(half) => {
            widen_block(level, half.kind(), &half.bits()[row * half.dim()..][..half.dim()], room);
            room
        }
        SearchRows::Bytes(_) => rows.row(row, room),
    }
}

/// Several rows. Those that are not stored as f32 are written to `room`, which grows as needed.
pub(super) fn rows<'a>(
    level: Level,
    rows: SearchRows<'a>,
    indices: impl ExactSizeIterator<Item = usize>,
    room: &'a mut Vec<f32>,
) -> Vec<&'a [f32]> {
    if let SearchRows::F32(rows) = rows {
        return indices.map(|index| rows.row(index)).collect();
    }
    room.resize(indices.len() * rows.dim(), 0.0);
    let rooms = room.chunks_exact_mut(rows.dim().max(1));
    let widen = |(index, room)| {
        // Consecutive rows are the usual case.
        rows.stored(index).iter().step_by(64).for_each(|line| prefetch(line, AHEAD));
        row(level, rows, index, room)
    };
    indices.zip(rooms).map(widen).collect()
}

/// Starts loading a row that will be read next.
#[inline(always)]
pub(super) fn prefetch_row(rows: SearchRows<'_>, row: usize) {
    prefetch_lines(rows.stored(row));
}
