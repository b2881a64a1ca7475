//! The vector types and loops that the kernels share. All their intrinsics are in [`arch`].
//!
//! A kernel is generic over one of these traits, and a macro runs it at the caller's level. So it names no level, and
//! gets all of them:
//!
//! ```text
//! #[inline(always)]
//! fn scan<S: IntegerSimd>(simd: S, rows: &[Row]) { … }
//!
//! with_integers!(level, |simd| scan(simd, rows));
//! ```
//!
//! | vectors | lanes | run by |
//! |---|---|---|
//! | [`integers`] | 4, 8 or 16 words, with dot products of bytes and of i16 | [`with_integers!`], [`with_narrow_integers!`] |
//! | [`lanes`] | the same words: compared, permuted, or as f32 | the same |
//! | [`bytes`] | the same vectors as unsigned bytes, with masked sums | the same |
//! | [`floats`] | sixteen f32 | [`with_floats!`] |
//! | [`f32x8`] | eight f32, with transposing loads | [`f32x8::Cpu::run`] |
//! | [`i16x16`] | sixteen i16 | [`i16x16::WithI16x16`] |
//! | [`plane`] | 512 bits, for bit-sliced logic | [`plane::WithLogic`] |
//! | [`bit_count`] | population counts and Hamming distances | [`with_bit_counter!`] |
//!
//! | loops | what they do |
//! |---|---|
//! | [`tile`] | the int8 matrix product, in blocks of 32 × 32 |
//! | [`byte_dots`] | int8 dot products with scattered rows |
//! | [`portable`] | products and distances at the portable level |
//! | [`rounding`] | round f32 to int8 |
//! | [`half`] | convert f16 |
//! | [`short_sort`] | rank sort of short lists |
//! | [`stream`] | non-temporal stores |
//! | [`vectors`] | comparisons and reductions that the compiler does not vectorise |
//! | [`sha256`] | hash many messages at once |
//! | [`roofs`] | saturate one unit, for the benchmarks' roofline |
//!
//! Code gets a level's instructions only by being inlined into that level's dispatch. That is why so much here is
//! `#[inline(always)]`, and why vector operations stand in plain loops instead of iterator adaptors.

pub(crate) mod arch;
pub(crate) mod bit_count;
pub(crate) mod byte_dots;
pub(crate) mod bytes;
pub(crate) mod f32x8;
pub(crate) mod floats;
pub(crate) mod half;
pub(crate) mod i16x16;
pub(crate) mod integers;
pub(crate) mod lanes;
pub(crate) mod plane;
pub(crate) mod portable;
pub(crate) mod roofs;
pub(crate) mod rounding;
pub(crate) mod sha256;
pub(crate) mod short_sort;
pub(crate) mod stream;
#[cfg(test)]
mod tests;
pub(crate) mod tile;
pub(crate) mod vectors;

pub(crate) use arch::{with_bit_counter, with_floats, with_integers, with_narrow_integers};
pub(crate) use bytes::ByteSimd;
pub(crate) use floats::{F32x16, FloatSimd, Mask16};
pub(crate) use integers::IntegerSimd;
pub(crate) use lanes::LaneSimd;
