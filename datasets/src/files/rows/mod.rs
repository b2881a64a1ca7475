//! Builds dense rows, sparse rows and bits from the numbers that any format holds.

pub(super) mod bits;
pub(super) mod dense;
pub(super) mod elements;
pub(super) mod given;
pub(super) mod matrix;
pub(super) mod narrow;
pub(super) mod npy_header;
pub(super) mod precision;
pub(super) mod rounding;
pub(super) mod scaling;
pub(super) mod sparse;
pub(super) mod wide;
