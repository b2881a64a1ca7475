//! The integer products of a band's four-bit codes with the int8 codes of queries.

use super::codes::{Band, Line};
use crate::coding::{Dots, Product, Segment};
use crate::platform::isa::Level;
use crate::simd::f32x8::Cpu;

/// A band as a panel of bytes, which the loops of every level multiply.
#[derive(Default)]
#[repr(align(64))]
pub(super) struct Unpacked([[Line; 2]; 8]);

impl Unpacked {
    /// Writes the products of a band with each listed query.
    #[inline(always)]
    pub(super) fn multiply(
        &mut self,
        level: Level,
        band: &Band,
        segments: &[Segment],
        list: &[u32],
        out: &mut [Dots],
    ) {
        let cpu = Cpu::of(level);
        let nibbles = cpu.splat_word(0x0F0F_0F0F);
        let raised = cpu.splat_word(0x8080_8080_u32.cast_signed());
        for (line, [low, high]) in band.iter().zip(&mut self.0) {
            for (half, words) in line.as_chunks().0.iter().enumerate() {
                let words = cpu.load_words(words);
                low.as_chunks_mut().0[half] = ((words & nibbles) + raised).to_array();
                high.as_chunks_mut().0[half] = ((words.shift_right::<4>() & nibbles) + raised).to_array();
            }
        }

        let panel = self.0.as_flattened();
        Product { segments, stride: 1, list, panel, ..Product::default() }.multiply(level, out);
    }
}

/// The products of a band with one query, while the `next` band is prefetched. Memory sets the pace, so AVX2 serves all
/// levels. A 16-bit sum gets sixteen products of at most 15 · 127.
#[cfg(target_arch = "x86_64")]
#[inline(always)]
pub(super) fn products_of_one(level: Level, band: &Band, query: &Segment, next: &Band) -> Dots {
    use crate::platform::prefetch::prefetch;
    use crate::simd::tile::madd::Madd;

    let simd = level.avx2();
    let nibbles = simd.avx._mm256_set1_epi8(0x0F);
    let zero = simd.avx._mm256_setzero_si256();
    let mut sums = [[zero; 2]; 2];

    prefetch(&next[8], 0);
    // Hidden from the compiler, which would unroll the loop, reorder the sums and spill them.
    for at in 0..std::hint::black_box(8).min(8) {
        prefetch(&next[at], 0);
        for ([low, high], &words) in sums.iter_mut().zip(band[at].as_chunks::<8>().0) {
            let words = bytemuck::cast(words);
            let low_codes = simd.avx2._mm256_and_si256(words, nibbles);
            *low = simd.add_pairs(*low, simd.pairs(low_codes, query.quads[2 * at]));
            let high_codes = simd.avx2._mm256_and_si256(simd.avx2._mm256_srli_epi16::<4>(words), nibbles);
            *high = simd.add_pairs(*high, simd.pairs(high_codes, query.quads[2 * at + 1]));
        }
    }

    let mut dots = [zero; 2];
    for (dots, [low, high]) in dots.iter_mut().zip(sums) {
        *dots = simd.add_halves(simd.add_halves(zero, low), high);
    }
    bytemuck::cast(dots)
}

#[cfg(not(target_arch = "x86_64"))]
#[inline(always)]
pub(super) fn products_of_one(level: Level, band: &Band, query: &Segment, _next: &Band) -> Dots {
    let mut dots = [Dots::default()];
    Unpacked::default().multiply(level, band, std::slice::from_ref(query), &[0], &mut dots);
    dots[0]
}
