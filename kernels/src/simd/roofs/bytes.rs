//! Peak throughput of int8 dot products: VNNI in vector registers, AMX in tile registers.

#![expect(unsafe_code, reason = "tile instructions exist only as assembly")]

use std::arch::asm;
use std::hint::black_box;

use super::SUMS;
use crate::platform::cpu_level::CpuLevel;
use crate::platform::isa::Level;
use crate::platform::tokens::Amx;
use crate::simd::{IntegerSimd, with_integers};

/// Operations of one `vpdpbusd`: a multiply-add for each of 64 bytes.
const OPERATIONS_PER_DOT: u64 = 2 * 64;
/// Operations of one `tdpbsud`: 64 multiply-adds for each of 16 × 16 sums.
const OPERATIONS_PER_TILE: u64 = 2 * 16 * 16 * 64;

/// Keeps the dot-product unit busy; `None` below `CascadeLake`.
pub(super) fn dots(level: Level, rounds: u64) -> Option<u64> {
    if level.cpu_level() < CpuLevel::CascadeLake {
        return None;
    }
    with_integers!(level, |simd| multiply_vectors(simd, rounds));
    Some(OPERATIONS_PER_DOT * SUMS as u64 * rounds)
}

/// Keeps the tile unit busy; `None` below `Amx`.
pub(super) fn tiles(level: Level, rounds: u64) -> Option<u64> {
    let Level::Amx(.., amx) = level else { return None };
    Some(OPERATIONS_PER_TILE * multiply_tiles(amx, rounds))
}

#[inline(always)]
fn multiply_vectors(simd: impl IntegerSimd, rounds: u64) {
    let ones = black_box(simd.splat(1));
    let mut sums = black_box([ones; SUMS]);
    for _ in 0..rounds {
        for sum in &mut sums {
            *sum = simd.dot4(*sum, ones, ones);
        }
    }
    for sum in sums {
        black_box(sum);
    }
}

/// `rounds` times four tile products into four different tiles; returns the number of products.
fn multiply_tiles(amx: Amx, rounds: u64) -> u64 {
    let _configured = amx.configure();
    if rounds > 0 {
        // SAFETY: `amx` proves that the instructions exist and are allowed, and the tiles are configured. No
        // memory is touched; the loop counts down from a number above 0.
        unsafe {
            asm!(
                "tilezero tmm0",
                "tilezero tmm1",
                "tilezero tmm2",
                "tilezero tmm3",
                "tilezero tmm4",
                "tilezero tmm5",
                "2:",
                "tdpbsud tmm0, tmm4, tmm5",
                "tdpbsud tmm1, tmm4, tmm5",
                "tdpbsud tmm2, tmm4, tmm5",
                "tdpbsud tmm3, tmm4, tmm5",
                "dec {rounds}",
                "jnz 2b",
                rounds = inout(reg) rounds => _,
                out("tmm0") _, out("tmm1") _, out("tmm2") _, out("tmm3") _, out("tmm4") _, out("tmm5") _,
                options(nostack, nomem),
            );
        }
    }
    4 * rounds
}
