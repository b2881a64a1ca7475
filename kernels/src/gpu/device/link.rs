//! Measures a device's round-trip latency and its upload and download bandwidth.

use std::time::Instant;

use wgpu::BufferUsages;

use super::Gpu;
use super::fault::Fault;
use super::submit::Readback;
use crate::accelerator::Link;

/// Bytes that are sent and read; on the slowest devices some milliseconds.
const BYTES: usize = 4 << 20;
const WORDS: usize = BYTES / 4;
/// Each transfer runs this many times, and the shortest counts.
const TRIES: usize = 3;
/// The least time of a transfer beyond its round trip, in seconds: a clock may be too coarse to see any.
const MIN_TRANSFER_S: f64 = 1e-6;

/// Times a round trip, a download and an upload.
pub(in crate::gpu) fn measure(gpu: &Gpu) -> Result<Link, Fault> {
    let usage = BufferUsages::STORAGE | BufferUsages::COPY_SRC;
    let bytes = vec![1; BYTES];
    let buffer = gpu.memory().upload(gpu, &bytes, usage)?;

    let round_trip_s = shortest(|| gpu.submit(&[], &[Readback::word(&buffer, 0)]).map(drop))?;
    let down_s = shortest(|| gpu.submit(&[], &[Readback::prefix(&buffer, WORDS)]).map(drop))?;
    let up_s = shortest(|| {
        let buffer = gpu.memory().upload(gpu, &bytes, usage)?;
        // One word back, so that all of it has arrived.
        gpu.submit(&[], &[Readback::word(&buffer, WORDS - 1)]).map(drop)
    })?;

    let speed = |seconds: f64| BYTES as f64 / (seconds - round_trip_s).max(MIN_TRANSFER_S);
    Ok(Link { round_trip_s, up: speed(up_s), down: speed(down_s) })
}

fn shortest(run: impl Fn() -> Result<(), Fault>) -> Result<f64, Fault> {
    let mut shortest = f64::INFINITY;
    for _ in 0..TRIES {
        let start = Instant::now();
        run()?;
        shortest = shortest.min(start.elapsed().as_secs_f64());
    }
    Ok(shortest)
}
