//! Joins with a threshold, and the full matrix of scores.

use std::ops::ControlFlow;

use numpy::IntoPyArray;
use pyo3::prelude::*;
use tensor_kernels::{
    BitPairs, DensePairs, Kernels, Pairs, Run, ScoredPair, Similarity, SparseJoinOptions, Threshold,
};

use crate::engine::Engine;
use crate::error::{Error, Result};
use crate::memory::{Collector, check_bytes};
use crate::rows::PyRows;
use crate::search::{Lists, PyLists};

/// For each left row, the right rows that meet the threshold. Without `right`, the later rows of `left`.
///
/// Sparse rows take the metrics `cosine` and `jaccard`, and bits `hamming` and `jaccard`.
#[pyfunction]
pub(crate) fn join<'py>(
    py: Python<'py>,
    engine: &Engine,
    left: PyRows<'py>,
    right: Option<PyRows<'py>>,
    metric: &str,
    threshold: &str,
) -> Result<PyLists<'py>> {
    let (left, right) = (left.borrow()?, right.as_ref().map(PyRows::borrow).transpose()?);
    let threshold: Threshold = threshold.parse()?;
    let lists = engine.run(py, left.work_with(&right.unwrap_or(left)), |kernels| {
        let found = Collector::new();
        let sink = &mut |chunk: &[ScoredPair]| -> ControlFlow<()> { found.push(chunk) };
        let run = if left.is_sparse() {
            let similarity = if metric == "jaccard" { Similarity::Jaccard } else { Similarity::Cosine };
            let (left, right) = (left.sparse()?, right.map(|rows| rows.sparse()).transpose()?);
            let pairs = right.as_ref().map_or(Ok(Pairs::of(&left)), |right| Pairs::between(&left, right))?;
            kernels.sparse_join_into(&pairs, &SparseJoinOptions::new(similarity, threshold), sink)?
        } else if left.is_bits() {
            let pairs = match right {
                None => BitPairs::of(left.bits()?),
                Some(right) => BitPairs::between(left.bits()?, right.bits()?)?,
            };
            kernels.bit_join_into(pairs, metric.parse().map_err(Error::value)?, threshold, sink)?
        } else {
            let pairs = match right {
                None => DensePairs::of(left.searchable()?),
                Some(right) => DensePairs::between(left.searchable()?, right.searchable()?)?,
            };
            kernels.dense_join_into(pairs, metric.parse().map_err(Error::value)?, threshold, sink)?
        };
        Ok(Run { value: by_left_row(&found.finish()?, left.count), info: run.info })
    })?;
    Ok(lists.into_arrays(py))
}

fn by_left_row(mut pairs: &[ScoredPair], rows: usize) -> Lists {
    let mut lists = Lists::new();
    for row in 0..rows {
        let (own, later) = pairs.split_at(pairs.iter().take_while(|pair| pair.left as usize == row).count());
        lists.push(own.iter().map(|pair| (pair.right.into(), pair.score)));
        pairs = later;
    }
    lists
}

/// The score of every dense left row with every right row, row-major.
#[pyfunction]
pub(crate) fn score_matrix<'py>(
    py: Python<'py>,
    engine: &Engine,
    left: PyRows<'py>,
    right: PyRows<'py>,
    metric: &str,
    in_f32: bool,
) -> Result<Bound<'py, PyAny>> {
    let (left, right, metric) = (left.borrow()?, right.borrow()?, metric.parse().map_err(Error::value)?);
    let (bytes, work) = (if in_f32 { size_of::<f32>() } else { size_of::<f64>() }, left.work_with(&right));
    check_bytes(left.count.saturating_mul(right.count).saturating_mul(bytes), "the scores")?;
    Ok(if in_f32 {
        let scores = |kernels: &Kernels| {
            Ok(kernels.score_matrix_f32(left.searchable()?, right.searchable()?, metric)?)
        };
        engine.run(py, work, scores)?.into_pyarray(py).into_any()
    } else {
        let scores =
            |kernels: &Kernels| Ok(kernels.score_matrix(left.searchable()?, right.searchable()?, metric)?);
        engine.run(py, work, scores)?.into_pyarray(py).into_any()
    })
}
