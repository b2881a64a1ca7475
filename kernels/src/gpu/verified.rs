//! Candidate pairs that rest on nothing which only the device has seen.
//!
//! The device gets rows and returns the sums of every pair. It has no thresholds or norms, compares nothing and lists
//! nothing: a pair is known by its place in the reading. The CPU runs the filter of [`candidates`](super::candidates) on
//! those sums, and the [`Verifier`] holds the same sums to the CPU's own rows.

use std::ops::Range;
use std::sync::Arc;

use rayon::prelude::*;
use tensor_shaders::conflict_matrix::{Job, Row, SIDE};
use tensor_shaders::pair_sums::{SHADER, SUMS};
use wgpu::BufferUsages;

use super::candidates::{PairQuery, decisive};
use super::coded_rows::Layout;
use super::device::Gpu;
use super::fault::Fault;
use super::memory::Lease;
use super::resident_rows::{ResidentRows, Strip};
use super::submit::Dispatch;
use super::verifier::{Answer, Verifier};
use crate::accelerator::host::Phase;

/// Most pairs of a submission: 32 MiB of sums.
const MOST_PAIRS: usize = 1 << 22;
/// Pairs that are worth a task of their own.
const TASK_PAIRS: usize = 1 << 14;

/// As [`candidates`](super::candidates::candidates), for deltas.
pub(super) fn candidates(gpu: &Gpu, questions: &[PairQuery<'_>]) -> Result<Vec<Vec<(u32, u32)>>, Fault> {
    let sides = questions.iter().map(|question| Sides::new(gpu, question)).collect::<Result<Vec<_>, _>>()?;
    let regions: Vec<_> = (0..).zip(&sides).flat_map(|(number, sides)| sides.regions(gpu, number)).collect();
    let mut answers: Vec<Vec<Answer>> =
        questions.iter().map(|question| vec![Answer::default(); question.left.rows()]).collect();
    let mut rest = &regions[..];
    while !rest.is_empty() {
        let mut load = 0.0;
        let fitting = rest.iter().take_while(|region| {
            load += region.pairs() as f64 / sides[region.question].most_pairs(gpu) as f64;
            load <= 1.0
        });
        let portion;
        (portion, rest) = rest.split_at(fitting.count().max(1));
        ask(gpu, &sides, portion, |region, words| {
            sides[region.question].take(region, words, &mut answers[region.question][region.left.clone()]);
        })?;
    }
    Phase::Checksums
        .run(|| sides.iter().zip(answers).map(|(sides, answers)| sides.checked(answers)).collect())
}

/// The pairs of one dispatch. Rows are counted in their whole batches.
struct Region<'a> {
    question: usize,
    strips: (&'a Strip, &'a Strip),
    left: Range<usize>,
    right: Range<usize>,
}

impl Region<'_> {
    fn pairs(&self) -> usize {
        self.left.len() * self.right.len()
    }
}

/// A question with its rows on the device, and the left rows' terms in the filter, which stay here.
struct Sides<'a> {
    question: &'a PairQuery<'a>,
    left: Arc<ResidentRows>,
    right: Arc<ResidentRows>,
    terms: Vec<Row>,
}

impl<'a> Sides<'a> {
    fn new(gpu: &Gpu, question: &'a PairQuery<'a>) -> Result<Self, Fault> {
        let left = ResidentRows::of(gpu, question.left)?;
        let right =
            if question.triangle { Arc::clone(&left) } else { ResidentRows::of(gpu, question.right)? };
        let terms = (0..question.left.rows()).map(|row| decisive(question.left, row, question)).collect();
        Ok(Self { question, left, right, terms })
    }

    fn verifier(&self) -> &Verifier {
        self.right.verifier(self.question.right)
    }

    /// How many such pairs fill a submission.
    fn most_pairs(&self, gpu: &Gpu) -> usize {
        let by_work = gpu.work() / Layout::of(self.question.left).products();
        // The sums lie in two buffers, each of up to twice their size, beside the rows.
        let by_memory = gpu.most_bytes().min(gpu.memory_bytes() / 8) / 8;
        usize::try_from(by_work.min(by_memory)).unwrap_or(MOST_PAIRS).clamp(SIDE * SIDE, MOST_PAIRS)
    }

    /// All left rows with all right rows, also in a triangle: the verifier weighs whole rows. A left row meets the right
    /// ones in ascending order.
    fn regions(&self, gpu: &Gpu, question: usize) -> Vec<Region<'_>> {
        let parts = |rows: &Range<usize>, len: usize| {
            let end = rows.end;
            rows.clone().step_by(len).map(move |first| first..end.min(first + len))
        };
        let most = self.most_pairs(gpu);
        let mut regions = Vec::new();
        for right_strip in &self.right.strips {
            for right in parts(&right_strip.rows, most / SIDE) {
                for left_strip in &self.left.strips {
                    let strips = (left_strip, right_strip);
                    let region = |left| Region { question, strips, left, right: right.clone() };
                    regions.extend(parts(&left_strip.rows, most / right.len()).map(region));
                }
            }
        }
        regions
    }

    /// The uniform of a region, and room for its sums.
    fn buffers(&self, gpu: &Gpu, region: &Region<'_>) -> Result<(Lease, Lease), Fault> {
        let job = Job {
            left_first: (region.left.start - region.strips.0.rows.start) as u32,
            left_rows: region.left.len() as u32,
            right_first: (region.right.start - region.strips.1.rows.start) as u32,
            right_rows: region.right.len() as u32,
            ..Layout::of(self.question.left).job()
        };
        let job = gpu.memory().upload(gpu, bytemuck::bytes_of(&job), BufferUsages::UNIFORM)?;
        let usage = BufferUsages::STORAGE | BufferUsages::COPY_SRC;
        Ok((job, gpu.memory().lease(gpu, 8 * region.pairs() as u64, usage)?))
    }

    /// Weighs and filters the sums of a region.
    fn take(&self, region: &Region<'_>, words: &[u32], answers: &mut [Answer]) {
        let structural = self.question.structural.map_or(0, |s| s.ten_thousandths().unsigned_abs());
        let verifier = self.verifier();
        let width = region.right.len();
        let rows =
            words.as_chunks::<2>().0.par_chunks(width).zip(answers).zip(&self.terms[region.left.clone()]);
        rows.with_min_len(TASK_PAIRS.div_ceil(width)).for_each(|((sums, answer), left)| {
            verifier.take(left, structural, region.right.start, sums, answer);
        });
    }

    /// The pairs, if every row weighs what it must.
    fn checked(&self, answers: Vec<Answer>) -> Result<Vec<(u32, u32)>, Fault> {
        let expected = |row| self.verifier().expected(self.question.left, row);
        if answers.iter().enumerate().any(|(row, answer)| answer.weight != expected(row)) {
            return Err(Fault::Mismatch("the sums of a row"));
        }
        Ok((0..)
            .zip(answers)
            .flat_map(|(i, answer)| answer.partners.into_iter().map(move |j| (i, j)))
            .filter(|(i, j)| !self.question.triangle || i < j)
            .collect())
    }
}

/// Hands the sums of some regions to `take`, from one submission: two words for each pair.
fn ask(
    gpu: &Gpu,
    sides: &[Sides<'_>],
    regions: &[Region<'_>],
    mut take: impl FnMut(&Region<'_>, &[u32]),
) -> Result<(), Fault> {
    let pipeline = &gpu.pipelines().get(gpu, &SHADER, SUMS)?;
    let buffers = regions.iter().map(|region| sides[region.question].buffers(gpu, region));
    let buffers = buffers.collect::<Result<Vec<_>, _>>()?;
    let mut bindings = Vec::new();
    let mut reads = Vec::new();
    for (region, (job, sums)) in regions.iter().zip(&buffers) {
        bindings.push([&**job, &region.strips.0.codes, &region.strips.1.codes, sums]);
        reads.push((&**sums, 0, 2 * region.pairs()));
    }
    let groups = |rows: &Range<usize>| rows.len().div_ceil(SIDE) as u32;
    let dispatch = |(region, bindings): (&Region<'_>, _)| Dispatch {
        pipeline,
        bindings,
        workgroups: (groups(&region.right), groups(&region.left)),
        cleared: &[],
    };
    let dispatches: Vec<_> = regions
        .iter()
        .zip(bindings.iter().map(|four| &four[..]))
        .map(|region| (dispatch(region), 0))
        .collect();
    gpu.submit_and_read(
        &dispatches,
        &reads,
        || (),
        |readings, ()| {
            regions.iter().zip(readings).for_each(|(region, words)| take(region, words));
            Ok(())
        },
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::exact::Comparison;
    use crate::gpu::conflict_matrix::question;
    use crate::gpu::tests::open;
    use crate::types::{DeltaBatch, DeltaVector, MIN_EXPONENT, Thresholds};

    #[test]
    fn rows_that_were_damaged_on_the_device_are_noticed() {
        let Some(gpu) = open() else { return };
        let delta = DeltaVector::from_canonical(3, vec![1], vec![700], MIN_EXPONENT).unwrap();
        let batch = DeltaBatch::pack(3, [&delta, &delta]).unwrap();
        let job = Comparison { left: &batch, right: &batch, triangle: true, keys: None };
        let questions = [question(&job, &Thresholds::default())];
        assert_eq!(candidates(&gpu, &questions), Ok(vec![vec![(0, 1)]]));

        let resident = ResidentRows::of(&gpu, questions[0].left).unwrap();
        let zeros = vec![0; Layout::of(questions[0].left).pack(questions[0].left, 0..2).len()];
        gpu.queue().write_buffer(&resident.strips[0].codes, 0, &zeros);
        assert_eq!(candidates(&gpu, &questions), Err(Fault::Mismatch("the sums of a row")));
    }
}
