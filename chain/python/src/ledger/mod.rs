//! `Store`: one class over an embedded chain and a cluster. Python's `Ledger` wraps it and buffers transactions.

mod backend;
mod errors;
mod local;
mod remote;

use std::num::NonZeroU32;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use numpy::{IntoPyArray, PyArray1, PyReadonlyArray1};
use pyo3::exceptions::PyRuntimeError;
use pyo3::prelude::*;
use tensor_chain::audit::{BlockProof, Layout, Statement, TrustedKeys};
use tensor_chain::encoding::{Decode, Encode};
use tensor_client::text::Data;
use tensor_client::wire::{Vector, WriteBatch, WriteOperation, parse_vector};
use tensor_kernels::{DeltaVector, Metric};

use self::backend::{Backend, NearKey, NearTransaction, Receipt, State};
use self::errors::{ConflictError, UnknownOutcomeError, invalid};
use self::local::Local;
use self::remote::Remote;
use crate::engine::Engine;

type Floats<'py> = PyReadonlyArray1<'py, f32>;
/// As [`backend::Change`], with the operation's name.
type Change = (u64, Option<u64>, String, Option<Vec<u8>>);

pub(crate) fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add_class::<Store>()?;
    module.add("ConflictError", module.py().get_type::<ConflictError>())?;
    module.add("UnknownOutcomeError", module.py().get_type::<UnknownOutcomeError>())?;
    module.add_function(wrap_pyfunction!(encode_vector, module)?)?;
    module.add_function(wrap_pyfunction!(decode_vector, module)?)?;
    module.add_function(wrap_pyfunction!(verify_proof, module)?)
}

#[derive(FromPyObject)]
enum Value<'py> {
    Vector(Floats<'py>),
    Bytes(Vec<u8>),
}

#[pyclass(frozen, module = "tensorchain._native")]
struct Store {
    backend: Mutex<Option<Arc<dyn Backend>>>,
    /// A forked child has neither the backend's threads nor the right to write its files.
    process: u32,
}

impl Store {
    fn new(backend: impl Backend + 'static) -> Self {
        Self { backend: Mutex::new(Some(Arc::new(backend))), process: std::process::id() }
    }

    fn call<T: Send>(
        &self,
        py: Python<'_>,
        call: impl FnOnce(&dyn Backend) -> PyResult<T> + Send,
    ) -> PyResult<T> {
        if self.process != std::process::id() {
            return Err(PyRuntimeError::new_err(
                "the ledger was opened before a fork: open it in this process",
            ));
        }
        let backend = self.backend.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let backend = backend.ok_or_else(|| invalid("the ledger is closed"))?;
        py.detach(move || call(&*backend))
    }

    /// Takes the backend, unless it is the parent's. That one is leaked: dropping it would wait for its threads.
    fn take(&self) -> Option<Arc<dyn Backend>> {
        let backend = self.backend.lock().unwrap_or_else(PoisonError::into_inner).take();
        if self.process == std::process::id() {
            return backend;
        }
        std::mem::forget(backend);
        None
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        self.take();
    }
}

#[pymethods]
impl Store {
    #[staticmethod]
    fn open(
        py: Python<'_>,
        engine: &Engine,
        path: Option<PathBuf>,
        dim: Option<NonZeroU32>,
        dense: bool,
    ) -> PyResult<Self> {
        let kernels = engine.kernels.clone();
        py.detach(|| Local::open(path, dim, dense, kernels)).map(Self::new)
    }

    #[staticmethod]
    fn connect(
        urls: Vec<String>,
        token: Option<String>,
        ca_file: Option<PathBuf>,
        timeout: Duration,
        shard: Option<u16>,
    ) -> PyResult<Self> {
        Remote::connect(&urls, token, ca_file, timeout, shard).map(Self::new)
    }

    fn close(&self, py: Python<'_>) -> PyResult<()> {
        let backend = self.take();
        py.detach(|| backend.map_or(Ok(()), Backend::close))
    }

    fn dim(&self, py: Python<'_>) -> PyResult<u32> {
        self.call(py, |backend| backend.dim())
    }

    fn latest(&self, py: Python<'_>) -> PyResult<(u64, State)> {
        self.call(py, |backend| backend.latest())
    }

    fn get(&self, py: Python<'_>, key: &str, at: Option<State>) -> PyResult<Option<Vec<u8>>> {
        self.call(py, |backend| backend.get(key, at))
    }

    fn get_vector<'py>(
        &self,
        py: Python<'py>,
        key: &str,
        at: Option<u64>,
    ) -> PyResult<Option<Bound<'py, PyArray1<f32>>>> {
        Ok(self.call(py, |backend| backend.get_vector(key, at))?.map(|vector| vector.into_pyarray(py)))
    }

    fn keys(&self, py: Python<'_>, prefix: &str, at: Option<u64>) -> PyResult<Vec<String>> {
        self.call(py, |backend| backend.keys(prefix, at))
    }

    /// A write of `None` deletes its key.
    fn commit(
        &self,
        py: Python<'_>,
        begin: Option<State>,
        reads: Vec<String>,
        writes: Vec<(String, Option<Value<'_>>)>,
        delta: Option<Floats<'_>>,
    ) -> PyResult<Receipt> {
        let operations = writes.into_iter().map(|(key, value)| match value {
            Some(Value::Bytes(bytes)) => WriteOperation::Put { key, value: Data::of(&bytes) },
            Some(Value::Vector(vector)) => {
                WriteOperation::Embed { key, vector: Vector::base64(&copy(&vector)) }
            }
            None => WriteOperation::Delete { key },
        });
        let mut batch = WriteBatch::new(operations.collect());
        (batch.reads, batch.embedding) = (reads, delta.map(|delta| Vector::base64(&copy(&delta))));
        self.call(py, |backend| backend.commit(begin, batch))
    }

    fn nearest(
        &self,
        py: Python<'_>,
        vector: Floats<'_>,
        k: usize,
        metric: &str,
        prefix: &str,
        at: Option<u64>,
    ) -> PyResult<Vec<NearKey>> {
        let metric = match metric {
            "cosine" => Metric::Cosine,
            "dot" => Metric::Dot,
            "l2" => Metric::L2,
            _ => return Err(invalid(format!("metric: got {metric:?}, expected cosine, dot or l2"))),
        };
        let vector = copy(&vector);
        self.call(py, |backend| backend.nearest(vector, k, metric, prefix, at))
    }

    fn similar(
        &self,
        py: Python<'_>,
        vector: Floats<'_>,
        k: usize,
        prefix: &str,
    ) -> PyResult<Vec<NearTransaction>> {
        let vector = copy(&vector);
        self.call(py, |backend| backend.similar(vector, k, prefix))
    }

    fn history(&self, py: Python<'_>, key: &str, start: u64) -> PyResult<(Vec<Change>, Option<u64>)> {
        let (changes, next) = self.call(py, |backend| backend.history(key, start))?;
        let named =
            changes.into_iter().map(|(height, time, name, value)| (height, time, name.to_string(), value));
        Ok((named.collect(), next))
    }

    fn prove(&self, py: Python<'_>, key: &str) -> PyResult<String> {
        self.call(py, |backend| backend.prove(key))
    }

    fn public_keys(&self, py: Python<'_>) -> PyResult<Vec<String>> {
        Ok(self.call(py, |backend| backend.public_keys())?.0)
    }

    fn key_file(&self, py: Python<'_>) -> PyResult<String> {
        let (keys, layout) = self.call(py, |backend| backend.public_keys())?;
        Ok(layout.map(Layout::key_file_line).into_iter().chain(keys).map(|line| line + "\n").collect())
    }
}

fn copy(vector: &Floats<'_>) -> Vec<f32> {
    vector.as_array().to_vec()
}

/// The bytes that a key holds once this vector is written to it.
#[pyfunction]
fn encode_vector(vector: Floats<'_>) -> PyResult<Vec<u8>> {
    Ok(parse_vector(&copy(&vector)).map_err(invalid)?.to_bytes())
}

/// The inverse of [`encode_vector`]; `None` unless the bytes are a vector of `dim` components.
#[pyfunction]
fn decode_vector<'py>(py: Python<'py>, value: &[u8], dim: u32) -> Option<Bound<'py, PyArray1<f32>>> {
    let vector = DeltaVector::from_bytes(value).ok().filter(|vector| vector.dim() == dim)?;
    Some(vector.to_sparse().to_dense().into_pyarray(py))
}

/// The value that a signed proof shows for `key`, and the height of the state that it was proven in.
#[pyfunction]
fn verify_proof(proof: &str, key: &str, trust: &str) -> PyResult<(Option<Vec<u8>>, u64)> {
    let proof: BlockProof = proof.parse().map_err(invalid)?;
    match proof.verify(&trust.parse::<TrustedKeys>().map_err(invalid)?).map_err(invalid)? {
        Statement::Value { key: proven, value } if proven == key => {
            Ok((value.map(|(_, value)| value), proof.header().height.0))
        }
        Statement::Value { key: proven, .. } => {
            Err(invalid(format!("the proof is for key {proven:?}, expected {key:?}")))
        }
        _ => Err(invalid("the proof is of a write, expected one of a value; use `tensorchain verify-proof`")),
    }
}
