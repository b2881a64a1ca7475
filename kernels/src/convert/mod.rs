//! Conversions between f32 and narrower types.

pub(crate) mod delta;
pub(crate) mod half;
pub(crate) mod int8;
pub(crate) mod reference;
