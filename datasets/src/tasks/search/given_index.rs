//! A copy of some rows for many small searches by their given values.

use std::io;

use tensor_kernels::{Index, IndexError, Kernels, Metric, Neighbor, Query, SearchRows, Threads, Threshold};

use super::given::GivenSearch;
use super::{Batches, Visit};
use crate::files::Rows;
use crate::tasks::rows::{Block, Offset, RowsView};

/// Answers as [`search`](super::search()) does where rows [need their given values](RowsView::needs_given_values), but
/// shifts and prepares them only once.
#[derive(Debug)]
pub struct GivenIndex {
    rows: Rows,
    offset: Offset,
    shifted: Index,
}

impl GivenIndex {
    /// The rows must be dense. It fails if their copies do not fit in memory.
    pub fn new(rows: RowsView<'_>) -> io::Result<Self> {
        let all = Block::whole(rows.rows(), 0)?.first;
        let offset = Offset::of(rows);
        let index = || {
            let mut index = Index::new(rows.dim())?;
            index.add(&Vec::from_iter(all.iter().map(|&row| row.into())), offset.shift_all(rows)?.view())?;
            Ok::<_, IndexError>(index)
        };
        let shifted = index().map_err(io::Error::other)?;
        Ok(Self { rows: rows.copy(&all, Threads::from_count(1))?, offset, shifted })
    }

    /// Number of rows.
    #[must_use]
    pub fn rows(&self) -> usize {
        self.rows.rows()
    }

    /// Visits each of the dense `queries`, in order, with its `k` nearest rows within the `threshold`.
    pub fn search<E: From<IndexError> + From<tensor_kernels::KernelError>>(
        &self,
        kernels: &Kernels,
        queries: RowsView<'_>,
        k: Option<usize>,
        threshold: Option<Threshold>,
        visit: &mut Visit<'_, E>,
    ) -> Result<(), E> {
        let search = GivenSearch { corpus: (&self.rows).into(), offset: &self.offset, queries, k, threshold };
        search.run(
            kernels,
            &mut |kernels, wanted, visit| {
                let search_batch = |kernels: &Kernels, batch, k| {
                    let mut query = Query::new(Metric::L2);
                    query.k = k;
                    query.threshold = wanted.threshold;
                    let queries = SearchRows::from(wanted.queries).slice(batch);
                    Ok(self.shifted.query(kernels, queries, &query)?.value.nearest)
                };
                let batches = Batches::new(wanted.queries.rows(), self.rows(), wanted.k);
                batches.for_each_query(kernels, search_batch, |query, hits| {
                    visit(
                        query,
                        hits.iter().map(|hit| Neighbor { row: hit.id as u32, score: hit.score }).collect(),
                    )
                })
            },
            visit,
        )
    }
}
