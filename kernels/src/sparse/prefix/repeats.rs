//! Rules out the targets that a probe has already met in an earlier list.
//!
//! Similar rows meet in many lists. Usually they then have the same column just before the list's, so those columns get
//! planes too. These planes must be exact, so each belongs to only one of the columns that hash to it.

use super::lists::Member;
use super::planes::{EXCLUDED, target_bit};
use super::ranks::UNSHARED;
use crate::platform::aligned::AlignedBuf;
use crate::simd::ByteSimd;

const PLANES: usize = 128;

pub(super) struct RepeatPlanes {
    /// The rank that each plane belongs to.
    owners: [u32; PLANES],
    /// A bit is clear for each target that has the column.
    bits: AlignedBuf<u8>,
}

impl RepeatPlanes {
    pub(super) fn new(block_len: usize) -> Self {
        Self { owners: [UNSHARED; _], bits: AlignedBuf::zeroed(PLANES * block_len / 8) }
    }

    #[inline(always)]
    pub(super) fn fill<S: ByteSimd>(&mut self, simd: S, targets: &[Member<'_>]) {
        let bits = &mut self.bits[..PLANES * S::BYTES];
        bits.fill(u8::MAX);
        for target in targets {
            self.owners[target.previous_rank() as usize % PLANES] = target.previous_rank();
        }
        for (at, target) in targets.iter().enumerate() {
            let rank = target.previous_rank();
            let plane = rank as usize % PLANES;
            let (byte, bit) = target_bit(simd, plane, at);
            bits[byte] ^= bit * u8::from((self.owners[plane] == rank) & (rank != UNSHARED));
        }
    }

    /// Saturates the sums of targets with the probe's previous column.
    #[inline(always)]
    pub(super) fn exclude<S: ByteSimd, const N: usize>(
        &self,
        simd: S,
        probe: &Member<'_>,
        sums: &mut [S::Words; N],
    ) {
        let plane = probe.previous_rank() as usize % PLANES;
        let term = simd.splat_byte(EXCLUDED * u8::from(self.owners[plane] == probe.previous_rank()));
        let bits = simd.load(&self.bits, plane);
        for (bit, sum) in sums.iter_mut().enumerate() {
            *sum = simd.add_unless(*sum, term, bits, bit);
        }
    }
}
