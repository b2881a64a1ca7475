//! Rows and entries as signed bytes, and how far that can move a key.
//!
//! # The bound
//! For the distance, a row counts as y = x − μ and an entry as a = c − μ, with any centre μ. Otherwise y = x, and a = c
//! for the dot product or c / ‖c‖ for the cosine. The nearest entry has the greatest key y·a, less ‖a‖² / 2 for the
//! distance.
//!
//! Write y = s(q + e) and a = t(p + r), with codes q and p, a scale s for each row and one scale t for all entries.
//! With m = max(s, t) for the distance and m = s otherwise, a key in units of m·t is
//!
//! (s / m)(q + e)·(p + r) − (t / m)‖p + r‖² / 2,
//!
//! and both factors are at most 1. The device takes q·p for the product, which is off by
//! |q·r + e·(p + r)| ≤ ‖q‖ρ + ‖e‖ν, where ρ is the greatest ‖r‖ and ν the greatest ‖p + r‖. Its integers add less than
//! 3.2: 1 for each of two quotients, 0.5 for the offset, and 0.5 and 0.125 for factors in units of 2⁻³². The sums here
//! have at most 2¹⁶ terms in f64, so each is within 2⁻³⁶ of itself, and no key exceeds 2³¹. So
//! E = (s / m)(‖q‖ρ + ‖e‖ν)(1 + 2⁻²⁰) + 4 bounds the error of each key of a row, apart from a constant that all of them
//! share. The nearest entry's key is therefore within 2E of the greatest.

use std::ops::Range;

use rayon::prelude::*;
use tensor_shaders::nearest::{MOST_OFFSET, Terms};

use super::super::tile_rows::TileRows;
use crate::types::{ConsensusCodebook, DeltaBatch, DenseView, Metric};

/// The greatest magnitude of a code.
const MOST_CODE: f64 = 127.0;
/// Rows from which the centre is taken, at least.
const SAMPLE: usize = 256;

/// Rows or entries. Each value is exact in f32.
#[derive(Debug, Clone, Copy)]
pub(in crate::gpu) enum Source<'a> {
    Dense(DenseView<'a>),
    Deltas(&'a DeltaBatch),
    Codes(&'a ConsensusCodebook),
}

impl Source<'_> {
    pub(super) fn rows(self) -> usize {
        match self {
            Self::Dense(rows) => rows.rows(),
            Self::Deltas(deltas) => deltas.rows(),
            Self::Codes(book) => book.len(),
        }
    }

    pub(super) fn dim(self) -> usize {
        match self {
            Self::Dense(rows) => rows.dim(),
            Self::Deltas(deltas) => deltas.dim() as usize,
            Self::Codes(book) => book.dim() as usize,
        }
    }

    fn read(self, row: usize, out: &mut [f64]) {
        match self {
            Self::Dense(rows) => out.iter_mut().zip(rows.row(row)).for_each(|(out, &x)| *out = x.into()),
            Self::Deltas(deltas) => {
                let (unit, (positions, codes)) =
                    (libm::ldexp(1.0, deltas.exponents()[row].into()), deltas.row(row));
                out.fill(0.0);
                positions
                    .iter()
                    .zip(codes)
                    .for_each(|(&at, &code)| out[at as usize] = f64::from(code) * unit);
            }
            Self::Codes(book) => {
                let unit = libm::ldexp(1.0, book.exponent().into());
                out.iter_mut().zip(book.codes_of(row)).for_each(|(out, &code)| *out = f64::from(code) * unit);
            }
        }
    }
}

/// What the bound needs of a coded row, or the greatest of each over all entries.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Coded {
    /// The value of code 127: 127s or 127t.
    greatest: f64,
    /// ‖q‖ of a row, ‖p + r‖ of an entry.
    norm: f64,
    /// ‖e‖ or ‖r‖.
    rest: f64,
}

/// The metric and the centre.
pub(super) struct Frame {
    metric: Metric,
    centre: Vec<f64>,
}

impl Frame {
    /// For the distance, the centre is the mean of a sample of `typical`.
    pub(super) fn new(metric: Metric, typical: Source<'_>) -> Self {
        let mut centre = vec![0.0; typical.dim()];
        if metric == Metric::L2 {
            let sample = (0..typical.rows()).step_by((typical.rows() / SAMPLE).max(1));
            let (count, mut values) = (sample.len().max(1) as f64, centre.clone());
            for row in sample {
                typical.read(row, &mut values);
                centre.iter_mut().zip(&values).for_each(|(sum, x)| *sum += x / count);
            }
            // Rounded to f32, so that no square of a difference underflows.
            centre.iter_mut().for_each(|mean| *mean = (*mean as f32).clamp(f32::MIN, f32::MAX).into());
        }
        Self { metric, centre }
    }

    /// Some rows, each under its own scale.
    pub(super) fn rows(&self, rows: Source<'_>, range: Range<usize>) -> (TileRows, Vec<Coded>) {
        let (codes, coded) = self.encode(range.len(), &|row, values, codes| {
            self.centred(rows, range.start + row, values);
            let greatest = greatest(values);
            let rest = round(values, greatest, codes);
            let square: i32 = codes.iter().map(|&code| i32::from(code).pow(2)).sum();
            Coded { greatest, norm: f64::from(square).sqrt(), rest }
        });
        (self.tiled(&codes, &|_| 0), coded)
    }

    /// All entries under one scale, each with its offset as its value, and their worst case.
    pub(super) fn entries(&self, entries: Source<'_>) -> (TileRows, Coded) {
        let read = |id: usize, values: &mut [f64]| {
            self.centred(entries, id, values);
            let length = if self.metric == Metric::Cosine { norm(values) } else { 0.0 };
            if length > 0.0 {
                values.iter_mut().for_each(|x| *x /= length);
            }
        };
        let of_entry = |values: &mut Vec<f64>, id: usize| {
            read(id, values);
            greatest(values)
        };
        let of_each = (0..entries.rows()).into_par_iter().map_with(self.centre.clone(), of_entry);
        // Any scale suits entries that are all zero.
        let greatest =
            Some(of_each.reduce(|| 0.0, f64::max)).filter(|&greatest| greatest > 0.0).unwrap_or(1.0);
        let (codes, coded) = self.encode(entries.rows(), &|id, values, codes| {
            read(id, values);
            let norm = norm(values) * (MOST_CODE / greatest);
            Coded { greatest, norm, rest: round(values, greatest, codes) }
        });
        let worst = |of: fn(&Coded) -> f64| coded.iter().map(of).fold(0.0, f64::max);
        let worst = Coded { greatest, norm: worst(|entry| entry.norm), rest: worst(|entry| entry.rest) };
        // Half of 2^16 squares of 127 is below 2^29.
        (
            self.tiled(&codes, &|id| MOST_OFFSET - (coded[id].norm * coded[id].norm / 2.0).round() as i32),
            worst,
        )
    }

    /// The factors and the reach of a row, without weights.
    pub(super) fn terms(&self, row: Coded, entries: Coded) -> Terms {
        let (by_product, by_offset) = match (self.metric, row.greatest.max(entries.greatest)) {
            (Metric::L2, larger) => (row.greatest / larger, entries.greatest / larger),
            (Metric::Dot | Metric::Cosine, _) => (1.0, 0.0),
        };
        let of_codes = row.norm * entries.rest + row.rest * entries.norm;
        let error = by_product * of_codes * (1.0 + 1.0 / f64::from(1 << 20)) + 4.0;
        // The cast takes a factor of 1 to 2^32 − 1.
        let [by_product, by_offset] =
            [by_product, by_offset].map(|factor| (factor * (1u64 << 32) as f64) as u32);
        Terms { by_product, by_offset, reach: (2.0 * error).ceil() as u32, weights: [0; 2] }
    }

    fn centred(&self, source: Source<'_>, row: usize, values: &mut [f64]) {
        source.read(row, values);
        values.iter_mut().zip(&self.centre).for_each(|(x, centre)| *x -= centre);
    }

    /// The row-major codes that `encode` writes for so many rows, and what it returns for each.
    fn encode(&self, rows: usize, encode: &Encode<'_>) -> (Vec<i8>, Vec<Coded>) {
        let mut codes = vec![0; rows * self.centre.len()];
        let each = codes.par_chunks_mut(self.centre.len()).enumerate();
        let coded =
            each.map_with(self.centre.clone(), |values, (row, codes)| encode(row, values, codes)).collect();
        (codes, coded)
    }

    fn tiled(&self, codes: &[i8], value: &(dyn Fn(usize) -> i32 + Sync)) -> TileRows {
        let dim = self.centre.len();
        TileRows::bytes(codes.len() / dim, dim, 1, |row, out| {
            out.copy_from_slice(&codes[row * dim..][..dim]);
            value(row)
        })
    }
}

/// Given a row's number and scratch for its values, writes its codes.
type Encode<'a> = dyn Fn(usize, &mut [f64], &mut [i8]) -> Coded + Sync + 'a;

/// Writes the nearest codes where `greatest` is code 127. Leaves in `values` what they miss, and returns its norm.
fn round(values: &mut [f64], greatest: f64, codes: &mut [i8]) -> f64 {
    let factor = if greatest > 0.0 { MOST_CODE / greatest } else { 0.0 };
    for (value, code) in values.iter_mut().zip(codes) {
        let scaled = *value * factor;
        *code = (scaled + 0.5f64.copysign(scaled)) as i8;
        *value = scaled - f64::from(*code);
    }
    norm(values)
}

fn greatest(values: &[f64]) -> f64 {
    // Magnitudes order as their bits do; integers compare faster.
    f64::from_bits(values.iter().fold(0, |greatest, x| greatest.max(x.abs().to_bits())))
}

fn norm(values: &[f64]) -> f64 {
    // Eight partial sums, so that no addition waits for the one before it.
    let mut sums = [0.0; 8];
    for values in values.chunks(sums.len()) {
        sums.iter_mut().zip(values).for_each(|(sum, x)| *sum += x * x);
    }
    sums.iter().sum::<f64>().sqrt()
}
