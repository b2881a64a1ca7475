//! Chooses between the two ways to multiply a tile: plain f32, and the matrix units where a device has them.
//!
//! Some drivers are slower with matrices, and Vulkan leaves the precision of their sums open. So both ways are tested and
//! timed.

use std::time::Duration;

use tensor_shaders::lists::{BLOCK, Candidate, MATRIX_SCAN, PLAIN, PLAIN_SCAN, ScanJob, Side, State, TILE};
use tensor_shaders::{Entry, Shader};
use wgpu::BufferUsages;

use super::buffers::idle_state;
use crate::gpu::device::Gpu;
use crate::gpu::device::fault::Fault;
use crate::gpu::device::passed::Tile;
use crate::gpu::device::rate::{self, PRODUCT_BYTES, Probes};
use crate::gpu::device::submit::Dispatch;

/// At 10¹⁴ products a second, the last probe takes 3 ms.
const PROBES: Probes =
    Probes { rows: &[128, 256, 512, 1_024, 2_048, 4_096, 8_192, 16_384, 32_768], columns: 256 };

/// The faster of the tiles that pass `test`. The plain one has to, since it also serves few queries.
pub(in crate::gpu) fn fastest_tile(
    gpu: &Gpu,
    test: impl Fn(Tile) -> Result<(), Fault>,
) -> Result<Tile, Fault> {
    let tested = |shader, entry| {
        let tile = timed(gpu, shader, entry)?;
        test(tile).map(|()| tile)
    };

    let plain = tested(&PLAIN, PLAIN_SCAN)?;
    let Some(matrices) = gpu.matrices() else { return Ok(plain) };
    let is_required = gpu.options().matrices == Some(true);
    match tested(&matrices.shader, MATRIX_SCAN) {
        Ok(tile) if is_required || tile.rate > plain.rate => Ok(tile),
        Ok(_) => Ok(plain),
        Err(Fault::Mismatch(_) | Fault::Refused(_)) if !is_required => Ok(plain),
        Err(fault) => Err(fault),
    }
}

fn timed(gpu: &Gpu, shader: &'static Shader, entry: Entry) -> Result<Tile, Fault> {
    let pipeline = gpu.pipelines().get(gpu, shader, entry)?;
    let rate = PROBES.rate(|rows| probe(gpu, &pipeline, rows))?;
    let work = gpu.options().work.unwrap_or_else(|| rate::work(rate));
    let products = PRODUCT_BYTES as u64;
    Ok(Tile {
        shader,
        entry,
        rate: rate * products as f64,
        submission_products: work.saturating_mul(products),
    })
}

/// The better of two times for all pairs of so many zero rows, none of which is listed.
fn probe(gpu: &Gpu, pipeline: &wgpu::ComputePipeline, rows: usize) -> Result<Duration, Fault> {
    let side = Side { end: rows as u32, ..Side::default() };
    let blocks = (PROBES.columns / BLOCK) as u32;
    let job = ScanJob { left: side, right: side, blocks, product_mask: u32::MAX, ..ScanJob::default() };

    let memory = gpu.memory();
    let job = memory.upload(gpu, bytemuck::bytes_of(&job), BufferUsages::UNIFORM)?;
    let zeros =
        memory.upload(gpu, &vec![0; rows * PROBES.columns * size_of::<u16>()], BufferUsages::STORAGE)?;
    let states = memory.upload(
        gpu,
        bytemuck::cast_slice::<State, _>(&vec![idle_state(); rows]),
        BufferUsages::STORAGE,
    )?;
    let lists = memory.lease(gpu, size_of::<Candidate>() as u64, BufferUsages::STORAGE)?;

    let tiles = (rows / TILE) as u32;
    gpu.best_time(Dispatch {
        pipeline,
        bindings: &[&job, &zeros, &zeros, &zeros, &zeros, &states, &lists, &lists],
        workgroups: (tiles, tiles),
        cleared: &[],
    })
}
