//! Classifies all pairs by cosine alone, using tiled integer matrix products.
//!
//! Every row is rounded, to [`bytes`] or to 16 bits ([`units`]). The products of 32 × 32 rows then give each cosine
//! within a proved bound, which decides all pairs that are not close to a threshold; those are decided exactly
//! ([`strip`]). [`filtered`] chooses the rounding. Very sparse or very long rows are decided one pair at a time.

mod bytes;
mod digits;
mod strip;
#[cfg(test)]
mod tests;
mod units;

use std::ops::{Range, RangeInclusive};

use rayon::prelude::*;

use self::bytes::ByteFilter;
use self::strip::{WriteStrip, strip_writer};
use self::units::UnitFilter;
use crate::exact::Directions;
use crate::platform::cpu_level::CpuLevel;
use crate::platform::isa::Level;
use crate::simd::tile::{DIM_LIMIT, SIDE};
use crate::types::{
    CLASS_BLOCK, Cancellation, ClassMatrix, ClassShape, ConflictList, CosineRows, Thresholds,
};

/// Blocks of 32 rows in a task, which are multiplied with a panel while it is in a near cache: few enough that each
/// thread gets several tasks, and that a list of pairs takes little room.
const BLOCKS_PER_TASK: RangeInclusive<usize> = 4..=16;
/// Dimensions that tiles are made for.
const DIMS: Range<usize> = 1..DIM_LIMIT;
/// Deltas with less than one entry in this many components are faster without tiles.
const SPARSE_ONE_IN: usize = 512;
/// Tasks that each thread should get.
const TASKS_PER_THREAD: usize = 8;
/// With VNNI, rows of up to this dimension are rounded to 16 bits.
const MAX_UNITS_DIM: usize = 256;

const _: () = assert!(SIDE == CLASS_BLOCK, "a tile fills whole rows of a block of classes");

/// The class of every pair.
pub(crate) fn cosine_classes(
    level: Level,
    rows: CosineRows<'_>,
    thresholds: &Thresholds,
    matrix: &mut ClassMatrix,
    cancellation: &Cancellation,
) {
    let mut widened = Vec::new();
    let rows = rows.widen_if_needed(&mut widened);

    begin_progress(rows, cancellation);
    let shape = matrix.shape();
    let step = shape.blocks() / (TASKS_PER_THREAD * rayon::current_num_threads());
    let step = step.clamp(*BLOCKS_PER_TASK.start(), *BLOCKS_PER_TASK.end());

    // Each task writes its own strip of the matrix.
    let mut rest = matrix.rules_mut();
    let mut strips = Vec::new();
    for blocks in tasks(shape, step) {
        let (own, behind) = rest.split_at_mut(strip_len(shape, &blocks));
        strips.push((blocks, own));
        rest = behind;
    }

    if fills_tiles(rows) {
        let write_strip = filtered(level, rows, thresholds);
        strips.into_par_iter().for_each(|(blocks, rules)| write_strip(blocks, rules, cancellation));
    } else {
        let exact = Directions::new(rows);
        strips.into_par_iter().for_each(|(blocks, rules)| {
            let first = shape.start(blocks.start);
            for i in blocks.start * SIDE..(blocks.end * SIDE).min(rows.rows()) {
                for j in partners(rows, i, cancellation) {
                    rules[shape.position(i, j) - first] = exact.rule(i, j, thresholds);
                }
            }
        });
    }
}

/// The pairs that are not orthogonal. Memory: the pairs, and `128 · rows` bytes a thread.
pub(crate) fn cosine_conflicts(
    level: Level,
    rows: CosineRows<'_>,
    thresholds: &Thresholds,
    cancellation: &Cancellation,
) -> ConflictList {
    let mut widened = Vec::new();
    let rows = rows.widen_if_needed(&mut widened);

    begin_progress(rows, cancellation);
    let shape = ClassShape::new(rows.rows());
    if !fills_tiles(rows) {
        let exact = Directions::new(rows);
        let of_row = |i| {
            partners(rows, i, cancellation).filter_map(|j| exact.pair(i, j, thresholds)).collect::<Vec<_>>()
        };
        let found: Vec<_> = (0..rows.rows()).into_par_iter().map(of_row).collect();
        return shape.conflict_list(found.concat());
    }

    let write_strip = filtered(level, rows, thresholds);
    let list_strip = |rules: &mut Vec<u8>, blocks: Range<usize>| {
        if cancellation.is_cancelled() {
            return Vec::new();
        }

        // All rows that exist are written; behind the last one nothing of the task before may be left.
        rules.clear();
        rules.resize(strip_len(shape, &blocks), 0);
        write_strip(blocks.clone(), rules, cancellation);

        let mut pairs = Vec::new();
        if !cancellation.is_cancelled() {
            shape.list(blocks, rules, &mut pairs);
        }
        pairs
    };
    let strips = tasks(shape, *BLOCKS_PER_TASK.start());
    let found: Vec<_> = strips.into_par_iter().map_init(Vec::new, list_strip).collect();
    shape.conflict_list(found.concat())
}

/// Progress counts pairs.
fn begin_progress(rows: CosineRows<'_>, cancellation: &Cancellation) {
    let rows = rows.rows() as u64;
    cancellation.begin(rows * rows.saturating_sub(1) / 2);
}

/// The rows behind row `i`, counted as progress; none once the call is cancelled.
fn partners(rows: CosineRows<'_>, i: usize, cancellation: &Cancellation) -> Range<usize> {
    let partners = if cancellation.is_cancelled() { 0..0 } else { i + 1..rows.rows() };
    cancellation.advance(partners.len() as u64);
    partners
}

/// Tasks of `step` blocks of rows.
fn tasks(shape: ClassShape, step: usize) -> Vec<Range<usize>> {
    let blocks = shape.blocks();
    (0..blocks).step_by(step).map(|first| first..(first + step).min(blocks)).collect()
}

fn strip_len(shape: ClassShape, blocks: &Range<usize>) -> usize {
    shape.start(blocks.end) - shape.start(blocks.start)
}

/// Whether tiles are made for such rows: all their components are expanded.
fn fills_tiles(rows: CosineRows<'_>) -> bool {
    let is_sparse = match rows {
        CosineRows::Deltas(deltas) => {
            deltas.indices().len() < deltas.rows() * deltas.dim() as usize / SPARSE_ONE_IN
        }
        CosineRows::F32(_) | CosineRows::Bytes(_) => false,
    };
    DIMS.contains(&rows.dim()) && !is_sparse
}

/// Strips by the filter that is fastest for these rows at this level.
fn filtered<'a>(level: Level, rows: CosineRows<'a>, thresholds: &'a Thresholds) -> WriteStrip<'a> {
    if needs_units(level, rows) {
        by_units(level, rows, thresholds)
    } else {
        strip_writer(ByteFilter::new(level, rows, thresholds), level, rows, thresholds)
    }
}

fn by_units<'a>(level: Level, rows: CosineRows<'a>, thresholds: &'a Thresholds) -> WriteStrip<'a> {
    strip_writer(UnitFilter::new(level, rows, thresholds), level, rows, thresholds)
}

/// Whether one 16-bit product is faster than bytes. Rounded rows take up to three products of bytes a tile, and scaling
/// them costs as much again. That pays only with VNNI, and only for long rows, whose cosines scatter less around the
/// thresholds.
fn needs_units(level: Level, rows: CosineRows<'_>) -> bool {
    let max_dim = match level.cpu_level() {
        CpuLevel::Avx2 | CpuLevel::Avx512 => DIM_LIMIT,
        CpuLevel::AvxVnni | CpuLevel::CascadeLake | CpuLevel::Avx512Vnni => MAX_UNITS_DIM,
        // Arm and AMX multiply bytes many times as fast as 16 bits.
        _ => 0,
    };
    !matches!(rows, CosineRows::Bytes(_)) && rows.dim() <= max_dim
}
