//! The seeding filter for long rows: their byte codes lie in the lanes, and the few candidates are broadcast.
//!
//! # Error bound
//! Let L be the codes' lower bound on a row's squared distance from a candidate, and R the [reach](Rounding::reach) of
//! its D². The chain is at least (1 − γ)L. So if L > R the candidate is farther than the row's seed, both really and by
//! the chain. Otherwise the row gains at most D² − (1 − γ)L ≤ R − L.

use super::{GainFilter, GainWeights, NearRow};
use crate::coding::{BATCH, CodedRows, Coder, Multiplier, PANEL, Panels, Rounding};
use crate::kmeans::PointRows;
use crate::kmeans::simd::SimdPoints;
use crate::platform::prefetch::prefetch;
use crate::simd::f32x8::{Cpu, EightRows, bits};

/// Panels whose gains are summed in f32.
const RUN: usize = GainWeights::MAX_TERMS / 4;

/// The byte codes of a shard's rows.
pub(super) struct CodeFilter<'a> {
    rows: &'a SimdPoints<'a>,
    view: PointRows<'a>,
    panels: Panels,
    weights: GainWeights,
    /// `[trial][panel]`: a bit for each row that the candidate may be near.
    reached: Vec<u16>,
    /// Passes alternate in direction, so that each begins with what is still in the cache.
    is_backwards: bool,
}

impl<'a> CodeFilter<'a> {
    pub(super) fn new(rows: &'a SimdPoints<'a>, view: PointRows<'a>, weights: Option<&[f32]>) -> Self {
        let panels = Panels::new(rows.level, &rows.frame, view, &rows.cancellation);
        let weights =
            GainWeights::new(view.rows(), weights, 0..view.rows(), view.rows().next_multiple_of(PANEL));
        Self { rows, view, panels, weights, reached: Vec::new(), is_backwards: false }
    }
}

impl GainFilter for CodeFilter<'_> {
    fn bound_gains(&mut self, candidates: &[&[f32]], squares: &[f32]) -> Vec<f64> {
        let SimdPoints { level, ref frame, ref points, ref cancellation } = *self.rows;
        let mut coder = Coder::new(level, frame);
        let mut coded = CodedRows::zeroed(candidates.len(), frame.dim());
        for (trial, values) in candidates.iter().enumerate() {
            coded.set(&mut coder, trial, values);
        }
        let list = Vec::from_iter(0..candidates.len() as u32);
        let panel_count = self.panels.terms.len();

        // This is 1 unless the rows are so small that the frame's scale cannot reach theirs.
        let to_frame = libm::ldexpf(1.0, 2 * (libm::ilogbf(frame.scale) - points.exponent()));
        let cpu = Cpu::of(level);
        let chain = Rounding::of_chain(frame.dim());
        let mut multiplier = Multiplier::streaming(level, &self.panels);
        let mut totals = vec![0.0; list.len()];
        self.reached.resize(list.len() * panel_count, 0);
        self.is_backwards = !self.is_backwards;
        let reached = &mut self.reached[..];
        let squares = squares.as_chunks::<8>().0;

        let runs = panel_count.div_ceil(RUN);
        for run in 0..runs {
            if cancellation.is_cancelled() {
                break;
            }
            let first = RUN * if self.is_backwards { runs - 1 - run } else { run };
            cpu.run(
                #[inline(always)]
                || {
                    let mut gains = [cpu.zero(); BATCH];
                    for panel in first..panel_count.min(first + RUN) {
                        let dots = multiplier.times(&coded, &list, panel, &(panel..panel + 1));
                        let lanes = self.panels.terms[panel];
                        let mut reach = [cpu.zero(); 2];
                        let mut weights = [cpu.zero(); 2];
                        for half in 0..2 {
                            let part = 2 * panel + half;
                            reach[half] = chain.reach(cpu, cpu.load(&squares[part]) * cpu.splat(to_frame));
                            weights[half] = cpu.load(self.weights.relative.get(part).unwrap_or(&[1.0; 8]));
                        }

                        let trials = dots.iter().zip(&coded.terms).zip(&mut gains);
                        for (trial, ((dots, terms), sum)) in trials.enumerate() {
                            let lower = cpu.load_halves(&lanes.lower(terms, dots));
                            let mut far = 0;
                            for half in 0..2 {
                                let gain = reach[half] - lower[half];
                                *sum = gain.max(cpu.zero()).mul_add(weights[half], *sum);
                                far |= gain.signs() << (8 * half);
                            }
                            reached[trial * panel_count + panel] = !far as u16;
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

    fn near(&self, trial: usize, candidate: &[f32], out: &mut Vec<NearRow>) {
        let panel_count = self.panels.terms.len();
        let view = self.view;
        let points = &self.rows.points;
        for (panel, &mask) in self.reached[trial * panel_count..][..panel_count].iter().enumerate() {
            for lane in bits(mask.into()) {
                out.push(NearRow { row: (panel * PANEL + lane) as u32, square: 0.0 });
            }
        }

        // Columns of zeros leave a chain as it is.
        let mut scaled = vec![[0.0; 4]; view.dim().div_ceil(4)];
        for (out, &c) in scaled.as_flattened_mut().iter_mut().zip(candidate) {
            *out = points.scaled(c);
        }

        // Compute the chains of the listed rows, eight at a time.
        let cpu = Cpu::of(self.rows.level);
        let factors = points.factors();
        let dim = view.dim();
        let value_bytes = view.value_bytes();
        let mut scratch = Vec::new();
        cpu.run(
            #[inline(always)]
            || {
                for first in (0..out.len()).step_by(8) {
                    if self.rows.cancellation.is_cancelled() {
                        break;
                    }
                    let row = |at: usize| out[(first + at).min(out.len() - 1)].row as usize;
                    let rows = if let Some(view) = view.direct() {
                        EightRows::new(dim, |at| view.row(row(at)))
                    } else {
                        scratch.resize(8 * dim, 0.0);
                        for (at, values) in scratch.chunks_exact_mut(dim).enumerate() {
                            view.prefetch_norm(row(at + 8));
                            view.write_with(cpu, row(at), values);
                        }
                        EightRows::new(dim, |at| &scratch[at * dim..])
                    };
                    let mut next: [[&[u8]; 2]; 4] = Default::default();
                    for (at, next) in next.as_flattened_mut().iter_mut().enumerate() {
                        *next = view.stored(row(at + 8));
                        prefetch(*next, next.len() - 1);
                    }

                    let mut sum = cpu.zero();
                    for (quad, scaled) in scaled.iter().enumerate() {
                        // Four quads ask for sixteen columns of all the next rows.
                        for row in next[quad % 4] {
                            prefetch(row, quad / 4 * 16 * value_bytes);
                        }
                        for (&x, &c) in cpu.columns(&rows, quad).iter().zip(scaled) {
                            // The second factor is at least 1, so its product is exact and can be fused.
                            let difference =
                                (x * cpu.splat(factors[0])).mul_sub(cpu.splat(factors[1]), cpu.splat(c));
                            sum = difference.mul_add(difference, sum);
                        }
                    }
                    for (near, square) in out[first..].iter_mut().zip(sum.to_array()) {
                        near.square = square;
                    }
                }
            },
        );
    }
}
