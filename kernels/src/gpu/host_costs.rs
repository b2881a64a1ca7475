//! Times the host's own loops for the selector, once in a process. That needs no device.

use std::hint::black_box;
use std::sync::LazyLock;
use std::time::Instant;

use tensor_shaders::conflict_matrix::Row;
use tensor_shaders::lists::BLOCK;

use super::level::host_level;
use super::lists::{Packer, Role, Space};
use super::rows::coded_rows::CodedRows;
use super::rows::verifier::{RowOutcome, Verifier};
use crate::accelerator::host::HostCosts;
use crate::platform::isa::Level;
use crate::types::{ByteView, DenseView, Metric};

const DIM: usize = 384;
const PAIRS: usize = 4_096;
/// Each loop is timed so many times, and the shortest counts.
const TRIES: usize = 3;
/// Runs in one timing. A single one takes a few microseconds, which on some machines reading the clock does too.
const RUNS: u32 = 16;

/// The costs beside a device that may use so much memory. One whose memory is not known yet may keep any corpus.
pub(super) fn host_costs(memory_bytes: Option<u64>) -> HostCosts {
    static MEASURED: LazyLock<HostCosts> = LazyLock::new(|| HostCosts {
        coding_s: host_level().map_or(0.0, coding),
        verifying_s: verifying().unwrap_or(0.0),
        ..HostCosts::default()
    });
    // A component takes two bytes, and half of the memory may be kept.
    HostCosts { resident_values: memory_bytes.map_or(f64::INFINITY, |bytes| bytes as f64 / 4.0), ..*MEASURED }
}

/// Seconds to pack one component.
///
/// It is packed on the calling thread, which waits for no other while they may be waiting for the result.
fn coding(level: Level) -> f64 {
    let values: Vec<f32> = (0..BLOCK * DIM).map(|at| (at % 251) as f32 - 125.0).collect();
    let rows = DenseView::from_checked(&values, BLOCK, DIM).into();
    let space = Space::new(level, Metric::Cosine, rows);
    let pack = || {
        let mut packer = Packer::new(&space, rows, Role::Partner);
        let mut halves = vec![0; BLOCK * DIM];
        for row in 0..BLOCK {
            black_box(packer.pack(row, row, &mut halves));
        }
        halves
    };
    least_seconds(pack) / values.len() as f64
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
