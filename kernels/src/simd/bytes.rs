//! Saturating sums in unsigned bytes, to which the bits of another vector say where to add.

use super::IntegerSimd;

/// Treats the words of [`IntegerSimd`] as unsigned bytes. All levels give the same bits.
pub(crate) trait ByteSimd: IntegerSimd {
    const BYTES: usize = size_of::<Self::Words>();

    /// Adds `term`, with saturation, to the bytes of `sums` whose byte in `flags` lacks the bit `0x80 >> bit`. All bytes
    /// of `term` must be equal.
    fn add_unless(self, sums: Self::Words, term: Self::Words, flags: Self::Words, bit: usize) -> Self::Words;
    fn min_bytes(self, a: Self::Words, b: Self::Words) -> Self::Words;
    fn max_bytes(self, a: Self::Words, b: Self::Words) -> Self::Words;
    /// A bit for each byte of `a` that is at most that of `b`.
    fn bytes_at_most(self, a: Self::Words, b: Self::Words) -> u64;

    #[inline(always)]
    fn splat_byte(self, byte: u8) -> Self::Words {
        self.splat(i32::from_ne_bytes([byte; 4]))
    }
}
