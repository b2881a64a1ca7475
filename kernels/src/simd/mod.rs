//! The vector types and loops that the kernels share.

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
