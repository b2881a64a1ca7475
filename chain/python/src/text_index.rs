//! A list of texts that is prepared once for repeated lookups.

use pyo3::prelude::*;
use pyo3::pybacked::PyBackedStr;
use tensor_datasets::tasks::{RowsView, select_sparse};
use tensor_datasets::{Terms, Vectorizer};
use tensor_kernels::internal::working_memory::sparse_index_bytes;
use tensor_kernels::{SparseIndex, SparseMetric};

use crate::engine::{Engine, control_of};
use crate::error::Result;
use crate::memory::check_bytes;
use crate::search::{PyLists, in_batches};
use crate::texts::{Csr, PyTermOptions, arrays, terms_error, text_work};

/// The index's own copy of a value and its column.
const STORED_VALUE_BYTES: usize = size_of::<f32>() + size_of::<u32>();
/// The usual share of turning the texts into rows in the time of building.
const VECTORIZING_SHARE: f64 = 0.75;

/// It never changes, so threads share it without a lock.
#[derive(Debug)]
#[pyclass(frozen, module = "tensorchain._native")]
pub(crate) struct TextIndex {
    vectorizer: Vectorizer,
    /// The rows that can match, each under its position in the list.
    index: SparseIndex,
    metric: SparseMetric,
    /// An upper estimate of the multiply-adds of one query.
    query_work: usize,
}

#[pymethods]
impl TextIndex {
    /// The ascending `unmatchable` rows count for the weights, as in `match`, but are never found.
    #[new]
    fn new(
        py: Python<'_>,
        engine: &Engine,
        cells: Vec<PyBackedStr>,
        options: PyTermOptions,
        unmatchable: Vec<u32>,
    ) -> Result<Self> {
        let options = options.on(engine);
        let metric = if options.terms == Terms::Items { SparseMetric::Jaccard } else { SparseMetric::Cosine };
        engine.run_any(py, text_work(&cells), |kernels| {
            let control = control_of(kernels).part(VECTORIZING_SHARE);
            let (vectorizer, rows) = Vectorizer::fit(&cells, &options, &control).map_err(terms_error)?;
            let index_bytes = sparse_index_bytes(rows.rows(), rows.nnz()) as usize;
            check_bytes(index_bytes + STORED_VALUE_BYTES * rows.nnz(), "the indexed texts")?;
            let query_work = rows.nnz() + rows.rows();

            // Two empty sets would have a Jaccard index of 1.
            let all = RowsView::Sparse(&rows);
            let can_match =
                |row: &u32| !all.is_zero(*row as usize) && unmatchable.binary_search(row).is_err();
            let matchable: Vec<u32> = (0..rows.rows() as u32).filter(can_match).collect();
            let copy = select_sparse(&rows, &matchable, options.threads).map_err(terms_error)?;
            drop(rows);

            let mut index = SparseIndex::new(copy.dim())?;
            index.add(&Vec::from_iter(matchable.into_iter().map(u64::from)), &copy)?;
            Ok((Self { vectorizer, index, metric, query_work }, None))
        })
    }

    /// The matches of each row of `cells`: the best `k`, best first, or without `k` all in ascending order.
    fn search<'py>(
        &self,
        py: Python<'py>,
        engine: &Engine,
        cells: Vec<PyBackedStr>,
        k: Option<usize>,
        threshold: &str,
    ) -> Result<PyLists<'py>> {
        let threshold = threshold.parse()?;
        let width = self.vectorizer.width();
        let queries = cells.len() / width;

        let lists = engine.run_any(py, self.query_work.saturating_mul(queries), |kernels| {
            in_batches(kernels, queries, self.index.len(), k, |kernels, batch, k| {
                let cells = &cells[batch.start * width..batch.end * width];
                let rows = self.vectorizer.transform(cells, engine.threads()).map_err(terms_error)?;
                let mut run = self.index.search(kernels, &rows, self.metric, k, Some(threshold))?;
                if k.is_none() {
                    run.value.iter_mut().for_each(|hits| hits.sort_unstable_by_key(|hit| hit.id));
                }
                Ok(run)
            })
        })?;
        Ok(lists.into_arrays(py))
    }

    /// The number of the list's terms, and the rows of `cells`. Later columns stand for unknown terms.
    fn transform<'py>(
        &self,
        py: Python<'py>,
        engine: &Engine,
        cells: Vec<PyBackedStr>,
    ) -> Result<(u32, Csr<'py>)> {
        let rows = py.detach(|| self.vectorizer.transform(&cells, engine.threads())).map_err(terms_error)?;
        Ok((self.vectorizer.known_columns(), arrays(py, rows)))
    }

    /// The term of each column.
    fn vocabulary(&self, py: Python<'_>) -> Result<Vec<String>> {
        let terms = py.detach(|| self.vectorizer.terms()).map_err(terms_error)?;
        Ok(terms.into_iter().map(String::from).collect())
    }
}
