//! AMX: the configuration of the tile registers, and the product of a 32 × 32 block.
//!
//! A tile register holds 16 rows of 64 bytes, and one instruction multiplies two of them: 16 384 products of
//! bytes. Four registers hold the 32 × 32 sums, two the rows, two the panel. The compiler has no stable
//! names for these instructions, so they are written as assembly.

#![expect(unsafe_code, reason = "tile instructions exist only as assembly")]

use std::arch::asm;
use std::cell::Cell;
use std::marker::PhantomData;

use crate::platform::tokens::Amx;

/// Bytes of one tile row.
const WIDTH: usize = 64;
/// Rows of one tile.
const HEIGHT: usize = 16;
/// Rows of a block, and of a panel.
const SIDE: usize = 2 * HEIGHT;

impl Amx {
    /// Sets the shapes of this thread's tile registers until the last guard of the thread is dropped.
    pub(crate) fn configure(self) -> Configured {
        let guards = GUARDS.get();
        GUARDS.set(guards + 1);
        if guards > 0 {
            return Configured(PhantomData);
        }

        let config = TileConfig::full_tiles();
        // SAFETY: `self` proves that the instruction exists and is allowed; it reads 64 bytes.
        unsafe { asm!("ldtilecfg [{}]", in(reg) config.0.as_ptr(), options(nostack, readonly)) };
        Configured(PhantomData)
    }

    /// The products of a block with one panel, as [`tile`](crate::simd::tile) lays them out. They are stored row by
    /// row, or `BY_HALVES` of the panel. The thread's tiles must be configured.
    ///
    /// The panel is loaded with a hint to leave the first-level cache to the block: 15 to 20 % faster where both do not
    /// fit it.
    #[inline(always)]
    pub(in crate::simd) fn times<const BY_HALVES: bool>(
        self,
        codes: &[i8],
        starts: &[[i32; 16]; SIDE],
        panel: &[u8],
        dots: &mut [i32],
    ) {
        let steps = codes.len() / (SIDE * WIDTH);
        let stride = steps * WIDTH;
        assert!(codes.len() == SIDE * stride && panel.len() == codes.len() && dots.len() == SIDE * SIDE);
        // SAFETY: the processor has the instructions and the system allows them (`self`). Rows are read at
        // `codes + row · stride + 64 · step` for row < 32 and step < stride / 64: inside 32 · stride bytes.
        // The panel is read at `panel + 2048 · step + 128 · quad + 64 · half` for quad < 16: inside
        // 32 · stride bytes. Starts are 32 rows of 64 bytes, read; the four tiles of sums fill `dots` in either order.
        unsafe {
            asm!(
                "tileloadd tmm0, [{starts} + {width}]",
                "tileloadd tmm1, [{starts} + {width}]",
                "tileloadd tmm2, [{starts} + {width} + 1024]",
                "tileloadd tmm3, [{starts} + {width} + 1024]",
                "test {steps}, {steps}",
                "jz 3f",
                "2:",
                "tileloadd tmm4, [{upper} + {stride}]",
                "tileloaddt1 tmm6, [{panel} + {double}]",
                "tileloaddt1 tmm7, [{panel} + {double} + 64]",
                "tdpbsud tmm0, tmm4, tmm6",
                "tileloadd tmm5, [{lower} + {stride}]",
                "tdpbsud tmm1, tmm4, tmm7",
                "tdpbsud tmm2, tmm5, tmm6",
                "tdpbsud tmm3, tmm5, tmm7",
                "add {upper}, 64",
                "add {lower}, 64",
                "add {panel}, 2048",
                "dec {steps}",
                "jnz 2b",
                "3:",
                "tilestored [{out} + {out_stride}], tmm0",
                "tilestored [{out} + {out_stride} + {right}], tmm1",
                "tilestored [{out} + {out_stride} + {below}], tmm2",
                "tilestored [{out} + {out_stride} + {below} + {right}], tmm3",
                out_stride = in(reg) if BY_HALVES { WIDTH } else { 2 * WIDTH },
                right = const if BY_HALVES { SIDE * WIDTH } else { WIDTH },
                below = const if BY_HALVES { HEIGHT * WIDTH } else { 2 * HEIGHT * WIDTH },
                starts = in(reg) starts.as_ptr(),
                upper = inout(reg) codes.as_ptr() => _,
                lower = inout(reg) codes.as_ptr().add(HEIGHT * stride) => _,
                panel = inout(reg) panel.as_ptr() => _,
                steps = inout(reg) steps => _,
                out = in(reg) dots.as_mut_ptr(),
                stride = in(reg) stride,
                width = in(reg) WIDTH,
                double = in(reg) 2 * WIDTH,
                out("tmm0") _, out("tmm1") _, out("tmm2") _, out("tmm3") _,
                out("tmm4") _, out("tmm5") _, out("tmm6") _, out("tmm7") _,
                options(nostack),
            );
        }
    }
}

/// The operand of `ldtilecfg`.
#[repr(align(64))]
struct TileConfig([u8; 64]);

impl TileConfig {
    const PALETTE_OFFSET: usize = 0;
    /// The bytes of a row of each tile, in 16 bits with the low byte first.
    const WIDTHS_OFFSET: usize = 16;
    /// The rows of each tile, in one byte.
    const HEIGHTS_OFFSET: usize = 48;

    /// All eight registers at their full size.
    fn full_tiles() -> Self {
        let mut bytes = [0; 64];
        bytes[Self::PALETTE_OFFSET] = 1;
        for tile in 0..8 {
            bytes[Self::WIDTHS_OFFSET + 2 * tile] = WIDTH as u8;
            bytes[Self::HEIGHTS_OFFSET + tile] = HEIGHT as u8;
        }
        Self(bytes)
    }
}

/// Holds this thread's tile configuration; not to be sent to another thread.
pub(crate) struct Configured(PhantomData<*const ()>);

thread_local! {
    /// Guards of this thread.
    static GUARDS: Cell<u32> = const { Cell::new(0) };
}

impl Drop for Configured {
    fn drop(&mut self) {
        let guards = GUARDS.get() - 1;
        GUARDS.set(guards);
        if guards > 0 {
            return;
        }
        // SAFETY: the value only exists where AMX does. Released tiles make context switches cheap again.
        unsafe { asm!("tilerelease", options(nostack, nomem)) };
    }
}
