//! Sorts the terms of one row by their columns, and adds up the weights of repeated ones.

use wide::i32x4;

use super::counts::Counts;

/// Up to this many terms, comparing all with all is faster than sorting, since it is vectorised and has no branches.
const SHORT_ROW: usize = 128;
/// Terms that are ranked together, in four vectors.
const GROUP: usize = 16;

/// The terms of the current row, in the order of its text.
pub(super) struct Occurrences {
    pub(super) columns: Vec<u32>,
    weights: Vec<f32>,
    /// For a long row: a column in the high half and the bits of a weight in the low half, to sort by both.
    keys: Vec<u64>,
    /// For a short row, by rank. The sums are 0 between rows.
    ranked: [u32; SHORT_ROW],
    sums: [f64; SHORT_ROW],
}

impl Occurrences {
    pub(super) const fn new() -> Self {
        Self {
            columns: Vec::new(),
            weights: Vec::new(),
            keys: Vec::new(),
            ranked: [0; SHORT_ROW],
            sums: [0.0; SHORT_ROW],
        }
    }

    /// Gives the columns since the last cell their weight.
    pub(super) fn end_cell(&mut self, weight: f32) {
        self.weights.resize(self.columns.len(), weight);
    }

    /// Moves the row to the end of `counts`.
    pub(super) fn end_row(&mut self, counts: &mut Counts) {
        let distinct =
            if self.columns.len() <= SHORT_ROW { self.sum_by_rank() } else { self.sum_by_sorting() };
        counts.push_row(&self.columns[..distinct], &self.weights[..distinct]);
        self.columns.clear();
        self.weights.clear();
    }

    /// Puts the distinct columns and their sums first, and returns their number.
    fn sum_by_sorting(&mut self) -> usize {
        let key = |(&column, weight): (&u32, &f32)| u64::from(column) << 32 | u64::from(weight.to_bits());
        self.keys.clear();
        self.keys.extend(self.columns.iter().zip(&self.weights).map(key));
        self.keys.sort_unstable();

        let mut distinct = 0;
        for repeats in self.keys.chunk_by(|a, b| a >> 32 == b >> 32) {
            let sum: f64 = repeats.iter().map(|&key| f64::from(f32::from_bits(key as u32))).sum();
            self.columns[distinct] = (repeats[0] >> 32) as u32;
            self.weights[distinct] = sum as f32;
            distinct += 1;
        }
        distinct
    }

    /// The same for a short row. A term's rank is the number of lower ones, which its repeats share. The order of their
    /// sum does not matter: weights are multiples of 2⁻³³ below 2¹⁰, so up to 1,024 of them add up exactly.
    fn sum_by_rank(&mut self) -> usize {
        let len = self.columns.len();
        self.columns.extend_from_slice(&[0; GROUP]);
        let columns = self.columns.as_mut_slice();
        let weights = self.weights.as_mut_slice();
        for (group, weights) in columns.as_chunks().0.iter().zip(weights.chunks(GROUP)) {
            let ranks = ranks(group, &columns[..len]);
            for ((&column, &weight), &rank) in group.iter().zip(weights).zip(ranks.as_flattened()) {
                self.ranked[rank as usize] = column;
                self.sums[rank as usize] += f64::from(weight);
            }
        }

        let mut distinct = 0;
        for (&column, sum) in self.ranked.iter().zip(&mut self.sums[..len]) {
            columns[distinct] = column;
            weights[distinct] = *sum as f32;
            distinct += usize::from(*sum > 0.0);
            *sum = 0.0;
        }
        distinct
    }
}

/// For each column of a `group`, how many of `all` are lower.
fn ranks(group: &[u32; GROUP], all: &[u32]) -> [[i32; 4]; 4] {
    // SSE2 compares only signed lanes.
    let signed = |column: u32| column.cast_signed() ^ i32::MIN;
    let vectors: [i32x4; 4] =
        std::array::from_fn(|at| i32x4::from_array(group.as_chunks().0[at].map(signed)));

    let mut ranks = [i32x4::ZERO; 4];
    for &other in all {
        let other = i32x4::splat(signed(other));
        for (rank, own) in ranks.iter_mut().zip(&vectors) {
            // A lane that is true holds -1.
            *rank -= own.simd_gt(other);
        }
    }
    ranks.map(i32x4::to_array)
}
