//! k-means on integer codes. [`dense`] has k-means on f32 rows.
//!
//! The device picks the initial centroids from the codes ([`seeding`]), and helps to [`assign`] the rows in each of Lloyd's
//! iterations. The CPU computes the means.

mod assign;
pub(super) mod dense;
mod seeding;

use std::ops::Range;
use std::sync::OnceLock;

use tensor_shaders::kmeans_seeding::TRIALS;
use tensor_shaders::tile::SIDE;
use wgpu::BufferUsages;

use self::assign::Assigner;
use super::device::Gpu;
use super::device::fault::Fault;
use super::device::memory::Lease;
use super::device::passed::Tile;
use super::rows::tile_rows::{TileRows, WORD_BYTES, WeightedSums};
use crate::kmeans::simd::codes::SimdCodes;
use crate::kmeans::{Clusters, CodePoints, KMeansCodes, KMeansCodesOptions, Points, Seeds, train_codes};
use crate::platform::isa::Level;
use crate::run::Fallback;
use crate::types::Cancellation;

/// More rows than these have more spans than every adapter can bind.
const MAX_ROWS: usize = 1 << 24;

/// Whether training is worth a device's time: the pairs of one round.
pub(super) fn check_shape(least_pairs: u64, rows: usize, k: usize) -> Result<(), Fallback> {
    if rows > MAX_ROWS {
        return Err(Fallback::OutOfMemory);
    }
    let pairs = (rows as u64).saturating_mul(k.min(rows) as u64);
    if pairs < least_pairs.max(1) {
        return Err(Fallback::TooFew);
    }
    Ok(())
}

/// Clusters the rows: the same answer as on the CPU.
pub(super) fn kmeans_codes(
    gpu: &Gpu,
    (level, tile): (Level, Tile),
    points: CodePoints<'_>,
    dim: u32,
    options: &KMeansCodesOptions,
) -> Result<KMeansCodes, Fault> {
    let assigner = Assigner::new(gpu, (level, tile), points.view().into())?;
    let rows = DeviceCodes::upload(gpu, SimdCodes::pack(level, points), assigner)?;
    let trained = train_codes(&rows, dim, options);
    match rows.fault.into_inner() {
        Some(fault) => Err(fault),
        // Codes and options that were accepted cause no error.
        None => trained.map_err(|error| Fault::Refused(error.to_string())),
    }
}

struct DeviceCodes<'a> {
    gpu: &'a Gpu,
    cpu: SimdCodes<'a>,
    parts: Vec<CodesPart>,
    assigner: Assigner<'a>,
    /// The first fault. After it, placeholder assignments end the training quickly, and its result is discarded.
    fault: OnceLock<Fault>,
}

/// Some consecutive rows, for seeding.
struct CodesPart {
    rows: Range<usize>,
    tiles: usize,
    codes: Lease,
    infos: Lease,
    nearest: Lease,
    sums: WeightedSums,
}

impl<'a> DeviceCodes<'a> {
    fn upload(gpu: &'a Gpu, cpu: SimdCodes<'a>, assigner: Assigner<'a>) -> Result<Self, Fault> {
        let points = cpu.points();
        let row_bytes = row_bytes(points.dim());
        // In a round of seeding a part is no more than one submission's work.
        let max_tiles = (gpu.part_bytes() / (row_bytes * SIDE)).min(gpu.max_tiles(TRIALS, row_bytes)).max(1);

        let storage = BufferUsages::STORAGE;
        let output = storage | BufferUsages::COPY_SRC | BufferUsages::COPY_DST;
        let mut parts = Vec::new();
        for first in (0..points.rows()).step_by(max_tiles * SIDE) {
            let rows = first..(first + max_tiles * SIDE).min(points.rows());
            let coded = tile_rows(rows.len(), points.dim(), |row| points.row(first + row));
            let upload = |bytes: &[u8]| gpu.memory().upload(gpu, bytes, storage);
            parts.push(CodesPart {
                tiles: coded.tiles(),
                codes: upload(bytemuck::cast_slice(&coded.fours))?,
                infos: upload(bytemuck::cast_slice(&coded.infos))?,
                nearest: gpu.memory().lease(gpu, (coded.infos.len() * WORD_BYTES) as u64, output)?,
                sums: coded.sums(),
                rows,
            });
        }
        Ok(Self { gpu, cpu, parts, assigner, fault: OnceLock::new() })
    }

    /// Runs `work` unless the device has failed before. Records its fault if it fails now.
    fn unless_failed<T>(&self, work: impl FnOnce() -> Result<T, Fault>) -> Option<T> {
        if self.fault.get().is_some() {
            return None;
        }
        match work() {
            Ok(value) => Some(value),
            Err(fault) => {
                _ = self.fault.set(fault);
                None
            }
        }
    }
}

/// Bytes of a row on the device.
const fn row_bytes(dim: usize) -> usize {
    WORD_BYTES * TileRows::words_of_bytes(dim)
}

/// Rows of codes, with their squared norms: at most 2^16 · 127².
fn tile_rows<'a>(rows: usize, dim: usize, row: impl Fn(usize) -> &'a [i8] + Sync) -> TileRows {
    TileRows::bytes(rows, dim, |index, codes| {
        codes.copy_from_slice(row(index));
        codes.iter().map(|&code| i32::from(code).pow(2)).sum()
    })
}

impl Points for DeviceCodes<'_> {
    type Value = i8;
    type Deviation = u32;

    fn rows(&self) -> usize {
        self.cpu.rows()
    }

    fn gather(&self, rows: &[usize]) -> Vec<i8> {
        self.cpu.gather(rows)
    }

    fn seeds(&self, k: usize, seed: u64) -> Seeds {
        self.unless_failed(|| seeding::seeds(self, k, seed)).unwrap_or_default().into()
    }

    fn assign(&self, centroids: &[i8]) -> Vec<u32> {
        let centroids = Vec::from_iter(centroids.iter().copied().map(f32::from));
        let nearest = self.unless_failed(|| self.assigner.nearest(&centroids, Cancellation::NONE));
        nearest.flatten().unwrap_or_else(|| vec![0; self.rows()])
    }

    fn update(&self, clusters: &Clusters, changed: &[bool], centroids: &mut [i8]) {
        // After a fault there may be clusters without rows, which have no mean.
        if self.fault.get().is_none() {
            self.cpu.update(clusters, changed, centroids);
        }
    }

    fn deviations(&self, centroids: &[i8], assignments: &[u32]) -> Vec<u32> {
        match self.fault.get() {
            Some(_) => vec![0; assignments.len()],
            None => self.cpu.deviations(centroids, assignments),
        }
    }
}
