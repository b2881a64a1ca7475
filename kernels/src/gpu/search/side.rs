//! Rows or queries as `search.wgsl` reads them: tails as signed bytes, then heads in fixed point, and their checksums.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use tensor_shaders::search::FRACTION;
use tensor_shaders::tile::{FOUR, SIDE, word_at};
use wgpu::BufferUsages;

use super::super::device::Gpu;
use super::super::fault::Fault;
use super::super::memory::Lease;
use super::super::tile_rows::{TileRows, WeightedSums, weighted};
use crate::simd::coding::splitter::Splitter;

/// The coordinates of a head with [`FRACTION`] bits of fraction, then zeros.
pub(super) type Head = [i32; Splitter::MAX_DIRECTIONS];

/// One side of a search, or a part of it.
pub(super) struct Side {
    pub(super) tails: TileRows,
    directions: usize,
    heads: Vec<u32>,
}

/// Σ weight · row, for both weights: of the tails, and by direction of the two digits of the heads.
#[derive(Debug, Default)]
pub(super) struct Sums {
    tails: WeightedSums,
    heads: [[[u32; 2]; 2]; Splitter::MAX_DIRECTIONS],
}

impl Side {
    /// As [`TileRows::bytes`]; `fill` also returns the row's head.
    pub(super) fn new(
        (rows, dim, directions): (usize, usize, usize),
        multiple: usize,
        fill: impl Fn(usize, &mut [i8]) -> (Head, i32) + Sync,
    ) -> Self {
        let words = rows.next_multiple_of(multiple * SIDE) * directions;
        let heads: Vec<_> = (0..words).map(|_| AtomicU32::new(0)).collect();
        let tails = TileRows::bytes(rows, dim, multiple, |row, codes| {
            let (head, value) = fill(row, codes);
            for (direction, coordinate) in head[..directions].iter().enumerate() {
                heads[place(row, direction, directions)].store(coordinate.cast_unsigned(), Relaxed);
            }
            value
        });
        Self { tails, directions, heads: heads.into_iter().map(AtomicU32::into_inner).collect() }
    }

    /// The vector of the buffer at which the heads begin; a buffer has at most 2²⁷ bytes.
    pub(super) fn heads_at(&self) -> u32 {
        self.tails.fours.len() as u32
    }

    pub(super) fn upload(&self, gpu: &Gpu) -> Result<Lease, Fault> {
        let words = [self.tails.fours.as_flattened(), &self.heads].concat();
        gpu.memory().upload(gpu, bytemuck::cast_slice(&words), BufferUsages::STORAGE)
    }

    /// A coordinate of a head as its nearest integer and the rest, as the shader splits it.
    pub(super) fn digits(&self, row: usize, direction: usize) -> [i32; 2] {
        let coordinate = self.heads[place(row, direction, self.directions)].cast_signed();
        let whole = (coordinate + (1 << (FRACTION - 1))) >> FRACTION;
        [whole, coordinate - (whole << FRACTION)]
    }

    pub(super) fn sums(&self) -> Sums {
        let mut sums = Sums { tails: self.tails.sums(), ..Sums::default() };
        for (direction, sums) in sums.heads[..self.directions].iter_mut().enumerate() {
            *sums =
                std::array::from_fn(|digit| {
                    let infos = self.tails.infos.iter().enumerate();
                    weighted(infos.map(|(row, info)| {
                        (self.digits(row, direction)[digit].cast_unsigned(), info.weights)
                    }))
                });
        }
        sums
    }
}

impl Sums {
    /// Adds those of other rows.
    pub(super) fn add(mut self, other: &Self) -> Self {
        let others = other.heads.as_flattened().as_flattened();
        for (sum, other) in self.heads.as_flattened_mut().as_flattened_mut().iter_mut().zip(others) {
            *sum = sum.wrapping_add(*other);
        }
        Self { tails: self.tails.add(&other.tails), heads: self.heads }
    }

    /// The checksums of all pairs. Like the product of the tails, the shader's two products of heads are bilinear.
    pub(super) fn checksums(&self, other: &Self) -> [u32; 2] {
        let tails = self.tails.checksums(&other.tails);
        std::array::from_fn(|k| {
            let products = self.heads.iter().zip(&other.heads).flat_map(|([a, a_rest], [b, b_rest])| {
                [a[k].wrapping_mul(b[k]), a[k].wrapping_mul(b_rest[k]), a_rest[k].wrapping_mul(b[k])]
            });
            products.fold(tails[k], u32::wrapping_add)
        })
    }
}

/// The word of a coordinate among the heads.
const fn place(row: usize, direction: usize, directions: usize) -> usize {
    word_at(row, direction, directions) * FOUR + row % FOUR
}
