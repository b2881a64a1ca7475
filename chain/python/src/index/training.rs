//! Trains and refreshes a snapshot, so that other threads can search and change the index meanwhile.

use std::num::NonZeroU32;

use pyo3::prelude::*;
use tensor_kernels::{DenseView, Kernels, TrainMethod, TrainOptions};

use super::State;
use crate::error::{Error, Result};
use crate::fork_lock::Turn;
use crate::memory::check_bytes;
use crate::progress::{Meter, gauges};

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
}

impl Settings {
    pub(super) fn options<'a>(&self, queries: Option<DenseView<'a>>) -> Result<TrainOptions<'a>> {
        let mut options = TrainOptions::new(self.metric.parse().map_err(Error::value)?);
        options.method = if self.is_graph { TrainMethod::Graph } else { TrainMethod::Lists };
        options.lists = self.lists;
        options.seed = self.seed;
        options.max_k = self.max_k;
        options.refresh_every = self.refresh_every;
        options.queries = queries;
        Ok(options)
    }
}

pub(super) fn train(
    turn: &Turn<'_, State>,
    kernels: &Kernels,
    meter: &Meter,
    options: &TrainOptions<'_>,
) -> Result<()> {
    let (snapshot, rows) = {
        let state = turn.read();
        let index = state.kind.dense()?;
        check_bytes(options.graph_bytes(index.len(), index.dim()), "the codes and edges of the graph")?;
        (index.snapshot(), index.len())
    };

    let share = if options.method == TrainMethod::Lists { LISTS_SHARE } else { 1.0 };
    meter.begin_step(share);
    meter.read_by(gauges::Training::new(rows, options).gauge());
    let trained = snapshot.train(kernels, options)?;

    meter.begin_step(1.0 - share);
    meter.read_by(gauges::preparation(rows));
    trained.prepare(kernels)?;
    Ok(turn.write().kind.dense_mut()?.adopt(trained)?)
}

pub(super) fn refresh(
    turn: &Turn<'_, State>,
    kernels: &Kernels,
    meter: &Meter,
    queries: Option<DenseView<'_>>,
) -> Result<()> {
    let snapshot = turn.read().kind.dense()?.snapshot();
    meter.begin_step(1.0);
    meter.read_by(gauges::refresh());
    let refreshed = snapshot.refresh(kernels, queries)?;
    Ok(turn.write().kind.dense_mut()?.adopt(refreshed)?)
}
