//! Rows in the layout of `tile.wgsl`: by tile, word and row, padded to whole tiles, each with two secret checksum
//! weights.
//!
//! # The checksums
//! A kernel sums weight(i) · weight(j) · product(i, j) over all pairs of rows it computes, modulo 2³² and for both weights. As
//! products are linear in either row, the same numbers are those of one pair: the weighted sums of the rows of
//! each side (Freivalds 1977), which takes O(rows · dim) here instead of O(rows² · dim) there. The weights are odd, so
//! that one wrong product changes both sums for certain, whatever they are. Should several be wrong, by amounts whose
//! least power of two is 2^v, and m = 32 − v, then one checksum is right all the same with probability at most
//! m / 2^(m − 1): over the weights of one side, some row of the other meets a sum of errors whose lowest set bit lies t
//! places above v with probability 2^−t at most, and over that row's weight the total vanishes with 2^−(m − 1 − t). Both
//! are right with the square of that: below 2⁻⁵¹ where some error is odd.
//!
//! In a self-join both sides have the same weights, so errors that mirror each other cancel.
//!
//! They cover the products, and what a kernel adds to them; not what is decided from them.

use std::ops::Range;

use rayon::prelude::*;
use tensor_shaders::tile::{DEPTH, FOUR, Row, SIDE};

use super::secret::Secret;
use crate::accelerator::host::Phase;
use crate::coding::row_coder::RowCoder;
use crate::gpu::level::host_level;
use crate::platform::bits::set_bits;
use crate::platform::isa::{Level, compiled_for};

/// Bytes and bits of a word.
pub(in crate::gpu) const WORD_BYTES: usize = 4;
const WORD_BITS: usize = 32;

/// Rows of one side, or a part of them.
pub(in crate::gpu) struct TileRows {
    words: usize,
    rows: usize,
    element: Element,
    pub(in crate::gpu) fours: Vec<[u32; FOUR]>,
    /// One for every row, padding included.
    pub(in crate::gpu) infos: Vec<Row>,
}

/// What words are made of.
#[derive(Debug, Clone, Copy)]
enum Element {
    Byte,
    Bit,
}

/// For both weights Σ weight · row, by position.
#[derive(Debug, Clone, Default)]
pub(in crate::gpu) struct WeightedSums([Vec<u32>; 2]);

impl WeightedSums {
    /// Adds those of other rows.
    pub(in crate::gpu) fn add(mut self, other: &Self) -> Self {
        for (sums, other) in self.0.iter_mut().zip(&other.0) {
            sums.resize(sums.len().max(other.len()), 0);
            for (sum, other) in sums.iter_mut().zip(other) {
                *sum = sum.wrapping_add(*other);
            }
        }
        self
    }

    /// Adds a tile of bytes. Each word of its rows lies side by side, so the loop over the rows is vectorised.
    fn add_bytes(&mut self, words: &[[u32; SIDE]], weights: &[[u32; SIDE]; 2]) {
        let [first, second] = self.0.each_mut().map(|sums| sums.as_chunks_mut::<WORD_BYTES>().0);
        compiled_for(
            host_level(),
            #[inline(always)]
            || {
                for ((words, first), second) in words.iter().zip(first).zip(second) {
                    let mut sums = [*first, *second];
                    for row in 0..SIDE {
                        for (byte, shift) in [24, 16, 8, 0].into_iter().enumerate() {
                            let code = ((words[row] << shift).cast_signed() >> 24).cast_unsigned();
                            sums[0][byte] = sums[0][byte].wrapping_add(code.wrapping_mul(weights[0][row]));
                            sums[1][byte] = sums[1][byte].wrapping_add(code.wrapping_mul(weights[1][row]));
                        }
                    }
                    [*first, *second] = sums;
                }
            },
        );
    }

    fn add_bits(&mut self, words: &[[u32; SIDE]], weights: &[[u32; SIDE]; 2]) {
        for (sums, weights) in self.0.iter_mut().zip(weights) {
            for (sums, words) in sums.as_chunks_mut::<WORD_BITS>().0.iter_mut().zip(words) {
                for (&word, &weight) in words.iter().zip(weights) {
                    set_bits(word).for_each(|bit| sums[bit] = sums[bit].wrapping_add(weight));
                }
            }
        }
    }

    /// The checksums of all pairs of one of the rows and this one, of int8 codes, which has no weights of its own.
    pub(in crate::gpu) fn checksums_with(&self, row: &[i8]) -> [u32; 2] {
        std::array::from_fn(|k| {
            let products = self.0[k].iter().zip(row);
            products
                .fold(0, |sum: u32, (a, &b)| sum.wrapping_add(a.wrapping_mul(i32::from(b).cast_unsigned())))
        })
    }

    /// The checksums of all pairs of a row of either side.
    pub(in crate::gpu) fn checksums(&self, other: &Self) -> [u32; 2] {
        std::array::from_fn(|k| {
            let products = self.0[k].iter().zip(&other.0[k]).map(|(a, b)| a.wrapping_mul(*b));
            products.fold(0, u32::wrapping_add)
        })
    }
}

/// The sums of two pairs of checksums.
pub(in crate::gpu) const fn add(a: [u32; 2], b: [u32; 2]) -> [u32; 2] {
    [a[0].wrapping_add(b[0]), a[1].wrapping_add(b[1])]
}

/// Their products.
pub(in crate::gpu) const fn multiply(a: [u32; 2], b: [u32; 2]) -> [u32; 2] {
    [a[0].wrapping_mul(b[0]), a[1].wrapping_mul(b[1])]
}

impl TileRows {
    /// Rows of `dim` int8 codes. `fill` writes a row, which is zero before, and returns its value.
    pub(in crate::gpu) fn bytes(
        rows: usize,
        dim: usize,
        fill: impl Fn(usize, &mut [i8]) -> i32 + Sync,
    ) -> Self {
        let fill = |(): &mut (), row, words: &mut [u32]| {
            words.fill(0);
            fill(row, &mut bytemuck::cast_slice_mut(words)[..dim])
        };
        Self::pack(rows, Self::words_of_bytes(dim), Element::Byte, || (), fill)
    }

    /// The same for rows that are rounded. `code` writes a row with its padding, and returns its value.
    pub(in crate::gpu) fn coded(
        level: Level,
        rows: usize,
        dim: usize,
        code: impl Fn(&mut RowCoder, usize, &mut [i8]) -> i32 + Sync,
    ) -> Self {
        let fill =
            |coder: &mut RowCoder, row, words: &mut [u32]| code(coder, row, bytemuck::cast_slice_mut(words));
        Self::pack(rows, Self::words_of_bytes(dim), Element::Byte, || RowCoder::new(level, dim), fill)
    }

    /// Rows of `dim` bits. The value of a row is how many are set: `fill` gives their positions, below `dim`.
    pub(in crate::gpu) fn bits<'a>(
        rows: usize,
        dim: usize,
        fill: impl Fn(usize) -> &'a [u32] + Sync,
    ) -> Self {
        let words = Self::words_of_bits(dim);
        let row_words = |(): &mut (), row, words: &mut [u32]| {
            words.fill(0);
            let positions = fill(row);
            for &position in positions {
                words[position as usize / WORD_BITS] |= 1 << (position % 32);
            }
            // At most `dim`, which the callers keep to 2^16.
            (positions.len() as u32).cast_signed()
        };
        Self::pack(rows, words, Element::Bit, || (), row_words)
    }

    /// Lays out rows of `words` words, a tile to a task. `fill` writes one row, with the help of the task's `scratch`.
    fn pack<S>(
        rows: usize,
        words: usize,
        element: Element,
        scratch: impl Fn() -> S + Sync,
        fill: impl Fn(&mut S, usize, &mut [u32]) -> i32 + Sync,
    ) -> Self {
        Phase::Coding.run(|| {
            let padded = rows.next_multiple_of(SIDE);
            let secret = Secret::new();
            let mut fours = vec![[0; FOUR]; padded / FOUR * words];
            let mut infos: Vec<_> =
                (0..padded).map(|row| Row { value: 0, weights: secret.weights(row) }).collect();

            let tiles = fours.par_chunks_mut(SIDE / FOUR * words).zip(infos[..rows].par_chunks_mut(SIDE));
            tiles.enumerate().for_each_init(
                || (scratch(), vec![0; FOUR * words]),
                |(scratch, by_row), (tile, (fours, infos))| {
                    for (four, infos) in infos.chunks_mut(FOUR).enumerate() {
                        // Rows that pad the last group of four are zero.
                        by_row[infos.len() * words..].fill(0);
                        let numbered = (tile * SIDE + four * FOUR..).zip(infos);
                        for ((row, info), out) in numbered.zip(by_row.chunks_exact_mut(words)) {
                            info.value = fill(scratch, row, out);
                        }
                        element.interleave(by_row, fours, four);
                    }
                },
            );
            Self { words, rows, element, fours, infos }
        })
    }

    /// The weighted sums of all rows.
    pub(in crate::gpu) fn sums(&self) -> WeightedSums {
        self.sums_of(0..self.tiles())
    }

    /// The same of the rows of some tiles.
    pub(in crate::gpu) fn sums_of(&self, tiles: Range<usize>) -> WeightedSums {
        let positions = self.words * self.element.per_word();
        let nothing = || WeightedSums(std::array::from_fn(|_| vec![0; positions]));
        let sums = tiles.into_par_iter().fold(nothing, |mut sums, tile| {
            let words = &self.fours.as_flattened().as_chunks().0[tile * self.words..][..self.words];
            let infos = &self.infos[tile * SIDE..][..SIDE];
            let weights = [0, 1].map(|k| std::array::from_fn(|row| infos[row].weights[k]));
            match self.element {
                Element::Byte => sums.add_bytes(words, &weights),
                Element::Bit => sums.add_bits(words, &weights),
            }
            sums
        });
        Phase::Checksums.run(|| sums.reduce(WeightedSums::default, |sums, other| sums.add(&other)))
    }

    /// Words of a row of `dim` bytes.
    pub(in crate::gpu) const fn words_of_bytes(dim: usize) -> usize {
        dim.div_ceil(WORD_BYTES).next_multiple_of(DEPTH)
    }

    /// Words of a row of `dim` bits.
    pub(in crate::gpu) const fn words_of_bits(dim: usize) -> usize {
        dim.div_ceil(WORD_BITS).next_multiple_of(DEPTH)
    }

    /// Words of a row.
    pub(in crate::gpu) fn words(&self) -> usize {
        self.words
    }

    /// Rows without padding.
    pub(in crate::gpu) fn rows(&self) -> usize {
        self.rows
    }

    /// Tiles of all rows.
    pub(in crate::gpu) fn tiles(&self) -> usize {
        self.infos.len() / SIDE
    }
}

impl Element {
    const fn per_word(self) -> usize {
        match self {
            Self::Byte => WORD_BYTES,
            Self::Bit => WORD_BITS,
        }
    }

    /// Writes four consecutive rows to their place in a tile.
    fn interleave(self, rows: &[u32], tile: &mut [[u32; FOUR]], four: usize) {
        let words = rows.len() / FOUR;
        let [a, b, c, d] = [0, 1, 2, 3].map(|row| &rows[row * words..][..words]);
        for (at, out) in (0..words).zip(tile.as_chunks_mut::<{ SIDE / FOUR }>().0) {
            let words = [a[at], b[at], c[at], d[at]];
            // The first byte is the lowest of its word, as kernels see it.
            out[four] = if matches!(self, Self::Byte) { words.map(u32::from_le) } else { words };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_of_four_rows_lie_side_by_side() {
        let rows = TileRows::bytes(5, 5, |row, bytes| {
            bytes.fill(row as i8 + 1);
            7
        });
        assert_eq!((rows.words(), rows.rows(), rows.tiles(), rows.fours.len()), (16, 5, 1, 16 * 16));
        assert_eq!(rows.fours[0], [0x0101_0101, 0x0202_0202, 0x0303_0303, 0x0404_0404]);
        assert_eq!(rows.fours[16], [1, 2, 3, 4], "the fifth byte");
        assert_eq!(rows.fours[1], [0x0505_0505, 0, 0, 0], "the fifth row");
        assert_eq!(rows.infos.iter().map(|info| info.value).sum::<i32>(), 5 * 7);
    }

    #[test]
    fn checksums_are_those_of_all_pairs() {
        let byte = |row: usize, at: usize| (((row * 37 + at * 101 + 5) % 255) as u8).cast_signed();
        let fill = |row: usize, bytes: &mut [i8]| {
            bytes.iter_mut().enumerate().for_each(|(at, out)| *out = byte(row, at));
            0
        };
        let left = TileRows::bytes(70, 9, fill);
        let right = TileRows::bytes(3, 9, fill);
        let mut expected = [0u32; 2];
        for (i, row) in left.infos[..70].iter().enumerate() {
            for (j, other) in right.infos[..3].iter().enumerate() {
                let product = (0..9).map(|at| i32::from(byte(i, at)) * i32::from(byte(j, at))).sum::<i32>();
                for (k, sum) in expected.iter_mut().enumerate() {
                    let weight = row.weights[k].wrapping_mul(other.weights[k]);
                    *sum = sum.wrapping_add(weight.wrapping_mul(product.cast_unsigned()));
                }
            }
        }
        assert_eq!(left.sums().checksums(&right.sums()), expected);
    }

    #[test]
    fn checksums_of_bits_are_those_of_shared_positions() {
        let rows = [vec![0u32, 5, 33], vec![5, 33, 700], vec![]];
        let packed = TileRows::bits(3, 701, |row| &rows[row]);
        assert_eq!(packed.infos[..3].iter().map(|info| info.value).collect::<Vec<_>>(), [3, 3, 0]);
        let shared = [[3u32, 2, 0], [2, 3, 0], [0, 0, 0]];
        let mut expected = [0u32; 2];
        for (i, shared) in shared.iter().enumerate() {
            for (j, &shared) in shared.iter().enumerate() {
                for (k, sum) in expected.iter_mut().enumerate() {
                    let weight = packed.infos[i].weights[k].wrapping_mul(packed.infos[j].weights[k]);
                    *sum = sum.wrapping_add(weight.wrapping_mul(shared));
                }
            }
        }
        assert_eq!(packed.sums().checksums(&packed.sums()), expected);
    }
}
