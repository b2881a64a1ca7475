//! What an embedded chain and a cluster have in common. Results are tuples, which Python gives names.

use std::sync::Arc;

use pyo3::prelude::*;
use tensor_chain::audit::Layout;
use tensor_client::wire::{OperationName, WriteBatch};
use tensor_kernels::Metric;

/// The state that a read refers to.
#[derive(Debug, FromPyObject, IntoPyObject)]
pub(super) enum State {
    Height(u64),
    /// One height in each shard of a sharded cluster.
    Token(String),
}

/// Height, block hash and shard.
pub(super) type Receipt = (u64, String, Option<u16>);
/// Key, score, height and shard.
pub(super) type NearKey = (String, f64, u64, Option<u16>);
/// Keys, score, height, position and shard.
pub(super) type NearTransaction = (Vec<String>, f64, u64, u32, Option<u16>);
/// Height, timestamp in milliseconds, operation and value.
pub(super) type Change = (u64, Option<u64>, OperationName, Option<Vec<u8>>);

/// Every method may block, and is called without the GIL.
pub(super) trait Backend: Send + Sync {
    fn dim(&self) -> PyResult<u32>;
    /// The latest height, and the state for a transaction to begin at.
    fn latest(&self) -> PyResult<(u64, State)>;
    fn get(&self, key: &str, at: Option<State>) -> PyResult<Option<Vec<u8>>>;
    fn get_vector(&self, key: &str, at: Option<u64>) -> PyResult<Option<Vec<f32>>>;
    fn keys(&self, prefix: &str, at: Option<u64>) -> PyResult<Vec<String>>;
    fn commit(&self, begin: Option<State>, batch: WriteBatch) -> PyResult<Receipt>;
    fn nearest(
        &self,
        vector: Vec<f32>,
        k: usize,
        metric: Metric,
        prefix: &str,
        at: Option<u64>,
    ) -> PyResult<Vec<NearKey>>;
    fn similar(&self, vector: Vec<f32>, k: usize, prefix: &str) -> PyResult<Vec<NearTransaction>>;
    /// One page of a key's history, and the height at which the next begins.
    fn history(&self, key: &str, from: u64) -> PyResult<(Vec<Change>, Option<u64>)>;
    fn prove(&self, key: &str) -> PyResult<String>;
    /// The keys, and the chain's layout, if that is known.
    fn public_keys(&self) -> PyResult<(Vec<String>, Option<Layout>)>;
    fn close(self: Arc<Self>) -> PyResult<()>;
}
