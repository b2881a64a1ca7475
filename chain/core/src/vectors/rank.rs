//! Exact ranking of rows that are gathered from one part or several.

use tensor_kernels::{DenseView, KernelError, Kernels, Metric, SparseBatch, SparseVec, Wanted};

/// Up to this many components, sparse rows are ranked as dense ones, which needs no inverted lists.
const ALWAYS_DENSE: usize = 1 << 20;
/// Bounds the relative error of an f64 sum of up to 2^16 exact products, 2^-37, and of the few operations after it.
const SUM_ERROR: f64 = 1.0 / (1_u64 << 32) as f64;

/// The values of one row.
#[derive(Debug, Clone, Copy)]
pub(super) enum Values<'a> {
    Dense(&'a [f32]),
    Sparse(&'a SparseVec),
}

impl Values<'_> {
    /// Number of values that are stored.
    pub(super) const fn stored(self) -> usize {
        match self {
            Self::Dense(values) => values.len(),
            Self::Sparse(vector) => vector.nnz(),
        }
    }
}

/// One query. `vector` is finite and has the dimension of the rows.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Query<'a> {
    pub(crate) kernels: &'a Kernels,
    pub(crate) vector: &'a [f32],
    pub(crate) metric: Metric,
    pub(crate) k: usize,
}

impl Query<'_> {
    fn view(&self) -> Result<DenseView<'_>, KernelError> {
        DenseView::new(self.vector, 1, self.vector.len())
    }

    /// The positions of the rows that may be among the `k` nearest. It copies none, and reads only stored components.
    ///
    /// Each row's nearness is computed in f64 with an error bound. A row is dropped only if its upper bound is below
    /// the lower bounds of `k` others.
    pub(super) fn shortlist(&self, rows: &[Values<'_>]) -> Vec<usize> {
        if rows.len() <= self.k {
            return (0..rows.len()).collect();
        }
        let query_norm = self.vector.iter().map(|&value| f64::from(value).powi(2)).sum::<f64>().sqrt();
        let bounds = |row: &Values<'_>| {
            let (dot, squares) = match row {
                Values::Dense(row) => dense_sums(row, self.vector),
                Values::Sparse(row) => {
                    sums(row.iter().map(|(index, value)| (value, self.vector[index as usize])))
                }
            };
            // The terms of the dot product add up to at most the product of the norms, in magnitude.
            let norms = squares.sqrt() * query_norm;
            let (nearness, scale) = match self.metric {
                Metric::Dot => (dot, norms),
                Metric::Cosine => (if norms > 0.0 { dot / norms } else { 0.0 }, 1.0),
                Metric::L2 => (2.0 * dot - squares, 2.0 * norms + squares),
            };
            (nearness - SUM_ERROR * scale, nearness + SUM_ERROR * scale)
        };
        let (mut lower, upper): (Vec<f64>, Vec<f64>) = rows.iter().map(bounds).unzip();
        let cutoff = match lower.len().checked_sub(self.k) {
            Some(nth) if nth < lower.len() => *lower.select_nth_unstable_by(nth, f64::total_cmp).1,
            _ => f64::NEG_INFINITY,
        };
        (0..rows.len()).filter(|&at| upper[at] >= cutoff).collect()
    }

    /// The positions and scores of the `k` nearest of `rows`, nearest first, ties by the lower position.
    pub(super) fn rank(&self, rows: &[Values<'_>]) -> Result<Vec<(usize, f64)>, KernelError> {
        let kept = self.shortlist(rows);
        let ranked = self.rank_all(&kept.iter().map(|&at| rows[at]).collect::<Vec<_>>())?;
        Ok(ranked.into_iter().map(|(at, score)| (kept[at], score)).collect())
    }

    fn rank_all(&self, rows: &[Values<'_>]) -> Result<Vec<(usize, f64)>, KernelError> {
        if rows.is_empty() {
            return Ok(Vec::new());
        }
        let dim = self.vector.len();
        let components = rows.len().saturating_mul(dim);
        let stored: usize = rows.iter().map(|row| row.stored()).sum();
        let found = if components <= ALWAYS_DENSE.max(stored.saturating_mul(4)) {
            let mut values = Vec::with_capacity(components);
            for row in rows {
                match row {
                    Values::Dense(row) => values.extend_from_slice(row),
                    Values::Sparse(row) => values.extend(row.to_dense()),
                }
            }
            let corpus = DenseView::new(&values, rows.len(), dim)?;
            self.kernels.search(corpus, self.view()?, self.metric, Wanted::Top(self.k))?
        } else {
            let (rows, query) = (sparse_batch(dim, rows)?, sparse_batch(dim, &[Values::Dense(self.vector)])?);
            let corpus = self.kernels.sparse_corpus(&rows)?.value;
            self.kernels.search_sparse(&corpus, &query, 0..1, self.metric.into(), Some(self.k), None)?
        };
        Ok(found.value.into_iter().flatten().map(|near| (near.row as usize, near.score)).collect())
    }
}

/// Σ x·q and Σ x² of pairs (x, q).
fn sums(pairs: impl Iterator<Item = (f32, f32)>) -> (f64, f64) {
    pairs.fold((0.0, 0.0), |(dot, squares), (x, q)| {
        (dot + f64::from(x) * f64::from(q), squares + f64::from(x) * f64::from(x))
    })
}

/// The same in independent lanes, which the compiler can vectorise.
fn dense_sums(row: &[f32], query: &[f32]) -> (f64, f64) {
    const LANES: usize = 8;
    let ((row, row_tail), (query, query_tail)) = (row.as_chunks::<LANES>(), query.as_chunks::<LANES>());
    let (mut dots, mut squares) = ([0.0; LANES], [0.0; LANES]);
    for (row, query) in row.iter().zip(query) {
        for lane in 0..LANES {
            let x = f64::from(row[lane]);
            dots[lane] += x * f64::from(query[lane]);
            squares[lane] += x * x;
        }
    }
    let tail = sums(row_tail.iter().copied().zip(query_tail.iter().copied()));
    (tail.0 + dots.iter().sum::<f64>(), tail.1 + squares.iter().sum::<f64>())
}

fn sparse_batch(dim: usize, rows: &[Values<'_>]) -> Result<SparseBatch<'static>, KernelError> {
    let (mut starts, mut indices, mut values) = (vec![0], Vec::new(), Vec::new());
    for row in rows {
        let mut push = |row: &SparseVec| {
            indices.extend_from_slice(row.indices());
            values.extend_from_slice(row.values());
        };
        match row {
            Values::Dense(row) => push(&SparseVec::from_dense(row)?),
            Values::Sparse(row) => push(row),
        }
        starts.push(indices.len());
    }
    SparseBatch::new(dim as u32, starts, indices, values)
}
