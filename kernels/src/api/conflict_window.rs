//! Conflicts of new deltas with a window of earlier ones: the validation of a block.

use std::time::Instant;

use super::Kernels;
use crate::accelerator::{Accelerator, Request};
use crate::conflict::window_job::WindowJob;
use crate::run::{Fallback, Run};
use crate::types::deltas::delta_panels::DeltaPanels;
use crate::types::{DeltaBatch, DeltaVector, DeltaWindow, KernelError, Segment, Thresholds, WindowConflicts};

/// Dense pairs from which on other threads are worth waking: about a millisecond of work.
const PARALLEL_PAIRS: usize = 1 << 20;

impl Kernels {
    /// Compares new deltas with those of a window and with each other. Each delta comes with the first row of the
    /// window that concerns it.
    ///
    /// A conflict is a pair that [`conflict_matrix`](Self::conflict_matrix) finds
    /// [`Conflicting`](crate::ConflictClass::Conflicting) without keys. An accelerator gets the pairs as
    /// [verified](crate::ConflictInput::verified) conflict matrices, so a faulty one cannot change the result.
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
        for (delta, _) in deltas {
            window.check_dim(delta)?;
        }

        let deltas: Vec<_> =
            deltas.iter().map(|&(delta, start)| (delta, start.max(window.rows().start))).collect();
        let lowest = deltas.iter().map(|&(_, start)| start).min().unwrap_or(u64::MAX);
        let are_dense = window.is_dense(deltas.len(), deltas.iter().map(|(delta, _)| delta.nnz()).sum());
        let job =
            |is_within| WindowJob { deltas: &deltas, has_within: is_within && deltas.len() > 1, thresholds };

        let mut info = self.ran((), began).info;
        let Ok(mut found) = job(!are_dense).by_matrices(&window.sparse_from(lowest), |inputs, thresholds| {
            let run = self.conflict_matrices(inputs, thresholds);
            info = run.info;
            Ok::<_, !>(run.value)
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

    fn dense_conflicts(
        &self,
        job: WindowJob<'_>,
        segments: &[&Segment<DeltaPanels>],
    ) -> Run<WindowConflicts> {
        let WindowJob { deltas, has_within, thresholds } = job;
        let rows_from = |start| -> usize {
            segments.iter().map(|segment| segment.numbers.len() - segment.position_of(start)).sum()
        };
        let (behind, lowest) = job.behind(segments);
        let rows = rows_from(lowest);
        let own = if has_within { deltas.len() } else { 0 };
        let pairs = behind.len() * rows + own * own.saturating_sub(1) / 2;
        let kept = segments.iter().filter_map(|segment| segment.rows.batch_if_cached());
        let request = Request::ConflictWindow {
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
            let threads = if pairs < PARALLEL_PAIRS { 1 } else { self.threads() };
            let compare = || {
                let own: Vec<_> = deltas[..own].iter().map(|&(delta, _)| delta).collect();
                WindowConflicts {
                    first: self.engine.first_conflicts(threads, segments, deltas, thresholds),
                    within: self.engine.conflicts_within(threads, &own, thresholds),
                }
            };
            if threads == 1 { self.run_here(compare) } else { self.run(|_| compare()) }
        };
        self.run_accelerated(&request, on_device, on_cpu)
    }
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
