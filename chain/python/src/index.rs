//! A dense or sparse index that Python threads can share.

use std::collections::HashSet;
use std::path::PathBuf;
use std::time::Duration;

use numpy::{IntoPyArray, PyArray1, PyArrayDyn, PyReadonlyArray1, PyUntypedArrayMethods};
use pyo3::exceptions::PyKeyError;
use pyo3::prelude::*;
use pyo3::types::PyString;
use tensor_datasets::files::{Origin, fits_in_memory};
use tensor_kernels::{
    BackendKind, Filter, IndexError, Kernels, Probing, Query, Run, SparseBatch, SparseIndex, TrainMethod,
    TrainOptions,
};

use crate::engine::Engine;
use crate::error::{Error, Result};
use crate::fork_lock::ForkLock;
use crate::memory::{check_bytes, check_results};
use crate::progress::{Meter, gauges};
use crate::rows::{PyRows, Rows};
use crate::search::{Lists, PyLists, PyMatrices, in_batches};

/// Ids are returned as int64, with -1 for none.
const MAX_ID: u64 = i64::MAX as u64;

#[derive(Debug)]
enum Kind {
    Dense(tensor_kernels::Index),
    Sparse(SparseIndex),
}

/// The same expression for both kinds of index.
macro_rules! either {
    ($kind:expr, $index:ident => $body:expr) => {
        match $kind {
            Kind::Dense($index) => $body,
            Kind::Sparse($index) => $body,
        }
    };
}

impl Kind {
    fn dense(&self) -> Result<&tensor_kernels::Index> {
        if let Self::Dense(index) = self { Ok(index) } else { Err(needs_dense()) }
    }

    /// Runs a call that reads borrowed rows or the attachment, unless their file is modified before it ends.
    fn guarded<T>(&self, call: impl FnOnce() -> Result<T>) -> Result<T> {
        let Self::Dense(index) = self else { return call() };
        index.check_files()?;
        let result = call();
        index.check_files()?;
        result
    }

    fn attachment(&self) -> &[u8] {
        either!(self, index => index.attachment())
    }

    /// The attachment with these names of the columns.
    fn attachment_with(&self, columns: &[String]) -> Result<Vec<u8>> {
        let origin = Origin::decode(self.attachment());
        let ids = Vec::from_iter((0..origin.named_rows()).map(|row| origin.id(row).unwrap_or_default()));
        let with = |columns| Origin::encode_borrowed(columns, origin.id_column(), &ids);
        if !self.attachment().is_empty() && self.attachment() != with(origin.columns()) {
            return Err(Error::value("another program has attached its own data to this index"));
        }
        Ok(with(columns))
    }

    fn ids(&self) -> Vec<u64> {
        either!(self, index => index.iter().map(|(id, _)| id).collect())
    }

    /// `None` if the request is invalid.
    fn expected_time(&self, kernels: &Kernels, queries: Rows<'_>, request: Request<'_>) -> Option<Duration> {
        Some(match self {
            Self::Dense(index) => index.expected_time(kernels, queries.count, &request.query().ok()?),
            // The first search also indexes the rows, which costs about as much as eight queries.
            Self::Sparse(index) => Duration::from_nanos(
                index.len().saturating_mul(queries.work() + 8 * queries.dim.min(4096)) as u64 / 5,
            ),
        })
    }

    /// A search with a recall also sets `probing`.
    fn search(
        &self,
        kernels: &Kernels,
        meter: &Meter,
        queries: Rows<'_>,
        request: Request<'_>,
        probing: &mut Option<Probing>,
    ) -> Result<Run<Lists>> {
        let Request { metric, k, threshold, recall, only } = request;
        let rows = either!(self, index => index.len());
        let most = rows.min(k.unwrap_or(usize::MAX));
        let may_prepare =
            matches!(self, Self::Dense(_)) && recall.is_none() && kernels.kind() != BackendKind::Scalar;
        let search =
            gauges::Search { rows, preparable_dim: may_prepare.then_some(queries.dim), is_index: true };

        match self {
            Self::Dense(index) => {
                let query = request.query()?;
                in_batches(meter, queries.count, most, |range| {
                    meter.read_by(search.gauge(range.len()));
                    let Run { value, info } =
                        index.query(kernels, queries.searchable_part(range)?, &query)?;
                    *probing = value.probing;
                    Ok(Run { value: value.nearest, info })
                })
            }
            Self::Sparse(_) if recall.is_some() => Err(needs_dense()),
            Self::Sparse(index) => {
                let (metric, all) = (metric.parse().map_err(Error::value)?, queries.sparse()?);
                let threshold = threshold.map(str::parse).transpose()?;
                let only: Option<HashSet<u64>> = only.map(|ids| ids.iter().copied().collect());
                in_batches(meter, queries.count, most, |range| {
                    meter.read_by(search.gauge(range.len()));
                    let indptr = &all.indptr()[range.start..=range.end];
                    let span = indptr[0]..indptr[range.len()];
                    let indptr: Vec<usize> = indptr.iter().map(|end| end - span.start).collect();
                    let (indices, values) = (&all.indices()[span.clone()], &all.values()[span]);
                    let batch = SparseBatch::view(all.dim(), &indptr, indices, values)?;
                    Ok(match &only {
                        None => index.search(kernels, &batch, metric, k, threshold)?,
                        Some(ids) => index
                            .search_filtered(kernels, &batch, metric, k, threshold, |id| ids.contains(&id))?,
                    })
                })
            }
        }
    }
}

/// What a search is asked for. Dense and sparse rows read the metric differently.
#[derive(Clone, Copy)]
struct Request<'a> {
    metric: &'a str,
    k: Option<usize>,
    threshold: Option<&'a str>,
    recall: Option<f64>,
    only: Option<&'a [u64]>,
}

impl<'a> Request<'a> {
    fn query(self) -> Result<Query<'a>> {
        let mut query = Query::new(self.metric.parse().map_err(Error::value)?);
        (query.k, query.recall, query.filter) = (self.k, self.recall, self.only.map(Filter::Ids));
        query.threshold = self.threshold.map(str::parse).transpose()?;
        Ok(query)
    }
}

fn needs_dense() -> Error {
    Error::value("a sparse index cannot be prepared or trained, and its search is always exact")
}

#[derive(Debug)]
struct State {
    kind: Kind,
    /// Above every id that the index has held.
    next_id: u64,
}

/// The lock is only ever waited for without the GIL, so that a thread waiting for it does not stop the interpreter.
#[derive(Debug)]
#[pyclass(frozen, module = "tensorchain._native")]
pub(crate) struct Index {
    #[pyo3(get)]
    dim: usize,
    #[pyo3(get)]
    sparse: bool,
    state: ForkLock<State>,
}

/// Row pointers, column indices and values. Dense rows have only values.
type Stored<'py> = (Bound<'py, PyArray1<usize>>, Bound<'py, PyArray1<u32>>, Bound<'py, PyArray1<f32>>);

/// The fields of [`Probing`].
type Probed = (f64, usize, usize, bool, bool);

impl Index {
    fn of(kind: Kind, next_id: u64) -> Self {
        let (dim, sparse) = match &kind {
            Kind::Dense(index) => (index.dim(), false),
            Kind::Sparse(index) => (index.dim() as usize, true),
        };
        Self { dim, sparse, state: ForkLock::new(State { kind, next_id }) }
    }

    fn read<T: Send>(&self, py: Python<'_>, call: impl FnOnce(&State) -> T + Send) -> Result<T> {
        let state = self.state.reader(py)?;
        Ok(py.detach(|| call(&state.lock())))
    }

    /// [`read`](Self::read) for a call that touches rows or the attachment.
    fn read_stored<T: Send>(
        &self,
        py: Python<'_>,
        call: impl FnOnce(&Kind) -> Result<T> + Send,
    ) -> Result<T> {
        self.read(py, |state| state.kind.guarded(|| call(&state.kind)))?
    }

    fn search(
        &self,
        py: Python<'_>,
        engine: &Engine,
        queries: Rows<'_>,
        request: Request<'_>,
    ) -> Result<(Lists, Option<Probing>)> {
        let (state, mut probing) = (self.state.reader_in(py, engine.pools.process())?, None);
        // A search that has to wait for a change counts as a long one.
        let time = state
            .try_lock()
            .and_then(|state| state.kind.expected_time(engine.pools.settings(), queries, request));
        let search = |kernels: &Kernels| {
            state.lock().kind.search(kernels, &engine.meter, queries, request, &mut probing)
        };
        Ok((engine.run_estimated(py, time, search)?, probing))
    }

    fn write<T: Send>(&self, py: Python<'_>, call: impl FnOnce(&mut State) -> T + Send) -> Result<T> {
        let state = self.state.writer(py)?;
        Ok(py.detach(|| call(&mut state.begin().write())))
    }
}

#[pymethods]
impl Index {
    #[new]
    fn new(dim: u32, sparse: bool, next_id: u64) -> Result<Self> {
        let kind = match sparse {
            true => Kind::Sparse(SparseIndex::new(dim)?),
            false => Kind::Dense(tensor_kernels::Index::new(dim as usize)?),
        };
        Ok(Self::of(kind, next_id))
    }

    /// A temporary file is loaded whatever its size, unless memory is short.
    #[staticmethod]
    fn open(py: Python<'_>, path: PathBuf, next_id: u64, is_temporary: bool) -> Result<Self> {
        py.detach(|| {
            // Mapped pages can be dropped under a memory limit. The factor leaves room for the codes.
            let dense = match path.metadata().is_ok_and(|file| fits_in_memory(file.len().saturating_mul(2))) {
                true if is_temporary => tensor_kernels::Index::open_loaded(&path),
                true => tensor_kernels::Index::open(&path),
                false => tensor_kernels::Index::open_mapped(&path),
            };
            let kind = match dense {
                Err(IndexError::WrongKind { .. }) => Kind::Sparse(SparseIndex::open(&path)?),
                dense => Kind::Dense(dense?),
            };
            let next_id = next_id.max(Origin::decode(kind.attachment()).named_rows());
            match kind.ids().into_iter().max() {
                Some(id) if id > MAX_ID => Err(Error::value(format!(
                    "{}: got the id {id}, expected at most {MAX_ID}",
                    path.display()
                ))),
                highest => Ok(Self::of(kind, highest.map_or(0, |id| id + 1).max(next_id))),
            }
        })
    }

    #[staticmethod]
    fn has_outdated_codes(path: PathBuf) -> bool {
        tensor_kernels::MappedIndex::has_outdated_codes(path)
    }

    fn save(&self, py: Python<'_>, engine: Option<&Engine>, path: PathBuf) -> Result<()> {
        let Some(engine) = engine else {
            return Ok(self.read(py, |state| either!(&state.kind, index => index.save(path)))??);
        };
        let state = self.state.reader(py)?;
        engine.run_any(py, usize::MAX, |kernels| {
            Ok((state.lock().kind.dense()?.save_prepared(kernels, path)?, None))
        })
    }

    fn prepare(&self, py: Python<'_>, engine: &Engine, metric: &str) -> Result<()> {
        let (metric, state) = (metric.parse().map_err(Error::value)?, self.state.reader(py)?);
        engine.run_any(py, usize::MAX, |kernels| {
            let state = state.lock();
            let index = state.kind.dense()?;
            engine.meter.begin_step(1.0);
            engine.meter.read_by(gauges::preparation(index.len()));
            Ok((index.prepare(kernels, metric)?, None))
        })
    }

    fn prepared_bytes(&self, py: Python<'_>) -> Result<usize> {
        self.read(py, |state| state.kind.dense().map_or(0, tensor_kernels::Index::prepared_bytes))
    }

    /// `settings` are the metric, the lists, the seed, the greatest k and whether to build a graph.
    fn train(
        &self,
        py: Python<'_>,
        engine: &Engine,
        settings: (String, Option<usize>, u64, usize, bool),
        queries: Option<PyRows<'_>>,
    ) -> Result<()> {
        let queries = queries.as_ref().map(PyRows::borrow).transpose()?;
        let mut options = TrainOptions::new(settings.0.parse().map_err(Error::value)?);
        (_, options.lists, options.seed, options.max_k, _) = settings;
        options.method = if settings.4 { TrainMethod::Graph } else { TrainMethod::Lists };
        let state = self.state.writer(py)?;
        engine.run_any(py, usize::MAX, |kernels| {
            let mut options = options;
            options.queries = queries.map(|rows| rows.dense()).transpose()?;
            let change = state.begin();
            let training = {
                let state = change.read();
                let index = state.kind.dense()?;
                check_bytes(
                    options.graph_bytes(index.len(), index.dim()),
                    "the codes and edges of the graph",
                )?;
                engine.meter.begin_step(1.0);
                engine.meter.read_by(gauges::Training::new(index.len(), &options).gauge());
                index.training_for(kernels, &options)?
            };
            if let Kind::Dense(index) = &mut change.write().kind {
                index.adopt(training);
            }
            Ok(((), None))
        })
    }

    /// The metric, the lists, the calibration queries and the greatest k.
    fn training(&self, py: Python<'_>) -> Result<Option<(String, usize, usize, usize)>> {
        self.read(py, |state| {
            let training = state.kind.dense().ok()?.training()?;
            Some((training.metric().to_string(), training.lists(), training.queries(), training.max_k()))
        })
    }

    /// The name of each column, or none.
    fn columns(&self, py: Python<'_>) -> Result<Vec<String>> {
        self.read_stored(py, |kind| Ok(Origin::decode(kind.attachment()).columns().to_vec()))
    }

    /// Stores the names where `index build` does, so that the commands match tables by them too.
    fn name_columns(&self, py: Python<'_>, columns: Vec<String>) -> Result<()> {
        self.write(py, |State { kind, .. }| {
            let attachment = kind.guarded(|| kind.attachment_with(&columns))?;
            either!(kind, index => index.attach(&attachment));
            Ok(())
        })?
    }

    /// The names that `index build --id-column` has stored for these ids; `None` if the index has none.
    fn names(&self, py: Python<'_>, ids: Vec<i64>) -> Result<Option<Vec<Option<String>>>> {
        self.read_stored(py, |kind| {
            let Kind::Dense(index) = kind else { return Ok(None) };
            let origin = Origin::decode(index.attachment());
            let name = |id: i64| {
                origin.id(u64::try_from(id).ok().filter(|&id| index.contains(id))?).map(str::to_owned)
            };
            Ok(origin.id_column().map(|_| ids.into_iter().map(name).collect()))
        })
    }

    fn count(&self, py: Python<'_>) -> Result<usize> {
        self.read(py, |state| either!(&state.kind, index => index.len()))
    }

    fn next_id(&self, py: Python<'_>) -> Result<u64> {
        self.read(py, |state| state.next_id)
    }

    fn contains(&self, py: Python<'_>, id: u64) -> Result<bool> {
        self.read(py, |state| either!(&state.kind, index => index.contains(id)))
    }

    fn ids<'py>(&self, py: Python<'py>) -> Result<Bound<'py, PyArray1<u64>>> {
        Ok(self.read(py, |state| state.kind.ids())?.into_pyarray(py))
    }

    fn get<'py>(&self, py: Python<'py>, ids: PyReadonlyArray1<'py, u64>) -> Result<Stored<'py>> {
        let ids = ids.as_slice()?;
        if !self.sparse {
            check_bytes(ids.len().saturating_mul(self.dim).saturating_mul(8), "the rows")?;
        }
        let (mut indptr, mut indices, mut values) = (vec![0], Vec::new(), Vec::new());
        self.read_stored(py, |kind| {
            ids.iter().try_for_each(|&id| {
                let row = match kind {
                    Kind::Dense(index) => index.get(id).map(|row| (&[][..], row)),
                    Kind::Sparse(index) => index.get(id),
                };
                let row = row.ok_or_else(|| PyKeyError::new_err(id))?;
                indices.extend_from_slice(row.0);
                values.extend_from_slice(row.1);
                indptr.push(values.len());
                Ok(())
            })
        })?;
        Ok((indptr.into_pyarray(py), indices.into_pyarray(py), values.into_pyarray(py)))
    }

    /// Returns the ids, which are the next free ones if none are given.
    fn add<'py>(
        &self,
        py: Python<'py>,
        rows: PyRows<'py>,
        ids: Option<PyReadonlyArray1<'py, u64>>,
        replace: bool,
    ) -> Result<Bound<'py, PyArray1<u64>>> {
        let (rows, ids) = (rows.borrow()?, ids.as_ref().map(PyReadonlyArray1::as_slice).transpose()?);
        check_bytes(rows.work() * size_of::<f32>(), "the rows")?;
        let ids = self.write(py, |State { kind, next_id }| {
            let ids = ids.map_or_else(|| (*next_id..).take(rows.count).collect(), <[u64]>::to_vec);
            let end = ids.iter().max().map_or(0, |id| id.saturating_add(1));
            if end > MAX_ID + 1 {
                return Err(Error::value(format!("no ids are left after {MAX_ID}; pass ids")));
            }
            match (kind, replace) {
                (Kind::Dense(index), false) => index.add(&ids, rows.dense()?),
                (Kind::Dense(index), true) => index.upsert(&ids, rows.dense()?),
                (Kind::Sparse(index), false) => index.add(&ids, &rows.sparse()?),
                (Kind::Sparse(index), true) => index.upsert(&ids, &rows.sparse()?),
            }?;
            *next_id = end.max(*next_id);
            Ok(ids)
        })??;
        Ok(ids.into_pyarray(py))
    }

    fn remove(&self, py: Python<'_>, ids: PyReadonlyArray1<'_, u64>) -> Result<usize> {
        let ids = ids.as_slice()?.iter();
        self.write(py, |state| either!(&mut state.kind, index => ids.filter(|&&id| index.remove(id)).count()))
    }

    /// Whether [`nearest`](Self::nearest) can read an array as it is. Checking that in Python takes longer.
    fn takes(&self, array: &Bound<'_, PyAny>) -> bool {
        array.cast::<PyArrayDyn<f32>>().is_ok_and(|array| {
            let fits = match *array.shape() {
                [dim] => dim == self.dim,
                [rows, dim] => dim == self.dim && u32::try_from(rows).is_ok(),
                _ => false,
            };
            fits && !self.sparse && array.is_c_contiguous() && array.is_aligned()
        })
    }

    /// `wanted` is the metric and the threshold.
    fn within<'py>(
        &self,
        py: Python<'py>,
        engine: &Engine,
        queries: PyRows<'py>,
        wanted: (String, String),
        only: Option<PyReadonlyArray1<'py, u64>>,
    ) -> Result<PyLists<'py>> {
        let only = only.as_ref().map(PyReadonlyArray1::as_slice).transpose()?;
        let request = Request { metric: &wanted.0, k: None, threshold: Some(&wanted.1), recall: None, only };
        Ok(self.search(py, engine, queries.borrow()?, request)?.0.into_arrays(py))
    }

    /// `wanted` is the metric, k and the recall. The matrices have fewer than k columns if there are fewer rows.
    fn nearest<'py>(
        &self,
        py: Python<'py>,
        engine: &Engine,
        queries: &Bound<'py, PyAny>,
        wanted: (Bound<'py, PyString>, usize, Option<f64>),
        only: Option<PyReadonlyArray1<'py, u64>>,
    ) -> Result<(PyMatrices<'py>, Option<Probed>)> {
        let (queries, (metric, k, recall)) = (PyRows::of_queries(queries, self.dim)?, wanted);
        let (queries, only) = (queries.borrow()?, only.as_ref().map(PyReadonlyArray1::as_slice).transpose()?);
        check_results(queries.count.saturating_mul(k))?;
        let request = Request { metric: metric.to_str()?, k: Some(k), threshold: None, recall, only };
        let (lists, probing) = self.search(py, engine, queries, request)?;
        let fields = |Probing { recall, lists, beam, is_exact, is_stale, .. }| {
            (recall, lists, beam, is_exact, is_stale)
        };
        Ok((lists.into_matrices(py)?, probing.map(fields)))
    }
}
