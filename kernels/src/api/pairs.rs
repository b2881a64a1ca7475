//! Similarity of sparse rows: all pairs, listed pairs, one to many, and single pairs.

use std::cell::RefCell;
use std::ops::ControlFlow;

use super::{Kernels, same_dim};
use crate::platform::aligned::AlignedBuf;
use crate::run::Run;
use crate::types::{
    Decimal, KernelError, Measure, PairScores, Pairs, PreparedSparse, ScoredPair, Similarity, SparseBatch,
    SparseJoinOptions, SparseVec,
};

impl Kernels {
    /// The pairs of sparse rows that score `at_least` or more, in ascending order of rows, with their scores.
    ///
    /// Agreement: exact: membership is that of the real numbers; scores are f64 sums in ascending position.
    /// Shape: `rows × dim` sparse in, the pairs found out. Cost: one multiply-add per pair and shared
    /// position, or far less where a prefix filter applies: see [`sparse_join`](Self::sparse_join).
    ///
    /// ```
    /// use tensor_kernels::{Kernels, Pairs, Similarity, SparseBatch};
    /// let batch = SparseBatch::view(4, &[0, 2, 4, 6], &[0, 1, 0, 1, 2, 3], &[3.0, 4.0, 4.0, 3.0, 1.0, 1.0])?;
    /// let run = Kernels::detect()?.all_pairs(&Pairs::of(&batch), Similarity::Cosine, "0.5".parse()?)?;
    /// let found: Vec<_> = run.value.iter().map(|pair| (pair.left, pair.right, pair.score)).collect();
    /// assert_eq!(found, [(0, 1, 0.96)]);
    /// # Ok::<(), tensor_kernels::KernelError>(())
    /// ```
    ///
    /// # Errors
    /// A threshold outside 0.0001..=1: at 0 every pair would be listed.
    pub fn all_pairs(
        &self,
        pairs: &Pairs<'_>,
        similarity: Similarity,
        at_least: Decimal,
    ) -> Result<Run<Vec<ScoredPair>>, KernelError> {
        let min = Decimal::from_ten_thousandths(1);
        let max = Decimal::from_ten_thousandths(10_000);
        if !(min..=max).contains(&at_least) {
            return Err(KernelError::BadThreshold { name: "at_least", got: at_least, min, max });
        }
        self.watched(|cancellation| {
            if self.accelerated.is_none() {
                // Unlike a streamed join, this needs no other thread for a few rows.
                return self.run_sized(pairs.size(), |engine| {
                    engine.all_pairs(pairs, similarity, at_least, cancellation)
                });
            }

            let found = RefCell::new(Vec::new());
            let options = SparseJoinOptions::new(similarity, at_least);
            let run = self.offer_sparse_join(pairs, &options, at_least, &|chunk| {
                found.borrow_mut().extend(chunk);
                ControlFlow::Continue(())
            });
            run.map(|_| found.into_inner())
        })
    }

    /// The scores of all pairs of sparse rows in f32, each at the index given by [`Pairs::place`].
    ///
    /// Agreement: Jaccard indices are exact quotients rounded once; a cosine of rows that share s positions is
    /// within γ₍ₛ₊₄₎ = (s + 4)u / (1 − (s + 4)u), u = 2⁻²⁴, of the real one. Shape: `rows × dim` sparse in,
    /// [`Pairs::count`] scores out. Cost: one multiply-add per pair and shared position, or less.
    ///
    /// # Errors
    /// More pairs than memory can address.
    pub fn all_pairs_scores(
        &self,
        pairs: &Pairs<'_>,
        similarity: Similarity,
    ) -> Result<Run<AlignedBuf<f32>>, KernelError> {
        let limit = isize::MAX.unsigned_abs() / size_of::<f32>();
        let got = usize::try_from(pairs.count()).unwrap_or(usize::MAX);
        if got > limit {
            return Err(KernelError::TooLarge { what: "pairs", got, limit });
        }
        let mut scores = AlignedBuf::zeroed(got);
        let run = self.all_pairs_scores_into(pairs, similarity, &mut scores)?;
        Ok(run.map(|()| scores))
    }

    /// [`all_pairs_scores`](Self::all_pairs_scores) into the caller's buffer.
    ///
    /// # Errors
    /// The buffer's length is not the number of pairs.
    pub fn all_pairs_scores_into(
        &self,
        pairs: &Pairs<'_>,
        similarity: Similarity,
        scores: &mut [f32],
    ) -> Result<Run<()>, KernelError> {
        if scores.len() as u64 != pairs.count() {
            let expected = usize::try_from(pairs.count()).unwrap_or(usize::MAX);
            return Err(KernelError::LengthMismatch { what: "scores", got: scores.len(), expected });
        }
        self.watched(|cancellation| {
            self.run_sized(pairs.size(), |engine| {
                engine.all_pairs_scores(pairs, similarity, scores, cancellation)
            })
        })
    }

    /// A measure of each listed pair of a row of `left` and a row of `right`.
    ///
    /// Agreement: exact: f64 sums in ascending position. Shape: p pairs in, p scores out. Cost: O(nnz) a pair.
    /// For two vectors by themselves there are methods on [`SparseVec`].
    ///
    /// # Errors
    /// Dimensions that differ; a row number out of range.
    pub fn sparse_pair(
        &self,
        left: &SparseBatch<'_>,
        right: &SparseBatch<'_>,
        pairs: &[(u32, u32)],
        measure: Measure,
    ) -> Result<Run<Vec<f64>>, KernelError> {
        same_dim(right.dim() as usize, left.dim() as usize)?;
        for &(i, j) in pairs {
            for (row, rows) in [(i as usize, left.rows()), (j as usize, right.rows())] {
                if row >= rows {
                    return Err(KernelError::NoSuchRow { row, rows });
                }
            }
        }
        Ok(self.run(|engine| engine.sparse_pair(left, right, pairs, measure)))
    }

    /// A measure of one vector against every row of a batch; otherwise as [`sparse_pair`](Self::sparse_pair).
    ///
    /// # Errors
    /// Dimensions that differ.
    pub fn sparse_one_to_many(
        &self,
        query: &SparseVec,
        rows: &SparseBatch<'_>,
        measure: Measure,
    ) -> Result<Run<Vec<f64>>, KernelError> {
        let left = SparseBatch::from_rows(query.dim(), [query])?;
        let pairs: Vec<_> = (0..).take(rows.rows()).map(|row| (0, row)).collect();
        self.sparse_pair(&left, rows, &pairs, measure)
    }

    /// Dot, cosine and Jaccard of two prepared vectors, in tens of nanoseconds. It runs on the caller's thread and
    /// returns no [`Run`], which would cost more than the computation.
    ///
    /// Agreement: exact, and equal to [`sparse_pair`](Self::sparse_pair). Cost: O(dim / 64 + shared positions); O(nnz)
    /// if the dimension is much larger than nnz.
    ///
    /// ```
    /// use tensor_kernels::{Kernels, PreparedSparse, SparseVec};
    /// let kernels = Kernels::detect()?;
    /// let a = PreparedSparse::new(SparseVec::new(768, vec![3, 64, 700], vec![1.0, 2.0, 2.0])?);
    /// let b = PreparedSparse::new(SparseVec::new(768, vec![64, 701], vec![3.0, 4.0])?);
    /// let scores = kernels.prepared_pair(&a, &b)?;
    /// assert_eq!((scores.shared, scores.cosine, scores.jaccard), (1, 0.4, 0.25));
    /// # Ok::<(), tensor_kernels::KernelError>(())
    /// ```
    ///
    /// # Errors
    /// Dimensions that differ.
    pub fn prepared_pair(
        &self,
        left: &PreparedSparse,
        right: &PreparedSparse,
    ) -> Result<PairScores, KernelError> {
        same_dim(right.vector().dim() as usize, left.vector().dim() as usize)?;
        Ok(self.engine.prepared_pair(left, right))
    }
}
