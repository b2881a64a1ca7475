//! AVX-512, with and without VNNI and VPOPCNTDQ.

mod bit_count;
mod bytes;
mod floats;
pub(in crate::simd) mod half;
mod integers;
mod lanes;

use pulp::x86::V4;

pub(crate) use self::bit_count::Popcount;
pub(crate) use self::floats::FloatVectors;
use crate::platform::tokens::Vnni;

/// Proof of AVX-512, and with `VNNI` of that too.
#[derive(Clone, Copy)]
pub(crate) struct Avx512<const VNNI: bool>(V4);

impl Avx512<false> {
    pub(crate) const fn new(base: V4) -> Self {
        Self(base)
    }
}

impl Avx512<true> {
    pub(crate) const fn with_vnni(base: V4, _: Vnni) -> Self {
        Self(base)
    }
}
