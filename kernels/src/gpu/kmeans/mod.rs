//! k-means on integer codes. [`dense`] has k-means on f32 rows.
//!
//! 1. The rows are uploaded once, and stay on the device.
//! 2. The device picks the initial centroids ([`seeding`]).
//! 3. Each of Lloyd's iterations uploads the centroids and downloads the assignments. The CPU computes the means.
//!
//! [Checksums](super::rows::tile_rows) cover the device's products, and the CPU recomputes a random sample of its assignments.

pub(super) mod dense;
mod seeding;

use std::ops::Range;
use std::sync::OnceLock;

use rayon::prelude::*;
use tensor_shaders::kmeans::{ASSIGN, Job, SHADER};
use tensor_shaders::kmeans_seeding::TRIALS;
use tensor_shaders::tile::SIDE;
use wgpu::BufferUsages;

use super::device::Gpu;
use super::device::fault::Fault;
use super::device::memory::{Lease, buffer_size};
use super::device::rate::PRODUCT_BYTES;
use super::device::submit::{Dispatch, Readback};
use super::rows::secret::Secret;
use super::rows::tile_rows::{TileRows, WORD_BYTES, WeightedSums};
use crate::kmeans::simd::codes::SimdCodes;
use crate::kmeans::{
    Clusters, CodePoints, KMeansCodes, KMeansCodesOptions, Points, Seeds, nearest_code, train_codes,
};
use crate::platform::isa::Level;
use crate::run::Fallback;

/// Words of the checksums of a part.
const CHECKSUM_WORDS: usize = 2;
/// Assignments of an iteration that the CPU recomputes.
const SAMPLE: usize = 16;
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
    level: Level,
    points: CodePoints<'_>,
    dim: u32,
    options: &KMeansCodesOptions,
) -> Result<KMeansCodes, Fault> {
    let centroids = options.k.min(points.rows()).next_multiple_of(SIDE) * row_bytes(points.dim());
    let wanted = buffer_size(centroids as u64);
    let allowed = gpu.bindable_bytes();
    if wanted > allowed {
        return Err(Fault::OverCap { wanted, allowed });
    }

    let rows = DeviceCodes::upload(gpu, SimdCodes::pack(level, points))?;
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
    /// The first fault. After it, placeholder assignments end the training quickly, and its result is discarded.
    fault: OnceLock<Fault>,
}

/// Some consecutive rows.
struct CodesPart {
    rows: Range<usize>,
    tiles: usize,
    codes: Lease,
    infos: Lease,
    nearest: Lease,
    sums: WeightedSums,
}

impl<'a> DeviceCodes<'a> {
    fn upload(gpu: &'a Gpu, cpu: SimdCodes<'a>) -> Result<Self, Fault> {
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
        Ok(Self { gpu, cpu, parts, fault: OnceLock::new() })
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

    /// The nearest centroid of each row.
    fn nearest(&self, centroids: &[i8]) -> Result<Vec<u32>, Fault> {
        let gpu = self.gpu;
        let dim = self.cpu.points().dim();
        let count = centroids.len() / dim;
        let coded = tile_rows(count, dim, |id| &centroids[id * dim..(id + 1) * dim]);
        let sums = coded.sums();

        let upload = |bytes: &[u8], usage| gpu.memory().upload(gpu, bytes, usage);
        let storage = BufferUsages::STORAGE;
        let codes = upload(bytemuck::cast_slice(&coded.fours), storage)?;
        let infos = upload(bytemuck::cast_slice(&coded.infos), storage)?;
        let read = BufferUsages::COPY_SRC | BufferUsages::COPY_DST;
        let checksums = gpu.memory().lease(gpu, (CHECKSUM_WORDS * WORD_BYTES) as u64, storage | read)?;
        let pipeline = gpu.pipelines().get(gpu, &SHADER, ASSIGN)?;

        let max_tiles = gpu.max_tiles(coded.infos.len(), row_bytes(dim)).max(1);
        let tile_work = (SIDE * coded.infos.len() * row_bytes(dim) / PRODUCT_BYTES) as u64;
        let mut nearest = Vec::with_capacity(self.cpu.rows());
        for part in &self.parts {
            let firsts = (0..part.tiles).step_by(max_tiles);
            let job = |first: usize| {
                // A codebook has at most 2^16 entries of 2^16 components, a part at most 2^15 tiles.
                let job =
                    Job { words: coded.words() as u32, centroids: count as u32, first_tile: first as u32 };
                upload(bytemuck::bytes_of(&job), BufferUsages::UNIFORM)
            };
            let jobs = firsts.clone().map(job).collect::<Result<Vec<_>, _>>()?;
            let bindings: Vec<[&wgpu::Buffer; 7]> = jobs
                .iter()
                .map(|job| [&**job, &part.codes, &codes, &part.infos, &infos, &part.nearest, &checksums])
                .collect();

            let cleared = [(&*checksums, CHECKSUM_WORDS)];
            let steps = firsts.zip(&bindings).map(|(first, bindings)| {
                let tiles = max_tiles.min(part.tiles - first);
                let cleared = if first == 0 { &cleared[..] } else { &[] };
                let dispatch =
                    Dispatch { pipeline: &pipeline, bindings, workgroups: (tiles as u32, 1), cleared };
                (dispatch, tiles as u64 * tile_work)
            });
            let reads = [
                Readback::prefix(&checksums, CHECKSUM_WORDS),
                Readback::prefix(&part.nearest, part.rows.len()),
            ];
            let (readbacks, expected) =
                gpu.submit_steps(&steps.collect::<Vec<_>>(), &reads, || part.sums.checksums(&sums))?;

            let [found, ids] = &readbacks[..] else { return Err(Fault::Mismatch("a missing readback")) };
            if found[..] != expected {
                return Err(Fault::Mismatch("the products of rows and centroids"));
            }
            if ids.len() != part.rows.len() || ids.iter().any(|&id| id as usize >= count) {
                return Err(Fault::Mismatch("a centroid out of range"));
            }
            nearest.extend_from_slice(ids);
        }

        self.check_sample(&nearest, centroids)?;
        Ok(nearest)
    }

    /// Recomputes the assignments of some rows that the device cannot predict.
    fn check_sample(&self, nearest: &[u32], centroids: &[i8]) -> Result<(), Fault> {
        let points = self.cpu.points();
        let secret = Secret::new();
        let is_nearest = |draw: usize| {
            let row = secret.row_of(nearest.len(), draw);
            nearest[row] == nearest_code(points.row(row), centroids)
        };
        if (0..SAMPLE).into_par_iter().all(is_nearest) {
            Ok(())
        } else {
            Err(Fault::Mismatch("a nearest centroid"))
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
        self.unless_failed(|| self.nearest(centroids)).unwrap_or_else(|| vec![0; self.rows()])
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
