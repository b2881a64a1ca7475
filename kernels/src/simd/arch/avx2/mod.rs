//! AVX2, which every level of x86-64 has, and AVX-VNNI.

mod bit_count;
mod bytes;
pub(in crate::simd) mod f32x8;
pub(in crate::simd) mod half;
mod i16x16;
mod integers;
mod lanes;

use pulp::x86::V3;

use crate::platform::tokens::AvxVnni;

/// Proof of AVX2, and with `VNNI` of AVX-VNNI.
#[derive(Clone, Copy)]
pub(crate) struct Avx2<const VNNI: bool>(V3);

impl Avx2<false> {
    pub(crate) const fn new(base: V3) -> Self {
        Self(base)
    }
}

impl Avx2<true> {
    pub(crate) const fn with_vnni(base: V3, _: AvxVnni) -> Self {
        Self(base)
    }
}
