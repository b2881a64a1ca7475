//! A cluster, through the HTTP client.

use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use pyo3::exceptions::{PyConnectionError, PyOSError};
use pyo3::prelude::*;
use tensor_chain::audit::Layout;
use tensor_client::blocking::Node;
use tensor_client::text::Data;
use tensor_client::wire::{DeltaQuery, InShard, NearestQuery, TimedChange, Tx, TxCommit, WriteBatch};
use tensor_client::{Client, ClientConfig, ClientError, Credentials};
use tensor_kernels::Metric;

use super::backend::{Backend, Change, NearKey, NearTransaction, Receipt, State};
use super::errors::{invalid, of_client};

/// How often a request in flight lets Python handle signals.
const SIGNAL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct Remote(Node);

impl Remote {
    pub(super) fn connect(
        urls: &[String],
        token: Option<String>,
        ca_file: Option<PathBuf>,
        timeout: Duration,
        shard: Option<u16>,
    ) -> PyResult<Self> {
        let mut credentials = Credentials::default();
        if let Some(token) = token {
            credentials = credentials.with_token(token);
        }
        if let Some(path) = ca_file {
            credentials =
                credentials.with_ca_file(&path).map_err(|error| PyOSError::new_err(error.to_string()))?;
        }
        let attempt_timeout = timeout.min(ClientConfig::default().attempt_timeout);
        let config = ClientConfig { attempt_timeout, deadline: timeout };
        let node = Client::with_credentials(urls, config, credentials)
            .map(|client| shard.map_or_else(|| client.clone(), |shard| client.on_shard(shard)))
            .and_then(Node::from_client);
        node.map(Self).map_err(|error| of_client(&error))
    }

    const fn client(&self) -> &Client {
        self.0.client()
    }

    fn wait<T>(&self, request: impl Future<Output = Result<T, ClientError>>) -> PyResult<T> {
        let mut request = pin!(request);
        loop {
            match self.0.wait(async { tokio::time::timeout(SIGNAL_INTERVAL, request.as_mut()).await }) {
                Ok(outcome) => return outcome.map_err(|error| of_client(&error)),
                Err(_) => Python::attach(|py| py.check_signals())?,
            }
        }
    }
}

impl Backend for Remote {
    fn dim(&self) -> PyResult<u32> {
        Ok(self.wait(self.client().parameters())?.dim)
    }

    fn latest(&self) -> PyResult<(u64, State)> {
        let begin = self.wait(self.client().latest_state())?;
        let token = begin.sharded_token().map(|token| State::Token(token.to_owned()));
        Ok((begin.height, token.unwrap_or(State::Height(begin.height))))
    }

    fn get(&self, key: &str, at: Option<State>) -> PyResult<Option<Vec<u8>>> {
        let height = match at {
            Some(State::Token(token)) => {
                return Ok(self.wait(self.client().get_at_token(key, &token))?.value);
            }
            Some(State::Height(height)) => Some(height),
            None => None,
        };
        Ok(self.wait(self.client().located().get(key, height))?.item.value)
    }

    fn get_vector(&self, key: &str, at: Option<u64>) -> PyResult<Option<Vec<f32>>> {
        self.wait(self.client().get_vector(key, at))
    }

    fn keys(&self, prefix: &str, at: Option<u64>) -> PyResult<Vec<String>> {
        Ok(self.wait(self.client().list_all(prefix, at))?.keys)
    }

    fn commit(&self, begin: Option<State>, mut batch: WriteBatch) -> PyResult<Receipt> {
        let token = match begin {
            Some(State::Height(height)) => {
                batch.begin_height = Some(height);
                return self.wait(self.client().located().commit_batch(&batch)).map(receipt);
            }
            Some(State::Token(token)) => Some(token),
            None => None,
        };
        let mut tx = Tx::new(batch.ops);
        (tx.begin, tx.reads, tx.embedding) = (token, batch.reads, batch.embedding);
        self.wait(self.client().commit_tx(&tx)).map(receipt)
    }

    fn nearest(
        &self,
        vector: Vec<f32>,
        k: usize,
        metric: Metric,
        prefix: &str,
        at: Option<u64>,
    ) -> PyResult<Vec<NearKey>> {
        let mut query = NearestQuery::new(&vector, k).metric(metric).prefix(prefix);
        if let Some(height) = at {
            query = query.at(height);
        }
        let found = self.wait(self.client().located().nearest(&query))?.results.into_iter();
        Ok(found.map(|InShard { item, shard, .. }| (item.key, item.score, item.height, shard)).collect())
    }

    fn similar(&self, vector: Vec<f32>, k: usize, prefix: &str) -> PyResult<Vec<NearTransaction>> {
        let query = DeltaQuery::new(&vector, k).prefix(prefix);
        let found = self.wait(self.client().located().similar_transactions(&query))?.transactions.into_iter();
        Ok(found
            .map(|InShard { item, shard, .. }| (item.keys, item.score, item.height, item.position, shard))
            .collect())
    }

    fn history(&self, key: &str, from: u64) -> PyResult<(Vec<Change>, Option<u64>)> {
        let page = self.wait(self.client().timed_history(key, from, None))?;
        let changes = page.changes.into_iter().map(|TimedChange { change, timestamp_ms, .. }| {
            let value = change.value.map(Data::into_bytes).transpose().map_err(invalid)?;
            Ok((change.height, timestamp_ms, change.operation, value))
        });
        Ok((changes.collect::<PyResult<_>>()?, page.next))
    }

    fn prove(&self, key: &str) -> PyResult<String> {
        Ok(self.wait(self.client().prove_value(key))?.to_string())
    }

    fn public_keys(&self) -> PyResult<(Vec<String>, Option<Layout>)> {
        // A shorter list would lower the majority that a proof needs.
        let missing = |node| PyConnectionError::new_err(format!("voter {node} did not respond with its key"));
        let voters = self.wait(self.client().voter_keys())?;
        let keys = voters.keys.into_iter().map(|voter| voter.key.ok_or_else(|| missing(voter.node)));
        let layout = voters.layout.map(|layout| layout.parse::<Layout>()).transpose();
        Ok((
            keys.collect::<PyResult<_>>()?,
            layout.map_err(|error| PyConnectionError::new_err(error.to_string()))?,
        ))
    }

    fn close(self: Arc<Self>) -> PyResult<()> {
        Ok(())
    }
}

fn receipt(done: TxCommit) -> Receipt {
    (done.commit.receipt.height, done.commit.receipt.hash, done.shard)
}
