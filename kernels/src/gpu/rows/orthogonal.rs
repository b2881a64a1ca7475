//! The test by which the conflict filter leaves out a pair, as the host computes it.

use tensor_shaders::conflict_matrix::Row;

/// [`Row::root`] of a row with this squared norm.
pub(in crate::gpu) const fn root(squared: u64) -> u32 {
    if squared == 0 { u32::MAX } else { (squared << 12).isqrt() as u32 }
}

/// The kernel's test of a pair. Whatever the sums are, as long as |dot| < 2⁵¹, nothing overflows.
#[inline(always)]
pub(in crate::gpu) fn is_orthogonal(
    dot: i64,
    shared: u32,
    left: &Row,
    right: &Row,
    structural_factor: u32,
) -> bool {
    let is_wide = dot.unsigned_abs() << 13 < u64::from(left.reach) * u64::from(right.root);
    let shares_few =
        u64::from(shared) * u64::from(structural_factor) < u64::from(left.positions + right.positions);
    is_wide & shares_few
}
