//! `Store`: a [`Ledger`] whose results are tuples, which the Python layer wraps in named types. Python also buffers
//! transactions.

mod calls;
mod errors;

use std::num::NonZeroU32;
use std::path::PathBuf;
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

use numpy::{IntoPyArray, PyArray1, PyReadonlyArray1};
use pyo3::exceptions::{PyConnectionError, PyOSError, PyRuntimeError};
use pyo3::prelude::*;
use tensor_chain::audit::{BlockProof, Layout, Statement, TrustedKeys};
use tensor_chain::encoding::{Decode, Encode};
use tensor_chain::{ChainConfig, ChainError, Parameters, TensorChain, TensorStore};
use tensor_client::text::Data;
use tensor_client::wire::{self, Vector, WriteBatch, WriteOperation, parse_vector};
use tensor_client::{Client, ClientConfig, Credentials, Ledger, LedgerError, State};
use tensor_kernels::{DeltaVector, Metric};

use self::errors::{ConflictError, NoCollectionError, UnknownOutcomeError, exception, invalid};
use crate::engine::Engine;

type Floats<'py> = PyReadonlyArray1<'py, f32>;
/// Height, block hash and shard.
type Receipt = (u64, String, Option<u16>);
/// Key, score, height and shard.
type NearKey = (String, f64, u64, Option<u16>);
/// Keys, score, height, position and shard.
type NearTransaction = (Vec<String>, f64, u64, u32, Option<u16>);
/// Height, timestamp in milliseconds, operation and value.
type Change = (u64, u64, String, Option<Vec<u8>>);

pub(crate) fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add_class::<Store>()?;
    module.add_class::<Begin>()?;
    module.add("ConflictError", module.py().get_type::<ConflictError>())?;
    module.add("NoCollectionError", module.py().get_type::<NoCollectionError>())?;
    module.add("UnknownOutcomeError", module.py().get_type::<UnknownOutcomeError>())?;
    module.add_function(wrap_pyfunction!(encode_vector, module)?)?;
    module.add_function(wrap_pyfunction!(decode_vector, module)?)?;
    module.add_function(wrap_pyfunction!(decode_document, module)?)?;
    module.add_function(wrap_pyfunction!(verify_proof, module)?)
}

#[derive(FromPyObject)]
enum Value<'py> {
    Vector(Floats<'py>),
    Bytes(Vec<u8>),
}

/// The state that a transaction began at.
#[pyclass(frozen, module = "tensorchain._native")]
struct Begin(State);

#[pymethods]
impl Begin {
    /// The height or the token, as `at` takes it.
    fn at(&self) -> PyResult<String> {
        match &self.0 {
            State::Height(height) => Ok(height.to_string()),
            State::Token(token) => Ok(token.clone()),
            other => Err(invalid(format!("cannot read documents in the state {other:?}"))),
        }
    }
}

type Connect = Box<dyn Fn() -> PyResult<Ledger> + Send + Sync>;

#[pyclass(frozen, module = "tensorchain._native")]
struct Store {
    /// With the process that opened it. A forked child has neither its threads nor the right to use its files and
    /// sockets.
    ledger: Mutex<Option<(Ledger, u32)>>,
    /// Gives a forked child its own connection to a cluster.
    reconnect: Option<Connect>,
    /// Known once `dim` has been called. They never change.
    parameters: OnceLock<Option<Parameters>>,
}

impl Store {
    fn new(ledger: Ledger, reconnect: Option<Connect>) -> Self {
        Self {
            ledger: Mutex::new(Some((ledger, std::process::id()))),
            reconnect,
            parameters: OnceLock::new(),
        }
    }

    fn ledger(&self) -> PyResult<Ledger> {
        let mut open = self.ledger.lock().unwrap_or_else(PoisonError::into_inner);
        let (ledger, process) = open.as_mut().ok_or_else(|| invalid("the ledger is closed"))?;
        if *process != std::process::id() {
            let inherited =
                || PyRuntimeError::new_err("the ledger was opened before a fork: open it in this process");
            std::mem::forget(std::mem::replace(ledger, self.reconnect.as_ref().ok_or_else(inherited)?()?));
            *process = std::process::id();
        }
        Ok(ledger.clone())
    }

    fn call<T: Send>(
        &self,
        py: Python<'_>,
        call: impl FnOnce(&Ledger) -> Result<T, LedgerError> + Send,
    ) -> PyResult<T> {
        let ledger = self.ledger()?;
        py.detach(move || call(&ledger).map_err(exception))
    }

    /// Takes the ledger, unless it is the parent's. That one is leaked: dropping it would wait for its threads.
    fn take(&self) -> Option<Ledger> {
        let (ledger, process) = self.ledger.lock().unwrap_or_else(PoisonError::into_inner).take()?;
        if process == std::process::id() {
            return Some(ledger);
        }
        std::mem::forget(ledger);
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
    /// `dim` and `dense` apply only if the chain is new. Without a path it is in memory.
    #[staticmethod]
    fn open(
        py: Python<'_>,
        engine: &Engine,
        path: Option<PathBuf>,
        dim: Option<NonZeroU32>,
        dense: bool,
    ) -> PyResult<Self> {
        let mut parameters = if dense { Parameters::dense() } else { Parameters::sparse() };
        parameters.dim = dim.unwrap_or(parameters.dim);
        parameters.check().map_err(invalid)?;
        let config =
            ChainConfig { kernels: Some(engine.pools.shared().clone()), ..ChainConfig::new("python") };
        let open = || -> Result<_, ChainError> {
            let store = path.map_or_else(|| Ok(TensorStore::new()), TensorStore::open)?;
            let chain = TensorChain::with_config(store, config.with_parameters(parameters));
            chain.initialize().map(|_| Ledger::from_chain(chain))
        };
        py.detach(open).map(|ledger| Self::new(ledger, None)).map_err(exception)
    }

    #[staticmethod]
    fn connect(
        urls: Vec<String>,
        token: Option<String>,
        ca_file: Option<PathBuf>,
        timeout: Duration,
        shard: Option<u16>,
    ) -> PyResult<Self> {
        let mut credentials = token.into_iter().fold(Credentials::default(), Credentials::with_token);
        if let Some(path) = ca_file {
            credentials =
                credentials.with_ca_file(&path).map_err(|error| PyOSError::new_err(error.to_string()))?;
        }
        let attempt_timeout = timeout.min(ClientConfig::default().attempt_timeout);
        let connect = move || {
            let config = ClientConfig { attempt_timeout, deadline: timeout };
            let client = Client::with_credentials(&urls, config, credentials.clone());
            let ledger = Ledger::from_client(client.map_err(exception)?).map_err(exception)?.on_shard(shard);
            Ok(ledger.with_interrupt(|| Ok(Python::attach(|py| py.check_signals())?)))
        };
        Ok(Self::new(connect()?, Some(Box::new(connect))))
    }

    /// Another handle of the same directory, which stays open until both are closed.
    fn share(&self) -> PyResult<Self> {
        Ok(Self::new(self.ledger()?, None))
    }

    fn close(&self, py: Python<'_>) -> PyResult<()> {
        let ledger = self.take();
        py.detach(|| ledger.map_or(Ok(()), Ledger::close)).map_err(exception)
    }

    fn dim(&self, py: Python<'_>) -> PyResult<u32> {
        let parameters = self.call(py, Ledger::parameters)?;
        self.parameters.get_or_init(|| parameters.try_into().ok());
        Ok(parameters.dim)
    }

    /// A warning if the ledger's thresholds do not suit a delta with this many non-zero components.
    fn warning_for_delta(&self, nnz: usize) -> Option<String> {
        self.parameters.get()?.as_ref()?.warning_for_delta(nnz)
    }

    fn height(&self, py: Python<'_>) -> PyResult<u64> {
        self.call(py, Ledger::height)
    }

    fn begin(&self, py: Python<'_>) -> PyResult<Begin> {
        self.call(py, Ledger::begin).map(Begin)
    }

    fn get(
        &self,
        py: Python<'_>,
        key: &str,
        at: Option<u64>,
        begin: Option<&Begin>,
    ) -> PyResult<Option<Vec<u8>>> {
        let state = begin.map(|begin| begin.0.clone()).or(at.map(State::Height));
        self.call(py, |ledger| state.map_or_else(|| ledger.get(key), |state| ledger.get_at(key, &state)))
    }

    fn get_vector<'py>(
        &self,
        py: Python<'py>,
        key: &str,
        at: Option<u64>,
    ) -> PyResult<Option<Bound<'py, PyArray1<f32>>>> {
        Ok(self.call(py, |ledger| ledger.get_vector(key, at))?.map(|vector| vector.into_pyarray(py)))
    }

    fn keys(&self, py: Python<'_>, prefix: &str, at: Option<u64>) -> PyResult<Vec<String>> {
        Ok(self.call(py, |ledger| ledger.keys(prefix, at))?.keys)
    }

    /// Makes one of the [`calls`].
    fn request(&self, py: Python<'_>, call: &str) -> PyResult<String> {
        // By way of a value, so that an error names no position in a text that the user never saw.
        let call: calls::Call =
            serde_json::from_str(call).and_then(serde_json::from_value).map_err(invalid)?;
        self.call(py, |ledger| call.run(ledger))?.map_err(invalid)
    }

    /// A write of `None` deletes its key. The additions follow the writes.
    fn commit(
        &self,
        py: Python<'_>,
        begin: Option<&Begin>,
        reads: Vec<String>,
        writes: Vec<(String, Option<Value<'_>>)>,
        additions: Vec<(String, Floats<'_>)>,
        delta: Option<Floats<'_>>,
    ) -> PyResult<Receipt> {
        let operations = writes.into_iter().map(|(key, value)| match value {
            Some(Value::Bytes(bytes)) => WriteOperation::Put { key, value: Data::of(&bytes) },
            Some(Value::Vector(vector)) => {
                WriteOperation::Embed { key, vector: Vector::base64(&copy(&vector)) }
            }
            None => WriteOperation::Delete { key },
        });
        let additions = additions.into_iter().map(|(key, vector)| WriteOperation::Add {
            key,
            vector: Vector::base64(&copy(&vector)),
            deduplicate: false,
        });
        let mut batch = WriteBatch::new(operations.chain(additions).collect());
        let delta = delta.as_ref().map(copy);
        (batch.reads, batch.embedding) = (reads, delta.as_deref().map(Vector::base64));
        let ledger = self.ledger()?;
        let done = py.detach(|| {
            let done = match begin {
                Some(begin) => ledger.commit(batch, Some(&begin.0)),
                // Without a height, the keys need not be in the ledger's shard.
                None => ledger.on_shard(None).commit(batch, None),
            };
            done.map_err(|error| {
                let explanation =
                    delta.and_then(|delta| ledger.explain_conflict(&parse_vector(&delta).ok()?, &error));
                explanation.map_or_else(|| exception(error), ConflictError::new_err)
            })
        })?;
        Ok((done.height, done.hash, done.shard))
    }

    /// Writes one block of a longer load, exactly once.
    fn put_vectors(&self, py: Python<'_>, rows: Vec<(String, Floats<'_>)>) -> PyResult<Receipt> {
        let embed = |(key, vector)| WriteOperation::Embed { key, vector: Vector::base64(&copy(&vector)) };
        let operations = rows.into_iter().map(embed).collect();
        let done = self.call(py, |ledger| ledger.commit_once(operations))?;
        Ok((done.height, done.hash, done.shard))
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
        let mut query = wire::NearestQuery::new(&copy(&vector), k).metric(metric).prefix(prefix);
        query.at = at.map(wire::When::Height);
        let found = self.call(py, |ledger| ledger.nearest(&query))?.results.into_iter();
        Ok(found.map(|near| (near.key, near.score, near.height, near.shard)).collect())
    }

    fn similar(
        &self,
        py: Python<'_>,
        vector: Floats<'_>,
        k: usize,
        prefix: &str,
    ) -> PyResult<Vec<NearTransaction>> {
        let query = wire::DeltaQuery::new(&copy(&vector), k).prefix(prefix);
        let found = self.call(py, |ledger| ledger.similar_transactions(&query))?.transactions.into_iter();
        Ok(found.map(|near| (near.keys, near.score, near.height, near.position, near.shard)).collect())
    }

    fn history(&self, py: Python<'_>, key: &str) -> PyResult<Vec<Change>> {
        let named = |change: wire::Change| {
            let value = change.value.map(Data::into_bytes).transpose().map_err(invalid)?;
            Ok((change.height, change.timestamp_ms, change.operation.to_string(), value))
        };
        self.call(py, |ledger| ledger.history(key, 0, None))?.changes.into_iter().map(named).collect()
    }

    fn prove(&self, py: Python<'_>, key: &str) -> PyResult<String> {
        Ok(self.call(py, |ledger| ledger.prove(key))?.to_string())
    }

    /// The line of a key file that gives the layout, if that is known, and the keys.
    fn public_keys(&self, py: Python<'_>) -> PyResult<(Option<String>, Vec<String>)> {
        let signers = self.call(py, Ledger::public_keys)?;
        // A shorter list would lower the majority that a proof needs.
        let missing = |node| PyConnectionError::new_err(format!("voter {node} did not respond with its key"));
        let keys = signers.keys.into_iter().map(|voter| voter.key.ok_or_else(|| missing(voter.node)));
        let keys = keys.collect::<PyResult<_>>()?;
        let layout = signers.layout.map(|layout| layout.parse().map(Layout::key_file_line)).transpose();
        Ok((layout.map_err(|error| PyConnectionError::new_err(error.to_string()))?, keys))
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

/// The text, the metadata as JSON, and the vector in a key's value; `None` unless that is a document.
#[pyfunction]
fn decode_document(key: &str, value: &[u8]) -> Option<(String, String, Vec<f32>)> {
    let document = tensor_chain::document::Document::stored_in(key, value)?;
    let metadata = serde_json::to_string(document.metadata()).ok()?;
    Some((document.text().to_owned(), metadata, document.vector().to_sparse().to_dense()))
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
