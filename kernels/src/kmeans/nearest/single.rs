//! The filter for one row at a time: f32 keys with the bound of [`narrow`](super::narrow), but with one centroid in
//! each lane. It allocates nothing.

use super::directions;
use super::narrow::{key_terms, margin};
use crate::coding::{FAR, Frame, MAX_NORM};
use crate::platform::aligned::AlignedBuf;
use crate::platform::isa::Level;
use crate::simd::f32x8::Cpu;
use crate::types::{Codebook, DenseView, Metric};

/// Centroids whose keys are in registers at once.
const BLOCK: usize = 64;
/// With more columns the bound is too loose to decide.
const MAX_COLUMNS: usize = 4096;
/// With more values in the codebook, threads are faster.
const MAX_VALUES: usize = 1 << 22;

/// A transposed codebook.
#[derive(Debug)]
pub(crate) struct Lookup {
    cpu: Cpu,
    frame: Frame,
    /// For each block the [`key_terms`] of its centroids.
    terms: AlignedBuf<[[f32; 8]; BLOCK / 8]>,
    /// The greatest norm of a centroid in the frame.
    longest: f32,
}

impl Lookup {
    /// `None` for a codebook that is empty or too large.
    pub(crate) fn new(level: Level, book: &Codebook) -> Option<Self> {
        let k = book.len();
        let dim = book.dim();
        if k == 0 || dim > MAX_COLUMNS || k * dim > MAX_VALUES {
            return None;
        }

        let values = match book.metric() {
            Metric::Cosine => &directions(book.view())[..],
            Metric::Dot | Metric::L2 => book.centroids(),
        };
        let targets = DenseView::from_checked(values, k, dim);
        let frame = Frame::for_centroids(targets, targets, book.metric() == Metric::L2);

        let mut terms = AlignedBuf::zeroed(k.div_ceil(BLOCK) * (dim + 1));
        let mut longest = 0.0f32;
        for offsets in terms.iter_mut().step_by(dim + 1) {
            *offsets = [[FAR; 8]; BLOCK / 8];
        }
        for (id, centroid) in targets.iter().enumerate() {
            let block = &mut terms[id / BLOCK * (dim + 1)..];
            let set = |at: usize, term| block[at].as_flattened_mut()[id % BLOCK] = term;
            longest = longest.max(key_terms(&frame, centroid, set));
        }
        Some(Self { cpu: Cpu::of(level), frame, terms, longest })
    }

    /// The nearest centroid of a row of their dimension. `None` if f32 cannot tell, or if a value is not finite.
    pub(crate) fn nearest(&self, x: &[f32]) -> Option<u32> {
        let cpu = self.cpu;
        let frame = &self.frame;
        cpu.run(
            #[inline(always)]
            move || {
                let mut least = cpu.splat(FAR);
                let mut second = cpu.splat(FAR);
                let mut firsts = cpu.zero();
                let mut square = cpu.zero();
                let mut first = 0;
                for block in self.terms.chunks_exact(x.len() + 1) {
                    let mut keys = [cpu.zero(); BLOCK / 8];
                    for (keys, offsets) in keys.iter_mut().zip(&block[0]) {
                        *keys = cpu.load(offsets);
                    }
                    square = cpu.zero();
                    for ((&x, &centre), factors) in x.iter().zip(frame.centre.as_flattened()).zip(&block[1..])
                    {
                        let y = cpu.splat(x).mul_sub(cpu.splat(frame.scale), cpu.splat(centre));
                        square = y.mul_add(y, square);
                        for (keys, factors) in keys.iter_mut().zip(factors) {
                            *keys = y.mul_add(cpu.load(factors), *keys);
                        }
                    }

                    // Each lane keeps its two least keys, and the first id of the vector that had the least.
                    for &keys in &keys {
                        firsts = least.le(keys).select(firsts, cpu.splat(f32::from_bits(first)));
                        second = keys.max(least).min(second);
                        least = keys.min(least);
                        first += 8;
                    }
                }

                // The answer is sure if exactly one key lies within the margin of the least.
                let reach = least.least() + margin(cpu, frame, self.longest, square, least.least());
                let near = least.at_most(reach);
                let is_in_range = square.first() <= MAX_NORM * MAX_NORM;
                let lane = near.trailing_zeros();
                let firsts = firsts.to_array();
                let is_sure = is_in_range && near.is_power_of_two() && second.at_most(reach) == 0;
                if is_sure { Some(firsts[lane as usize].to_bits() + lane) } else { None }
            },
        )
    }
}
