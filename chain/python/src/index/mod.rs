//! An index of dense rows, sparse rows or bits that Python threads can share.

mod files;
mod filter;
mod kind;
mod names;
mod training;

use std::path::{Path, PathBuf};

use numpy::{IntoPyArray, PyArray1, PyArrayDyn, PyReadonlyArray1, PyUntypedArrayMethods};
use pyo3::exceptions::PyKeyError;
use pyo3::prelude::*;
use pyo3::types::PyString;
use tensor_datasets::files::Origin;
use tensor_kernels::internal::files::DerivedFile;
use tensor_kernels::searching::Probing;
use tensor_kernels::{BitIndex, Kernels, MappedIndex, SparseIndex};

use self::filter::PyAmong;
pub(crate) use self::filter::{IdFilter, plain_ids};
use self::kind::{Kind, Request, either};
use self::names::{Names, check_can_name};
use crate::engine::Engine;
use crate::error::{Error, Result};
use crate::fork_lock::ForkLock;
use crate::memory::{check_bytes, check_results};
use crate::rows::{PyRows, Rows};
use crate::search::{Lists, PyLists, PyMatrices};

/// Ids are returned as int64, with -1 for none.
const MAX_ID: u64 = i64::MAX as u64;

#[derive(Debug)]
struct State {
    kind: Kind,
    /// Above every id that the index has held.
    next_id: u64,
    names: Names,
}

/// The lock is only ever waited for without the GIL, so that a thread waiting for it does not stop the interpreter.
#[derive(Debug)]
#[pyclass(frozen, module = "tensorchain._native")]
pub(crate) struct Index {
    #[pyo3(get)]
    dim: usize,
    #[pyo3(get)]
    sparse: bool,
    #[pyo3(get)]
    packed: bool,
    /// NumPy's name for the type of the stored values.
    #[pyo3(get)]
    dtype: String,
    state: ForkLock<State>,
}

/// Row pointers, column indices and values. Dense rows have only values.
type Stored<'py> = (Bound<'py, PyArray1<usize>>, Bound<'py, PyArray1<u32>>, Bound<'py, PyArray1<f32>>);

/// The fields of [`Probing`].
type Probed = (f64, usize, usize, bool, bool);

impl Index {
    fn of(mut kind: Kind, next_id: u64) -> Self {
        if let Kind::Dense(index) = &mut kind {
            // It would do so under the lock, on other threads than the caller's, and deaf to Ctrl-C.
            index.set_refreshes_by_itself(false);
        }
        Self {
            dim: kind.dim(),
            sparse: matches!(kind, Kind::Sparse(_)),
            packed: matches!(kind, Kind::Bits(_)),
            dtype: kind.row_type().to_string(),
            state: ForkLock::new(State { kind, next_id, names: Names::default() }),
        }
    }

    fn of_file(kind: Kind, path: &Path, next_id: u64) -> Result<Self> {
        match kind.highest_id() {
            Some(id) if id > MAX_ID => {
                Err(Error::value(format!("{}: got the id {id}, expected at most {MAX_ID}", path.display())))
            }
            highest => Ok(Self::of(kind, highest.map_or(0, |id| id + 1).max(next_id))),
        }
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

    /// The same for a call that reads the names of rows. `None` if the index has none.
    fn read_names<T: Send>(
        &self,
        py: Python<'_>,
        call: impl for<'a> FnOnce(&'a State, &Origin<'a>) -> T + Send,
    ) -> Result<Option<T>> {
        self.read(py, |state| {
            state.kind.guarded(|| {
                let origin = Origin::decode(state.kind.attachment());
                Ok(state.names.are_any(&origin).then(|| call(state, &origin)))
            })
        })?
    }

    fn search(
        &self,
        py: Python<'_>,
        engine: &Engine,
        queries: Rows<'_>,
        request: Request<'_>,
    ) -> Result<(Lists, Option<Probing>)> {
        let state = self.state.reader_in(py, engine.pools.process())?;
        let mut probing = None;
        // A search that has to wait for a change counts as a long one.
        let time = state
            .try_lock()
            .and_then(|state| state.kind.expected_time(engine.pools.settings(), queries, request));
        let search = |kernels: &Kernels| state.lock().kind.search(kernels, queries, request, &mut probing);
        Ok((engine.run_estimated(py, time, search)?, probing))
    }

    fn write<T: Send>(&self, py: Python<'_>, call: impl FnOnce(&mut State) -> T + Send) -> Result<T> {
        let state = self.state.writer(py)?;
        Ok(py.detach(|| call(&mut state.lock())))
    }
}

#[pymethods]
impl Index {
    #[new]
    fn new(dim: u32, sparse: bool, packed: bool, dtype: &str, next_id: u64) -> Result<Self> {
        let row_type = dtype.parse().map_err(Error::value)?;
        let kind = match (sparse, packed) {
            (false, false) => Kind::Dense(Box::new(tensor_kernels::Index::of_type(dim as usize, row_type)?)),
            (true, false) => Kind::Sparse(SparseIndex::new(dim)?),
            (false, true) => Kind::Bits(BitIndex::new(dim as usize)?),
            (true, true) => return Err(Error::value("an index is either sparse or packed, not both")),
        };
        Ok(Self::of(kind, next_id))
    }

    #[staticmethod]
    fn load(py: Python<'_>, path: PathBuf, next_id: u64, is_private: bool) -> Result<Self> {
        py.detach(|| Self::of_file(Kind::load(&path, is_private)?, &path, next_id))
    }

    /// Also returns the digest of the file.
    #[staticmethod]
    fn map(py: Python<'_>, path: PathBuf) -> Result<(Self, String)> {
        py.detach(|| {
            let (kind, digest) = Kind::map(&path)?;
            Ok((Self::of_file(kind, &path, 0)?, digest))
        })
    }

    #[staticmethod]
    fn has_outdated_codes(path: PathBuf) -> bool {
        MappedIndex::has_outdated_codes(path)
    }

    #[staticmethod]
    fn rewrite_codes(py: Python<'_>, engine: &Engine, path: PathBuf) -> Result<()> {
        engine.run_any(py, usize::MAX, |kernels| Ok((MappedIndex::rewrite_codes(kernels, path)?, None)))
    }

    fn lacks_codes(&self, py: Python<'_>) -> Result<bool> {
        self.read(py, |state| state.kind.dense().is_ok_and(tensor_kernels::Index::lacks_codes))
    }

    /// Returns why the codes or the nodes were not written, if they were wanted.
    fn save(
        &self,
        py: Python<'_>,
        engine: &Engine,
        path: PathBuf,
        with_codes: bool,
    ) -> Result<Option<String>> {
        let derived = if with_codes { DerivedFile::IfPossible } else { DerivedFile::Omitted };
        // Another thread may change the names between their storing and the saving.
        loop {
            let state = self.state.reader(py)?;
            let saved = engine.run_any(py, usize::MAX, |kernels| {
                let State { kind, names, .. } = &*state.lock();
                let is_ready = kind.guarded(|| Ok(names.are_stored(kind)))?;
                Ok((is_ready.then(|| kind.save(kernels, &path, derived)).transpose()?, None))
            })?;
            if let Some(reason) = saved {
                return Ok(reason.map(|error| error.to_string()));
            }
            self.write(py, |State { kind, names, .. }| names.store(kind, None))??;
        }
    }

    fn prepare(&self, py: Python<'_>, engine: &Engine, metric: &str) -> Result<()> {
        let metric = metric.parse().map_err(Error::value)?;
        let state = self.state.reader(py)?;
        engine.run_any(py, usize::MAX, |kernels| {
            let state = state.lock();
            let index = state.kind.dense()?;
            index.verify()?;
            Ok((index.prepare(kernels, metric)?, None))
        })
    }

    fn prepared_bytes(&self, py: Python<'_>) -> Result<usize> {
        self.read(py, |state| state.kind.prepared_bytes())
    }

    fn train(
        &self,
        py: Python<'_>,
        engine: &Engine,
        settings: training::Settings,
        queries: Option<PyRows<'_>>,
    ) -> Result<()> {
        let queries = queries.as_ref().map(PyRows::borrow).transpose()?;
        let state = self.state.writer(py)?;
        engine.run_any(py, usize::MAX, |kernels| {
            let options = settings.options(queries.map(|rows| rows.dense()).transpose()?)?;
            Ok((training::train(&state.turn(), kernels, &options)?, None))
        })
    }

    fn refresh(&self, py: Python<'_>, engine: &Engine, queries: Option<PyRows<'_>>) -> Result<()> {
        let queries = queries.as_ref().map(PyRows::borrow).transpose()?;
        let state = self.state.writer(py)?;
        engine.run_any(py, usize::MAX, |kernels| {
            let queries = queries.map(|rows| rows.dense()).transpose()?;
            Ok((training::refresh(&state.turn(), kernels, queries)?, None))
        })
    }

    /// While another thread trains or refreshes, it leaves the refresh to a later change.
    fn refresh_if_due(&self, py: Python<'_>, engine: &Engine) -> Result<()> {
        let state = self.state.writer(py)?;
        engine.run_any(py, usize::MAX, |kernels| {
            if let Some(turn) = state.try_turn().filter(|turn| turn.read().kind.is_refresh_due()) {
                training::refresh(&turn, kernels, None)?;
            }
            Ok(((), None))
        })
    }

    fn is_refresh_due(&self, py: Python<'_>) -> Result<bool> {
        self.read(py, |state| state.kind.is_refresh_due())
    }

    fn training_warning(&self, py: Python<'_>) -> Result<Option<&'static str>> {
        self.read(py, |state| state.kind.dense().ok()?.training_warning())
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
        self.write(py, |State { kind, names, .. }| names.store(kind, Some(&columns)))?
    }

    /// The names of these ids; `None` if the index has no names.
    fn names(&self, py: Python<'_>, ids: Vec<i64>) -> Result<Option<Vec<Option<String>>>> {
        self.read_names(py, |State { kind, names, .. }, origin| {
            let name = |id: i64| names.of(origin, u64::try_from(id).ok().filter(|&id| kind.contains(id))?);
            ids.into_iter().map(|id| name(id).map(str::to_owned)).collect()
        })
    }

    /// The ids of the rows with these names; `None` if the index has no names.
    fn named<'py>(&self, py: Python<'py>, wanted: Vec<String>) -> Result<Option<Bound<'py, PyArray1<u64>>>> {
        let ids = self.read_names(py, |State { kind, names, .. }, origin| {
            Vec::from_iter(
                wanted.iter().flat_map(|name| names.rows(origin, name)).filter(|&id| kind.contains(id)),
            )
        })?;
        Ok(ids.map(|ids| ids.into_pyarray(py)))
    }

    fn count(&self, py: Python<'_>) -> Result<usize> {
        self.read(py, |state| either!(&state.kind, index => index.len()))
    }

    fn next_id(&self, py: Python<'_>) -> Result<u64> {
        self.read(py, |state| state.next_id)
    }

    fn contains(&self, py: Python<'_>, id: u64) -> Result<bool> {
        self.read(py, |state| state.kind.contains(id))
    }

    fn ids<'py>(&self, py: Python<'py>) -> Result<Bound<'py, PyArray1<u64>>> {
        Ok(self.read(py, |state| state.kind.ids())?.into_pyarray(py))
    }

    fn get<'py>(&self, py: Python<'py>, ids: PyReadonlyArray1<'py, u64>) -> Result<Stored<'py>> {
        let ids = ids.as_slice()?;
        if !self.sparse {
            check_bytes(ids.len().saturating_mul(self.dim).saturating_mul(8), "the rows")?;
        }
        let mut indptr = vec![0];
        let mut indices = Vec::new();
        let mut values = Vec::new();
        self.read_stored(py, |kind| {
            ids.iter().try_for_each(|&id| {
                let is_known = match kind {
                    Kind::Dense(index) => index.append_row(id, &mut values),
                    Kind::Sparse(index) => index.get(id).is_some_and(|row| {
                        indices.extend_from_slice(row.0);
                        values.extend_from_slice(row.1);
                        true
                    }),
                    Kind::Bits(_) => return Err(Error::value("the rows of this index are packed")),
                };
                if !is_known {
                    return Err(PyKeyError::new_err(id).into());
                }
                indptr.push(values.len());
                Ok(())
            })
        })?;
        Ok((indptr.into_pyarray(py), indices.into_pyarray(py), values.into_pyarray(py)))
    }

    /// [`get`](Self::get) for packed rows: their bytes, end to end.
    fn get_bits<'py>(
        &self,
        py: Python<'py>,
        ids: PyReadonlyArray1<'py, u64>,
    ) -> Result<Bound<'py, PyArray1<u8>>> {
        let ids = ids.as_slice()?;
        check_bytes(ids.len().saturating_mul(self.dim), "the rows")?;
        let bytes = self.read_stored(py, |kind| {
            let Kind::Bits(index) = kind else {
                return Err(Error::value("the rows of this index are not packed"));
            };
            let mut bytes = Vec::with_capacity(ids.len() * self.dim);
            for &id in ids {
                bytes.extend_from_slice(index.get(id).ok_or_else(|| PyKeyError::new_err(id))?);
            }
            Ok(bytes)
        })?;
        Ok(bytes.into_pyarray(py))
    }

    /// Returns the ids, which are the next free ones if none are given.
    fn add<'py>(
        &self,
        py: Python<'py>,
        rows: PyRows<'py>,
        ids: Option<PyReadonlyArray1<'py, u64>>,
        replace: bool,
        new_names: Option<Vec<String>>,
    ) -> Result<Bound<'py, PyArray1<u64>>> {
        let rows = rows.borrow()?;
        let ids = ids.as_ref().map(PyReadonlyArray1::as_slice).transpose()?;
        let word_bytes = if self.packed {
            size_of::<u64>()
        } else {
            self.read(py, |state| state.kind.row_type().bytes())?
        };
        check_bytes(rows.work() * word_bytes, "the rows")?;
        let ids = self.write(py, |State { kind, next_id, names }| {
            let ids = ids.map_or_else(|| (*next_id..).take(rows.count).collect(), <[u64]>::to_vec);
            let end = ids.iter().max().map_or(0, |id| id.saturating_add(1));
            if end > MAX_ID + 1 {
                return Err(Error::value(format!("no ids are left after {MAX_ID}; pass ids")));
            }
            if new_names.is_some() {
                check_can_name(kind)?;
            }
            // A file of an earlier release may still have the names of removed rows.
            names.forget(kind, ids.iter().copied().filter(|&id| !kind.contains(id)))?;
            match (kind, replace) {
                (Kind::Dense(index), false) => index.add_any(&ids, rows.searchable()?),
                (Kind::Dense(index), true) => index.upsert_any(&ids, rows.searchable()?),
                (Kind::Sparse(index), false) => index.add(&ids, &rows.sparse()?),
                (Kind::Sparse(index), true) => index.upsert(&ids, &rows.sparse()?),
                (Kind::Bits(index), false) => index.add(&ids, rows.bits()?),
                (Kind::Bits(index), true) => index.upsert(&ids, rows.bits()?),
            }?;
            for (&id, name) in ids.iter().zip(new_names.unwrap_or_default()) {
                names.set(id, Some(name));
            }
            *next_id = end.max(*next_id);
            Ok(ids)
        })??;
        Ok(ids.into_pyarray(py))
    }

    fn remove(&self, py: Python<'_>, ids: PyReadonlyArray1<'_, u64>) -> Result<usize> {
        let ids = ids.as_slice()?.iter().copied();
        self.write(py, |State { kind, names, .. }| {
            names.forget(kind, ids.clone())?;
            Ok(either!(kind, index => ids.filter(|&id| index.remove(id)).count()))
        })?
    }

    /// Whether [`nearest`](Self::nearest) can read an array as it is. Checking that in Python takes longer.
    fn takes(&self, array: &Bound<'_, PyAny>) -> bool {
        array.cast::<PyArrayDyn<f32>>().is_ok_and(|array| {
            let fits = match *array.shape() {
                [dim] => dim == self.dim,
                [rows, dim] => dim == self.dim && u32::try_from(rows).is_ok(),
                _ => false,
            };
            fits && !self.sparse && !self.packed && array.is_c_contiguous() && array.is_aligned()
        })
    }

    /// `wanted` is the metric and the threshold.
    fn within<'py>(
        &self,
        py: Python<'py>,
        engine: &Engine,
        queries: PyRows<'py>,
        wanted: (String, String),
        among: Option<PyAmong<'py>>,
    ) -> Result<PyLists<'py>> {
        let among = among.as_ref().map(PyAmong::borrow).transpose()?;
        let request = Request { metric: &wanted.0, k: None, threshold: Some(&wanted.1), recall: None, among };
        Ok(self.search(py, engine, queries.borrow()?, request)?.0.into_arrays(py))
    }

    /// `wanted` is the metric, k and the recall. The matrices have fewer than k columns if there are fewer rows.
    fn nearest<'py>(
        &self,
        py: Python<'py>,
        engine: &Engine,
        queries: &Bound<'py, PyAny>,
        wanted: (Bound<'py, PyString>, usize, Option<f64>),
        among: Option<PyAmong<'py>>,
    ) -> Result<(PyMatrices<'py>, Option<Probed>)> {
        let (metric, k, recall) = wanted;
        let queries = PyRows::of_queries(queries, self.dim)?;
        let queries = queries.borrow()?;
        let among = among.as_ref().map(PyAmong::borrow).transpose()?;
        check_results(queries.count.saturating_mul(k))?;
        let request = Request { metric: metric.to_str()?, k: Some(k), threshold: None, recall, among };
        let (lists, probing) = self.search(py, engine, queries, request)?;
        let fields = |Probing { recall, lists, beam, is_exact, is_stale, .. }| {
            (recall, lists, beam, is_exact, is_stale)
        };
        Ok((lists.into_matrices(py)?, probing.map(fields)))
    }
}
