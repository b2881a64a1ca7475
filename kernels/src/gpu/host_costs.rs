//! Times the host's own loops for the selector, once in a process. That needs no device.

use std::hint::black_box;
use std::sync::LazyLock;
use std::time::Instant;

use tensor_shaders::conflict_matrix::Row;
use tensor_shaders::tile::SIDE;

use super::level::host_level;
use super::rows::coded_rows::CodedRows;
use super::rows::tile_rows::TileRows;
use super::rows::verifier::{RowOutcome, Verifier};
use crate::accelerator::host::HostCosts;
use crate::platform::isa::Level;
use crate::types::{ByteView, DenseView};

const DIM: usize = 384;
const PAIRS: usize = 4_096;
/// Each loop is timed so many times, and the shortest counts.
const TRIES: usize = 3;
/// Runs in one timing. A single one takes a few microseconds, which on some machines reading the clock does too.
const RUNS: u32 = 16;

/// The costs beside a device that may use so much memory.
pub(super) fn host_costs(memory_bytes: u64) -> HostCosts {
    static MEASURED: LazyLock<HostCosts> = LazyLock::new(|| HostCosts {
        coding_s: host_level().map_or(0.0, coding),
        verifying_s: verifying().unwrap_or(0.0),
        ..HostCosts::default()
    });
    // A component takes one byte, and half of the memory may be kept.
    HostCosts { resident_values: memory_bytes as f64 / 2.0, ..*MEASURED }
}

/// Seconds to code one component.
///
/// A single tile is coded on the calling thread, so it waits for no other while they may be waiting for the result.
fn coding(level: Level) -> f64 {
    let values: Vec<f32> = (0..SIDE * DIM).map(|at| (at % 251) as f32 - 125.0).collect();
    let rows = DenseView::from_checked(&values, SIDE, DIM).into();
    let code = || {
        let (tile, _) = TileRows::coded(level, SIDE, DIM, 1, |coder, row, codes| {
            coder.load(rows, row);
            let step = coder.measure().step();
            (0, coder.round(step, codes))
        });
        tile.sums()
    };
    least_seconds(code) / values.len() as f64
}

/// Seconds to verify one pair.
fn verifying() -> Option<f64> {
    let right = ByteView::new(&[127; PAIRS], PAIRS, 1).ok()?;
    let verifier = Verifier::new(CodedRows::Bytes(right));
    let sums = vec![[0; 2]; PAIRS];
    let left = Row { reach: 1 << 20, positions: 1, ..Row::default() };
    let verify = || {
        let mut outcome = RowOutcome::default();
        verifier.take(&left, 0, 0, black_box(&sums), &mut outcome);
        outcome
    };
    Some(least_seconds(verify) / PAIRS as f64)
}

fn least_seconds<T>(work: impl Fn() -> T) -> f64 {
    let time = |_| {
        let start = Instant::now();
        for _ in 0..RUNS {
            black_box(work());
        }
        start.elapsed().as_secs_f64() / f64::from(RUNS)
    };
    (0..TRIES).map(time).fold(f64::INFINITY, f64::min)
}
