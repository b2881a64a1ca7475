//! What follows the tails of rows or queries in `ranked_search.wgsl`: heads and steps in fixed point, and their checksums.

use tensor_shaders::ranked_search::SCALE_BITS;
use tensor_shaders::search::FRACTION;
use tensor_shaders::tile::{FOUR, Row, word_at};

use crate::coding::heads::{Head, MAX_DIRECTIONS};
use crate::gpu::rows::tile_rows::{add, weighted};

/// The greatest length of a scaled vector: that of 2¹⁶ bytes of −128.
const MAX_LENGTH: f64 = 32_768.0;
/// A step of 1 in fixed point.
const ONE: f64 = (1 << SCALE_BITS) as f64;

/// A row or a query whose tail has been coded.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct CodedVector {
    pub(super) head: Head,
    /// The squared length of head and tail together.
    pub(super) square: f64,
    /// The length of the tail.
    pub(super) tail: f64,
    /// The value of a code of 1.
    pub(super) step: f64,
    /// At least the length of what the codes leave out.
    pub(super) rest: f64,
}

impl CodedVector {
    /// The most that it may be multiplied by; infinite for zero.
    pub(super) fn greatest_factor(&self) -> f64 {
        self.step.recip().min(MAX_LENGTH / self.square.sqrt())
    }

    /// Half its squared length after scaling, which is at most 2²⁹.
    pub(super) fn offset(&self, factor: f64) -> i32 {
        nearest(self.square * factor * factor / 2.0)
    }

    /// Its [`rest`](Self::rest) after scaling, with what the rounding of the step adds.
    pub(super) fn scaled_rest(&self, factor: f64) -> f64 {
        let codes = if self.step > 0.0 { (self.tail + self.rest) / self.step } else { 0.0 };
        let step_error = (self.step * factor - f64::from(self.scale(factor)) / ONE).abs();
        self.rest * factor + step_error * codes
    }

    fn scale(&self, factor: f64) -> i32 {
        nearest(self.step * factor * ONE)
    }
}

/// Without SSE4, `round` would call a function.
fn nearest(x: f64) -> i32 {
    (x + 0.5f64.copysign(x)) as i32
}

/// Many vectors, without the unused coordinates of their heads.
pub(super) struct CodedVectors {
    directions: usize,
    heads: Vec<f64>,
    sizes: Vec<Sizes>,
}

/// A [`CodedVector`] without its head.
struct Sizes {
    square: f64,
    tail: f64,
    step: f64,
    rest: f64,
}

impl CodedVectors {
    pub(super) fn with_capacity(len: usize, directions: usize) -> Self {
        Self { directions, heads: Vec::with_capacity(len * directions), sizes: Vec::with_capacity(len) }
    }

    pub(super) fn extend(&mut self, vectors: &[CodedVector]) {
        for &CodedVector { ref head, square, tail, step, rest } in vectors {
            self.heads.extend_from_slice(&head[..self.directions]);
            self.sizes.push(Sizes { square, tail, step, rest });
        }
    }

    #[inline]
    pub(super) fn iter(&self) -> impl Iterator<Item = CodedVector> {
        self.sizes.iter().enumerate().map(|(at, &Sizes { square, tail, step, rest })| {
            let own = &self.heads[at * self.directions..][..self.directions];
            CodedVector {
                head: std::array::from_fn(|k| own.get(k).copied().unwrap_or(0.0)),
                square,
                tail,
                step,
                rest,
            }
        })
    }
}

/// For each of some rows the coordinates of its head and then its scale, laid out like the words of tails.
pub(super) struct Heads {
    directions: usize,
    pub(super) words: Vec<i32>,
}

impl Heads {
    /// `rows` is a whole number of tiles.
    pub(super) fn zeroed(rows: usize, directions: usize) -> Self {
        Self { directions, words: vec![0; rows * (directions + 1)] }
    }

    #[inline]
    pub(super) fn set(&mut self, row: usize, vector: &CodedVector, factor: f64) {
        let coordinates =
            vector.head[..self.directions].iter().map(|x| nearest(x * factor * f64::from(1 << FRACTION)));
        for (word, value) in coordinates.chain([vector.scale(factor)]).enumerate() {
            let place = self.place(row, word);
            self.words[place] = value;
        }
    }

    /// A coordinate as its nearest integer and the rest, as the shader splits it.
    pub(super) fn digits(&self, row: usize, direction: usize) -> [i32; 2] {
        let coordinate = self.words[self.place(row, direction)];
        let whole = (coordinate + (1 << (FRACTION - 1))) >> FRACTION;
        [whole, coordinate - (whole << FRACTION)]
    }

    pub(super) fn scale(&self, row: usize) -> i32 {
        self.words[self.place(row, self.directions)]
    }

    const fn place(&self, row: usize, word: usize) -> usize {
        word_at(row, word, self.directions + 1) * FOUR + row % FOUR
    }
}

/// Σ weight · row, for both weights.
#[derive(Debug, Default)]
pub(super) struct HeadSums {
    /// By direction and digit.
    digits: [[[u32; 2]; 2]; MAX_DIRECTIONS],
    /// Of scales and offsets, which the checksums count once and not for every pair.
    pub(super) terms: [u32; 2],
}

impl HeadSums {
    pub(super) fn add(&mut self, heads: &Heads, infos: &[Row]) {
        let infos = || infos.iter().enumerate();
        for (direction, sums) in self.digits[..heads.directions].iter_mut().enumerate() {
            for (digit, sums) in sums.iter_mut().enumerate() {
                let digits = infos()
                    .map(|(row, info)| (heads.digits(row, direction)[digit].cast_unsigned(), info.weights));
                *sums = add(*sums, weighted(digits));
            }
        }

        let terms =
            infos().map(|(row, info)| ((heads.scale(row) + info.value).cast_unsigned(), info.weights));
        self.terms = add(self.terms, weighted(terms));
    }

    /// The checksums of all pairs. Like the product of the tails, the shader's two products of heads are bilinear.
    pub(super) fn checksums(&self, other: &Self) -> [u32; 2] {
        std::array::from_fn(|k| {
            let products = self.digits.iter().zip(&other.digits).flat_map(|([a, a_rest], [b, b_rest])| {
                [a[k].wrapping_mul(b[k]), a[k].wrapping_mul(b_rest[k]), a_rest[k].wrapping_mul(b[k])]
            });
            products.fold(0, u32::wrapping_add)
        })
    }
}
