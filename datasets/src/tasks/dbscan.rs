//! The task of clustering by density. Its memory follows the rows, and not the pairs within the threshold.
//!
//! Dense rows go to a kernel that skips the pairs within a cluster. All others pass their pairs through the same rules.

use tensor_kernels::internal::grouping::{Density, RowGroups, grouping};
use tensor_kernels::{Decimal, KernelError, Kernels, RecallTarget, SparseMetric, Threshold};

use super::frontend::Frontend;
use super::metric::RowMetric;
use super::pairs::{Method, PairOptions, dense_groups, pairs_in_block};
use super::rows::{Block, BlockRows, RowsView, Selection, without_copies};
use super::task::{Outcome, Task, with_memory_budget};

/// The settings of [`dbscan`].
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct DbscanOptions {
    pub metric: RowMetric,
    /// The least score of two neighbours, or their greatest distance.
    pub threshold: Threshold,
    /// A core row has at least so many neighbours, or so much weight in them. It always counts as one of them.
    pub min_samples: u64,
    /// Allows the join to miss pairs of neighbours.
    pub recall: Option<RecallTarget>,
}

impl DbscanOptions {
    /// Exact clusters.
    #[must_use]
    pub const fn new(metric: RowMetric, threshold: Threshold, min_samples: u64) -> Self {
        Self { metric, threshold, min_samples, recall: None }
    }

    const fn of_pairs(&self) -> PairOptions {
        PairOptions { recall: self.recall, ..PairOptions::new(self.metric, self.threshold) }
    }

    /// Whether two equal rows other than zeros are certain to be neighbours.
    fn pairs_equal_rows(&self) -> bool {
        let threshold = self.threshold.to_f64();
        match self.metric {
            RowMetric::Hamming | RowMetric::Vectors(SparseMetric::L2) => threshold >= 0.0,
            RowMetric::Vectors(SparseMetric::Cosine | SparseMetric::Jaccard) => {
                threshold < 1.0 || self.threshold == Decimal::from_ten_thousandths(10_000).into()
            }
            RowMetric::Vectors(_) => false,
        }
    }
}

/// The result of [`dbscan`].
#[derive(Debug)]
#[non_exhaustive]
pub struct DensityClusters {
    /// The cluster of each row, or `None` for noise. Clusters are numbered in the order of their first core rows.
    pub labels: Vec<Option<u32>>,
    /// Whether each row is a core row.
    pub is_core: Vec<bool>,
    pub outcome: Outcome,
}

/// DBSCAN (Ester et al. 1996). Core rows that are neighbours form a cluster, and any other row joins the first cluster
/// that has a core row among its neighbours. Without `weights`, each row weighs 1.
pub fn dbscan<F: Frontend>(
    kernels: &Kernels,
    frontend: &F,
    rows: RowsView<'_>,
    weights: Option<&[f64]>,
    options: &DbscanOptions,
) -> Result<DensityClusters, F::Error> {
    if let Some(got) = weights.map(<[f64]>::len).filter(|&got| got != rows.rows()) {
        return Err(KernelError::LengthMismatch { what: "weights", got, expected: rows.rows() }.into());
    }
    let mut density = match weights {
        Some(weights) => Density::of_weights(options.min_samples, weights)?,
        None => Density::of_rows(options.min_samples),
    };
    let kernels = &with_memory_budget(kernels);
    let mut task = Task::new(kernels, frontend, options.recall.is_some());

    let mut distinct = Block::whole(rows.rows(), 0).map_err(|error| frontend.too_large(error))?.first;
    let copies = set_copies_aside(&task, rows, &mut distinct, options)?;
    if !copies.is_empty() {
        density = density.of_distinct(&distinct, &copies);
    }
    let table = task.subset(Selection::new(rows, &distinct))?;
    let pairs = options.of_pairs();
    // With negative weights, the groups on both sides of a margin do not bound the true ones.
    let must_list_pairs = pairs.needs_given_values(rows, None)
        && weights.unwrap_or_default().iter().any(|&weight| weight < 0.0);
    let found = match must_list_pairs {
        true => None,
        false => dense_groups(&mut task, kernels, table.view(), (&pairs, Method::ByOptions), &density)?,
    };
    let groups = match found {
        Some(groups) => groups,
        None => groups_of_pairs(&mut task, kernels, table.view(), &pairs, &density)?,
    };

    let mut labels = vec![None; rows.rows()];
    let mut is_core = vec![false; rows.rows()];
    let firsts = (0..distinct.len()).filter(|&at| groups.first_core(at) == Some(at as u32));
    for (label, first) in (0..).zip(firsts) {
        labels[distinct[first] as usize] = Some(label);
    }
    for (at, &row) in distinct.iter().enumerate() {
        labels[row as usize] =
            groups.first_core(at).and_then(|first| labels[distinct[first as usize] as usize]);
        is_core[row as usize] = groups.is_core(at);
    }
    for (copy, original) in copies.into_iter().map(|(copy, original)| (copy as usize, original as usize)) {
        labels[copy] = labels[original];
        is_core[copy] = is_core[original];
    }
    Ok(DensityClusters { labels, is_core, outcome: task.finish(kernels) })
}

/// Where every pair would be listed, removes from the `distinct` rows those that equal an earlier one, and returns each
/// with the first of its equals.
fn set_copies_aside<F: Frontend>(
    task: &Task<'_, F>,
    rows: RowsView<'_>,
    distinct: &mut Vec<u32>,
    options: &DbscanOptions,
) -> Result<Vec<(u32, u32)>, F::Error> {
    let skips_pairs = rows.dense().is_some()
        && options.metric.dense().is_some()
        && options.recall.is_none()
        && !options.of_pairs().needs_given_values(rows, None);
    if skips_pairs || !options.pairs_equal_rows() {
        return Ok(Vec::new());
    }

    let copies = rows.set_copies_aside(&mut distinct.clone(), 1, task.threads);
    let mut copies = copies.map_err(|error| task.frontend.too_large(error))?;
    if options.metric == SparseMetric::Cosine.into() {
        // The cosine of two rows of zeros is 0.
        copies.retain(|&(copy, _)| !rows.is_zero(copy as usize));
    }
    without_copies(distinct, &copies);
    Ok(copies)
}

fn groups_of_pairs<F: Frontend>(
    task: &mut Task<'_, F>,
    kernels: &Kernels,
    rows: RowsView<'_>,
    options: &PairOptions,
    density: &Density,
) -> Result<RowGroups, F::Error> {
    let block = BlockRows { first: Selection::all(rows), second: None };
    grouping(kernels, rows.rows(), density)?.run(|grouping, share| {
        pairs_in_block(task, &kernels.part(share), block, options, Method::ByOptions, &mut |pairs| {
            grouping.add(pairs);
            Ok(())
        })
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use tensor_kernels::DenseView;

    use super::*;
    use crate::tasks::testing::{Silent, kernels};

    fn clusters(
        rows: RowsView<'_>,
        weights: Option<&[f64]>,
        options: &DbscanOptions,
    ) -> (Vec<Option<u32>>, Vec<bool>) {
        let found = dbscan(&kernels(), &Silent, rows, weights, options).unwrap();
        (found.labels, found.is_core)
    }

    #[test]
    fn a_row_between_two_clusters_joins_the_one_with_the_first_core_row() {
        let values = [4.0, 20.0, 7.0, 2.0, 1.0, 0.0, 1.0, 6.0, 7.0, 8.0];
        let rows = RowsView::Dense(DenseView::new(&values, values.len(), 1).unwrap());
        let options = DbscanOptions::new(SparseMetric::L2.into(), "2".parse().unwrap(), 4);

        let (labels, is_core) = clusters(rows, None, &options);
        assert_eq!(labels, [0, -1, 0, 1, 1, 1, 1, 0, 0, 0].map(|label| u32::try_from(label).ok()));
        assert_eq!(is_core, Vec::from_iter((0..10).map(|row| row > 1)));
        assert!(dbscan(&kernels(), &Silent, rows, Some(&[1.0]), &options).is_err());
    }

    proptest! {
        /// Sparse rows have their copies set aside, and dense ones do not.
        #[test]
        fn sparse_rows_get_the_clusters_of_dense_ones(
            table in prop::collection::vec(([-1_i8..4, 0_i8..4], -1_i8..4), 1..60),
            (metric, threshold) in prop::sample::select(vec![
                (SparseMetric::L2, "1"),
                (SparseMetric::L2, "-1"),
                (SparseMetric::Cosine, "0.96"),
                (SparseMetric::Cosine, "1"),
                (SparseMetric::Dot, "9"),
            ]),
            min_samples in 1_u64..12,
            is_weighted: bool,
        ) {
            let values = Vec::from_iter(table.iter().flat_map(|(row, _)| row.map(f32::from)));
            let weights = Vec::from_iter(table.iter().map(|&(_, weight)| f64::from(weight)));
            let weights = is_weighted.then_some(&*weights);
            let dense = RowsView::Dense(DenseView::new(&values, table.len(), 2).unwrap());
            let sparse = dense.to_sparse(dense.non_zeros().unwrap()).unwrap();

            let options = DbscanOptions::new(metric.into(), threshold.parse().unwrap(), min_samples);
            prop_assert_eq!(clusters(RowsView::Sparse(&sparse), weights, &options), clusters(dense, weights, &options));
        }
    }
}
