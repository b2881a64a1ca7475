//! Trains and refreshes a snapshot, so that other threads can search and change the index meanwhile.

use std::num::NonZeroU32;

use pyo3::exceptions::PyMemoryError;
use pyo3::prelude::*;
use tensor_datasets::tasks::with_memory_budget;
use tensor_kernels::{DenseView, IndexError, KernelError, Kernels, TrainMethod, TrainOptions};

use super::State;
use crate::error::{Error, Result};
use crate::fork_lock::Turn;

/// The usual share of k-means and calibration in training lists. Sorting the rows into them takes the rest.
const LISTS_SHARE: f64 = 0.65;

/// The arguments of `Index.train`.
#[derive(FromPyObject)]
#[pyo3(from_item_all)]
pub(super) struct Settings {
    metric: String,
    is_graph: bool,
    lists: Option<usize>,
    seed: u64,
    max_k: usize,
    refresh_every: Option<NonZeroU32>,
    fast_build: bool,
}

impl Settings {
    pub(super) fn options<'a>(&self, queries: Option<DenseView<'a>>) -> Result<TrainOptions<'a>> {
        let mut options = TrainOptions::new(self.metric.parse().map_err(Error::value)?);
        options.method = if self.is_graph { TrainMethod::Graph } else { TrainMethod::Lists };
        options.lists = self.lists;
        options.seed = self.seed;
        options.max_k = self.max_k;
        options.refresh_every = self.refresh_every;
        options.fast_build = self.fast_build;
        options.queries = queries;
        Ok(options)
    }
}

pub(super) fn train(turn: &Turn<'_, State>, kernels: &Kernels, options: &TrainOptions<'_>) -> Result<()> {
    let (snapshot, is_built_fast) = {
        let state = turn.read();
        let index = state.kind.dense()?;
        (index.snapshot(), options.is_built_fast(index.len(), index.dim()))
    };
    let share = if options.method == TrainMethod::Lists { LISTS_SHARE } else { 1.0 };
    let trained =
        snapshot.train(&with_memory_budget(&kernels.part(share)), options).map_err(|error| match error {
            IndexError::Input(KernelError::OverBudget { .. } | KernelError::OutOfMemory { .. })
                if is_built_fast =>
            {
                Error::from(PyMemoryError::new_err(format!("{error}; fast_build=False needs less")))
            }
            error => error.into(),
        })?;
    trained.prepare(kernels)?;
    Ok(turn.write().kind.dense_mut()?.adopt(trained)?)
}

pub(super) fn refresh(
    turn: &Turn<'_, State>,
    kernels: &Kernels,
    queries: Option<DenseView<'_>>,
) -> Result<()> {
    let snapshot = turn.read().kind.dense()?.snapshot();
    let refreshed = snapshot.refresh(&with_memory_budget(kernels), queries)?;
    Ok(turn.write().kind.dense_mut()?.adopt(refreshed)?)
}
