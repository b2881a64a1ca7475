//! The bitmap filter, which spares most reads of short sets. Their prefixes are too short to rule out much.

use bytemuck::{Pod, Zeroable};

/// Each column of a set flips one of 128 bits. All zeros stand for a set without a signature.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Pod, Zeroable)]
#[repr(C)]
pub(super) struct Signature([u32; 4]);

impl Signature {
    /// Larger sets can differ in so many columns that a signature would tell little.
    pub(super) const MAX_SIZE: u32 = 256;

    pub(super) fn new(columns: &[u32]) -> Self {
        let mut words = [0; 4];
        for &column in columns {
            words[column as usize / 32 % 4] ^= 1 << (column % 32);
        }
        Self(words)
    }

    /// A lower bound on the number of columns that only one of the two sets has.
    #[inline]
    pub(super) fn least_difference(self, other: Self) -> u32 {
        if self == Self::default() || other == Self::default() {
            return 0;
        }
        (bytemuck::cast::<_, u128>(self) ^ bytemuck::cast::<_, u128>(other)).count_ones()
    }
}
