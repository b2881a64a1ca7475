//! Conflicts of new deltas with a window of earlier ones: the validation of a block.

use std::convert::Infallible;
use std::time::Instant;

use super::Kernels;
use crate::accelerator::{Accelerator, Request, Task};
use crate::exact::ConflictInput;
use crate::run::{Fallback, Run};
use crate::types::delta_panels::DeltaPanels;
use crate::types::{
    ConflictList, Decimal, DeltaBatch, DeltaVector, DeltaWindow, KernelError, Layout, Segment, Thresholds,
    ThresholdsBuilder, WindowConflicts,
};

/// Most pairs in one call of the conflict matrix, unless a single segment has more. All of them may be listed.
const MOST_LISTED_PAIRS: usize = if cfg!(test) { 4 } else { 1 << 24 };
/// Dense pairs from which on other threads are worth waking: about a millisecond of work.
const PARALLEL_PAIRS: usize = 1 << 20;

impl Kernels {
    /// Compares new deltas with those of a window and with each other. Each delta comes with the first row of the
    /// window that concerns it.
    ///
    /// A conflict is a pair that [`conflict_matrix`](Self::conflict_matrix) finds
    /// [`Conflicting`](crate::ConflictClass::Conflicting) without keys. An accelerator gets the pairs as
    /// [verified](ConflictInput::verified) conflict matrices, so a faulty one cannot change the result.
    ///
    /// Agreement: exact. Cost: O(pairs · dim) for dense rows, and far less with a high threshold.
    ///
    /// ```
    /// use tensor_kernels::{DeltaVector, DeltaWindow, Kernels, SparseVec, Thresholds};
    /// let delta = |x, y| DeltaVector::from_sparse(&SparseVec::from_dense(&[x, y])?);
    /// let mut window = DeltaWindow::new(2);
    /// window.push(&delta(1.0, 0.0)?)?;
    /// window.push(&delta(0.0, 1.0)?)?;
    /// let (up, right) = (delta(0.0, 5.0)?, delta(2.0, 0.0)?);
    /// // The second delta was made after row 0 had arrived, so that row does not concern it.
    /// let found = Kernels::detect()?.conflict_window(&window, &[(&up, 0), (&right, 1)], &Thresholds::default())?.value;
    /// assert_eq!((found.first, found.within), (vec![Some(1), None], vec![]));
    /// # Ok::<(), tensor_kernels::KernelError>(())
    /// ```
    ///
    /// # Errors
    /// A delta of another dimension than the window's.
    pub fn conflict_window(
        &self,
        window: &DeltaWindow,
        deltas: &[(&DeltaVector, u64)],
        thresholds: &Thresholds,
    ) -> Result<Run<WindowConflicts>, KernelError> {
        let began = Instant::now();
        deltas.iter().try_for_each(|(delta, _)| window.check_dim(delta))?;
        let deltas: Vec<_> =
            deltas.iter().map(|&(delta, start)| (delta, start.max(window.rows().start))).collect();
        let lowest = deltas.iter().map(|&(_, start)| start).min().unwrap_or(u64::MAX);
        let are_dense = window.is_dense(deltas.len(), deltas.iter().map(|(delta, _)| delta.nnz()).sum());
        let job = |is_within| Job { deltas: &deltas, has_within: is_within && deltas.len() > 1, thresholds };

        let mut info = self.ran((), began).info;
        let Ok(mut found) = job(!are_dense).by_matrices(&window.sparse_from(lowest), |inputs, thresholds| {
            let run = self.conflict_matrices(inputs, thresholds);
            info = run.info;
            Ok::<_, Infallible>(run.value)
        });
        let job = job(are_dense);
        let segments = window.dense_from(lowest);
        if job.has_within || !segments.is_empty() {
            let run = self.dense_conflicts(job, &segments);
            for (first, dense) in found.first.iter_mut().zip(run.value.first) {
                *first = dense.into_iter().chain(*first).min();
            }
            found.within.extend(run.value.within);
            info = run.info;
        }
        info.elapsed = began.elapsed();
        Ok(Run { value: found, info })
    }

    fn dense_conflicts(&self, job: Job<'_>, segments: &[&Segment<DeltaPanels>]) -> Run<WindowConflicts> {
        let Job { deltas, has_within, thresholds } = job;
        let rows_from = |start| -> usize {
            segments.iter().map(|segment| segment.numbers.len() - segment.position_of(start)).sum()
        };
        let (behind, lowest) = job.behind(segments);
        let rows = rows_from(lowest);
        let own = if has_within { deltas.len() } else { 0 };
        let pairs = behind.len() * rows + own * own.saturating_sub(1) / 2;
        let kept = segments.iter().filter_map(|segment| segment.rows.batch_if_cached());
        let task = Task::ConflictWindow {
            pairs,
            rows: rows + behind.len() + own,
            dim: deltas.first().map_or(0, |(delta, _)| delta.dim() as usize),
            bytes_on_device: kept.map(DeltaBatch::bytes_on_device).sum(),
        };
        let on_device = |accelerator: &dyn Accelerator| {
            job.by_matrices(segments, |inputs, thresholds| {
                accelerator.accepts(&Request::ConflictMatrices(inputs, thresholds))?;
                let lists = accelerator.conflict_matrices(inputs, thresholds)?;
                if lists.len() == inputs.len() { Ok(lists) } else { Err(Fallback::Mismatch) }
            })
        };
        let on_cpu = || {
            let began = Instant::now();
            let run = |threads| {
                let own: Vec<_> = deltas[..own].iter().map(|&(delta, _)| delta).collect();
                WindowConflicts {
                    first: self.engine.first_conflicts(threads, segments, deltas, thresholds),
                    within: self.engine.conflicts_within(threads, &own, thresholds),
                }
            };
            let threads = if pairs < PARALLEL_PAIRS { 1 } else { self.threads() };
            self.ran(if threads == 1 { run(1) } else { self.install(|| run(threads)) }, began)
        };
        self.run_task(&task, on_device, on_cpu)
    }
}

/// New deltas, each with the first row that concerns it.
#[derive(Clone, Copy)]
struct Job<'a> {
    deltas: &'a [(&'a DeltaVector, u64)],
    /// Whether they are also compared with each other.
    has_within: bool,
    thresholds: &'a Thresholds,
}

impl Job<'_> {
    /// The deltas that some row of the segments concerns, and the lowest such row.
    fn behind<R>(self, segments: &[&Segment<R>]) -> (Vec<usize>, u64) {
        let last = segments.last().and_then(|segment| segment.numbers.last());
        let behind: Vec<_> = (0..self.deltas.len()).filter(|&at| Some(&self.deltas[at].1) <= last).collect();
        let lowest = behind.iter().map(|&at| self.deltas[at].1).min();
        (behind, lowest.unwrap_or(u64::MAX))
    }

    /// Finds the conflicts with conflict matrices: in one call of `compute`, unless there are very many pairs.
    fn by_matrices<R: Layout, E>(
        self,
        mut segments: &[&Segment<R>],
        mut compute: impl FnMut(&[ConflictInput<'_>], &Thresholds) -> Result<Vec<ConflictList>, E>,
    ) -> Result<WindowConflicts, E> {
        let mut found = WindowConflicts { first: vec![None; self.deltas.len()], within: Vec::new() };
        let (mut behind, lowest) = self.behind(segments);
        let thresholds = only_conflicts(self.thresholds);
        let mut own = self.has_within.then(|| self.pack(0..self.deltas.len()));
        while own.is_some() || !segments.is_empty() && !behind.is_empty() {
            let some;
            (some, segments) = segments.split_at(count_at_once(segments, behind.len()));
            let left = self.pack(behind.iter().copied());
            let own = own.take();
            let right: Vec<_> =
                some.iter().map(|segment| segment.rows.batch(segment.position_of(lowest))).collect();
            let across = right.iter().map(|right| ConflictInput::of_deltas(&left, right));
            let within = own.iter().map(|own| ConflictInput::triangle(own.into(), None));
            let inputs: Vec<_> = across.chain(within).map(ConflictInput::verified).collect();
            let lists = compute(&inputs, &thresholds)?;
            for (segment, list) in some.iter().zip(&lists) {
                let numbers = &segment.numbers[segment.position_of(lowest)..];
                for (delta, row) in conflicts(list) {
                    let at = behind[delta as usize];
                    let row = numbers[row as usize];
                    if row >= self.deltas[at].1 {
                        found.first[at].get_or_insert(row);
                    }
                }
            }
            found.within.extend(lists[some.len()..].iter().flat_map(conflicts));
            behind.retain(|&at| found.first[at].is_none());
        }
        Ok(found)
    }

    fn pack(self, positions: impl Iterator<Item = usize>) -> DeltaBatch {
        let mut batch = DeltaBatch::empty(self.deltas.first().map_or(0, |(delta, _)| delta.dim()));
        positions.for_each(|at| batch.push(self.deltas[at].0));
        batch
    }
}

/// A conflict matrix lists every pair that is not orthogonal, and text embeddings hardly ever are. Only conflicts
/// matter here, so the orthogonal threshold moves up to them.
fn only_conflicts(thresholds: &Thresholds) -> Thresholds {
    let orthogonal = Decimal::from_ten_thousandths(thresholds.conflict.ten_thousandths() - 1);
    // Without keys, no pair is opposite; that threshold only has to stay in order.
    let opposite = Decimal::from_ten_thousandths(-10_000);
    ThresholdsBuilder { orthogonal, opposite, ..**thresholds }.build().unwrap_or(*thresholds)
}

fn conflicts(list: &ConflictList) -> impl Iterator<Item = (u32, u32)> {
    list.pairs().iter().filter(|pair| pair.class.should_reject()).map(|pair| (pair.left, pair.right))
}

/// How many segments are compared with `rows` rows in one call; at least one, if there is any.
fn count_at_once<R>(segments: &[&Segment<R>], rows: usize) -> usize {
    let mut pairs = 0_usize;
    let fits = |segment: &&&Segment<R>| {
        pairs = pairs.saturating_add(rows.saturating_mul(segment.numbers.len()));
        pairs <= MOST_LISTED_PAIRS
    };
    segments.iter().take_while(fits).count().max(segments.len().min(1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::SparseVec;

    #[test]
    fn sparse_segments_of_several_calls_count_and_the_first_row_is_named() {
        let axis =
            |axis| DeltaVector::from_sparse(&SparseVec::new(4, vec![axis], vec![1.0]).unwrap()).unwrap();
        let [x, y, z] = [0, 1, 2].map(axis);
        let mut window = DeltaWindow::new(4);
        std::iter::repeat_n(&x, 4_096).chain([&y, &x, &y]).for_each(|delta| window.push(delta).unwrap());
        let deltas = [(&y, 0), (&x, 0), (&z, 0), (&y, 4_097), (&y, 4_099)];
        let found = Kernels::scalar().unwrap().conflict_window(&window, &deltas, &Thresholds::default());
        let WindowConflicts { first, within } = found.unwrap().value;
        assert_eq!(first, [Some(4_096), Some(0), None, Some(4_098), None]);
        assert_eq!(within, [(0, 3), (0, 4), (3, 4)]);
    }
}
