//! Finds the candidates of one left row in a prefix filter, sixteen postings at a time.
//!
//! Suppose that a posting's column is the first that rows x and y share. Let *mass* be the weight of x's later columns
//! whose bits are in the signature, and *rest* the weight of y's later columns. Then |cos| ≤ |x꜀y꜀| + √(mass · rest) by
//! Cauchy–Schwarz, and the rows share at most 1 + min(mass, rest) columns. At any other shared column these bounds do
//! not hold, but a pair needs to pass only once.

use super::prefix::{Block, PrefixFilter};
use crate::platform::isa::Level;
use crate::sparse::scan::LANES;
use crate::types::Similarity;

/// Buffers for probing, and counts of the work done.
#[derive(Default)]
pub(crate) struct Probe {
    keys: Vec<u64>,
    terms: Vec<Term>,
    candidates: Vec<u32>,
    /// A bit for each right row, set for the candidates.
    seen: Vec<u64>,
    pub(super) work: Work,
}

#[derive(Default)]
pub(super) struct Work {
    pub(super) lists: usize,
    pub(super) blocks: usize,
    /// Signature bits tested, once for each block.
    pub(super) terms: usize,
}

/// The weight of the left row's later columns on one bit of the signature.
struct Term {
    half: usize,
    mask: u32,
    sum: f64,
    /// The sum, rounded.
    weight: f32,
}

impl Probe {
    /// The right rows that may reach the threshold with left row `i`, each once, in no particular order.
    pub(crate) fn candidates(&mut self, level: Level, filter: &PrefixFilter<'_>, i: usize) -> &[u32] {
        self.seen.resize(filter.right.rows().div_ceil(64), 0);
        for row in self.candidates.drain(..) {
            self.seen[row as usize / 64] = 0;
        }
        match filter.similarity {
            Similarity::Cosine => level.dispatch(Row::<true> { probe: self, filter, i }),
            Similarity::Jaccard => level.dispatch(Row::<false> { probe: self, filter, i }),
        }
        &self.candidates
    }
}

struct Row<'a, const COSINE: bool> {
    probe: &'a mut Probe,
    filter: &'a PrefixFilter<'a>,
    i: usize,
}

impl<const COSINE: bool> pulp::WithSimd for Row<'_, COSINE> {
    type Output = ();

    #[inline(always)]
    fn with_simd<S: pulp::Simd>(self, simd: S) {
        let Self { probe: Probe { keys, terms, candidates, seen, work }, filter, i } = self;
        let (first_partner, at_least) = (filter.first_partner(i), filter.at_least as f32);
        let mut term_of_bit = [u8::MAX; 64];
        terms.clear();
        for entry in filter.entries(filter.left(), i, keys) {
            let rank = entry.rank as usize;
            if entry.in_prefix {
                let (start, mut end) = (filter.starts[rank] as usize, filter.starts[rank + 1] as usize);
                work.lists += 1;
                // Backwards, so that a self-join can stop at its own row.
                while end > start {
                    let base = (end - 1) / LANES * LANES;
                    let (block, first) = (&filter.blocks[base / LANES], start.saturating_sub(base));
                    let in_list = (1 << (end - base)) - (1 << first);
                    let mut lanes = passing::<S, COSINE>(simd, block, terms, entry.head, at_least) & in_list;
                    while lanes != 0 {
                        let row = block.row[lanes.trailing_zeros() as usize] as usize;
                        lanes &= lanes - 1;
                        if row >= first_partner && seen[row / 64] >> (row % 64) & 1 == 0 {
                            seen[row / 64] |= 1 << (row % 64);
                            candidates.push(row as u32);
                        }
                    }
                    work.blocks += 1;
                    work.terms += terms.len();
                    end = if block.row[first] as usize <= first_partner { start } else { base };
                }
            }
            let bit = rank % 64;
            if term_of_bit[bit] == u8::MAX {
                term_of_bit[bit] = terms.len() as u8;
                terms.push(Term { half: bit / 32, mask: 1 << (bit % 32), sum: 0.0, weight: 0.0 });
            }
            let term = &mut terms[usize::from(term_of_bit[bit])];
            term.sum += entry.weight;
            term.weight = term.sum as f32;
        }
    }
}

/// A bit for each posting of a block whose bound reaches the threshold. Plain loops over the lanes do not vectorise.
#[inline(always)]
fn passing<S: pulp::Simd, const COSINE: bool>(
    simd: S,
    block: &Block,
    terms: &[Term],
    head: f32,
    at_least: f32,
) -> u32 {
    const LANE_BITS: [u32; LANES] =
        [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1_024, 2_048, 4_096, 8_192, 16_384, 32_768];
    let (heads, rests) = (S::as_simd_f32s(&block.head).0, S::as_simd_f32s(&block.rest).0);
    let (zero, head) = (simd.splat_u32s(0), simd.splat_f32s(head));
    let mut lanes = zero;
    for (part, &bits) in S::as_simd_u32s(&LANE_BITS).0.iter().enumerate() {
        let mut mass = simd.splat_f32s(0.0);
        for term in terms {
            let words = S::as_simd_u32s(&block.signature[term.half & 1]).0[part];
            let is_absent = simd.equal_u32s(simd.and_u32s(words, simd.splat_u32s(term.mask)), zero);
            let weight = simd.select_u32s(is_absent, zero, simd.splat_u32s(term.weight.to_bits()));
            mass = simd.add_f32s(mass, simd.transmute_f32s_u32s(weight));
        }
        let (bound, needed) = if COSINE {
            let missing = simd.sub_f32s(simd.splat_f32s(at_least), simd.mul_f32s(head, heads[part]));
            let missing = simd.max_f32s(missing, simd.splat_f32s(0.0));
            (simd.mul_f32s(mass, rests[part]), simd.mul_f32s(missing, missing))
        } else {
            let shared = simd.add_f32s(simd.splat_f32s(1.0), simd.min_f32s(mass, rests[part]));
            (shared, simd.add_f32s(head, heads[part]))
        };
        lanes =
            simd.or_u32s(lanes, simd.select_u32s(simd.greater_than_or_equal_f32s(bound, needed), bits, zero));
    }
    bytemuck::cast_slice::<S::u32s, u32>(&[lanes]).iter().fold(0, |all, bits| all | bits)
}
