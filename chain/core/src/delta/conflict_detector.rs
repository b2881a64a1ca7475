//! Detects conflicts between caller-supplied deltas, using the kernels.
//!
//! All comparisons for a block go into one kernel call, so a GPU needs only one submission. The calls are
//! [verified](ConflictInput::verified): a faulty GPU must not lose a conflict.
//!
//! For supplied deltas, keys are not passed to the kernels, because `apply::validate` already rejects key conflicts.
//! The vectors alone decide, so no pair is ever `Identical`, `Opposite` or `Ambiguous`. Additions to one key are
//! classified in full. Both results are exact on every backend.

use tensor_kernels::conflicts::WindowConflicts;
use tensor_kernels::{
    ConflictInput, ConflictList, DeltaBatch, DeltaVector, DeltaWindow, KernelError, Kernels, KeySets,
    Thresholds, ThresholdsBuilder,
};

use crate::primitives::kernels::kernel_span;

/// Kernels, thresholds and dimension of one chain.
#[derive(Debug, Clone)]
pub(crate) struct DeltaConflictDetector {
    kernels: Kernels,
    thresholds: Thresholds,
    /// The chain's own thresholds, with key overlap allowed.
    for_additions: Thresholds,
    dim: u32,
}

impl DeltaConflictDetector {
    pub(crate) fn new(kernels: Kernels, thresholds: Thresholds, dim: u32) -> Self {
        let for_additions =
            ThresholdsBuilder { allow_key_overlap_merge: true, ..*thresholds }.build().unwrap_or(thresholds);
        Self { kernels, thresholds, for_additions, dim }
    }

    pub(crate) fn kernels(&self) -> &Kernels {
        &self.kernels
    }

    pub(crate) const fn dim(&self) -> u32 {
        self.dim
    }

    /// The conflicting pairs (earlier, later) within one list, ascending.
    pub(crate) fn conflicts_within(&self, deltas: &[&DeltaVector]) -> Result<Vec<(u32, u32)>, KernelError> {
        let deltas: Vec<_> = deltas.iter().map(|&delta| (delta, 0)).collect();
        Ok(self.conflicts(&DeltaWindow::new(self.dim), &deltas)?.within)
    }

    /// The conflicts of deltas with each other, and of each with the rows of a window from the given one on.
    pub(crate) fn conflicts(
        &self,
        window: &DeltaWindow,
        deltas: &[(&DeltaVector, u64)],
    ) -> Result<WindowConflicts, KernelError> {
        if deltas.len() < 2 && deltas.iter().all(|&(_, first)| first >= window.rows().end) {
            return Ok(WindowConflicts::default());
        }
        let _span = kernel_span("conflict_matrix", deltas.len());
        Ok(self.kernels.conflict_window(window, deltas, &self.thresholds)?.value)
    }

    /// The position of the first of `others` that conflicts with `delta`.
    pub(crate) fn first_conflict(
        &self,
        delta: &DeltaVector,
        others: &[&DeltaVector],
    ) -> Result<Option<usize>, KernelError> {
        let mut window = DeltaWindow::new(self.dim);
        others.iter().try_for_each(|other| window.push(other))?;
        Ok(self.conflicts(&window, &[(delta, 0)])?.first.pop().flatten().map(|row| row as usize))
    }

    /// For each pair of lists, the classes of its first against its second, as additions to one key. The deltas of a
    /// pair have one dimension, which need not be the chain's.
    pub(crate) fn classes_on_one_key(
        &self,
        pairs: &[[Vec<&DeltaVector>; 2]],
    ) -> Result<Vec<ConflictList>, KernelError> {
        if pairs.is_empty() {
            return Ok(Vec::new());
        }
        let mut packed = Vec::with_capacity(pairs.len());
        for [left, right] in pairs {
            let dim = left.iter().chain(right).next().map_or(0, |delta| delta.dim());
            let pack = |deltas: &[&DeltaVector]| -> Result<_, KernelError> {
                let keys = KeySets::new(deltas.iter().map(|_| &[0][..]))?;
                Ok((DeltaBatch::pack(dim, deltas.iter().copied())?, keys))
            };
            packed.push((pack(left)?, pack(right)?));
        }
        let inputs = packed.iter().map(|((left, left_keys), (right, right_keys))| {
            ConflictInput::cross(left.into(), right.into(), Some((left_keys, right_keys)))
                .map(ConflictInput::verified)
        });
        let inputs = inputs.collect::<Result<Vec<_>, _>>()?;
        let _span = kernel_span("conflict_matrix", pairs.iter().map(|[left, _]| left.len()).sum());
        Ok(self.kernels.conflict_matrices(&inputs, &self.for_additions).value)
    }
}

/// The cosine of two deltas for people to read; verdicts never use it. One f64 expression of exact
/// integers, so it is the same on every machine.
#[expect(clippy::cast_precision_loss, reason = "dot products and norms of deltas are below 2^50")]
pub(crate) fn similarity(a: &DeltaVector, b: &DeltaVector) -> f64 {
    let squared_norm = |v: &DeltaVector| v.codes().iter().map(|&c| i64::from(c) * i64::from(c)).sum::<i64>();
    let mut dot = 0_i64;
    let (mut i, mut j) = (0, 0);
    while let (Some(x), Some(y)) = (a.indices().get(i), b.indices().get(j)) {
        if x == y {
            dot += i64::from(a.codes()[i]) * i64::from(b.codes()[j]);
        }
        i += usize::from(x <= y);
        j += usize::from(y <= x);
    }
    match (squared_norm(a), squared_norm(b)) {
        (0, _) | (_, 0) => 0.0,
        (a, b) => dot as f64 / ((a as f64).sqrt() * (b as f64).sqrt()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use tensor_kernels::devices::{Opened, Request};
    use tensor_kernels::{Accelerator, Fallback, SparseVec};

    /// Finds no conflict unless the call is verified, which it declines.
    #[derive(Debug)]
    struct Faulty;

    impl Accelerator for Faulty {
        fn name(&self) -> String {
            "faulty".to_owned()
        }

        fn accepts(&self, _: &Request<'_>) -> Result<(), Fallback> {
            Ok(())
        }

        fn open(&self) -> Result<Opened, Fallback> {
            Err(Fallback::Absent)
        }

        fn conflict_matrices(
            &self,
            inputs: &[ConflictInput<'_>],
            thresholds: &Thresholds,
        ) -> Result<Vec<ConflictList>, Fallback> {
            if inputs.iter().all(ConflictInput::is_verified) {
                return Err(Fallback::NoVersion);
            }
            let none = DeltaBatch::pack(2, [&delta(&[1.0, 0.0])]).unwrap();
            let none =
                Kernels::scalar().unwrap().conflict_matrix((&none).into(), None, thresholds).unwrap().value;
            Ok(vec![none; inputs.len()])
        }
    }

    #[test]
    fn no_verdict_rests_on_the_comparisons_of_a_device() {
        let kernels = Kernels::scalar().unwrap().with_accelerator(Arc::new(Faulty));
        let detector = DeltaConflictDetector::new(kernels, Thresholds::default(), 2);
        let (a, b) = (delta(&[1.0, 0.5]), delta(&[1.0, 0.4]));
        assert_eq!(detector.conflicts_within(&[&a, &b]).unwrap(), [(0, 1)]);
        assert_eq!(detector.first_conflict(&a, &[&b]).unwrap(), Some(0));
        assert_eq!(detector.classes_on_one_key(&[[vec![&a], vec![&b]]]).unwrap()[0].pairs().len(), 1);
        assert_eq!(detector.kernels.asked()[&("conflict_matrix", Some(Fallback::NoVersion))], 3);
    }

    fn delta(dense: &[f32]) -> DeltaVector {
        DeltaVector::from_sparse(&SparseVec::from_dense(dense).unwrap()).unwrap()
    }

    fn detector() -> DeltaConflictDetector {
        DeltaConflictDetector::new(Kernels::scalar().unwrap(), Thresholds::default(), 4)
    }

    #[test]
    fn the_same_direction_conflicts_and_another_does_not() {
        let (x, y, also_x) =
            (delta(&[1.0, 0.0, 0.0, 0.0]), delta(&[0.0, 1.0, 0.0, 0.0]), delta(&[9.0, 0.0, 0.0, 0.0]));
        assert_eq!(detector().conflicts_within(&[&x, &y, &also_x]).unwrap(), [(0, 2)]);
        assert_eq!(detector().first_conflict(&x, &[&y, &also_x, &x]).unwrap(), Some(1));
        assert_eq!(detector().first_conflict(&y, &[&x]).unwrap(), None);
        assert_eq!(detector().first_conflict(&y, &[]).unwrap(), None);
    }

    #[test]
    fn another_dimension_is_an_error() {
        let (x, wide) = (delta(&[1.0, 0.0, 0.0, 0.0]), delta(&[1.0; 5]));
        assert!(detector().conflicts_within(&[&x, &wide]).is_err());
    }

    #[test]
    fn similarity_is_the_cosine() {
        let (a, b) = (delta(&[3.0, 4.0, 0.0]), delta(&[0.0, 4.0, 3.0]));
        assert!((similarity(&a, &b) - 0.64).abs() < 1e-4);
        assert!(similarity(&a, &DeltaVector::zero(3)).abs() < f64::EPSILON);
    }
}
