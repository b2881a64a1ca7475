//! A fast hash of rows, for which zeros of both signs are alike.

use std::hash::{BuildHasher, RandomState};
use std::sync::LazyLock;

use bytemuck::{Pod, cast, cast_slice};

use crate::platform::prefetch::prefetch;
use crate::types::SearchRows;

/// Prefetch distance, in bytes.
const AHEAD: usize = 2 << 10;

/// Random, so that no table can be made to collide. No result may depend on the value of a hash.
static KEYS: LazyLock<[u64; 3]> = LazyLock::new(|| [0, 1, 2].map(|key| RandomState::new().hash_one(key)));

/// The state of a hash. It takes 16 bytes with one folded multiplication, as wyhash does. That carries a sign bit into
/// all others, which rows of ±1 need.
#[derive(Debug, Clone, Copy)]
#[must_use]
pub struct RowHash {
    /// They take turns, so that a multiplication need not wait for the one before it.
    lanes: [u64; 2],
    key: u64,
}

impl Default for RowHash {
    #[inline]
    fn default() -> Self {
        let [key, lanes @ ..] = *KEYS;
        Self { lanes, key }
    }
}

impl RowHash {
    /// The same for rows that [are identical](SearchRows::are_identical).
    #[inline]
    pub(crate) fn of_row(rows: SearchRows<'_>, row: usize) -> Self {
        let hash = Self::of_components(rows, rows.stored(row));
        if let SearchRows::Bytes(rows) = rows
            && let Some(scale) = rows.scale(row)
        {
            return hash.floats(&[scale.scale, scale.offset]);
        }
        hash
    }

    /// The hash of some [stored](SearchRows::stored) components of one of these rows.
    #[inline]
    pub(crate) fn of_components(rows: SearchRows<'_>, stored: &[u8]) -> Self {
        let hash = Self::default();
        match rows {
            SearchRows::F32(_) => hash.floats(cast_slice(stored)),
            SearchRows::Half(_) => hash.halves(cast_slice(stored)),
            SearchRows::Bytes(_) => hash.bytes(stored),
        }
    }

    /// Adds f32 values.
    #[inline]
    pub fn floats(self, values: &[f32]) -> Self {
        // −0 + 0 is +0.
        self.add::<_, 4>(values, |value| value + 0.0)
    }

    /// Adds column numbers.
    #[inline]
    pub fn columns(self, columns: &[u32]) -> Self {
        self.add::<_, 4>(columns, |column| column)
    }

    /// Adds bytes.
    #[inline]
    pub fn bytes(self, bytes: &[u8]) -> Self {
        self.add::<_, 16>(bytes, |byte| byte)
    }

    #[inline]
    fn halves(self, bits: &[u16]) -> Self {
        self.add::<_, 8>(bits, |bits| if bits << 1 == 0 { 0 } else { bits })
    }

    #[inline]
    pub(crate) fn finish(self) -> u32 {
        let both = folded_product(self.lanes[0], self.lanes[1]);
        folded_product(both, self.key) as u32
    }

    /// `N` values are 16 bytes.
    #[inline(always)]
    fn add<T: Pod, const N: usize>(mut self, values: &[T], canonical: impl Fn(T) -> T) -> Self
    where
        [T; N]: Pod,
    {
        let (chunks, rest) = values.as_chunks::<N>();
        let (lines, chunks) = chunks.as_chunks::<4>();
        for line in lines {
            // A single line may be all that the caller wants of a row.
            if lines.len() > 1 {
                prefetch(line, AHEAD);
            }
            for chunk in line {
                self.mix(cast(chunk.map(&canonical)));
            }
        }
        for chunk in chunks {
            self.mix(cast(chunk.map(&canonical)));
        }

        if !rest.is_empty() {
            let padded: [T; N] = std::array::from_fn(|at| rest.get(at).copied().unwrap_or_else(T::zeroed));
            self.mix(cast(padded.map(&canonical)));
        }
        self
    }

    #[inline(always)]
    fn mix(&mut self, words: [u64; 2]) {
        let [older, newer] = self.lanes;
        self.lanes = [newer, folded_product(words[0] ^ older, words[1] ^ self.key)];
    }
}

#[inline(always)]
fn folded_product(a: u64, b: u64) -> u64 {
    let product = u128::from(a) * u128::from(b);
    product as u64 ^ (product >> 64) as u64
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn rows_of_two_values_hardly_collide() {
        const DIM: usize = 15;
        for values in [[-1.0, 1.0], [0.0, 1.0]] {
            let row = |bits: usize| -> [f32; DIM] { std::array::from_fn(|at| values[bits >> at & 1]) };
            let hashes: HashSet<u32> =
                (0..1 << DIM).map(|bits| RowHash::default().floats(&row(bits)).finish()).collect();

            // A random function has one collision in eight such tables.
            assert!(hashes.len() > (1 << DIM) - 16, "{} hashes of {values:?}", hashes.len());
        }
    }

    #[test]
    fn zeros_of_both_signs_are_alike() {
        let hash = RowHash::default();
        assert_eq!(hash.floats(&[0.0; 5]).finish(), hash.floats(&[-0.0; 5]).finish());
        assert_eq!(hash.halves(&[0; 9]).finish(), hash.halves(&[0x8000; 9]).finish());
    }
}
