//! Values, lists, histories, searches and proofs.

use std::num::NonZeroUsize;
use std::sync::PoisonError;

use tensor_chain::audit::{BlockProof, Layout, VerifierKey};
use tensor_chain::{ChainError, Height, Parameters, TensorChain};
use tensor_kernels::SparseVec;

use super::{Ledger, LedgerError, Result};
use crate::at::At;
use crate::wire::{self, When};
use crate::{Found, answers};

/// One state of a ledger, which a transaction reads and begins at.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum State {
    /// The state after this block.
    Height(u64),
    /// One height in each shard, as [`wire::Begin::token`] names them.
    Token(String),
}

impl State {
    pub(super) fn height(&self) -> Result<u64> {
        match self {
            Self::Height(height) => Ok(*height),
            Self::Token(token) => {
                Err(LedgerError::invalid("state", format!("expected a height, got {token:?}")))
            }
        }
    }
}

impl Ledger {
    /// Returns the dimension and the conflict thresholds.
    pub fn parameters(&self) -> Result<wire::Parameters> {
        self.either(|chain| Ok(Parameters::from(chain.params()?).into()), |client| client.parameters())
    }

    /// Returns the height of the latest block. With shards, it is that of the client's shard, or else of shard 0.
    pub fn height(&self) -> Result<u64> {
        self.either(|chain| Ok(chain.height().0), |client| async { Ok(client.latest_state().await?.height) })
    }

    /// The height that `at` names, if there is one: see [`At::height`].
    #[doc(hidden)]
    pub fn height_at(&self, at: Option<At>) -> Result<Option<u64>> {
        Ok(match at {
            None => None,
            Some(At::Height(height)) => Some(height),
            Some(at @ At::Time(unix_ms)) => self
                .either(|chain| Ok(Some(at.height(chain)?.0)), |client| client.height_at_time(unix_ms))?
                .or(Some(0)),
        })
    }

    /// Returns the latest state, for [`get_at`](Self::get_at) and [`commit`](Self::commit). It holds no resources.
    pub fn begin(&self) -> Result<State> {
        let state = |begin: wire::Begin| {
            begin.sharded_token().map_or(State::Height(begin.height), |token| State::Token(token.to_owned()))
        };
        self.either(
            |chain| Ok(State::Height(chain.height().0)),
            |client| async { client.latest_state().await.map(state) },
        )
    }

    /// Returns the latest value of a key, or `None` if it has none.
    pub fn get(&self, key: &str) -> Result<Option<Vec<u8>>> {
        self.either(|chain| Ok(chain.get(key)?), |client| async { Ok(client.get(key).await?.value) })
    }

    /// Returns the value of a key in a state, or `None` if it had none.
    pub fn get_at(&self, key: &str, state: &State) -> Result<Option<Vec<u8>>> {
        Ok(match state {
            State::Token(token) if self.chain().is_none() => {
                self.ask(|client| client.get_at_token(key, token))?.value
            }
            _ => self.find(key, Some(state.height()?))?.value,
        })
    }

    /// A value, with the height and the shard that it was read from.
    #[doc(hidden)]
    pub fn find(&self, key: &str, at: Option<u64>) -> Result<Found> {
        let local = |chain: &TensorChain| {
            let height = at.unwrap_or(chain.height().0);
            Ok(Found { value: chain.get_at(key, Height(height))?, height, shard: None })
        };
        self.either(local, |client| client.get_with(key, at, client.consistency))
    }

    /// Returns the vector of a key, now or at a height. Another value is refused as [`wire::Refused::NotAVector`].
    pub fn get_vector(&self, key: &str, at: Option<u64>) -> Result<Option<Vec<f32>>> {
        let local = |chain: &TensorChain| {
            let at = at.map_or(chain.height(), Height);
            match chain.get_vector(key, Some(at))? {
                None if chain.get_at(key, at)?.is_some() => Err(LedgerError::NotAVector),
                found => Ok(found.map(|vector| vector.values)),
            }
        };
        self.either(local, |client| client.get_vector(key, at))
    }

    /// Returns all keys with a prefix, ascending, now or at a height.
    pub fn keys(&self, prefix: &str, at: Option<u64>) -> Result<wire::Keys> {
        self.either(
            |chain| Ok(answers::keys_at(chain, prefix, None, usize::MAX, at.map_or(chain.height(), Height))?),
            |client| client.list_all(prefix, at),
        )
    }

    /// Returns the operations on a key from a height on: all, or up to the block in which they reach `limit`.
    pub fn history(&self, key: &str, from: u64, limit: Option<NonZeroUsize>) -> Result<wire::History> {
        let mut all =
            wire::History { key: key.to_owned(), changes: Vec::new(), next: Some(from), pruned_below: None };
        while let Some(from) = all.next.filter(|_| limit.is_none_or(|limit| all.changes.len() < limit.get()))
        {
            let left = limit.and_then(|limit| NonZeroUsize::new(limit.get() - all.changes.len()));
            let page = self.either(
                |chain| Ok(answers::history(chain, key, Height(from), left)?),
                |client| client.history(key, from, left),
            )?;
            all.changes.extend(page.changes);
            all.next = page.next;
            all.pruned_below = all.pruned_below.or(page.pruned_below);
        }
        Ok(all)
    }

    /// Returns the keys whose vectors are nearest to the query's, exactly.
    pub fn nearest(&self, query: &wire::NearestQuery) -> Result<wire::Nearest> {
        let local = |chain| {
            let wire::NearestQuery { vector, k, metric, prefix, at } = query;
            let at = Some(height_of(chain, at.as_ref())?);
            Ok(answers::nearest(chain, &sparse(vector)?, *k, (*metric).into(), prefix, at)?)
        };
        self.either(local, |client| client.nearest(query))
    }

    /// Returns the transactions whose supplied deltas are most similar to the query's vector.
    pub fn similar_transactions(&self, query: &wire::DeltaQuery) -> Result<wire::SimilarTransactions> {
        let local = |chain| {
            let wire::DeltaQuery { vector, k, prefix, from, to, .. } = query;
            Ok(answers::similar_transactions(chain, &sparse(vector)?, *k, prefix.as_deref(), *from, *to)?)
        };
        self.either(local, |client| client.similar_transactions(query))
    }

    /// The `k` blocks whose deltas are most similar to a vector.
    #[doc(hidden)]
    pub fn similar_blocks(&self, vector: &SparseVec, k: usize) -> Result<wire::Similar> {
        self.either(
            |chain| Ok(answers::similar_to_vector(chain, vector, k)?),
            |client| client.similar_to_vector(vector.to_dense(), k),
        )
    }

    /// The `k` blocks whose deltas are most similar to that of a block.
    #[doc(hidden)]
    pub fn similar_to_block(&self, height: u64, k: usize) -> Result<wire::Similar> {
        let local = |chain| Ok(answers::similar_to_block(chain, Height(height), k)?);
        self.either(local, |client| client.similar_to_block(height, k))
    }

    /// Returns a signed proof of a key's value or absence. Verify it with keys that you trust.
    pub fn prove(&self, key: &str) -> Result<BlockProof> {
        let local = |chain: &TensorChain| {
            let identity = chain.store().identity().map_err(ChainError::from)?;
            Ok(self
                .tree
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .prove_value(chain, key)?
                .sign(identity))
        };
        self.either(local, |client| client.prove_value(key))
    }

    /// Like [`prove`](Self::prove), for an earlier state. It discloses no other value, and its cost grows with the
    /// writes since then: see [`TensorChain::prove_at`].
    pub fn prove_at(&self, key: &str, at: &When) -> Result<BlockProof> {
        let local = |chain: &TensorChain| {
            let (proof, identity) = (
                chain.prove_at(key, height_of(chain, Some(at))?)?,
                chain.store().identity().map_err(ChainError::from)?,
            );
            Ok(self
                .tree
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .include(chain, key, proof)?
                .sign(identity))
        };
        self.either(local, |client| client.prove_value_at(key, at))
    }

    /// Returns the keys that sign proofs: the directory's, or one for each voter.
    pub fn public_keys(&self) -> Result<wire::SignerKeys> {
        let local = |chain: &TensorChain| {
            let identity = chain.store().identity().map_err(ChainError::from)?;
            let key = VerifierKey::new(chain.params()?.chain_id, identity.public());
            // A backup has a key of its own, and may have been made of a shard.
            let began_here =
                chain.get_genesis()?.is_some_and(|genesis| genesis.header.proposer == key.node());
            Ok(wire::SignerKeys::new(&[(key.node(), Some(key))])
                .with_layout(began_here.then_some(Layout::UNSHARDED)))
        };
        self.either(local, |client| client.voter_keys())
    }
}

pub(super) fn height_of(chain: &TensorChain, at: Option<&When>) -> Result<Height> {
    Ok(match at {
        None => chain.height(),
        Some(When::Height(height)) => Height(*height),
        Some(When::Time(text)) => {
            text.parse::<At>().map_err(|error| LedgerError::invalid("at", error))?.height(chain)?
        }
    })
}

pub(super) fn sparse(vector: &wire::Vector) -> Result<SparseVec> {
    vector.clone().into_sparse().map_err(|error| LedgerError::invalid("vector", error))
}
