//! int8 quantisation. The CPU chooses each row's scale, the device rounds in fixed point, and the CPU rounds again what
//! the device marks as too near to a tie.
//!
//! # The bound
//! A row's unit is the power of two under which its scale S lies in [2²², 2²³). A value and the origin, the value of
//! code −128, are each cut off by less than one unit. Their difference is below 256 · S ≤ 2³¹, so it is right modulo
//! 2³² however large both are. Times the integer nearest to 2⁵³ / S, its upper word is the position in 2⁻²¹ of a step.
//! That is off by less than 1 from the cuts, 0.25 from the multiplier and 1 from the lower word, and the CPU's position
//! in f64 by less than 2⁻²⁰ of that. So both round alike unless the device's is within 4 of a tie.
//!
//! Rounding is not linear, so the checksums cover only what the device read and wrote. Known answers and a sample of
//! rows check the arithmetic.

use rayon::prelude::*;
use tensor_shaders::int8::{BLOCK, ENCODE, Job, SHADER, Tail, Terms, fixed};
use wgpu::BufferUsages;

use super::device::Gpu;
use super::fault::Fault;
use super::submit::Dispatch;
use super::tile_rows::Secret;
use crate::run::Fallback;
use crate::scalar::int8::extremes;
use crate::types::{DenseView, Int8Mode, Int8Rows, Int8Scale, Mapping, scale_of};

/// Groups of four values in one submission: 16 MiB. A row must fit.
const MOST_FOURS: usize = 1 << 20;

/// Whether there is a version for these rows, of at least so many values.
pub(super) fn is_for_gpu(least_values: u64, rows: DenseView<'_>) -> Result<(), Fallback> {
    match rows.dim() {
        dim if dim > 4 * MOST_FOURS => Err(Fallback::TooWide),
        dim if ((rows.rows() * dim) as u64) < least_values.max(1) => Err(Fallback::TooFew),
        _ => Ok(()),
    }
}

/// The codes and scale of each row: the answer of every backend.
pub(super) fn quantize(gpu: &Gpu, rows: DenseView<'_>, mode: Int8Mode) -> Result<Int8Rows, Fault> {
    let dim = rows.dim();
    let most_fours = (gpu.part_bytes() as u64 / 16).min(gpu.work()).min(MOST_FOURS as u64) as usize;
    let part_rows = (most_fours / dim.div_ceil(4)).max(1);
    let mut out = Int8Rows::zeroed_like(mode, rows.rows(), dim);
    let (codes, scales) = out.parts_mut();
    for (part, (codes, scales)) in
        codes.chunks_mut(part_rows * dim).zip(scales.chunks_mut(part_rows)).enumerate()
    {
        let part = Part::pack(rows, part * part_rows, mode, scales);
        let (words, tails) = part.round(gpu)?;
        part.unpack(scales, &words, &tails, codes);
    }
    let is_right = |row: usize| {
        let mapping = Mapping::new(mode, out.scales()[row]);
        rows.row(row).iter().zip(&out.codes()[row * dim..]).all(|(&x, &found)| found == code(mapping, x))
    };
    if Secret::sample(rows.rows()).into_iter().all(is_right) {
        Ok(out)
    } else {
        Err(Fault::Mismatch("an int8 code"))
    }
}

fn code(mapping: Mapping, value: f32) -> i8 {
    mapping.code_by_bits(mapping.position(value))
}

/// The rows of one submission, each padded to whole fours.
struct Part {
    mode: Int8Mode,
    dim: usize,
    job: Job,
    values: Vec<[u32; 4]>,
    terms: Vec<Terms>,
}

impl Part {
    /// Packs a row for each of `scales`, from row `first` on, and writes its scale.
    fn pack(rows: DenseView<'_>, first: usize, mode: Int8Mode, scales: &mut [Int8Scale]) -> Self {
        let (dim, row_fours) = (rows.dim(), rows.dim().div_ceil(4));
        let mut values = vec![[0; 4]; scales.len() * row_fours];
        let packed = values.par_chunks_mut(row_fours).zip(scales).enumerate().map(|(at, (fours, scale))| {
            let row = rows.row(first + at);
            fours.as_flattened_mut()[..dim].copy_from_slice(bytemuck::cast_slice(row));
            let (least, greatest) = extremes(row);
            *scale = scale_of(mode, least, greatest);
            terms(mode, *scale)
        });
        let terms = packed.collect();
        // Both counts are at most MOST_FOURS.
        let job =
            Job { row_fours: row_fours as u32, fours: values.len() as u32, seeds: Secret::new().weights(0) };
        Self { mode, dim, job, values, terms }
    }

    /// The device's codes, four to a word, and its tails, once their checksums are right.
    fn round(&self, gpu: &Gpu) -> Result<(Vec<u32>, Vec<Tail>), Fault> {
        let (memory, storage) = (gpu.memory(), BufferUsages::STORAGE);
        let (fours, blocks) = (self.values.len(), self.values.len().div_ceil(BLOCK));
        let tail_words = blocks * size_of::<Tail>() / 4;
        let job = memory.upload(gpu, bytemuck::bytes_of(&self.job), BufferUsages::UNIFORM)?;
        let values = memory.upload(gpu, bytemuck::cast_slice(&self.values), storage)?;
        let terms = memory.upload(gpu, bytemuck::cast_slice(&self.terms), storage)?;
        let output = |words: usize| memory.lease(gpu, 4 * words as u64, storage | BufferUsages::COPY_SRC);
        let (codes, tails) = (output(fours)?, output(tail_words)?);
        let dispatch = Dispatch {
            pipeline: &gpu.pipelines().get(gpu, &SHADER, ENCODE)?,
            bindings: &[&job, &values, &terms, &codes, &tails],
            workgroups: (blocks as u32, 1),
            cleared: &[],
        };
        let readings = gpu.submit(&[dispatch], &[(&codes, 0, fours), (&tails, 0, tail_words)])?;
        let (words, tails): (_, Vec<Tail>) = match <[_; 2]>::try_from(readings) {
            Ok([words, tails]) if (words.len(), tails.len()) == (fours, tail_words) => {
                (words, bytemuck::pod_collect_to_vec(&tails))
            }
            _ => return Err(Fault::Mismatch("a truncated readback")),
        };
        let is_right = |block: usize| {
            let sums = (block * BLOCK..fours.min((block + 1) * BLOCK)).fold([0u32; 2], |sums, four| {
                let terms = self.terms[four / self.job.row_fours as usize];
                let own = self.job.checksums(
                    four as u32,
                    self.values[four],
                    terms,
                    words[four],
                    in_doubt(&tails, four),
                );
                [sums[0].wrapping_add(own[0]), sums[1].wrapping_add(own[1])]
            });
            sums == tails[block].checksums
        };
        if (0..blocks).into_par_iter().all(is_right) {
            Ok((words, tails))
        } else {
            Err(Fault::Mismatch("the checksums of int8 codes"))
        }
    }

    /// Writes the device's codes, and the CPU's for the fours that are in doubt.
    fn unpack(&self, scales: &[Int8Scale], words: &[u32], tails: &[Tail], codes: &mut [i8]) {
        codes.par_chunks_mut(self.dim).enumerate().for_each(|(row, codes)| {
            let mapping = Mapping::new(self.mode, scales[row]);
            for (four, codes) in (row * self.job.row_fours as usize..).zip(codes.chunks_mut(4)) {
                let decided = match in_doubt(tails, four) {
                    true => self.values[four].map(|bits| code(mapping, f32::from_bits(bits))),
                    false => words[four].to_le_bytes().map(u8::cast_signed),
                };
                codes.copy_from_slice(&decided[..codes.len()]);
            }
        });
    }
}

fn in_doubt(tails: &[Tail], four: usize) -> bool {
    tails[four / BLOCK].doubts[four % BLOCK / 32] >> (four % 32) & 1 == 1
}

/// A scale in fixed point.
fn terms(mode: Int8Mode, Int8Scale { scale, offset }: Int8Scale) -> Terms {
    // Without a scale all values equal the offset, so any step gives their position.
    let step = if scale > 0.0 { scale } else { 1.0 };
    let exponent = libm::ilogbf(step) - 22;
    let unit = exponent + 150;
    let origin = match mode {
        // −128 steps.
        Int8Mode::Symmetric => fixed(-step, unit - 7),
        Int8Mode::MinMax => fixed(offset, unit),
    };
    Terms { unit, origin, multiplier: (libm::ldexp(1.0, 53 + exponent) / f64::from(step)).round() as u32 }
}
