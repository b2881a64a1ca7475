//! Tests each primitive against a plain loop, at every level that this machine has.

mod bytes;
mod floats;
mod integers;
mod lanes;
mod loops;

use std::fmt::Debug;

use bytemuck::{Pod, cast_slice, cast_slice_mut};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use crate::platform::isa::Level;

/// Inputs for each primitive.
const SEEDS: u64 = 200;

/// With the portable level.
fn levels() -> impl Iterator<Item = Option<Level>> {
    Level::all().map(Some).chain([None])
}

/// Random bytes. For every second seed, all are at the limits of `u8` or `i8`.
fn random<T: Pod>(seed: u64) -> T {
    let mut value = [T::zeroed()];
    let bytes = cast_slice_mut(&mut value);
    ChaCha8Rng::seed_from_u64(seed).fill_bytes(bytes);
    if seed % 2 == 1 {
        for byte in bytes {
            *byte = [0x00, 0x7F, 0x80, 0xFF][usize::from(*byte % 4)];
        }
    }
    value[0]
}

/// Finite values of many magnitudes, with ties for every second seed.
fn random_floats<const N: usize>(seed: u64) -> [f32; N] {
    random::<[[i8; 2]; N]>(seed)
        .map(|[digits, power]| libm::ldexpf(f32::from(digits) / 7.0, (power / 12).into()))
}

/// Compares the lanes of type `T` with what a plain loop gives for each.
#[track_caller]
fn assert_lanes<T: Pod + PartialEq + Debug>(vector: impl Pod, expected: impl Fn(usize) -> T) {
    let found: Vec<T> = cast_slice(&[vector]).to_vec();
    assert_eq!(found, Vec::from_iter((0..found.len()).map(expected)));
}
