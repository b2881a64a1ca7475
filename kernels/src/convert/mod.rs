//! Conversions between f32 and narrower types.
//!
//! | module | converts | why it is exact |
//! |---|---|---|
//! | [`half`] | f32 to f16 or bf16, and back | integer code and the processor both round half to even |
//! | [`int8`] | f32 to int8 with a scale per row, and back | a block with a near tie in f32 is computed again in f64 |
//! | [`delta`] | sparse f32 to i16 with an exponent per row | the scale is a power of two |
//!
//! Each conversion cuts its input into tasks of a fixed size, and converts them in parallel with the vectors of the CPU
//! level. Dense outputs that are too large for a cache are written with [non-temporal stores](crate::simd::stream).
//!
//! [`mod@reference`] converts one value at a time, and every level returns its bits.

pub(crate) mod delta;
pub(crate) mod half;
pub(crate) mod int8;
pub(crate) mod reference;
