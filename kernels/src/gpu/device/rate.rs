//! Measures how fast a device multiplies. That sizes submissions, and tells a selector the time of the arithmetic.
//!
//! An operating system resets a device whose submission takes about two seconds, and each submission costs a round
//! trip. Devices differ by a factor of several hundred, so no constant suits them all.

use std::time::Duration;

use tensor_shaders::conflict_matrix::{HEADER, Job, LIST, Row, SHADER, SIDE, TALLIES};
use wgpu::BufferUsages;

use super::Gpu;
use super::fault::Fault;
use super::submit::Dispatch;

/// The unit of a device's work is the product of this many bytes of one row with as many of another.
pub(in crate::gpu) const PRODUCT_BYTES: usize = 16;
/// How long a submission should take.
const SUBMISSION: Duration = Duration::from_millis(30);
/// Limits of a submission, in products of 16 bytes. The lower one also covers a measurement that was disturbed.
const MIN_WORK: u64 = 1 << 25;
const MAX_WORK: u64 = 1 << 38;
/// The probes of bytes. At 10¹⁴ products a second, the last takes 170 µs.
const PROBES: Probes = Probes { rows: &[32, 64, 128, 256, 512, 1_024, 2_048, 4_096, 8_192], columns: 256 };
const CHUNKS: usize = PROBES.columns / PRODUCT_BYTES;
/// A probe is long enough if it takes this much more than the smallest, which is all latency.
const LONG_ENOUGH: Duration = Duration::from_millis(2);
/// A shorter probe counts as this many seconds, which keeps the rate finite.
const MIN_PROBE_S: f64 = 1e-6;

/// Products of 16 bytes in one submission, at a rate of so many per second.
pub(in crate::gpu) fn work(rate: f64) -> u64 {
    ((rate * SUBMISSION.as_secs_f64()) as u64).clamp(MIN_WORK, MAX_WORK)
}

/// Products of 16 bytes per second, from growing probes.
pub(in crate::gpu) fn measure(gpu: &Gpu) -> Result<f64, Fault> {
    PROBES.rate(|rows| probe(gpu, rows))
}

/// Growing tables, all of whose pairs are multiplied.
pub(in crate::gpu) struct Probes {
    pub(in crate::gpu) rows: &'static [usize],
    pub(in crate::gpu) columns: usize,
}

impl Probes {
    /// Products of 16 components per second, given the time for a number of rows.
    pub(in crate::gpu) fn rate(
        &self,
        probe: impl Fn(usize) -> Result<Duration, Fault>,
    ) -> Result<f64, Fault> {
        let products = |rows: usize| (rows as f64).powi(2) * (self.columns / PRODUCT_BYTES) as f64;
        let mut rate = 0f64;
        let mut latency = Duration::MAX;
        for &rows in self.rows {
            let time = match probe(rows) {
                Ok(time) => time,
                Err(Fault::OverCap { .. }) => break,
                Err(fault) => return Err(fault),
            };
            latency = latency.min(time);

            // Beyond the smallest probe. Where that is little, the rate errs on the low side.
            let further_time = (time - latency).max(time / 2);
            let further_products = (products(rows) - products(self.rows[0])).max(1.0);
            rate = rate.max(further_products / further_time.as_secs_f64().max(MIN_PROBE_S));
            if time > latency.saturating_add(LONG_ENOUGH) {
                break;
            }
        }
        Ok(rate)
    }
}

/// The better of two times for all pairs of so many zero rows. It uses the conflict kernel, which opening has compiled.
fn probe(gpu: &Gpu, rows: usize) -> Result<Duration, Fault> {
    let job = Job {
        left_rows: rows as u32,
        right_rows: rows as u32,
        row_chunks: CHUNKS as u32,
        planes: 1,
        code_chunks: CHUNKS as u32,
        ..Job::default()
    };

    let memory = gpu.memory();
    let storage = BufferUsages::STORAGE;
    let job = memory.upload(gpu, bytemuck::bytes_of(&job), BufferUsages::UNIFORM)?;
    let codes = memory.upload(gpu, &vec![0; rows * CHUNKS * PRODUCT_BYTES], storage)?;
    // Orthogonal to every row, so nothing is listed.
    let row = Row { reach: 1, root: 1, positions: 1, weights: [0; 2] };
    let table = memory.upload(gpu, bytemuck::cast_slice(&vec![row; rows]), storage)?;
    let list = memory.lease(gpu, 4, storage)?;
    let tallies = memory.lease(gpu, 4 * (HEADER + TALLIES * rows) as u64, storage)?;

    let groups = (rows / SIDE) as u32;
    let dispatch = Dispatch {
        pipeline: &gpu.pipelines().get(gpu, &SHADER, LIST)?,
        bindings: &[&job, &codes, &codes, &table, &table, &list, &tallies],
        workgroups: (groups, groups),
        cleared: &[],
    };
    gpu.best_time(dispatch)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_probes_tell_the_rate_of_any_device_from_its_latency() {
        for rate in [1e9, 1e11, 1e13, 1e14] {
            let time = |rows: usize| (rows * rows * CHUNKS * PRODUCT_BYTES) as f64 / rate + 100e-6;
            let measured = PROBES.rate(|rows| Ok(Duration::from_secs_f64(time(rows)))).unwrap();
            let ratio = PRODUCT_BYTES as f64 * measured / rate;
            assert!((0.9..1.2).contains(&ratio), "{ratio} at {rate:.0e}");
        }
    }

    #[test]
    fn a_submission_grows_with_the_rate_within_its_limits() {
        assert_eq!([0.0, 1e8, 1e10, 1e14].map(work), [MIN_WORK, MIN_WORK, 300_000_000, MAX_WORK]);
    }
}
