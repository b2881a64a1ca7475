//! The int8 matrix product of rows with a packed corpus: the engine under exact search, dense conflict classes and
//! nearest centroids.
//!
//! The corpus lies in [`BytePanels`]: 32 rows side by side, dimension outermost, so that a lane is a row and
//! no sum ever crosses lanes. The other side, [`ByteRows`], passes over each panel in blocks of 32 rows. The
//! products are integers, the same on every level; what the caller makes of a finished block (a top-k, a
//! class, a nearest row) is its [`Sink`], which runs while the block is still in the first-level cache.
//!
//! [`pack`] lays out both sides, [`products`] loops over blocks and panels, and [`Block::times`] picks the inner loop:
//!
//! | level | inner loop |
//! |---|---|
//! | AMX | its tile registers, or [`direct`] for a few rows |
//! | VNNI, Arm | [`direct`] |
//! | AVX2, AVX-512 | [`split`], or [`widen`] for a block that does not suit it |

mod direct;
mod pack;
mod split;
mod widen;

use std::ops::Range;
use std::sync::OnceLock;

use bytemuck::Pod;
use pulp::{Simd, WithSimd};

use super::{IntegerSimd, with_integers};
use crate::platform::isa::Level;
use crate::platform::prefetch::prefetch;
pub(crate) use pack::{BytePanels, ByteRows, pack_both_sides};

/// Rows of a panel, and rows of a block of the other side.
pub(crate) const SIDE: usize = 32;
/// The dimension at which an int8 dot product could overflow 32 bits: 2¹⁷ · 128² = 2³¹.
pub(crate) const DIM_LIMIT: usize = 1 << 17;
/// Rows whose codes have at most this magnitude are multiplied fastest without VNNI: no pair of them can saturate.
pub(crate) const SEVEN_BITS: u8 = 64;

/// Up to this many rows a 32 × 32 tile product costs more than one by rows: half-empty tiles take as long as
/// full ones (one row against 100,000 × 768: 5.8 ms by tiles, 4.2 ms by rows).
#[cfg(target_arch = "x86_64")]
const MAX_ROWS_WITHOUT_AMX: usize = 4;
/// Bytes ahead at which panels are prefetched: a few rows would leave the processor waiting for memory.
const AHEAD: usize = 4096;

/// The dot products of a block of rows with a panel: `dots[i][j]` belongs to the `i`-th row of the block
/// and the `j`-th row of the panel. Rows and lanes behind the last ones are unspecified.
pub(crate) type Dots = [[i32; SIDE]; SIDE];

/// The consumer of each finished block.
pub(crate) trait Sink {
    /// Takes the products of block `block` of the rows with panel `panel`; must be `#[inline(always)]`, so
    /// that it is compiled for the level.
    fn take<S: Simd>(&mut self, simd: S, block: usize, panel: usize, dots: &Dots);
}

/// Hands the products of every block of `blocks` with every panel of `panels` to `sink`, all panels
/// for one block after the other. Both sides must have the same dimension.
///
/// A caller with many blocks chooses `panels` so that they stay in the second-level cache meanwhile.
pub(crate) fn products(
    level: Level,
    rows: &ByteRows,
    blocks: Range<usize>,
    corpus: &BytePanels,
    panels: impl Iterator<Item = usize> + Clone,
    sink: &mut impl Sink,
) {
    assert_eq!(rows.dim(), corpus.dim(), "both sides of a product have one dimension");
    let _tiles = prepare(level);
    level.dispatch(Products { level, rows, blocks, corpus, panels, sink });
}

/// Must be held by a thread while it multiplies blocks: the tile registers' configuration, where there are such.
#[derive(Default)]
pub(crate) struct Prepared {
    #[cfg(target_arch = "x86_64")]
    _tiles: Option<super::arch::Configured>,
}

/// Prepares this thread for multiplying blocks.
pub(crate) fn prepare(level: Level) -> Prepared {
    match level {
        #[cfg(target_arch = "x86_64")]
        Level::Amx(.., amx) => Prepared { _tiles: Some(amx.configure()) },
        _ => Prepared::default(),
    }
}

struct Products<'a, P, T> {
    level: Level,
    rows: &'a ByteRows,
    blocks: Range<usize>,
    corpus: &'a BytePanels,
    panels: P,
    sink: &'a mut T,
}

impl<P: Iterator<Item = usize> + Clone, T: Sink> WithSimd for Products<'_, P, T> {
    type Output = ();

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) {
        let mut dots = Aligned::default();
        for block in self.blocks.clone() {
            let left = self.rows.block(block);
            // Many blocks find the panels in the second-level cache; a single one has to fetch them. The loops for a
            // single row, and those without VNNI, do so themselves.
            let prefetches = self.blocks.len() == 1 && left.rows > 1 && !self.level.sums_in_16_bits();
            let mut following = self.panels.clone().skip(1);
            for panel in self.panels.clone() {
                if prefetches && let Some(next) = following.next() {
                    for line in self.corpus.panel(next).as_chunks::<64>().0 {
                        prefetch(line, 0);
                    }
                }
                left.times(self.level, self.corpus.panel(panel), &mut dots.0);
                self.sink.take(simd, block, panel, &dots.0);
            }
        }
    }
}

/// Products that start on a cache line.
#[derive(Clone, Default)]
#[repr(align(64))]
pub(crate) struct Aligned(pub(crate) Dots);

/// A block of at most 32 rows, padded with rows of zeros to 32.
#[derive(Clone, Copy)]
pub(crate) struct Block<'a> {
    /// 32 rows of `stride` bytes; what lies behind the dimension is zero.
    pub(crate) codes: &'a [i8],
    /// A multiple of 64.
    pub(crate) stride: usize,
    /// For each row −128 · Σ codes, sixteen times: the value from which its sums start, because panels hold
    /// `code + 128`.
    pub(crate) starts: &'a [[i32; 16]; SIDE],
    /// Rows without the padding.
    pub(crate) rows: usize,
    dim: usize,
    /// Made by the first product at a level without VNNI.
    split: &'a OnceLock<Option<split::Split>>,
}

impl Block<'_> {
    /// The products with one panel, on a thread that holds [`prepare`]'s guard. Only the first `rows` rows of `dots`
    /// are sure to be written.
    #[inline(always)]
    pub(crate) fn times(self, level: Level, panel: &[u8], dots: &mut Dots) {
        match level {
            #[cfg(target_arch = "x86_64")]
            Level::Amx(.., amx) if self.rows > MAX_ROWS_WITHOUT_AMX => {
                amx.times::<false>(self.codes, self.starts, panel, dots.as_flattened_mut());
            }
            _ => self.times_in_vectors(level, panel, dots),
        }
    }

    /// The same as `[half of the panel][row][lane]`. Tile registers are stored in either order for free.
    #[inline(always)]
    pub(crate) fn times_by_halves(
        self,
        level: Level,
        panel: &[u8],
        halves: &mut [[[i32; SIDE / 2]; SIDE]; 2],
    ) {
        #[cfg(target_arch = "x86_64")]
        if let Level::Amx(.., amx) = level {
            return amx.times::<true>(self.codes, self.starts, panel, bytemuck::cast_slice_mut(halves));
        }

        let mut dots = Aligned::default();
        self.times_in_vectors(level, panel, &mut dots.0);
        for (row, dots) in dots.0.iter().enumerate() {
            [halves[0][row], halves[1][row]] = bytemuck::cast(*dots);
        }
    }

    /// Not inlined, so that the loops are compiled once for each level and not for each sink.
    #[inline(never)]
    fn times_in_vectors(self, level: Level, panel: &[u8], dots: &mut Dots) {
        with_integers!(level, |simd| self.times_with(simd, panel, dots));
    }

    #[inline(always)]
    fn times_with<S: IntegerSimd>(self, simd: S, panel: &[u8], dots: &mut Dots) {
        if S::SUMS_IN_16_BITS {
            split::times(simd, self, panel, dots);
        } else {
            direct::times(simd, self, panel, dots);
        }
    }

    /// The codes of `R` rows from row `first` on, each as `len` words or groups of words.
    #[inline(always)]
    fn words<T: Pod, const R: usize>(&self, first: usize, len: usize) -> [&[T]; R] {
        let mut rows: [&[T]; R] = [&[]; R];
        for (r, row) in rows.iter_mut().enumerate() {
            let codes = &self.codes[(first + r) * self.stride..][..self.stride];
            *row = &bytemuck::cast_slice(codes)[..len];
        }
        rows
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Collects every product that counts.
    struct Collect {
        rows: usize,
        corpus: usize,
        all: Vec<i32>,
    }

    impl Sink for Collect {
        #[inline(always)]
        fn take<S: Simd>(&mut self, _: S, block: usize, panel: usize, dots: &Dots) {
            for (row, dots) in (block * SIDE..self.rows).zip(dots) {
                for (other, &dot) in (panel * SIDE..self.corpus).zip(dots) {
                    self.all[row * self.corpus + other] = dot;
                }
            }
        }
    }

    fn naive(rows: &[i8], corpus: &[i8], dim: usize) -> Vec<i32> {
        let dot = |a: &[i8], b: &[i8]| a.iter().zip(b).map(|(&a, &b)| i32::from(a) * i32::from(b)).sum();
        rows.chunks(dim).flat_map(|a| corpus.chunks(dim).map(move |b| dot(a, b))).collect()
    }

    fn panels(codes: &[i8], dim: usize) -> BytePanels {
        let fill = |row: usize, out: &mut [i8]| out.copy_from_slice(&codes[row * dim..][..dim]);
        BytePanels::pack_with(codes.len() / dim, dim, fill)
    }

    fn check(rows: &[i8], corpus: &[i8], dim: usize) {
        let n = rows.len() / dim;
        let m = corpus.len() / dim;
        let expected = naive(rows, corpus, dim);
        for level in Level::all() {
            let isa = level.cpu_level();
            let (left, right) = (ByteRows::pack(rows, dim), panels(corpus, dim));
            let mut sink = Collect { rows: n, corpus: m, all: vec![0; n * m] };
            products(level, &left, 0..left.blocks(), &right, 0..right.panels(), &mut sink);
            assert_eq!(sink.all, expected, "{isa}, {n} × {m} × {dim}");
        }
    }

    #[test]
    fn extremes_do_not_saturate() {
        for dim in [1, 3, 4, 63, 64, 65, 768, 4_096] {
            for (a, b) in [(127, 127), (-128, -128), (-128, 127), (127, -128)] {
                check(&vec![a; 33 * dim], &vec![b; 33 * dim], dim);
            }
        }
        let dim = DIM_LIMIT - 1;
        check(&vec![-128; dim], &vec![-128; dim], dim);
    }

    #[test]
    fn every_pair_of_codes_is_exact_among_small_ones() {
        // One pair in eight words, so that the block is split and not widened.
        let mut rows = vec![1; 256 * 32];
        for a in i8::MIN..=i8::MAX {
            for (words, b) in rows.as_chunks_mut::<32>().0.iter_mut().zip(i8::MIN..=i8::MAX) {
                words[2..4].copy_from_slice(&[a, b]);
            }
            check(&rows, &[[127; 128], [-128; 128]].concat(), 128);
        }
    }

    #[test]
    #[ignore = "slow tier"]
    fn two_words_near_the_limit_of_their_sum_are_exact() {
        // Four codes of one sum in 16 bits, among so many small ones that the block is split by twos.
        let codes = [-128, -127, -65, -64, -33, -32, -1, 0, 1, 32, 33, 64, 65, 127];
        let corpus = [[127; 256], [-128; 256], std::array::from_fn(|i| if i % 4 == 0 { 127 } else { -128 })];
        for (a, b, c) in codes.iter().flat_map(|&a| codes.iter().flat_map(move |&b| codes.map(|c| (a, b, c))))
        {
            let rows = codes.map(|d| [&[a, b, 1, 1, c, d][..], &[1; 250]].concat());
            check(&rows.concat(), &corpus.concat(), 256);
        }
    }

    #[test]
    fn a_row_may_be_set_again_after_a_product() {
        for level in Level::all() {
            let mut left = ByteRows::pack(&[1; 8], 4);
            let right = panels(&[1; 4], 4);
            let mut sink = Collect { rows: 2, corpus: 1, all: vec![0; 2] };
            products(level, &left, 0..1, &right, 0..1, &mut sink);
            left.set(1, &[2; 4]);
            products(level, &left, 0..1, &right, 0..1, &mut sink);
            assert_eq!(sink.all, [4, 8], "{}", level.cpu_level());
        }
    }

    #[test]
    fn a_thread_may_prepare_twice() {
        for level in Level::all() {
            let _outer = prepare(level);
            check(&[1, 2, 3], &[4, 5, 6], 3); // prepares and releases
            let left = ByteRows::pack(&[3; 320], 10);
            let right = panels(&[2; 320], 10);
            let mut dots = Aligned::default();
            level.dispatch(Times(level, left.block(0), right.panel(0), &mut dots.0));
        }
    }

    struct Times<'a>(Level, Block<'a>, &'a [u8], &'a mut Dots);

    impl WithSimd for Times<'_> {
        type Output = ();

        #[inline(always)]
        fn with_simd<S: Simd>(self, _: S) {
            self.1.times(self.0, self.2, self.3);
            assert_eq!(*self.3, [[60; SIDE]; SIDE], "{}", self.0.cpu_level());
        }
    }

    #[test]
    fn no_rows_give_no_products() {
        check(&[], &[1, 2, 3], 3);
        check(&[1, 2, 3], &[], 3);
    }

    proptest! {
        #[test]
        #[ignore = "slow tier"]
        fn equals_the_plain_sums_at_every_level(
            (dim, rows, corpus) in (1usize..330).prop_flat_map(|dim| {
                let side = (0usize..80).prop_flat_map(move |n| prop::collection::vec(any::<i8>(), n * dim));
                (Just(dim), side.clone(), side)
            }),
        ) {
            check(&rows, &corpus, dim);
            // Without VNNI, uniform codes are widened and bell-shaped ones are split.
            let cubed: Vec<i8> = rows.iter().map(|&code| (i32::from(code).pow(3) >> 14) as i8).collect();
            check(&cubed, &corpus, dim);
        }
    }
}
