//! Reads rows of any element type as f32.

use crate::convert::half::widen_block;
use crate::platform::isa::{Level, compiled_for};
use crate::platform::prefetch::{prefetch, prefetch_lines};
use crate::simd::rounding::AHEAD;
use crate::types::{ByteView, SearchRows};

/// [`SearchRows::row`], widened in SIMD.
#[inline(always)]
pub(crate) fn row<'a>(level: Level, rows: SearchRows<'a>, row: usize, scratch: &'a mut [f32]) -> &'a [f32] {
    match rows {
        SearchRows::F32(rows) => rows.row(row),
        SearchRows::Half(half) => {
            widen_block(level, half.kind(), &half.bits()[row * half.dim()..][..half.dim()], scratch);
            scratch
        }
        SearchRows::Bytes(bytes) => {
            widen_bytes(level, &bytes, row, scratch);
            scratch
        }
    }
}

fn widen_bytes(level: Level, rows: &ByteView<'_>, row: usize, out: &mut [f32]) {
    let codes = rows.row(row);
    compiled_for(
        Some(level),
        #[inline(always)]
        || match rows.fused_mapping(row) {
            Some(mapping) => {
                for (out, &code) in out.iter_mut().zip(codes) {
                    *out = mapping.value(code);
                }
            }
            None => rows.widen(row, codes, out),
        },
    );
}

/// Several rows. Those that are not stored as f32 are written to `scratch`, which grows as needed.
pub(crate) fn rows<'a>(
    level: Level,
    rows: SearchRows<'a>,
    indices: impl ExactSizeIterator<Item = usize>,
    scratch: &'a mut Vec<f32>,
) -> Vec<&'a [f32]> {
    if let SearchRows::F32(rows) = rows {
        return indices.map(|index| rows.row(index)).collect();
    }

    scratch.resize(indices.len() * rows.dim(), 0.0);
    let buffers = scratch.chunks_exact_mut(rows.dim().max(1));
    let widen = |(index, scratch)| {
        // Consecutive rows are the usual case.
        for line in rows.stored(index).iter().step_by(64) {
            prefetch(line, AHEAD);
        }
        row(level, rows, index, scratch)
    };
    indices.zip(buffers).map(widen).collect()
}

/// Starts loading a row that will be read next.
#[inline(always)]
pub(crate) fn prefetch_row(rows: SearchRows<'_>, row: usize) {
    prefetch_lines(rows.stored(row));
}
