//! A chain in this process.

use std::num::{NonZeroU32, NonZeroUsize};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use pyo3::exceptions::PyOSError;
use pyo3::prelude::*;
use tensor_chain::audit::{BlockTree, Layout, VerifierKey};
use tensor_chain::{ChainConfig, DeltaQuery, Height, NearestQuery, Parameters, TensorChain, TensorStore};
use tensor_client::wire::{OperationName, Refused, WriteBatch};
use tensor_kernels::{Kernels, Metric};

use super::backend::{Backend, Change, NearKey, NearTransaction, Receipt, State};
use super::errors::{invalid, of_chain, of_commit, of_vectors};

pub(super) struct Local {
    chain: TensorChain,
    /// Kept so that only the first proof reads the whole log.
    tree: Mutex<BlockTree>,
}

impl Local {
    /// `dim` and `is_dense` apply only if the chain is new. Without a path it is in memory.
    pub(super) fn open(
        path: Option<PathBuf>,
        dim: Option<NonZeroU32>,
        is_dense: bool,
        kernels: Kernels,
    ) -> PyResult<Self> {
        let mut parameters = if is_dense { Parameters::dense() } else { Parameters::sparse() };
        parameters.dim = dim.unwrap_or(parameters.dim);
        parameters.check().map_err(invalid)?;
        let store = path.map_or_else(|| Ok(TensorStore::new()), TensorStore::open).map_err(of_chain)?;
        let config = ChainConfig { kernels: Some(kernels), ..ChainConfig::new("python") };
        let chain = TensorChain::with_config(store, config.with_parameters(parameters));
        chain.initialize().map_err(of_chain)?;
        Ok(Self { chain, tree: Mutex::new(BlockTree::new()) })
    }

    fn height_of(state: State) -> PyResult<u64> {
        match state {
            State::Height(height) => Ok(height),
            State::Token(token) => Err(invalid(format!("expected a height, got {token:?}"))),
        }
    }
}

impl Backend for Local {
    fn dim(&self) -> PyResult<u32> {
        Ok(self.chain.params().map_err(of_chain)?.embedding_dim.get())
    }

    fn latest(&self) -> PyResult<(u64, State)> {
        let height = self.chain.height().0;
        Ok((height, State::Height(height)))
    }

    fn get(&self, key: &str, at: Option<State>) -> PyResult<Option<Vec<u8>>> {
        match at {
            None => self.chain.get(key),
            Some(state) => self.chain.get_at(key, Height(Self::height_of(state)?)),
        }
        .map_err(of_chain)
    }

    fn get_vector(&self, key: &str, at: Option<u64>) -> PyResult<Option<Vec<f32>>> {
        let at = at.map_or_else(|| self.chain.height(), Height);
        match self.chain.get_vector(key, Some(at)).map_err(of_vectors)? {
            None if self.chain.get_at(key, at).map_err(of_chain)?.is_some() => {
                Err(invalid(Refused::NotAVector))
            }
            found => Ok(found.map(|vector| vector.values)),
        }
    }

    fn keys(&self, prefix: &str, at: Option<u64>) -> PyResult<Vec<String>> {
        const PAGE: usize = 1 << 16;
        let at = at.map_or_else(|| self.chain.height(), Height);
        let mut keys: Vec<String> = Vec::new();
        loop {
            let page =
                self.chain.list_at(prefix, keys.last().map(String::as_str), PAGE, at).map_err(of_chain)?;
            let is_last = page.len() < PAGE;
            keys.extend(page);
            if is_last {
                return Ok(keys);
            }
        }
    }

    fn commit(&self, begin: Option<State>, mut batch: WriteBatch) -> PyResult<Receipt> {
        batch.begin_height = begin.map(Self::height_of).transpose()?;
        let changeset = batch.into_changeset().map_err(invalid)?;
        let receipt = self.chain.commit_changeset_detailed(changeset).map_err(of_commit)?.receipt;
        Ok((receipt.height.0, receipt.hash.to_string(), None))
    }

    fn nearest(
        &self,
        vector: Vec<f32>,
        k: usize,
        metric: Metric,
        prefix: &str,
        at: Option<u64>,
    ) -> PyResult<Vec<NearKey>> {
        let mut query = NearestQuery::new(vector, k).metric(metric).prefix(prefix);
        if let Some(height) = at {
            query = query.at(Height(height));
        }
        let found = self.chain.nearest(&query).map_err(of_vectors)?.results;
        Ok(found.into_iter().map(|near| (near.key, near.score, near.height.0, None)).collect())
    }

    fn similar(&self, vector: Vec<f32>, k: usize, prefix: &str) -> PyResult<Vec<NearTransaction>> {
        let found =
            self.chain.similar_deltas(&DeltaQuery::new(vector, k).prefix(prefix)).map_err(of_vectors)?;
        Ok(found
            .into_iter()
            .map(|near| (near.keys, near.score, near.height.0, near.position, None))
            .collect())
    }

    fn history(&self, key: &str, from: u64) -> PyResult<(Vec<Change>, Option<u64>)> {
        let page = self.chain.timed_history(key, Height(from), NonZeroUsize::MAX).map_err(of_chain)?;
        let changes = page.changes.iter().map(|change| {
            let (operation, value) = OperationName::of(&change.operation);
            (change.height.0, Some(change.timestamp_ms), operation, value.map(<[u8]>::to_vec))
        });
        Ok((changes.collect(), page.next.map(|height| height.0)))
    }

    fn prove(&self, key: &str) -> PyResult<String> {
        let identity = self.chain.store().identity().map_err(of_chain)?;
        let mut tree = self.tree.lock().unwrap_or_else(PoisonError::into_inner);
        let proof =
            tree.prove_value(&self.chain, key).map_err(|error| PyOSError::new_err(error.to_string()))?;
        Ok(proof.sign(identity).to_string())
    }

    fn public_keys(&self) -> PyResult<(Vec<String>, Option<Layout>)> {
        let chain_id = self.chain.params().map_err(of_chain)?.chain_id;
        let identity = self.chain.store().identity().map_err(of_chain)?;
        // A backup has a key of its own, and may have been made of a shard.
        let genesis = self.chain.get_genesis().map_err(of_chain)?;
        let began_here = genesis.is_some_and(|genesis| genesis.header.proposer == identity.node_id());
        let key = VerifierKey::new(chain_id, identity.public());
        Ok((vec![key.to_string()], began_here.then_some(Layout::UNSHARDED)))
    }

    fn close(self: Arc<Self>) -> PyResult<()> {
        // If a call is in flight on another thread, that thread drops the chain, which loses nothing.
        Arc::into_inner(self).map_or(Ok(()), |local| local.chain.close().map_err(of_chain))
    }
}
