//! Checksum weights and samples of rows that a device cannot predict.

use std::hash::{BuildHasher, RandomState};

/// A seed from the standard library's source of unpredictable numbers. Nothing derived from it reaches a result.
pub(in crate::gpu) struct Secret(u64);

impl Secret {
    pub(in crate::gpu) fn new() -> Self {
        Self(RandomState::new().hash_one(0u8))
    }

    /// Two odd numbers for a row: the halves of a SplitMix64 output.
    pub(in crate::gpu) fn weights(&self, row: usize) -> [u32; 2] {
        let mut z = self.0.wrapping_add((row as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15));
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^= z >> 31;
        [(z >> 32) as u32 | 1, z as u32 | 1]
    }

    /// Rows below `rows` for the CPU to recompute: 16 random ones, or all if there are no more.
    pub(in crate::gpu) fn sample(rows: usize) -> Vec<usize> {
        const SAMPLE: usize = 16;
        let secret = Self::new();
        if rows <= SAMPLE {
            return (0..rows).collect();
        }
        // A weight's lowest bit is always set.
        (0..SAMPLE).map(|draw| (secret.weights(draw)[0] >> 1) as usize % rows).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn weights_are_odd_and_differ() {
        let secret = Secret::new();
        let weights: std::collections::BTreeSet<_> = (0..1000).map(|row| secret.weights(row)).collect();
        assert_eq!(weights.len(), 1000);
        assert!(weights.iter().flatten().all(|weight| weight % 2 == 1));
    }
}
