//! The seeding filter for long rows: their byte codes lie in the lanes, and the few candidates are broadcast.
//!
//! # Error bound
//! Let L be the codes' lower bound on a row's squared distance from a candidate, and R the [reach](Rounding::reach) of
//! its D². The chain is at least (1 − γ)L. So if L > R the candidate is farther than the row's seed, both really and by
//! the chain. Otherwise the row gains at most D² − (1 − γ)L ≤ R − L.

use super::{Filter, GainWeights, Near};
use crate::coding::{BATCH, CodedRows, Coder, Multiplier, PANEL, Panels, Rounding};
use crate::kmeans::simd::Rows;
use crate::simd::f32x8::{Cpu, EightRows, bits};
use crate::types::DenseView;

/// Panels whose gains are summed in f32.
const RUN: usize = GainWeights::MAX_TERMS / 4;

pub(super) struct Codes<'a> {
    rows: &'a Rows<'a>,
    view: DenseView<'a>,
    panels: Panels,
    weights: GainWeights,
    /// `[trial][panel]`: a bit for each row that the candidate may be near.
    reached: Vec<u16>,
    /// Passes alternate in direction, so that each begins with what is still in the cache.
    is_backwards: bool,
}

impl<'a> Codes<'a> {
    pub(super) fn new(rows: &'a Rows<'a>, view: DenseView<'a>, weights: Option<&[f32]>) -> Self {
        let mut panels = Panels::zeroed(view.rows(), view.dim());
        panels.update(rows.level, &rows.frame, &|row| {
            (!rows.cancellation.is_cancelled()).then(|| view.row(row))
        });
        let weights = GainWeights::new(view, weights, 0..view.rows(), view.rows().next_multiple_of(PANEL));
        Self { rows, view, panels, weights, reached: Vec::new(), is_backwards: false }
    }
}

impl Filter for Codes<'_> {
    fn bound_gains(&mut self, candidates: &[&[f32]], squares: &[f32]) -> Vec<f64> {
        let Rows { level, ref frame, ref points, ref cancellation } = *self.rows;
        let mut coder = Coder::new(level, frame);
        let mut coded = CodedRows::zeroed(candidates.len(), frame.dim());
        candidates.iter().enumerate().for_each(|(trial, values)| coded.set(&mut coder, trial, values));
        let list = Vec::from_iter(0..candidates.len() as u32);
        let count = self.panels.terms.len();
        // This is 1 unless the rows are so small that the frame's scale cannot reach theirs.
        let to_frame = libm::ldexpf(1.0, 2 * (libm::ilogbf(frame.scale) - points.exponent()));
        let cpu = Cpu::of(level);
        let chain = Rounding::of_chain(frame.dim());
        let mut multiplier = Multiplier::streaming(level, &self.panels);
        let mut totals = vec![0.0; list.len()];
        self.reached.resize(list.len() * count, 0);
        self.is_backwards ^= true;
        let reached = &mut self.reached[..];
        let squares = squares.as_chunks::<8>().0;
        let runs = count.div_ceil(RUN);
        for run in (0..runs).take_while(|_| !cancellation.is_cancelled()) {
            let first = RUN * if self.is_backwards { runs - 1 - run } else { run };
            cpu.run(
                #[inline(always)]
                || {
                    let mut gains = [cpu.zero(); BATCH];
                    for panel in first..count.min(first + RUN) {
                        let dots = multiplier.times(&coded, &list, panel, false);
                        let lanes = self.panels.terms[panel];
                        let mut reach = [cpu.zero(); 2];
                        let mut weights = [cpu.zero(); 2];
                        for half in 0..2 {
                            reach[half] =
                                chain.reach(cpu, cpu.load(&squares[2 * panel + half]) * cpu.splat(to_frame));
                            weights[half] =
                                cpu.load(self.weights.relative.get(2 * panel + half).unwrap_or(&[1.0; 8]));
                        }
                        for (trial, ((dots, terms), sum)) in
                            dots.iter().zip(&coded.terms).zip(&mut gains).enumerate()
                        {
                            let lower = cpu.load_pair(&lanes.lower(terms, dots)).halves;
                            let mut far = 0;
                            for half in 0..2 {
                                let gain = reach[half] - lower[half];
                                *sum = gain.max(cpu.zero()).mul_add(weights[half], *sum);
                                far |= gain.signs() << (8 * half);
                            }
                            reached[trial * count + panel] = !far as u16;
                        }
                    }
                    for (total, gains) in totals.iter_mut().zip(&gains) {
                        *total += f64::from(gains.sum());
                    }
                },
            );
        }
        totals.into_iter().map(|total| self.weights.upper(total) / f64::from(to_frame)).collect()
    }

    fn near(&self, trial: usize, candidate: &[f32], out: &mut Vec<Near>) {
        let count = self.panels.terms.len();
        let view = self.view;
        let points = &self.rows.points;
        for (panel, &mask) in self.reached[trial * count..][..count].iter().enumerate() {
            bits(mask.into())
                .for_each(|lane| out.push(Near { row: (panel * PANEL + lane) as u32, square: 0.0 }));
        }
        // Columns of zeros leave a chain as it is.
        let mut scaled = vec![[0.0; 4]; view.dim().div_ceil(4)];
        scaled.as_flattened_mut().iter_mut().zip(candidate).for_each(|(out, &c)| *out = points.scaled(c));
        let cpu = Cpu::of(self.rows.level);
        let factors = points.factors();
        cpu.run(
            #[inline(always)]
            || {
                for first in (0..out.len()).step_by(8).take_while(|_| !self.rows.cancellation.is_cancelled())
                {
                    let row = |at: usize| view.row(out[(first + at).min(out.len() - 1)].row as usize);
                    let rows = EightRows::new(view.dim(), row);
                    let next = EightRows::new(view.dim(), |at| row(at + 8));
                    let mut sum = cpu.zero();
                    for (quad, scaled) in scaled.iter().enumerate() {
                        next.prefetch(quad);
                        for (&x, &c) in cpu.columns(&rows, quad).iter().zip(scaled) {
                            // The second factor is at least 1, so its product is exact and can be fused.
                            let difference =
                                (x * cpu.splat(factors[0])).mul_sub(cpu.splat(factors[1]), cpu.splat(c));
                            sum = difference.mul_add(difference, sum);
                        }
                    }
                    out[first..]
                        .iter_mut()
                        .zip(sum.to_array())
                        .for_each(|(near, square)| near.square = square);
                }
            },
        );
    }
}
