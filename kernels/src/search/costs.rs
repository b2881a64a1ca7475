//! The expected time of each search method, and every other threshold of the planner.
//!
//! Times are nanoseconds on one core of a Zen 3 with AVX2; a Skylake takes about twice as long. Only their ratios
//! decide, and `tensor-bench sweep` checks those.

use super::plan::{Availability, Shape};
use crate::dense::bands::{BAND, bands};
use crate::dense::search::float::unbundled;
use crate::dense::search::int8::FEW_QUERIES;
use crate::platform::cpu_level::CpuLevel;
use crate::types::Metric;
use crate::types::SearchMethod::{self, Bands, Direct, Float, Int8, Tree};

/// Shorter calls stay on the caller's thread, because waking others takes a good part of that. The second figure is for
/// a pool of one thread, which cannot finish sooner.
pub(super) const SHORT_CALL: f64 = 300e3;
pub(super) const SHORT_CALL_ON_ONE_THREAD: f64 = 5e6;
/// Longer calls first look for equal rows, even if the result is not kept.
pub(super) const LONG_CALL: f64 = 5e6;
/// Fewer rows are neither packed by an index nor searched for copies: they fit in a cache, and are soon merged.
pub(crate) const MIN_KEPT_ROWS: usize = 256;
/// The most components that one call prepares for itself from rows that are not packed, and so may not fit in memory.
pub(super) const MAX_PASSING_VALUES: usize = 1 << 30;

/// Whether bands are worth their PCA, whose time grows with the cube of the width, and the padding of each list to
/// whole panels. Without trained `lists`, there must also be two bands, or no columns are saved.
pub(super) fn suits_bands(rows: usize, dim: usize, lists: Option<usize>) -> bool {
    dim <= crate::dense::bands::MAX_DIM
        && rows >= dim * dim / 128
        && lists.map_or(rows >= 4_096 && dim >= 112, |lists| rows >= (8 * lists).max(1_024))
}

/// The time of one product in a batch: in f32, in the int8 scan, and in the bands. For VNNI, AMX and Arm these are
/// estimates.
const fn product_times(level: CpuLevel) -> [f64; 3] {
    match level {
        CpuLevel::Scalar | CpuLevel::Portable => [0.1; 3],
        CpuLevel::Neon => [0.05, 0.05, 0.06],
        CpuLevel::NeonDot | CpuLevel::NeonI8mm => [0.05, 0.013, 0.024],
        CpuLevel::Avx2 => [0.028, 0.0085, 0.016],
        CpuLevel::AvxVnni => [0.028, 0.006, 0.013],
        CpuLevel::Avx512 => [0.016, 0.006, 0.013],
        CpuLevel::CascadeLake | CpuLevel::Avx512Vnni => [0.016, 0.004, 0.011],
        CpuLevel::Amx => [0.016, 0.0017, 0.011],
    }
}

/// The time of reading this many bytes in order: from a cache, or from memory.
fn reading(bytes: f64) -> f64 {
    bytes * if bytes < 16e6 { 0.025 } else { 0.06 }
}

/// The time of comparing queries with the centroids of the IVF lists.
pub(super) fn locating(queries: usize, lists: usize, dim: usize) -> f64 {
    (queries * lists) as f64 * (5.0 + 0.03 * dim as f64)
}

/// The time of walking a graph with such a beam.
pub(crate) fn walking(queries: usize, beam: usize, dim: usize) -> f64 {
    (queries * (beam + 16)) as f64 * (150.0 + 0.7 * dim as f64)
}

/// The time of finding out which of this many rows a graph covers.
pub(crate) fn coding_for_graph(rows: usize, dim: usize) -> f64 {
    rows as f64 * (100.0 + 2.0 * dim as f64)
}

/// The time of giving this many pairs their final scores.
fn scoring(pairs: f64, dim: usize) -> f64 {
    pairs * (30.0 + 0.25 * dim as f64)
}

/// The time of a search, once the data of its method exist.
pub(super) fn searching(shape: &Shape, method: SearchMethod) -> f64 {
    let [queries, dim, all, allowed] =
        [shape.queries, shape.dim, shape.rows, shape.allowed].map(|n| n.max(1) as f64);
    let [float, int8, banded] = product_times(shape.level);
    let probed = shape.probed.unwrap_or(1.0);
    let unlimited = if shape.goal.threshold.is_some() { 10.0 } else { allowed };
    let wanted = shape.goal.k.map_or(unlimited, |k| k as f64).clamp(1.0, allowed);
    let scoring = queries * (250.0 + scoring(wanted, shape.dim));
    // While the cutoff rises, this many rows pass it.
    let passing = queries * wanted * (1.0 + (allowed / wanted).ln());
    // Within lists, the methods that read the rows themselves take one query at a time.
    let (calls, batch, rows) =
        if shape.probed.is_some() { (queries, 1.0, allowed * probed) } else { (1.0, queries, allowed) };
    let time = match method {
        Direct if shape.level <= CpuLevel::Portable => queries * rows * (100.0 + 2.0 * dim),
        // It would copy the rows that pass the filter.
        Direct if rows < all && rows * dim > 16e6 => f64::INFINITY,
        Direct => {
            let product = float * if shape.metric == Metric::L2 { 2.7 } else { 1.6 };
            let rows = rows.max(32.0);
            calls * (batch / 128.0).ceil() * rows * dim * 0.35
                + queries * (dim + rows * (6.0 + product * dim) + 15.0 * wanted)
        }
        Float => {
            let alone = unbundled(batch as usize, shape.dim) as f64;
            let lanes = 32.0 * ((batch - alone) / 32.0).ceil() + 2.0 * alone;
            calls
                * (rows * (8.0 + 3.0 * alone + lanes * (0.5 + float * dim))
                    + reading(4.0 * allowed * dim) * probed)
                + 20.0 * passing
                + scoring
                + queries * dim
        }
        Int8 => {
            let rows = if shape.queries == 1 { rows } else { allowed };
            let padded = shape.dim.next_multiple_of(64) as f64;
            let scattered = if rows < 0.6 * all { 1.5 } else { 1.0 };
            // Only AVX2 can leave out half a panel.
            let lanes = if shape.level == CpuLevel::Avx2 { 8 } else { 16 };
            let products = match shape.queries {
                ..=FEW_QUERIES => 1.0 + queries * (1.8 + 0.027 * padded),
                many => many.next_multiple_of(lanes) as f64 * (0.35 + int8 * dim.max(16.0)),
            };
            2_500.0
                + (rows * products).max(reading(all * (padded + 40.0)) * scattered * rows / all)
                + 12.0 * passing
                + 1.2 * scoring
                + queries * dim
        }
        Bands => {
            // A filter lowers the cutoff as more neighbours would.
            let rarity = wanted * all / allowed / 10.0;
            let columns = (bands(shape.dim) * BAND) as f64;
            let depth = (f64::from(shape.profile.depth) * rarity.powf(0.15)).min(1.1);
            // The nearest lists are read deepest.
            let read = all * columns * (depth * probed.powf(0.8)).min(1.1 * probed);
            let survivors =
                (f64::from(shape.profile.survivors) * (wanted / 10.0).powf(0.7)).min(allowed * probed);
            let products =
                (read * (0.1 + queries * banded)).min(queries * reading(0.56 * read).max(0.025 * read));
            let rotating = (queries + 2.0) * 0.02 * dim * (columns + all.sqrt());
            return products + rotating + queries * (4_000.0 + survivors * (40.0 + 0.4 * dim)) + scoring;
        }
        Tree => queries * (60.0 + 18.0 * wanted) * dim.max(2.0),
    };
    // A large file may have to come from the disk.
    let verifying = all * (30.0 + dim) * if all * dim < 250e6 { 1.0 } else { 4.0 };
    time + if shape.is_unread { verifying } else { 0.0 }
}

/// The time of making the data of a method.
pub(super) fn building(shape: &Shape, method: SearchMethod) -> f64 {
    let [dim, all, allowed] = [shape.dim, shape.rows, shape.allowed].map(|n| n as f64);
    let packing = |rows: f64| (rows + rows.clamp(64.0, 2_048.0)) * (75.0 + 0.7 * dim);
    match (method, shape.availability(method)) {
        (_, Availability::Ready) | (Direct | Float, _) => 0.0,
        (Int8, Availability::ToKeep) => packing(all),
        (Int8, _) => packing(allowed),
        (Tree, _) => 15_000.0 + allowed * (20.0 + 3.0 * all.log2()),
        (Bands, _) => {
            let columns = (bands(shape.dim) * BAND) as f64;
            dim * dim * (200.0 + 1.5 * columns) + all * dim * (8.0 + 0.02 * (columns + all.sqrt()))
        }
    }
}
