//! Exact ranking of rows that are gathered from one part or several.

use tensor_kernels::{DenseView, KernelError, Kernels, Metric, SparseBatch, SparseVec, Wanted};

/// Up to this many components, sparse rows are ranked as dense ones, which needs no inverted lists.
const ALWAYS_DENSE: usize = 1 << 20;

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

/// One query. `vector` is finite and has the chain's dimension.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Query<'a> {
    pub(crate) kernels: &'a Kernels,
    pub(crate) vector: &'a [f32],
    pub(crate) metric: Metric,
    pub(crate) k: usize,
}

impl Query<'_> {
    pub(super) fn view(&self) -> Result<DenseView<'_>, KernelError> {
        DenseView::new(self.vector, 1, self.vector.len())
    }

    /// The positions and scores of the `k` nearest of `rows`, nearest first, ties by the lower position.
    pub(super) fn rank(&self, rows: &[Values<'_>]) -> Result<Vec<(usize, f64)>, KernelError> {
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
