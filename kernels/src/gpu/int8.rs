//! int8 quantisation. The CPU chooses each row's scale, and the device rounds in fixed point and marks what is too near
//! to a tie. Rounding is not linear, so no checksum could cover it: the CPU rounds every value too, and an unmarked code
//! that differs is a fault.
//!
//! # The bound
//! A row's unit is the power of two under which its scale S lies in [2²², 2²³). A value and the origin, the value of
//! code −128, are each cut off by less than one unit. Their difference is below 256 · S ≤ 2³¹, so it is right modulo
//! 2³² however large both are. Times the integer nearest to 2⁵³ / S, its upper word is the position in 2⁻²¹ of a step.
//! That is off by less than 1 from the cuts, 0.25 from the multiplier and 1 from the lower word, and the CPU's position
//! in f64 by less than 2⁻²⁰ of that. So both round alike unless the device's is within 4 of a tie.

use rayon::prelude::*;
use tensor_shaders::int8::{BLOCK, ENCODE, Job, SHADER, Terms, fixed};
use wgpu::BufferUsages;

use super::device::Gpu;
use super::device::fault::Fault;
use super::device::submit::{Dispatch, Readback};
use crate::accelerator::host::Phase;
use crate::convert::reference::int8::extremes;
use crate::run::Fallback;
use crate::types::{DenseView, Int8Mode, Int8Rows, Int8Scale, Mapping, scale_of};

/// Groups of four values in one submission: 16 MiB. A row must fit.
const MAX_FOURS: usize = 1 << 20;
/// In a row's unit, its scale lies in [2²², 2²³).
const SCALE_EXPONENT: i32 = 22;
/// The multiplier is 2⁵³ / S.
const MULTIPLIER_EXPONENT: i32 = 53;
/// The exponent bias of an f32 whose significand is read as an integer.
const INTEGER_BIAS: i32 = 127 + 23;

/// Checks that a row fits a submission, and that there are at least `least_values` values.
pub(super) fn check_shape(least_values: u64, rows: DenseView<'_>) -> Result<(), Fallback> {
    if rows.dim() > 4 * MAX_FOURS {
        return Err(Fallback::TooWide);
    }
    let values = (rows.rows() * rows.dim()) as u64;
    if values < least_values.max(1) {
        return Err(Fallback::TooFew);
    }
    Ok(())
}

/// The codes and scale of each row: the same answer as on the CPU.
pub(super) fn quantize(gpu: &Gpu, rows: DenseView<'_>, mode: Int8Mode) -> Result<Int8Rows, Fault> {
    let dim = rows.dim();
    let by_memory = (gpu.part_bytes() / size_of::<[f32; 4]>()) as u64;
    let max_fours = by_memory.min(gpu.work()).min(MAX_FOURS as u64) as usize;
    let part_rows = (max_fours / dim.div_ceil(4)).max(1);

    let mut out = Int8Rows::zeroed_like(mode, rows.rows(), dim);
    let (codes, scales) = out.parts_mut();
    let parts = codes.chunks_mut(part_rows * dim).zip(scales.chunks_mut(part_rows));
    for (part, (codes, scales)) in parts.enumerate() {
        let part = Phase::Coding.run(|| PackedPart::pack(rows, part * part_rows, mode, scales));
        let (words, doubts) = part.round(gpu)?;
        if !Phase::Checksums.run(|| part.decide(scales, &words, &doubts, codes)) {
            return Err(Fault::Mismatch("an int8 code"));
        }
    }
    Ok(out)
}

/// The rows of one submission, each padded to whole fours.
struct PackedPart {
    mode: Int8Mode,
    dim: usize,
    job: Job,
    values: Vec<[u32; 4]>,
    terms: Vec<Terms>,
}

impl PackedPart {
    /// Packs a row for each of `scales`, from row `first` on, and writes its scale.
    fn pack(rows: DenseView<'_>, first: usize, mode: Int8Mode, scales: &mut [Int8Scale]) -> Self {
        let dim = rows.dim();
        let row_fours = dim.div_ceil(4);
        let mut values = vec![[0; 4]; scales.len() * row_fours];
        let packed = values.par_chunks_mut(row_fours).zip(scales).enumerate().map(|(at, (fours, scale))| {
            let row = rows.row(first + at);
            fours.as_flattened_mut()[..dim].copy_from_slice(bytemuck::cast_slice(row));
            let (least, greatest) = extremes(row);
            *scale = scale_of(mode, least, greatest);
            terms(mode, *scale)
        });
        let terms = packed.collect();

        // Both counts are at most MAX_FOURS.
        let job = Job { row_fours: row_fours as u32, fours: values.len() as u32 };
        Self { mode, dim, job, values, terms }
    }

    /// The device's codes, a word for each four, and a bit for each four that is in doubt.
    fn round(&self, gpu: &Gpu) -> Result<(Vec<u32>, Vec<u32>), Fault> {
        let fours = self.values.len();
        let blocks = fours.div_ceil(BLOCK);
        let doubt_words = blocks * BLOCK / 32;

        let memory = gpu.memory();
        let storage = BufferUsages::STORAGE;
        let job = memory.upload(gpu, bytemuck::bytes_of(&self.job), BufferUsages::UNIFORM)?;
        let values = memory.upload(gpu, bytemuck::cast_slice(&self.values), storage)?;
        let terms = memory.upload(gpu, bytemuck::cast_slice(&self.terms), storage)?;
        let output = |words: usize| memory.lease(gpu, 4 * words as u64, storage | BufferUsages::COPY_SRC);
        let codes = output(fours)?;
        let doubts = output(doubt_words)?;

        let dispatch = Dispatch {
            pipeline: &gpu.pipelines().get(gpu, &SHADER, ENCODE)?,
            bindings: &[&job, &values, &terms, &codes, &doubts],
            workgroups: (blocks as u32, 1),
            cleared: &[],
        };
        let reads = [Readback::prefix(&codes, fours), Readback::prefix(&doubts, doubt_words)];
        let readbacks = gpu.submit(&[dispatch], &reads)?;
        match <[_; 2]>::try_from(readbacks) {
            Ok([words, doubts]) if words.len() == fours && doubts.len() == doubt_words => Ok((words, doubts)),
            _ => Err(Fault::Mismatch("a truncated readback")),
        }
    }

    /// Writes the CPU's codes, and returns whether the device has the same wherever it is sure.
    fn decide(&self, scales: &[Int8Scale], words: &[u32], doubts: &[u32], codes: &mut [i8]) -> bool {
        codes.par_chunks_mut(self.dim).enumerate().all(|(row, codes)| {
            let mapping = Mapping::new(self.mode, scales[row]);
            (row * self.job.row_fours as usize..).zip(codes.chunks_mut(4)).all(|(four, codes)| {
                for (code, bits) in codes.iter_mut().zip(self.values[four]) {
                    *code = mapping.code_by_bits(mapping.position(f32::from_bits(bits)));
                }
                let is_in_doubt = doubts[four / 32] >> (four % 32) & 1 == 1;
                is_in_doubt || words[four].to_le_bytes().map(u8::cast_signed).starts_with(codes)
            })
        })
    }
}

/// A scale in fixed point.
fn terms(mode: Int8Mode, Int8Scale { scale, offset }: Int8Scale) -> Terms {
    // Without a scale all values equal the offset, so any step gives their position.
    let step = if scale > 0.0 { scale } else { 1.0 };
    let exponent = libm::ilogbf(step) - SCALE_EXPONENT;
    let unit = exponent + INTEGER_BIAS;
    let origin = match mode {
        // −128 steps.
        Int8Mode::Symmetric => fixed(-step, unit - 7),
        Int8Mode::MinMax => fixed(offset, unit),
    };
    let multiplier = libm::ldexp(1.0, MULTIPLIER_EXPONENT + exponent) / f64::from(step);
    Terms { unit, origin, multiplier: multiplier.round() as u32 }
}
