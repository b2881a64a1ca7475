//! The integer products of a band's four-bit codes with the int8 codes of queries.

use super::codes::{Band, Line};
use crate::coding::{Dots, Product, Segment};
use crate::platform::isa::Level;
use crate::platform::prefetch::prefetch;
use crate::simd::integers::{IntegerSimd, MAX_LINE_VECTORS, TOP_BITS};

/// A band as a panel of bytes, which the loops of every level multiply.
#[derive(Default)]
#[repr(align(64))]
pub(super) struct Unpacked([Line; 16]);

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
        const NIBBLES: i32 = 0x0F0F_0F0F;
        for (line, [low, high]) in band.iter().zip(self.0.as_chunks_mut().0) {
            for (lane, word) in line.iter().enumerate() {
                low[lane] = word & NIBBLES | TOP_BITS;
                high[lane] = word >> 4 & NIBBLES | TOP_BITS;
            }
        }
        Product { segments, stride: 1, list, ..Product::default() }.with_segment(level, &self.0, out);
    }
}

/// The products of a band with one query, while the `next` band is prefetched. A partial sum of 16 bits gets sixteen
/// products of at most 15 · 127.
#[inline(always)]
pub(super) fn products_of_one<S: IntegerSimd>(simd: S, band: &Band, query: &Segment, next: &Band) -> Dots {
    let zero = simd.zero();
    let partials = &mut [[zero; 2]; MAX_LINE_VECTORS][..S::LINE_VECTORS];

    prefetch(&next[8], 0);
    // Hidden from the compiler, which would unroll the loop, reorder the sums and spill them.
    for at in 0..std::hint::black_box(8).min(8) {
        prefetch(&next[at], 0);
        for (v, [low, high]) in partials.iter_mut().enumerate() {
            let [low_codes, high_codes] = simd.nibbles(simd.load(&band[at], v));
            *low = simd.add_products(*low, low_codes, simd.splat(query.quads[2 * at]));
            *high = simd.add_products(*high, high_codes, simd.splat(query.quads[2 * at + 1]));
        }
    }

    let mut dots = Dots::default();
    for (v, &[low, high]) in partials.iter().enumerate() {
        simd.store(&mut dots, v, simd.add(simd.finish_partial(zero, low), simd.finish_partial(zero, high)));
    }
    dots
}
