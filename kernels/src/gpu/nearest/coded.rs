//! Rows and entries as int8 codes, and how far that can move a key.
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

use crate::coding::row_coder::RowCoder;
use crate::gpu::rows::tile_rows::TileRows;
use crate::platform::isa::Level;
use crate::types::{ConsensusCodebook, DeltaBatch, DenseView, Metric};

/// Rows from which the centre is taken, at least.
const SAMPLE: usize = 256;
/// The factor in E that covers the roundings of f64 sums.
const SLACK: f64 = 1.0 + 1.0 / (1 << 20) as f64;
/// The term of E that covers the device's integer arithmetic, in units of a key.
const ROUNDING_ERROR: f64 = 4.0;

/// Rows or entries. Each value is exact in f32.
#[derive(Debug, Clone, Copy)]
pub(in crate::gpu) enum NearestInput<'a> {
    Dense(DenseView<'a>),
    Deltas(&'a DeltaBatch),
    Codes(&'a ConsensusCodebook),
}

impl<'a> NearestInput<'a> {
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

    fn load(self, row: usize, coder: &mut RowCoder<'a>) {
        match self {
            Self::Dense(rows) => coder.load(rows.into(), row),
            Self::Deltas(deltas) => {
                let unit = libm::ldexp(1.0, deltas.exponents()[row].into());
                let (positions, codes) = deltas.row(row);
                let out = coder.load_zeros();
                for (&at, &code) in positions.iter().zip(codes) {
                    out[at as usize] = f64::from(code) * unit;
                }
            }
            Self::Codes(book) => {
                let unit = libm::ldexp(1.0, book.exponent().into());
                for (out, &code) in coder.load_zeros().iter_mut().zip(book.codes_of(row)) {
                    *out = f64::from(code) * unit;
                }
            }
        }
    }
}

/// What the bound needs of a coded row, or the greatest of each over all entries.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct CodeBounds {
    /// s or t.
    step: f64,
    /// At least ‖q‖ of a row; ‖p + r‖ of an entry.
    norm: f64,
    /// At least ‖e‖ or ‖r‖.
    rest: f64,
}

/// The metric and the centre.
pub(super) struct NearestCoding {
    level: Level,
    metric: Metric,
    centre: Vec<f64>,
}

impl NearestCoding {
    /// For the distance, the centre is the mean of a sample of `typical`.
    pub(super) fn new(level: Level, metric: Metric, typical: NearestInput<'_>) -> Self {
        let mut centre = vec![0.0; typical.dim()];
        if metric == Metric::L2 {
            let sample = (0..typical.rows()).step_by((typical.rows() / SAMPLE).max(1));
            let count = sample.len().max(1) as f64;
            let mut coder = RowCoder::new(level, typical.dim());
            for row in sample {
                typical.load(row, &mut coder);
                for (sum, x) in centre.iter_mut().zip(coder.values()) {
                    *sum += x / count;
                }
            }
            // Rounded to f32, so that no square of a difference underflows.
            for mean in &mut centre {
                *mean = (*mean as f32).clamp(f32::MIN, f32::MAX).into();
            }
        }
        Self { level, metric, centre }
    }

    /// Some rows, each under its own scale.
    pub(super) fn rows(&self, rows: NearestInput<'_>, range: Range<usize>) -> (TileRows, Vec<CodeBounds>) {
        TileRows::coded(self.level, range.len(), rows.dim(), 1, |coder, row, codes| {
            self.load(rows, range.start + row, coder);
            let extent = coder.measure();
            let step = extent.step();
            let lost = coder.round(step, codes);
            (0, CodeBounds { step, norm: in_steps(extent.length + lost, step), rest: in_steps(lost, step) })
        })
    }

    /// All entries under one scale, each with its offset as its value, and their worst case.
    pub(super) fn entries<'a>(&self, entries: NearestInput<'a>) -> (TileRows, CodeBounds) {
        // The size of an entry, and the factor that turns it into a.
        let load = |coder: &mut RowCoder<'a>, id: usize| {
            self.load(entries, id, coder);
            let extent = coder.measure();
            let is_scaled = self.metric == Metric::Cosine && extent.length > 0.0;
            (extent, if is_scaled { extent.length.recip() } else { 1.0 })
        };

        let sizes =
            (0..entries.rows()).into_par_iter().map_init(|| RowCoder::new(self.level, entries.dim()), load);
        let step = sizes.map(|(extent, factor)| extent.step() * factor).reduce(|| 0.0, f64::max);
        // Any scale suits entries that are all zero.
        let step = if step > 0.0 { step } else { 1.0 };

        let (tiles, coded) =
            TileRows::coded(self.level, entries.rows(), entries.dim(), 1, |coder, id, codes| {
                let (extent, factor) = load(coder, id);
                let own_step = step / factor;
                let norm = extent.length / own_step;
                let rest = coder.round(own_step, codes) / own_step;
                // Half of 2^16 squares of 127 is below 2^29.
                let offset = MOST_OFFSET - (norm * norm / 2.0).round() as i32;
                (offset, CodeBounds { step, norm, rest })
            });

        let worst = |of: fn(&CodeBounds) -> f64| coded.iter().map(of).fold(0.0, f64::max);
        (tiles, CodeBounds { step, norm: worst(|entry| entry.norm), rest: worst(|entry| entry.rest) })
    }

    /// The factors and the reach of a row, without weights.
    pub(super) fn terms(&self, row: CodeBounds, entries: CodeBounds) -> Terms {
        let larger = row.step.max(entries.step);
        let (by_product, by_offset) = match self.metric {
            Metric::L2 => (row.step / larger, entries.step / larger),
            Metric::Dot | Metric::Cosine => (1.0, 0.0),
        };
        let of_codes = row.norm * entries.rest + row.rest * entries.norm;
        let error = by_product * of_codes * SLACK + ROUNDING_ERROR;
        Terms {
            by_product: fixed_point(by_product),
            by_offset: fixed_point(by_offset),
            reach: (2.0 * error).ceil() as u32,
            weights: [0; 2],
        }
    }

    fn load<'a>(&self, source: NearestInput<'a>, row: usize, coder: &mut RowCoder<'a>) {
        source.load(row, coder);
        if self.metric == Metric::L2 {
            coder.subtract(&self.centre);
        }
    }
}

/// A factor in units of 2⁻³². The cast takes 1 to 2³² − 1.
fn fixed_point(factor: f64) -> u32 {
    (factor * (1u64 << 32) as f64) as u32
}

/// A zero row has no step.
fn in_steps(length: f64, step: f64) -> f64 {
    if step > 0.0 { length / step } else { 0.0 }
}
