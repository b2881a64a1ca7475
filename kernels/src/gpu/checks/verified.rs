//! Candidate pairs that rest on nothing which only the device has seen.
//!
//! The device gets rows and returns the sums of every pair. It has no thresholds or norms, compares nothing and lists
//! nothing: a pair is known by its place in the readback. The CPU runs the filter of [`candidates`](crate::gpu::candidates) on
//! those sums, and the [`Verifier`] checks the same sums against the CPU's own rows.

use std::ops::Range;
use std::sync::Arc;

use rayon::prelude::*;
use tensor_shaders::conflict_matrix::{Job, Row, SIDE};
use tensor_shaders::pair_sums::{SHADER, SUMS};
use wgpu::BufferUsages;

use crate::accelerator::host::Phase;
use crate::gpu::candidates::{PairQuery, filter_terms};
use crate::gpu::device::Gpu;
use crate::gpu::device::fault::Fault;
use crate::gpu::device::in_flight::InFlight;
use crate::gpu::device::memory::Lease;
use crate::gpu::device::submit::{Dispatch, Readback, Stage};
use crate::gpu::rows::coded_rows::Layout;
use crate::gpu::rows::resident_rows::{ResidentRows, Strip};
use crate::gpu::rows::verifier::{RowOutcome, Verifier};

/// The size of the sums of one pair.
const PAIR_WORDS: usize = 2;
const PAIR_BYTES: u64 = 8;
/// Most pairs of a submission: 32 MiB of sums.
const MAX_PAIRS: usize = 1 << 22;
/// Pairs that are worth a task of their own.
const TASK_PAIRS: usize = 1 << 14;

/// As [`candidates`](crate::gpu::candidates::candidates), for deltas.
pub(in crate::gpu) fn candidates(
    gpu: &Gpu,
    queries: &[PairQuery<'_>],
) -> Result<Vec<Vec<(u32, u32)>>, Fault> {
    let sides = queries.iter().map(|query| Sides::new(gpu, query)).collect::<Result<Vec<_>, _>>()?;
    let regions: Vec<_> = (0..).zip(&sides).flat_map(|(number, sides)| sides.regions(gpu, number)).collect();
    let mut outcomes: Vec<Vec<RowOutcome>> =
        queries.iter().map(|query| vec![RowOutcome::default(); query.left.rows()]).collect();

    let mut rest = &regions[..];
    while !rest.is_empty() {
        let (batch, later) = rest.split_at(batch_len(gpu, &sides, rest));
        submit(gpu, &sides, batch, |region, words| {
            let outcomes = &mut outcomes[region.query][region.left.clone()];
            sides[region.query].take(region, words, outcomes);
        })?;
        rest = later;
    }

    Phase::Checksums
        .run(|| sides.iter().zip(outcomes).map(|(sides, outcomes)| sides.checked(outcomes)).collect())
}

/// How many regions, from the first on, fit one submission; at least one.
fn batch_len(gpu: &Gpu, sides: &[Sides<'_>], regions: &[SumsRegion<'_>]) -> usize {
    let mut load = 0.0;
    for (count, region) in regions.iter().enumerate() {
        load += region.pairs() as f64 / sides[region.query].max_pairs(gpu) as f64;
        if load > 1.0 {
            return count.max(1);
        }
    }
    regions.len()
}

/// The pairs of one dispatch. Rows are counted in their whole batches.
struct SumsRegion<'a> {
    query: usize,
    left_strip: &'a Strip,
    right_strip: &'a Strip,
    left: Range<usize>,
    right: Range<usize>,
}

impl SumsRegion<'_> {
    fn pairs(&self) -> usize {
        self.left.len() * self.right.len()
    }
}

/// A query with its rows on the device, and the left rows' terms in the filter, which stay here.
struct Sides<'a> {
    query: &'a PairQuery<'a>,
    left: Arc<ResidentRows>,
    right: Arc<ResidentRows>,
    terms: Vec<Row>,
}

impl<'a> Sides<'a> {
    fn new(gpu: &Gpu, query: &'a PairQuery<'a>) -> Result<Self, Fault> {
        let left = ResidentRows::of(gpu, query.left)?;
        let right = if query.triangle { Arc::clone(&left) } else { ResidentRows::of(gpu, query.right)? };
        let terms = (0..query.left.rows()).map(|row| filter_terms(query.left, row, query)).collect();
        Ok(Self { query, left, right, terms })
    }

    fn verifier(&self) -> &Verifier {
        self.right.verifier(self.query.right)
    }

    /// How many such pairs fill a submission.
    fn max_pairs(&self, gpu: &Gpu) -> usize {
        let by_work = gpu.work() / Layout::of(self.query.left).products();
        // The sums lie in two buffers, each of up to twice their size, beside the rows.
        let by_memory = gpu.max_buffer_bytes().min(gpu.memory_bytes() / 8) / PAIR_BYTES;
        usize::try_from(by_work.min(by_memory)).unwrap_or(MAX_PAIRS).clamp(SIDE * SIDE, MAX_PAIRS)
    }

    /// All left rows with all right rows, also in a triangle: the verifier weighs whole rows. A left row meets the right
    /// ones in ascending order.
    fn regions(&self, gpu: &Gpu, query: usize) -> Vec<SumsRegion<'_>> {
        let parts = |rows: &Range<usize>, len: usize| {
            let end = rows.end;
            rows.clone().step_by(len).map(move |first| first..end.min(first + len))
        };

        let most = self.max_pairs(gpu);
        let mut regions = Vec::new();
        for right_strip in &self.right.strips {
            for right in parts(&right_strip.rows, most / SIDE) {
                for left_strip in &self.left.strips {
                    let region =
                        |left| SumsRegion { query, left_strip, right_strip, left, right: right.clone() };
                    regions.extend(parts(&left_strip.rows, most / right.len()).map(region));
                }
            }
        }
        regions
    }

    /// The uniform of a region, and room for its sums.
    fn buffers(&self, gpu: &Gpu, region: &SumsRegion<'_>) -> Result<(Lease, Lease), Fault> {
        let job = Job {
            left_first: (region.left.start - region.left_strip.rows.start) as u32,
            left_rows: region.left.len() as u32,
            right_first: (region.right.start - region.right_strip.rows.start) as u32,
            right_rows: region.right.len() as u32,
            ..Layout::of(self.query.left).job()
        };
        let job = gpu.memory().upload(gpu, bytemuck::bytes_of(&job), BufferUsages::UNIFORM)?;
        let usage = BufferUsages::STORAGE | BufferUsages::COPY_SRC;
        let sums = gpu.memory().lease(gpu, PAIR_BYTES * region.pairs() as u64, usage)?;
        Ok((job, sums))
    }

    /// Weighs and filters the sums of a region.
    fn take(&self, region: &SumsRegion<'_>, words: &[u32], outcomes: &mut [RowOutcome]) {
        let structural = self.query.structural_threshold();
        let verifier = self.verifier();
        let width = region.right.len();
        let (sums, _) = words.as_chunks::<PAIR_WORDS>();
        let rows = sums.par_chunks(width).zip(outcomes).zip(&self.terms[region.left.clone()]);
        rows.with_min_len(TASK_PAIRS.div_ceil(width)).for_each(|((sums, outcome), left)| {
            verifier.take(left, structural, region.right.start, sums, outcome);
        });
    }

    /// The pairs, if every row has the expected weighted sum.
    fn checked(&self, outcomes: Vec<RowOutcome>) -> Result<Vec<(u32, u32)>, Fault> {
        let expected = |row| self.verifier().expected(self.query.left, row);
        if outcomes.iter().enumerate().any(|(row, outcome)| outcome.weight != expected(row)) {
            return Err(Fault::Mismatch("the sums of a row"));
        }

        Ok((0..)
            .zip(outcomes)
            .flat_map(|(i, outcome)| outcome.partners.into_iter().map(move |j| (i, j)))
            .filter(|(i, j)| !self.query.triangle || i < j)
            .collect())
    }
}

/// Hands the sums of some regions to `take`, from one submission: two words for each pair.
fn submit(
    gpu: &Gpu,
    sides: &[Sides<'_>],
    regions: &[SumsRegion<'_>],
    mut take: impl FnMut(&SumsRegion<'_>, &[u32]),
) -> Result<(), Fault> {
    let pipeline = &gpu.pipelines().get(gpu, &SHADER, SUMS)?;
    let buffers = regions.iter().map(|region| sides[region.query].buffers(gpu, region));
    let buffers = buffers.collect::<Result<Vec<_>, _>>()?;

    let mut bindings = Vec::new();
    let mut reads = Vec::new();
    for (region, (job, sums)) in regions.iter().zip(&buffers) {
        bindings.push([&**job, &region.left_strip.codes, &region.right_strip.codes, sums]);
        reads.push(Readback::prefix(sums, PAIR_WORDS * region.pairs()));
    }

    let groups = |rows: &Range<usize>| rows.len().div_ceil(SIDE) as u32;
    let dispatches = Vec::from_iter(regions.iter().zip(&bindings).map(|(region, bindings)| {
        let workgroups = (groups(&region.right), groups(&region.left));
        Dispatch { pipeline, bindings, workgroups, cleared: &[] }
    }));
    InFlight::start(gpu, &[Stage { dispatches: &dispatches, reads: &reads }])?.read(|readbacks| {
        for (region, words) in regions.iter().zip(readbacks) {
            take(region, words);
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::exact::Comparison;
    use crate::gpu::conflict_matrix::pair_query;
    use crate::gpu::tests::open;
    use crate::types::{DeltaBatch, DeltaVector, MIN_EXPONENT, Thresholds};

    #[test]
    fn rows_that_were_damaged_on_the_device_are_noticed() {
        let Some(gpu) = open() else { return };
        let delta = DeltaVector::from_canonical(3, vec![1], vec![700], MIN_EXPONENT).unwrap();
        let batch = DeltaBatch::pack(3, [&delta, &delta]).unwrap();
        let job = Comparison { left: &batch, right: &batch, triangle: true, keys: None };
        let queries = [pair_query(&job, &Thresholds::default())];
        assert_eq!(candidates(&gpu, &queries), Ok(vec![vec![(0, 1)]]));

        let resident = ResidentRows::of(&gpu, queries[0].left).unwrap();
        let zeros = vec![0; Layout::of(queries[0].left).pack(queries[0].left, 0..2).len()];
        gpu.queue().write_buffer(&resident.strips[0].codes, 0, &zeros);
        assert_eq!(candidates(&gpu, &queries), Err(Fault::Mismatch("the sums of a row")));
    }
}
