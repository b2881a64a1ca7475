//! The inner loops on Arm. A panel's sixteen lanes are four vectors.

use std::arch::aarch64::{int8x16_t, int32x4_t, uint8x16_t};

use bytemuck::{Zeroable, cast};
use pulp::aarch64::Neon;

use super::{Dots, Kernel, Product};
use crate::coding::Segment;
use crate::platform::isa::Level;
use crate::platform::prefetch::prefetch;
use crate::platform::tokens_arm::Dot;
use crate::simd::tile::dot::Instruction;

pub(super) fn multiply(level: Level, product: &Product<'_>, out: &mut [Dots]) {
    match level {
        Level::Neon(token) => product.run(token, out),
        Level::NeonDot(_, token) => token.vectorize(
            #[inline(always)]
            || product.run(token, out),
        ),
        Level::NeonI8mm(_, token) => token.vectorize(
            #[inline(always)]
            || product.run(token, out),
        ),
    }
}

/// `sdot` from widening products and pairwise additions. No code of a row is −128, so two products fit 16 bits.
impl Instruction for Neon {
    #[inline(always)]
    fn operand(bytes: uint8x16_t) -> uint8x16_t {
        Dot::operand(bytes)
    }

    #[inline(always)]
    fn start(_: i32) -> i32 {
        0
    }

    #[inline(always)]
    #[expect(unsafe_code, reason = "NEON's intrinsics are unsafe outside functions that enable it")]
    fn dot4<const WORD: usize>(self, sum: int32x4_t, panel: uint8x16_t, row: int8x16_t) -> int32x4_t {
        use std::arch::aarch64::{vget_low_s8, vmull_high_s8, vmull_s8, vpadalq_s16, vpaddq_s16};
        let panel: int8x16_t = cast(panel);
        let word: int8x16_t = cast([cast::<_, [i32; 4]>(row)[WORD]; 4]);
        // SAFETY: `self` proves that the processor has NEON. These instructions touch registers only.
        unsafe {
            let low = vmull_s8(vget_low_s8(panel), vget_low_s8(word));
            vpadalq_s16(sum, vpaddq_s16(low, vmull_high_s8(panel, word)))
        }
    }
}

impl<I: Instruction> Kernel for I {
    const HOLDS_EIGHT: bool = false;

    #[inline(always)]
    fn times<const R: usize>(self, rows: [&[Segment]; R], product: &Product<'_>, out: &mut [Dots; R]) {
        let mut sums = [[int32x4_t::zeroed(); 4]; R];
        for r in 0..R {
            sums[r] = cast([I::start(rows[r][product.stride - 1].start); 16]);
        }

        for (step, quads) in product.panel.as_chunks::<4>().0.iter().enumerate() {
            prefetch(quads, product.ahead);
            let mut words = [int8x16_t::zeroed(); R];
            for r in 0..R {
                words[r] = cast(rows[r][step / 4].quads.as_chunks::<4>().0[step % 4]);
            }
            add::<I, R, 0>(self, &mut sums, cast(quads[0]), &words);
            add::<I, R, 1>(self, &mut sums, cast(quads[1]), &words);
            add::<I, R, 2>(self, &mut sums, cast(quads[2]), &words);
            add::<I, R, 3>(self, &mut sums, cast(quads[3]), &words);
        }

        for r in 0..R {
            out[r] = cast(sums[r]);
        }
    }
}

/// Adds the products of four columns, which are word `WORD` of each row.
#[inline(always)]
fn add<I: Instruction, const R: usize, const WORD: usize>(
    instruction: I,
    sums: &mut [[int32x4_t; 4]; R],
    lanes: [uint8x16_t; 4],
    rows: &[int8x16_t; R],
) {
    for v in 0..4 {
        for r in 0..R {
            sums[r][v] = instruction.dot4::<WORD>(sums[r][v], I::operand(lanes[v]), rows[r]);
        }
    }
}
