//! Scans packed rows in place, with a popcount for each pair.

use std::ops::Range;

use super::nearest::{NearestSets, SetGoal};
use crate::platform::isa::{Level, compiled_for};
use crate::platform::prefetch::prefetch;
use crate::simd::bit_count::{BitCounter, count, count_ones};
use crate::simd::vectors::at_most;
use crate::simd::with_bit_counter;
use crate::types::{BitMetric, BitView};

/// Bytes of rows that meet all queries from the first-level cache.
const TILE_BYTES: usize = 16 << 10;
/// How far ahead rows are prefetched.
const PREFETCH_BYTES: usize = 2_048;

/// Offers some rows of the corpus to each query.
pub(super) fn scan(
    level: Option<Level>,
    goal: SetGoal<'_>,
    corpus: BitView<'_>,
    rows: Range<usize>,
    queries: &mut [(&[u8], NearestSets)],
) {
    // Loops over the usual short widths are unrolled.
    let scan_tile = match corpus.width() {
        8 => scan_tile::<8>,
        16 => scan_tile::<16>,
        21 => scan_tile::<21>, // MACCS keys
        32 => scan_tile::<32>,
        48 => scan_tile::<48>,
        64 => scan_tile::<64>,
        128 => scan_tile::<128>,
        _ => scan_tile::<0>,
    };

    let step = TILE_BYTES.div_ceil(corpus.width().max(1)).next_multiple_of(4);
    for start in rows.clone().step_by(step) {
        let end = rows.end.min(start + step);
        for (query, nearest) in &mut *queries {
            let first = (nearest.first_row as usize).clamp(start, end);
            scan_tile(level, &goal, corpus.slice(first..end).bytes(), first as u32, query, nearest);
        }
    }
}

/// A `WIDTH` of 0 stands for any.
fn scan_tile<const WIDTH: usize>(
    level: Option<Level>,
    goal: &SetGoal<'_>,
    tile: &[u8],
    first: u32,
    query: &[u8],
    nearest: &mut NearestSets,
) {
    with_bit_counter!(level, |counter| {
        let query = if WIDTH == 0 { query } else { &query[..WIDTH] };
        let fours = tile.chunks_exact(4 * query.len());
        let rest = fours.remainder();

        let is_hamming = goal.threshold.metric() == BitMetric::Hamming;
        let mut limit = nearest.limit as u32;
        let mut row = first;
        for four in fours {
            // The hardware does not prefetch across pages.
            for line in four.as_chunks::<64>().0 {
                prefetch(line, PREFETCH_BYTES);
            }

            let distances = counter.count_four::<true>(four, query);
            let mut any_is_near = false;
            if is_hamming {
                any_is_near = at_most(bytemuck::cast(distances), limit.try_into().unwrap_or(i32::MAX)) != 0;
            } else {
                let sizes = counter.count_four::<false>(four, query);
                for (distance, size) in distances.into_iter().zip(sizes) {
                    let shared = (nearest.size + size - distance) / 2;
                    any_is_near |= shared >= nearest.needed(size);
                }
            }

            if any_is_near {
                offer(level, goal, four, row, query, nearest);
                limit = nearest.limit as u32;
            }
            row += 4;
        }
        offer(level, goal, rest, row, query, nearest);
    });
}

/// Offers consecutive rows, one at a time.
#[cold]
#[inline(never)]
fn offer(
    level: Option<Level>,
    goal: &SetGoal<'_>,
    rows: &[u8],
    first: u32,
    query: &[u8],
    nearest: &mut NearestSets,
) {
    compiled_for(
        level,
        #[inline(always)]
        || {
            for (bits, row) in rows.chunks_exact(query.len()).zip(first..) {
                let size = count_ones(bits);
                let shared = (nearest.size + size - count::<true>(bits, query)) / 2;
                if shared >= nearest.needed(size) && goal.allows(row) {
                    nearest.offer(row, nearest.score(shared, size));
                }
            }
        },
    );
}
