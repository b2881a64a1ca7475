//! Rank sort for short lists: a key's position is the number of smaller keys. This avoids unpredictable branches.

use super::vectors::count_lower;
use super::with_narrow_integers;
use crate::platform::isa::Level;
use crate::types::Neighbor;

/// The longest list worth counting, since the work grows with its square. Its positions fit a byte.
pub(crate) const SHORT: usize = 256;

/// Keys that [`count_lower`] ranks at once.
const LANES: usize = 16;

/// Scratch space that is reused from list to list.
#[derive(Default)]
pub(crate) struct ShortSort {
    keys: Vec<i32>,
    unsorted: Vec<Neighbor>,
}

impl ShortSort {
    /// `key` also gets the position in the list. No two keys may be equal.
    pub(crate) fn sort(
        &mut self,
        level: Option<Level>,
        list: &mut [Neighbor],
        key: impl Fn(usize, &Neighbor) -> i32,
    ) {
        if list.len() < 2 {
            return;
        }

        self.keys.clear();
        self.keys.extend(list.iter().enumerate().map(|(at, near)| key(at, near)));
        // Padding, so that the last keys fill a chunk too.
        self.keys.extend([0; LANES - 1]);
        self.unsorted.clear();
        self.unsorted.extend_from_slice(list);

        with_narrow_integers!(level, |simd| {
            for (keys, part) in self.keys.as_chunks().0.iter().zip(self.unsorted.chunks(LANES)) {
                let ranks = count_lower(simd, &self.keys[..list.len()], keys);
                for (near, rank) in part.iter().zip(ranks) {
                    list[rank as usize] = *near;
                }
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_level_sorts_every_length() {
        let key = |near: &Neighbor| near.row.wrapping_mul(0x9E37_79B9).cast_signed();
        let mut sorter = ShortSort::default();
        for level in Level::all().map(Some).chain([None]) {
            for len in 0..=SHORT as u32 {
                let mut list: Vec<_> = (0..len).map(|row| Neighbor { row, score: row.into() }).collect();
                let mut expected = list.clone();
                expected.sort_by_key(key);
                sorter.sort(level, &mut list, |_, near| key(near));
                assert_eq!(list, expected);
            }
        }
    }
}
