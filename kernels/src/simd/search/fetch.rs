//! Reads rows of any element type as f32.

use std::ops::Range;

use crate::platform::isa::Level;
use crate::simd::half::widen_block;
use crate::simd::stream::prefetch_lines;
use crate::simd::tile::SIDE;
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
    indices.zip(rooms).map(|(index, room)| row(level, rows, index, room)).collect()
}

/// The rows of panel `panel` of the rows in `range`.
pub(super) fn panel_rows(range: &Range<usize>, panel: usize) -> Range<usize> {
    let first = range.start + panel * SIDE;
    first..(first + SIDE).min(range.end)
}

/// Starts loading a row that will be read next.
#[inline(always)]
pub(super) fn prefetch_row(rows: SearchRows<'_>, row: usize) {
    prefetch_lines(rows.stored(row));
}
