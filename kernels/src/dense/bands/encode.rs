//! Writes the blocks of [`codes`](super::codes).

use std::borrow::Cow;

use bytemuck::cast_slice_mut;
use rayon::prelude::*;

use super::codes::{
    BAND_LINES, BLOCK, Codes, FACTOR_UNIT, Layout, Line, MAX_CODE_LENGTH, ZERO_POINT, band_word, base_word,
    storable_step,
};
use super::fixed::{Fixed, dot};
use super::{BAND, CodedCentroids, KnownCodes, Members, Projection};
use crate::coding::{PANEL, fetch};
use crate::platform::isa::Level;
use crate::simd::f32x8::Cpu;
use crate::types::{Cancellation, SearchRows};

/// The offset of a row without a bound. Its negative is that of a lane without a row.
const UNBOUNDED: f32 = 1e38;
/// Steps of the power iteration in [`similar_together`].
const ITERATIONS: usize = 4;

pub(crate) struct Encoder<'a> {
    pub(crate) level: Level,
    pub(crate) rows: SearchRows<'a>,
    pub(crate) centroids: &'a CodedCentroids,
    pub(crate) members: &'a Members,
    pub(crate) projection: &'a Projection,
    /// Codes with that projection, which are only copied.
    pub(crate) known: Option<&'a KnownCodes>,
}

impl Encoder<'_> {
    /// Writes the blocks from `first` on to zeros that start on a cache line. Progress counts rows.
    pub(crate) fn encode(&self, first: usize, out: &mut [u8], cancellation: &Cancellation) {
        let blocks = out.par_chunks_exact_mut(Codes::block_bytes(self.rows.dim())).enumerate();
        blocks.for_each(|(block, out)| {
            if cancellation.is_cancelled() {
                return;
            }

            let mut panel = ((first + block) * BLOCK) as u32;
            let end = self.members.panels().min(panel + BLOCK as u32);
            while panel < end {
                let list = self.members.list_of_panel(panel);
                let panels_done = (panel - self.members.panels_of(list).start) as usize;
                let rows = &self.members.of(list)[panels_done * PANEL..];
                let rows = &rows[..rows.len().min((end - panel) as usize * PANEL)];
                Cpu::of(self.level).run(
                    #[inline(always)]
                    || self.encode_panels(list, rows, panel % BLOCK as u32, cast_slice_mut(out)),
                );
                cancellation.advance(rows.len() as u64);
                panel += rows.len().div_ceil(PANEL) as u32;
            }
        });
    }

    /// Writes some rows of one list to the panels of a block from `first` on.
    #[inline(always)]
    fn encode_panels(&self, list: u32, rows: &[u32], first: u32, out: &mut [Line]) {
        let cpu = Cpu::of(self.level);
        let layout = Layout::of(self.rows.dim());
        for panel in (first..).take(rows.len().div_ceil(PANEL)) {
            clear_panel(layout, panel, out);
        }
        let mut lanes = (first..).flat_map(|panel| (0..PANEL).map(move |lane| (panel, lane)));

        let mut rows = Cow::Borrowed(rows);
        if let Some(known) = self.known {
            let (known_rows, others) = known.split(&rows);
            for (row, (panel, lane)) in known_rows.into_iter().zip(&mut lanes) {
                known.write(row, panel, lane, out);
            }
            rows = others.into();
        }
        if rows.is_empty() {
            return;
        }

        let (residuals, bases) = self.residuals(list, &rows);
        let rotated = self.projection.rotate(self.level, &Vec::from_iter(&residuals));
        for ((_, at), (panel, lane)) in similar_together(cpu, &rotated).into_iter().zip(lanes) {
            out[layout.bases(panel)][lane] = bases[at];
            out[layout.rows(panel)][lane] = rows[at].cast_signed();

            let lengths = self.projection.lengths(cpu, &residuals[at], &rotated[at]);
            let bands = rotated[at].as_chunks().0.iter().zip(lengths);
            for (band, (values, [length, tail])) in bands.enumerate() {
                let words = encode_band(cpu, values, length, tail);
                for (line, word) in out[layout.band(panel, band)..].iter_mut().zip(words) {
                    line[lane] = word;
                }
            }
        }
    }

    /// The residual and the [`base_word`] of each row.
    #[inline(always)]
    fn residuals(&self, list: u32, rows: &[u32]) -> (Vec<Fixed>, Vec<i32>) {
        let base = self.centroids.base(list);
        let mut scratch = self.rows.scratch();
        let base_square = dot(&base, &base);

        let mut residuals = Vec::new();
        let mut words = Vec::new();
        for (at, &row) in rows.iter().enumerate() {
            fetch::prefetch_row(self.rows, *rows.get(at + 1).unwrap_or(&row) as usize);
            let values = fetch::row(self.level, self.rows, row as usize, &mut scratch);
            let (mut values, extra) = self.centroids.place(values);
            let offset = extra - (1.0 - self.projection.epsilon()) * dot(&values, &values) as f32 / 2.0;

            // Least squares, rounded toward zero.
            let factor = (dot(&values, &base) / base_square / f64::from(FACTOR_UNIT)) as u8;
            for (x, base) in values.iter_mut().zip(&base) {
                *x -= f32::from(factor) * FACTOR_UNIT * base;
            }

            let residual = Fixed::new(&values);
            words.push(base_word(if residual.square.is_finite() { offset } else { UNBOUNDED }, factor));
            residuals.push(residual);
        }
        (residuals, words)
    }
}

/// The words of one row in a [`Band`](super::codes::Band), with the best of a few steps.
#[inline(always)]
fn encode_band(cpu: Cpu, values: &[f32; BAND], length: f32, tail: f32) -> [i32; BAND_LINES] {
    let mut peak = cpu.zero();
    for x in values.as_chunks().0 {
        peak = cpu.load(x).abs().max(peak);
    }

    // Rounding adds at most 4 steps to a length.
    let least = length / (MAX_CODE_LENGTH - 4.1);
    let mut least_error = f32::INFINITY;
    let mut best_step = 0.0;
    let mut codes = [[0; 8]; 8];
    // The first step clips nothing, and so loses at most 4 steps. The others suit a normal distribution.
    for step in [least.max(peak.greatest().first() / 7.99), length / 28.0, length / 25.0, length / 22.0] {
        let step = storable_step(step);
        let loss = round(cpu, values, step, &mut codes);
        if loss <= 4.01 && loss * step < least_error {
            least_error = loss * step;
            best_step = step;
        }
    }

    // The codes overwrite all words but the last.
    let loss = round(cpu, values, best_step, &mut codes);
    let mut words = [band_word(best_step, loss, tail); BAND_LINES];
    for (words, &codes) in words.as_chunks_mut::<4>().0.iter_mut().zip(codes.as_chunks().0) {
        for (word, [low, high]) in words.iter_mut().zip(cpu.pack(codes).as_chunks().0) {
            *word = low | high << 4;
        }
    }
    words
}

/// Writes the codes, and returns the length of what they lose, in steps.
#[inline(always)]
fn round(cpu: Cpu, values: &[f32; BAND], step: f32, codes: &mut [[i32; 8]; 8]) -> f32 {
    let mut squared_error = cpu.zero();
    for (x, codes) in values.as_chunks().0.iter().zip(codes) {
        let steps = cpu.load(x).mul_add(cpu.splat(step.recip()), cpu.splat(ZERO_POINT));
        *codes = steps.max(cpu.zero()).min(cpu.splat(15.0)).round();
        let rest = steps - cpu.convert(codes);
        squared_error = rest.mul_add(rest, squared_error);
    }
    squared_error.sum().sqrt()
}

/// The positions of the vectors in an order in which those of a panel tend to be ruled out together: they are halved
/// along the widest direction of their first band until only panels are left.
#[inline(always)]
fn similar_together(cpu: Cpu, vectors: &[Vec<f32>]) -> Vec<(f32, usize)> {
    let mut order = Vec::from_iter((0..vectors.len()).map(|at| (0.0, at)));
    let mut parts = vec![&mut order[..]];
    while let Some(part) = parts.pop() {
        if part.len() <= PANEL {
            continue;
        }

        // Power iteration on the coordinates of the vectors along that direction.
        for (position, (along, _)) in part.iter_mut().enumerate() {
            *along = f32::from(position == 0);
        }
        for _ in 0..ITERATIONS {
            let mean = part.iter().map(|entry| entry.0).sum::<f32>() / part.len() as f32;
            let scale = part.iter().map(|entry| (entry.0 - mean).abs()).sum::<f32>().recip();
            let mut direction = [cpu.zero(); BAND / 8];
            for &(along, at) in &*part {
                for (sum, x) in direction.iter_mut().zip(vectors[at][..BAND].as_chunks().0) {
                    *sum = cpu.load(x).mul_add(cpu.splat((along - mean) * scale), *sum);
                }
            }
            for (along, at) in &mut *part {
                let mut sum = cpu.zero();
                for (&direction, x) in direction.iter().zip(vectors[*at][..BAND].as_chunks().0) {
                    sum = cpu.load(x).mul_add(direction, sum);
                }
                *along = sum.sum();
            }
        }

        let half = part.len().div_ceil(2 * PANEL) * PANEL;
        part.select_nth_unstable_by(half, |a, b| a.0.total_cmp(&b.0));
        let (low, high) = part.split_at_mut(half);
        parts.extend([low, high]);
    }
    order
}

/// Marks all lanes of a panel as being without a row.
#[inline(always)]
pub(super) fn clear_panel(layout: Layout, panel: u32, lines: &mut [Line]) {
    lines[layout.bases(panel)] = [base_word(-UNBOUNDED, 0); PANEL];
    lines[layout.rows(panel)] = [-1; PANEL];
}
