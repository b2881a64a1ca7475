//! Bit paths from the root of the state tree.

use crate::primitives::hash::Hash;

/// Bits of a key's hash, and so the depth below which nothing is.
pub(super) const MAX_DEPTH: usize = 256;

/// The way from the root to a place: the first `depth` bits of every key hash below it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Path {
    bits: Hash,
    depth: usize,
}

impl Path {
    pub const ROOT: Self = Self { bits: [0; 32], depth: 0 };

    /// The way to the place above a key that is `depth` levels below the root, [`MAX_DEPTH`] at most.
    pub fn above(key_hash: &Hash, depth: usize) -> Self {
        let (whole, rest) = (depth / 8, depth % 8);
        let mut bits = [0; 32];
        bits[..whole].copy_from_slice(&key_hash[..whole]);
        if rest > 0 {
            bits[whole] = key_hash[whole] & !(0xff >> rest);
        }
        Self { bits, depth }
    }

    /// The way to the left or right below the branch here.
    pub const fn child(mut self, right: bool) -> Self {
        self.bits[self.depth / 8] |= (right as u8) << (7 - self.depth % 8);
        self.depth += 1;
        self
    }

    /// Levels below the root.
    pub const fn depth(&self) -> usize {
        self.depth
    }

    /// The least key hash below it.
    pub const fn bits(&self) -> Hash {
        self.bits
    }

    /// The first eight bits.
    pub const fn sector(&self) -> u8 {
        self.bits[0]
    }

    /// Whether a branch can be here: two different hashes differ in one of 256 bits.
    pub const fn can_branch(&self) -> bool {
        self.depth < MAX_DEPTH
    }

    /// Key of the branch here: depth, then the bits in as few bytes as hold them.
    pub fn to_key(self) -> Vec<u8> {
        let depth = self.depth as u8; // below MAX_DEPTH where a branch can be
        [&[depth], &self.bits[..self.depth.div_ceil(8)]].concat()
    }
}

/// Bit `position` of a hash, counted from the most significant bit. It says whether the key's path goes right at that
/// depth.
pub(super) fn bit(hash: &Hash, position: usize) -> bool {
    hash[position / 8] & (0x80 >> (position % 8)) != 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_the_first_bits_of_the_hashes_below() {
        let hash: Hash = std::array::from_fn(|byte| (byte as u8).wrapping_mul(37) ^ 0xa5);
        assert_eq!(Path::above(&hash, 0).to_key(), [0]);
        assert_eq!(Path::above(&hash, 3).to_key(), [3, 0b1010_0000]);
        for depth in 0..=MAX_DEPTH {
            let path = Path::above(&hash, depth);
            for position in 0..MAX_DEPTH {
                assert_eq!(bit(&path.bits, position), position < depth && bit(&hash, position));
            }
            assert_eq!(path.can_branch(), depth < MAX_DEPTH);
            assert_eq!((0..depth).fold(Path::ROOT, |path, depth| path.child(bit(&hash, depth))), path);
        }
        let mut key = vec![255];
        key.extend(hash);
        key[32] &= 0xfe;
        assert_eq!(Path::above(&hash, 255).to_key(), key);
    }
}
