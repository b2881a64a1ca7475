//! SIMD conversion between f32 and 16-bit floating point.
//!
//! bfloat16 is the upper half of an f32, so it takes integer shifts on every level (the processor's own
//! conversion takes denormals for zero and would disagree). For f16, x86-64 widens by itself and AVX-512 narrows too;
//! elsewhere we shift the exponent in integers and let one f32 addition or subtraction round or normalise.

use rayon::prelude::*;

use crate::platform::aligned::AlignedBuf;
use crate::platform::isa::Level;
use crate::simd::half::{narrow_vectors, widen_vectors};
use crate::simd::stream::StagingBuffer;
use crate::types::{DenseView, HalfKind, HalfRows, HalfView, KernelError};

/// Values of one task. Fixed, so the work is cut the same for every number of threads.
const VALUES_PER_TASK: usize = 1 << 16;
/// Values that are converted by one dispatch.
const BLOCK: usize = 1 << 10;

/// The values of all rows, row-major; every one is exact. `out` is as long as the rows.
pub(crate) fn widen(level: Level, rows: HalfView<'_>, out: &mut [f32]) {
    let staging = || StagingBuffer::new(rows.bits().len(), BLOCK);
    let tasks = out.par_chunks_mut(VALUES_PER_TASK).zip(rows.bits().par_chunks(VALUES_PER_TASK));
    tasks.for_each_init(staging, |staging, (out, bits)| {
        for (out, bits) in out.chunks_mut(BLOCK).zip(bits.chunks(BLOCK)) {
            widen_block(level, rows.kind(), bits, staging.scratch(out));
            staging.flush(out);
        }
    });
}

/// The nearest value of each component, half to even.
///
/// # Errors
/// [`KernelError::MagnitudeOutOfRange`] for the first component that would become infinite.
pub(crate) fn narrow(level: Level, rows: DenseView<'_>, kind: HalfKind) -> Result<HalfRows, KernelError> {
    let mut bits = AlignedBuf::zeroed(rows.rows() * rows.dim());
    let staging = || StagingBuffer::new(rows.rows() * rows.dim(), BLOCK);
    let fill = |staging: &mut StagingBuffer<u16>, (out, values): (&mut [u16], &[f32])| {
        let mut all_finite = true;
        for (out, values) in out.chunks_mut(BLOCK).zip(values.chunks(BLOCK)) {
            let scratch = staging.scratch(out);
            narrow_block(level, kind, values, scratch);
            all_finite &= kind.is_finite(scratch);
            staging.flush(out);
        }
        all_finite
    };

    let both = |a, b| a && b;
    let all_finite = match rows.contiguous() {
        Some(values) => {
            let tasks = bits.par_chunks_mut(VALUES_PER_TASK).zip(values.par_chunks(VALUES_PER_TASK));
            tasks.map_init(staging, fill).reduce(|| true, both)
        }
        None => {
            let tasks = bits.par_chunks_exact_mut(rows.dim().max(1)).enumerate();
            tasks
                .map_init(staging, |staging, (row, out)| fill(staging, (out, rows.row(row))))
                .reduce(|| true, both)
        }
    };
    HalfRows::from_rounded(kind, rows, bits, all_finite)
}

/// Widens `bits` into `out` of the same length: one dispatch, on this thread.
/// For kernels that work on f32 and read a 16-bit row, or a block of rows, at a time.
pub(crate) fn widen_block(level: Level, kind: HalfKind, bits: &[u16], out: &mut [f32]) {
    debug_assert_eq!(bits.len(), out.len());
    let done = if kind == HalfKind::F16 { widen_vectors(level, bits, out) } else { 0 };
    if done < out.len() {
        level.dispatch(Widen { kind, bits: &bits[done..], out: &mut out[done..] });
    }
}

/// The nearest 16-bit values, half to even; infinite beyond the format's range. As [`widen_block`].
pub(crate) fn narrow_block(level: Level, kind: HalfKind, values: &[f32], out: &mut [u16]) {
    debug_assert_eq!(values.len(), out.len());
    let done = if kind == HalfKind::F16 { narrow_vectors(level, values, out) } else { 0 };
    level.dispatch(Narrow { kind, values: &values[done..], out: &mut out[done..] });
}

struct Widen<'a> {
    kind: HalfKind,
    bits: &'a [u16],
    out: &'a mut [f32],
}

impl pulp::WithSimd for Widen<'_> {
    type Output = ();

    #[inline(always)]
    fn with_simd<S: pulp::Simd>(self, _: S) {
        let values = self.out.iter_mut().zip(self.bits);
        match self.kind {
            HalfKind::F16 => values.for_each(|(out, &bits)| *out = widen_f16(bits)),
            HalfKind::Bf16 => values.for_each(|(out, &bits)| *out = widen_bf16(bits)),
        }
    }
}

struct Narrow<'a> {
    kind: HalfKind,
    values: &'a [f32],
    out: &'a mut [u16],
}

impl pulp::WithSimd for Narrow<'_> {
    type Output = ();

    #[inline(always)]
    fn with_simd<S: pulp::Simd>(self, _: S) {
        let values = self.out.iter_mut().zip(self.values);
        match self.kind {
            HalfKind::F16 => values.for_each(|(out, &x)| *out = narrow_f16(x)),
            HalfKind::Bf16 => values.for_each(|(out, &x)| *out = narrow_bf16(x)),
        }
    }
}

/// Where the exponent begins, in f32 and in f16.
const F32_FRACTION_BITS: u32 = 23;
const F16_FRACTION_BITS: u32 = 10;
const F16_SIGN: u32 = 0x8000;
const F16_MAGNITUDE: u32 = 0x7fff;
const F32_MAGNITUDE: u32 = 0x7fff_ffff;
/// What the exponents of the same number differ by: 127 − 15.
const REBIAS: u32 = 112 << F32_FRACTION_BITS;
/// The bits of the least normal f16, 2⁻¹⁴, as f32.
const LEAST_NORMAL_F16: u32 = REBIAS + (1 << F32_FRACTION_BITS);

/// The value of a finite f16.
///
/// A normal number keeps its fraction and has its exponent moved. A denormal m · 2⁻²⁴ is put below the
/// exponent of 2⁻¹⁴, where it denotes 2⁻¹⁴ + m · 2⁻²⁴; taking 2⁻¹⁴ away is exact and leaves it.
#[inline(always)]
pub(crate) fn widen_f16(bits: u16) -> f32 {
    let bits = u32::from(bits);
    let magnitude = (bits & F16_MAGNITUDE) << (F32_FRACTION_BITS - F16_FRACTION_BITS);
    let normal = magnitude + REBIAS;
    let denormal =
        (f32::from_bits(magnitude + LEAST_NORMAL_F16) - f32::from_bits(LEAST_NORMAL_F16)).to_bits();
    let magnitude = if magnitude < 1 << F32_FRACTION_BITS { denormal } else { normal };
    let sign = (bits & F16_SIGN) << 16;
    f32::from_bits(magnitude | sign)
}

#[inline(always)]
pub(crate) fn widen_bf16(bits: u16) -> f32 {
    f32::from_bits(u32::from(bits) << 16)
}

/// The f16 nearest to a finite number, half to even.
///
/// From 2⁻¹⁴ on the fraction loses its 13 low bits: adding 2¹² − 1, and 1 more where the last kept bit is
/// odd, carries into the kept bits exactly where rounding goes up, and on into the exponent where it must.
/// Below 2⁻¹⁴ a step is 2⁻²⁴, which is the last place of 0.5: the sum x + 0.5 rounds to it, half to even.
#[inline(always)]
fn narrow_f16(x: f32) -> u16 {
    const HALF: u32 = 0.5_f32.to_bits();
    const SHIFT: u32 = F32_FRACTION_BITS - F16_FRACTION_BITS;
    const INFINITE: u32 = 0x7c00;

    let bits = x.to_bits();
    let magnitude = bits & F32_MAGNITUDE;
    let odd = (magnitude >> SHIFT) & 1;
    let rounding_bias = (1 << (SHIFT - 1)) - 1 + odd;
    let normal = magnitude.wrapping_sub(REBIAS).wrapping_add(rounding_bias) >> SHIFT;
    let denormal = (f32::from_bits(magnitude) + 0.5).to_bits().wrapping_sub(HALF);
    let rounded = if magnitude < LEAST_NORMAL_F16 { denormal } else { normal.min(INFINITE) };

    let sign = (bits >> 16) & F16_SIGN;
    #[expect(clippy::cast_possible_truncation, reason = "both parts are below 2^16")]
    let bits = (rounded | sign) as u16;
    bits
}

/// The bf16 nearest to a finite number, half to even: the upper half, to which the lower one carries.
#[inline(always)]
fn narrow_bf16(x: f32) -> u16 {
    let bits = x.to_bits();
    let odd = (bits >> 16) & 1;
    ((bits + 0x7fff + odd) >> 16) as u16
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every f16 and every bf16 there is.
    fn all_finite(kind: HalfKind) -> Vec<u16> {
        let mask = kind.exponent_mask();
        (0..=u16::MAX).filter(|bits| bits & mask != mask).collect()
    }

    fn levels() -> impl Iterator<Item = Level> {
        Level::all()
    }

    #[test]
    fn every_value_widens_as_the_oracle_says_and_narrows_back_to_itself() {
        for kind in HalfKind::ALL {
            let bits = all_finite(kind);
            let view = HalfView::from_bits(kind, &bits, bits.len(), 1).unwrap();
            let mut expected = vec![0.0; bits.len()];
            crate::convert::reference::half::widen(view, &mut expected);
            for level in levels() {
                let mut values = vec![0.0; bits.len()];
                widen(level, view, &mut values);
                let same = values.iter().zip(&expected).all(|(a, b)| a.to_bits() == b.to_bits());
                assert!(same, "{kind} on {}", level.cpu_level());
                let rows = DenseView::new(&values, 1, bits.len()).unwrap();
                assert_eq!(narrow(level, rows, kind).unwrap().view().bits(), bits, "{}", level.cpu_level());
            }
        }
    }

    #[test]
    fn halves_go_to_even_and_their_neighbours_to_the_nearer() {
        for kind in HalfKind::ALL {
            let bits = all_finite(kind);
            let value = |bits: u16| match kind {
                HalfKind::F16 => f64::from(half::f16::from_bits(bits)),
                HalfKind::Bf16 => f64::from(half::bf16::from_bits(bits)),
            };
            // The f32 halfway to the next greater magnitude, and its neighbours; exact in f32 but for the
            // least denormals of bf16, where it is the f32 below.
            let mut inputs = Vec::new();
            for pair in bits.windows(2).filter(|pair| pair[1] == pair[0] + 1) {
                let middle = ((value(pair[0]) + value(pair[1])) / 2.0) as f32;
                inputs.extend([middle.next_down(), middle, middle.next_up()]);
            }
            inputs.retain(|x| x.abs() <= kind.greatest());
            for length in [inputs.len(), 1, 15, 16, 17, 31, 33] {
                let rows = DenseView::new(&inputs[..length], 1, length).unwrap();
                let expected = crate::convert::reference::half::narrow(rows, kind).unwrap();
                for level in levels() {
                    assert_eq!(
                        narrow(level, rows, kind).unwrap(),
                        expected,
                        "{kind} on {}",
                        level.cpu_level()
                    );
                }
            }
        }
    }
}
