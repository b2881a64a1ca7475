//! Prepares dense or sparse rows for the sparse kernels.

use std::borrow::Cow;

use tensor_kernels::SparseBatch;

use super::frontend::Frontend;
use super::metric::RowMetric;
use super::rows::RowsView;

/// The most that the kernels allocate for each sparse row, and for each of its values.
const ROW_BYTES: u64 = 160;
const VALUE_BYTES: u64 = 48;

/// Rows for a sparse kernel, if there is memory for its work. Dense rows are copied without their zeros.
pub(super) fn to_sparse<'a, F: Frontend>(
    frontend: &F,
    rows: RowsView<'a>,
    metric: RowMetric,
) -> Result<Cow<'a, SparseBatch<'a>>, F::Error> {
    let stored = |row| rows.entries(row).filter(|(_, value)| *value != 0.0);
    let non_zeros = match rows {
        RowsView::Sparse(rows) => rows.nnz(),
        RowsView::Dense(_) | RowsView::Narrow(_) => (0..rows.rows()).flat_map(stored).count(),
        RowsView::Bits(_) => return Err(frontend.unsuitable_metric(metric)),
    };
    frontend.check_index_memory(rows.rows() as u64 * ROW_BYTES + non_zeros as u64 * VALUE_BYTES)?;
    if let RowsView::Sparse(rows) = rows {
        return Ok(Cow::Borrowed(rows));
    }

    let mut indptr = vec![0];
    let mut indices = Vec::with_capacity(non_zeros);
    let mut values = Vec::with_capacity(non_zeros);
    for row in 0..rows.rows() {
        for (index, value) in stored(row) {
            indices.push(index as u32);
            values.push(value);
        }
        indptr.push(indices.len());
    }
    // A dense view has at most `u32::MAX` components.
    Ok(Cow::Owned(SparseBatch::new(rows.dim() as u32, indptr, indices, values)?))
}
