//! The vector types and loops that the kernels share.
//!
//! | vector type | lanes |
//! |---|---|
//! | [`f32x8`] | eight f32 or i32, with masks as bits and transposing loads |
//! | [`i16x16`] | sixteen i16 |
//! | [`plane`] | 512 bits, for bit-sliced logic |
//!
//! | loops | what they do |
//! |---|---|
//! | [`tile`] | the int8 matrix product, in blocks of 32 × 32 |
//! | [`byte_dots`] | int8 dot products with scattered rows |
//! | [`portable`] | products and distances at the portable level |
//! | [`rounding`] | round f32 to int8 |
//! | [`bit_count`] | population counts and Hamming distances |
//! | [`short_sort`] | rank sort of short lists |
//! | [`stream`] | non-temporal stores |
//! | [`vectors`] | comparisons and reductions that the compiler does not vectorise |
//! | [`sha256`] | hash many messages at once |
//! | [`roofs`] | saturate one unit, for the benchmarks' roofline |
//!
//! Code gets a level's instructions only by being inlined into that level's dispatch. That is why so much here is
//! `#[inline(always)]`, and why vector operations stand in plain loops instead of iterator adaptors.

pub(crate) mod bit_count;
pub(crate) mod byte_dots;
pub(crate) mod f32x8;
pub(crate) mod i16x16;
pub(crate) mod plane;
pub(crate) mod portable;
pub(crate) mod roofs;
pub(crate) mod rounding;
pub(crate) mod sha256;
pub(crate) mod short_sort;
pub(crate) mod stream;
pub(crate) mod tile;
pub(crate) mod vectors;
