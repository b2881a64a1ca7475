//! The task of scoring outliers: the mean distance of each row from its nearest distinct rows.

use tensor_kernels::{Kernels, Metric, RecallTarget, Threads};

use super::frontend::Frontend;
use super::metric::RowMetric;
use super::rows::{Block, RowsView, Tables};
use super::search::{SearchOptions, search};
use super::task::Outcome;
use crate::memory::check_memory;

/// The default of [`OutlierOptions::neighbors`].
pub const DEFAULT_OUTLIER_NEIGHBORS: usize = 10;

/// How [`outliers`] scores rows.
#[derive(Debug, Clone, Copy)]
pub struct OutlierOptions {
    /// The distance, or the cosine, whose distance is 1 minus it.
    pub metric: Metric,
    /// At least 1.
    pub neighbors: usize,
    pub recall: Option<RecallTarget>,
}

/// The result of [`outliers`].
#[derive(Debug)]
pub struct Outliers {
    /// For each row; higher for stranger ones. All are 0 if all rows are equal.
    pub scores: Vec<f64>,
    /// For each row, the nearest that differs from it, or else its own number.
    pub nearest: Vec<u32>,
    pub outcome: Outcome,
}

impl Outliers {
    /// All rows, the strangest first, ties by the lower row.
    #[must_use]
    pub fn ranking(&self) -> Vec<u32> {
        let mut rows = Vec::from_iter(0..self.scores.len() as u32);
        rows.sort_by(|&a, &b| self.scores[b as usize].total_cmp(&self.scores[a as usize]));
        rows
    }

    /// The number of rows in a share of them, rounded to the nearest.
    #[must_use]
    pub fn count_of(&self, share: f64) -> usize {
        (share * self.scores.len() as f64).round() as usize
    }
}

/// Scores all rows. Equal rows count as one, so that copies of a strange row do not hide each other.
pub fn outliers<F: Frontend>(
    kernels: &Kernels,
    frontend: &F,
    rows: RowsView<'_>,
    options: OutlierOptions,
) -> Result<Outliers, F::Error> {
    let too_large = |error| frontend.too_large(error);
    check_memory(20 * rows.rows() as u64).map_err(too_large)?;
    let mut distinct = Block::whole(rows.rows(), 0).map_err(too_large)?;
    let mut nearest = distinct.first.clone();
    let threads = Threads::from_count(kernels.threads());
    let copies = rows.set_copies_aside(&mut distinct.first, 1, threads).map_err(too_large)?;

    let mut search_options = SearchOptions::new(RowMetric::Vectors(options.metric.into()));
    search_options.k = Some(options.neighbors.min(distinct.first.len().saturating_sub(1)).max(1));
    search_options.recall = options.recall;
    let distance = |score: f64| if options.metric == Metric::L2 { score } else { (1.0 - score).max(0.0) };

    let mut scores = vec![0.0; rows.rows()];
    let tables = Tables { first: rows, second: None, blocks: Some(&[distinct]) };
    let outcome = search(kernels, frontend, tables, &search_options, &mut |row, neighbors| {
        if let Some(first) = neighbors.first() {
            let sum: f64 = neighbors.iter().map(|neighbor| distance(neighbor.score)).sum();
            scores[row] = sum / neighbors.len() as f64;
            nearest[row] = first.row;
        }
        Ok(())
    })?;

    for (copy, first) in copies {
        scores[copy as usize] = scores[first as usize];
        nearest[copy as usize] = nearest[first as usize];
    }
    Ok(Outliers { scores, nearest, outcome })
}
