//! The int8 tile product on Arm's `sdot` and `usdot`.
//!
//! Either adds to each 32-bit lane the dot product of that lane's four bytes with one chosen word of another register.
//! So a vector of the panel holds four dimensions of four rows, and one load brings sixteen dimensions of a left row.

#![expect(unsafe_code, reason = "the intrinsics of both instructions are unstable, so they are assembly")]

use std::arch::aarch64::{int8x16_t, int32x4_t, uint8x16_t};
use std::arch::asm;

use bytemuck::{Zeroable, cast, cast_slice};

use super::{Block, Dots, SIDE};
use crate::platform::tokens_arm::{Dot, I8mm};

/// Vectors that hold four dimensions of a whole panel.
const VECTORS: usize = SIDE / 4;

/// An instruction that multiplies bytes of a panel with bytes of a row.
pub(crate) trait Instruction: Copy {
    /// The bytes of a panel, `code + 128`, as the instruction takes them.
    fn operand(bytes: uint8x16_t) -> uint8x16_t;
    /// The value from which the sums of a row start, given the one for unsigned panels.
    fn start(for_unsigned: i32) -> i32;
    /// sum + the dot product of each word of `panel` with word `WORD` of `row`, modulo 2³².
    fn dot4<const WORD: usize>(self, sum: int32x4_t, panel: uint8x16_t, row: int8x16_t) -> int32x4_t;
}

impl Instruction for Dot {
    /// `sdot` multiplies signed bytes, and flipping the top bit subtracts the 128 again.
    #[inline(always)]
    fn operand(bytes: uint8x16_t) -> uint8x16_t {
        // SAFETY: every 64-bit Arm target that this file is compiled for has NEON.
        unsafe { std::arch::aarch64::veorq_u8(bytes, cast([0x80u8; 16])) }
    }

    #[inline(always)]
    fn start(_: i32) -> i32 {
        0
    }

    #[inline(always)]
    fn dot4<const WORD: usize>(self, mut sum: int32x4_t, panel: uint8x16_t, row: int8x16_t) -> int32x4_t {
        // SAFETY: `self` proves that the instruction exists. It touches registers only.
        unsafe {
            asm!(
                // Without optimisation, this is not inlined into the function that enables the feature.
                ".arch_extension dotprod",
                "sdot {:v}.4s, {:v}.16b, {:v}.4b[{}]",
                inout(vreg) sum, in(vreg) panel, in(vreg) row, const WORD,
                options(pure, nomem, nostack, preserves_flags),
            );
        }
        sum
    }
}

impl Instruction for I8mm {
    #[inline(always)]
    fn operand(bytes: uint8x16_t) -> uint8x16_t {
        bytes
    }

    #[inline(always)]
    fn start(for_unsigned: i32) -> i32 {
        for_unsigned
    }

    #[inline(always)]
    fn dot4<const WORD: usize>(self, mut sum: int32x4_t, panel: uint8x16_t, row: int8x16_t) -> int32x4_t {
        // SAFETY: `self` proves that the instruction exists. It touches registers only.
        unsafe {
            asm!(
                ".arch_extension i8mm",
                "usdot {:v}.4s, {:v}.16b, {:v}.4b[{}]",
                inout(vreg) sum, in(vreg) panel, in(vreg) row, const WORD,
                options(pure, nomem, nostack, preserves_flags),
            );
        }
        sum
    }
}

impl Dot {
    /// The products of a block with one panel.
    pub(super) fn times(self, left: Block<'_>, panel: &[u8], dots: &mut Dots) {
        self.vectorize(Times { instruction: self, left, panel, dots });
    }
}

impl I8mm {
    /// The products of a block with one panel.
    pub(super) fn times(self, left: Block<'_>, panel: &[u8], dots: &mut Dots) {
        self.vectorize(Times { instruction: self, left, panel, dots });
    }
}

struct Times<'a, I> {
    instruction: I,
    left: Block<'a>,
    panel: &'a [u8],
    dots: &'a mut Dots,
}

impl<I: Instruction> pulp::NullaryFnOnce for Times<'_, I> {
    type Output = ();

    #[inline(always)]
    fn call(mut self) {
        let mut first = 0;
        while first < self.left.rows {
            // Four rows take 16 sums, 4 vectors of the rows and 4 of the panel; there are 32 registers.
            first += match self.left.rows - first {
                4.. => self.rows::<4, 4>(first),
                _ => self.rows::<1, VECTORS>(first),
            };
        }
    }
}

#[expect(clippy::needless_range_loop, reason = "indices of registers")]
impl<I: Instruction> Times<'_, I> {
    /// The products of `R` rows from row `first` on, with `V` vectors of the panel at a time; returns `R`.
    #[inline(always)]
    fn rows<const R: usize, const V: usize>(&mut self, first: usize) -> usize {
        // Panels and rows start on a cache line and are padded to whole lines.
        let steps: &[[[uint8x16_t; VECTORS]; 4]] = cast_slice(self.panel);
        let rows = self.left.words::<R>(first, 4 * steps.len());
        let rows = rows.map(|words| &cast_slice::<_, int8x16_t>(words)[..steps.len()]);

        for part in 0..VECTORS / V {
            let mut sums = [[int32x4_t::zeroed(); V]; R];
            for r in 0..R {
                sums[r] = [cast([I::start(self.left.starts[first + r][0]); 4]); V];
            }

            for (step, quads) in steps.iter().enumerate() {
                let mut codes = [int8x16_t::zeroed(); R];
                for r in 0..R {
                    codes[r] = rows[r][step];
                }
                self.add::<R, V, 0>(&mut sums, &quads[0].as_chunks().0[part], &codes);
                self.add::<R, V, 1>(&mut sums, &quads[1].as_chunks().0[part], &codes);
                self.add::<R, V, 2>(&mut sums, &quads[2].as_chunks().0[part], &codes);
                self.add::<R, V, 3>(&mut sums, &quads[3].as_chunks().0[part], &codes);
            }

            for r in 0..R {
                for v in 0..V {
                    self.dots[first + r].as_chunks_mut::<4>().0[part * V + v] = cast(sums[r][v]);
                }
            }
        }
        R
    }

    /// Adds the products of four dimensions, which are word `WORD` of each row.
    #[inline(always)]
    fn add<const R: usize, const V: usize, const WORD: usize>(
        &self,
        sums: &mut [[int32x4_t; V]; R],
        panel: &[uint8x16_t; V],
        rows: &[int8x16_t; R],
    ) {
        for v in 0..V {
            let operand = I::operand(panel[v]);
            for r in 0..R {
                sums[r][v] = self.instruction.dot4::<WORD>(sums[r][v], operand, rows[r]);
            }
        }
    }
}
