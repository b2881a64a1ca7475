//! Conflict classes of all pairs: of sparse rows by all rules, and of dense rows by cosine alone.

use super::{Kernels, same_len};
use crate::accelerator::Request;
use crate::exact::ConflictInput;
use crate::run::{Fallback, Run};
use crate::types::{
    Cancellation, ClassMatrix, ConflictCounts, ConflictList, CosineRows, KernelError, KeySets, Thresholds,
    Vectors,
};

impl Kernels {
    /// Classes of all pairs i < j of one batch, by the nine rules of
    /// [`ConflictClass`](crate::ConflictClass). `keys: None` means that no two rows share a key.
    ///
    /// Agreement: exact. Shape: `rows` sparse rows in, the pairs that are not orthogonal out. Cost: for
    /// each pair its shared positions, the entries of one row or all columns, whichever takes least time.
    ///
    /// # Errors
    /// Key sets for another number of rows.
    pub fn conflict_matrix(
        &self,
        vectors: Vectors<'_>,
        keys: Option<&KeySets>,
        thresholds: &Thresholds,
    ) -> Result<Run<ConflictList>, KernelError> {
        self.run_conflict_matrix(&ConflictInput::all_pairs(vectors, keys)?, thresholds)
    }

    /// Classes of all pairs of a row of `left` and a row of `right`; otherwise as
    /// [`conflict_matrix`](Self::conflict_matrix).
    ///
    /// # Errors
    /// As [`ConflictInput::cross`].
    pub fn conflict_cross(
        &self,
        left: Vectors<'_>,
        right: Vectors<'_>,
        keys: Option<(&KeySets, &KeySets)>,
        thresholds: &Thresholds,
    ) -> Result<Run<ConflictList>, KernelError> {
        self.run_conflict_matrix(&ConflictInput::cross(left, right, keys)?, thresholds)
    }

    /// Several conflict matrices in one call, such as a block's deltas against each other and against earlier ones.
    /// Returns one list for each, and takes one submission on a device. Otherwise as
    /// [`conflict_matrix`](Self::conflict_matrix).
    ///
    /// ```
    /// use tensor_kernels::{ConflictInput, DeltaBatch, DeltaVector, Kernels, SparseVec, Thresholds};
    /// let delta = |x, y| DeltaVector::from_sparse(&SparseVec::from_dense(&[x, y])?);
    /// let block = DeltaBatch::pack(2, &[delta(1.0, 0.0)?, delta(0.0, 1.0)?])?;
    /// let earlier = DeltaBatch::pack(2, &[delta(3.0, 0.0)?])?;
    /// let inputs = [
    ///     ConflictInput::all_pairs((&block).into(), None)?,
    ///     ConflictInput::cross((&block).into(), (&earlier).into(), None)?,
    /// ];
    /// let lists = Kernels::detect()?.conflict_matrices(&inputs, &Thresholds::default()).value;
    /// assert_eq!(lists.iter().map(|list| list.pairs().len()).collect::<Vec<_>>(), [0, 1]);
    /// # Ok::<(), tensor_kernels::KernelError>(())
    /// ```
    #[must_use]
    pub fn conflict_matrices(
        &self,
        inputs: &[ConflictInput<'_>],
        thresholds: &Thresholds,
    ) -> Run<Vec<ConflictList>> {
        let list = |input: &ConflictInput<'_>| {
            let run = self.run_sized(input.size(), |engine| {
                engine.conflict_matrix(input, thresholds, Cancellation::NONE)
            });
            run.value
        };
        let on_cpu = || self.run_here(|| inputs.iter().map(list).collect());
        self.run_accelerated(
            &Request::ConflictMatrices(inputs, thresholds),
            |accelerator| {
                let lists = accelerator.conflict_matrices(inputs, thresholds)?;
                if lists.len() == inputs.len() { Ok(lists) } else { Err(Fallback::Mismatch) }
            },
            on_cpu,
        )
    }

    /// Counts the pairs of each class and rule without listing them, for batches whose list would not fit in memory.
    /// Otherwise as [`conflict_matrix`](Self::conflict_matrix).
    ///
    /// # Errors
    /// Key sets for another number of rows.
    pub fn conflict_counts(
        &self,
        vectors: Vectors<'_>,
        keys: Option<&KeySets>,
        thresholds: &Thresholds,
    ) -> Result<Run<ConflictCounts>, KernelError> {
        let input = ConflictInput::all_pairs(vectors, keys)?;
        self.watched(|cancellation| {
            self.run_sized(input.size(), |engine| engine.conflict_counts(&input, thresholds, cancellation))
        })
    }

    /// Classes of all pairs i < j of dense rows by direction alone: rules 4, 6, 7 and 9 of
    /// [`ConflictClass`](crate::ConflictClass), and orthogonal where a row is zero. Dense rows use every position, so
    /// by rule 5 all of them would conflict: it is left out, and so are the rules about keys.
    ///
    /// Agreement: exact. Shape: `rows × dim` in, one byte per pair out. Cost: O(rows² · dim / 2).
    ///
    /// ```
    /// use tensor_kernels::{ConflictClass, DenseView, Kernels, Thresholds};
    /// let rows = DenseView::new(&[1.0, 0.0, 0.6, 0.8, -2.0, 0.0], 3, 2)?;
    /// let classes = Kernels::detect()?.cosine_classes(rows, &Thresholds::default()).value;
    /// assert_eq!(classes.class_of(0, 1), Some(ConflictClass::LowConflict)); // cos = 0.6
    /// assert_eq!(classes.class_of(0, 2), Some(ConflictClass::Conflicting)); // cos = -1
    /// # Ok::<(), tensor_kernels::KernelError>(())
    /// ```
    #[must_use]
    pub fn cosine_classes<'a>(
        &self,
        rows: impl Into<CosineRows<'a>>,
        thresholds: &Thresholds,
    ) -> Run<ClassMatrix> {
        let rows = rows.into();
        let mut matrix = ClassMatrix::of(rows.rows());
        self.run(|engine| engine.cosine_classes(rows, thresholds, &mut matrix, Cancellation::NONE))
            .map(|()| matrix)
    }

    /// [`cosine_classes`](Self::cosine_classes) into the caller's buffer. Reusing a buffer avoids page faults.
    ///
    /// # Errors
    /// `out` of another number of rows.
    pub fn cosine_classes_into<'a>(
        &self,
        rows: impl Into<CosineRows<'a>>,
        thresholds: &Thresholds,
        out: &mut ClassMatrix,
    ) -> Result<Run<()>, KernelError> {
        let rows = rows.into();
        same_len("out", out.rows(), rows.rows())?;
        self.run_watched(|engine, cancellation| engine.cosine_classes(rows, thresholds, out, cancellation))
    }

    /// The pairs of [`cosine_classes`](Self::cosine_classes) that are not orthogonal: less memory where they are few.
    #[must_use]
    pub fn cosine_conflicts<'a>(
        &self,
        rows: impl Into<CosineRows<'a>>,
        thresholds: &Thresholds,
    ) -> Run<ConflictList> {
        self.run_cosine_conflicts(rows.into(), thresholds, Cancellation::NONE)
    }

    /// [`cosine_conflicts`](Self::cosine_conflicts) that can be [cancelled](Self::with_control).
    ///
    /// # Errors
    /// [`KernelError::Cancelled`].
    pub fn try_cosine_conflicts<'a>(
        &self,
        rows: impl Into<CosineRows<'a>>,
        thresholds: &Thresholds,
    ) -> Result<Run<ConflictList>, KernelError> {
        self.watched(|cancellation| self.run_cosine_conflicts(rows.into(), thresholds, cancellation))
    }

    fn run_cosine_conflicts(
        &self,
        rows: CosineRows<'_>,
        thresholds: &Thresholds,
        cancellation: &Cancellation,
    ) -> Run<ConflictList> {
        self.run_accelerated(
            &Request::CosineConflicts(rows, thresholds),
            |accelerator| accelerator.cosine_conflicts(rows, thresholds),
            || self.run(|engine| engine.cosine_conflicts(rows, thresholds, cancellation)),
        )
    }

    fn run_conflict_matrix(
        &self,
        input: &ConflictInput<'_>,
        thresholds: &Thresholds,
    ) -> Result<Run<ConflictList>, KernelError> {
        self.watched(|cancellation| {
            self.run_accelerated(
                &Request::ConflictMatrices(std::slice::from_ref(input), thresholds),
                |accelerator| {
                    let mut lists = accelerator.conflict_matrices(std::slice::from_ref(input), thresholds)?;
                    lists.pop().ok_or(Fallback::Mismatch)
                },
                || {
                    self.run_sized(input.size(), |engine| {
                        engine.conflict_matrix(input, thresholds, cancellation)
                    })
                },
            )
        })
    }
}
