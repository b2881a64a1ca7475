//! A [`Ledger`] as the [`Store`] of writes that take several requests. On a cluster each commit goes through a session,
//! so it survives a change of leader and is applied exactly once.

use std::pin::pin;
use std::sync::PoisonError;
use std::task::{Context, Poll, Waker};

use tensor_chain::{Changeset, TensorChain};

use super::writes::{batch, commit, retrying_aborts};
use super::{Ledger, LedgerError, LedgerErrorKind, Result, State};
use crate::Consistency;
use crate::additions::post_batch;
use crate::answers::document_writes::Store;
use crate::answers::keys_at;
use crate::request::Request;
use crate::transactions::post_tx;
use crate::wire::{self, Problem, Receipt, Refused, Tx, When, WriteBatch};

/// Its methods block, so their futures are ready when they are first polled.
pub(super) struct BlockingStore(Ledger);

impl Ledger {
    /// Commits operations that depend on no read, exactly once even if the leader changes.
    #[doc(hidden)]
    pub fn commit_once(&self, operations: Vec<wire::WriteOperation>) -> Result<Receipt> {
        let batch = WriteBatch::new(operations);
        if self.chain().is_some() {
            return self.commit(batch, None);
        }
        let (store, request) = (BlockingStore(self.on_shard(None)), post_batch(&batch));
        retrying_aborts(|| store.send_in_session(&request))
    }

    /// Runs steps on all shards, whichever shard and consistency this handle reads with.
    pub(super) fn with_store<T>(&self, steps: impl AsyncFnOnce(&BlockingStore) -> T) -> T {
        let whole = self.on_shard(None).with(|admin| admin.client.consistency = Consistency::Linearizable);
        match pin!(steps(&BlockingStore(whole))).poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(result) => result,
            Poll::Pending => unreachable!("the steps wait for nothing but the store"),
        }
    }
}

impl BlockingStore {
    fn send_in_session(&self, request: &Request) -> Result<Receipt> {
        let idle = || self.0.idle_sessions.lock().unwrap_or_else(PoisonError::into_inner);
        loop {
            let reused = idle().pop();
            let is_reused = reused.is_some();
            let session = reused.map_or_else(|| self.0.ask(|client| client.session()), Ok)?;
            let outcome = self.0.ask(|_| session.send(request.clone()));
            // The cluster evicts idle sessions. It has applied nothing, or the outcome would be unknown.
            let has_expired = |error: &LedgerError| error.problem() == Some(&Problem::SessionExpired);
            if !(is_reused && outcome.as_ref().is_err_and(has_expired)) {
                idle().push(session);
                return outcome;
            }
        }
    }
}

impl Store for BlockingStore {
    type Error = LedgerError;

    /// A pruning may pass the state that a transaction has begun to read.
    fn is_conflict(error: &LedgerError) -> bool {
        error.kind() == LedgerErrorKind::Conflict || matches!(error.refused(), Some(Refused::Pruned { .. }))
    }

    fn is_no_collection(error: &LedgerError) -> bool {
        matches!(error.refused(), Some(Refused::NoCollection { .. }))
    }

    async fn latest(&self) -> Result<When> {
        Ok(match self.0.begin()? {
            State::Height(height) => When::Height(height),
            State::Token(token) => When::Time(token),
        })
    }

    async fn collection(&self, name: &str) -> Result<wire::Collection> {
        self.0.collection(name, None)
    }

    async fn value(&self, key: &str, at: Option<&When>) -> Result<Option<Vec<u8>>> {
        match at {
            None => self.0.get(key),
            Some(When::Height(height)) => self.0.get_at(key, &State::Height(*height)),
            Some(When::Time(token)) => self.0.get_at(key, &State::Token(token.clone())),
        }
    }

    async fn keys(&self, prefix: &str, after: Option<String>, limit: usize) -> Result<wire::Keys> {
        let params = [
            ("prefix", Some(prefix.to_owned())),
            ("after", after.clone()),
            ("limit", Some(limit.to_string())),
        ];
        let local =
            |chain: &TensorChain| Ok(keys_at(chain, prefix, after.as_deref(), limit, chain.height())?);
        self.0.either(local, |client| client.look_up("/v1/kv", params))
    }

    async fn documents(&self, name: &str, selection: wire::DocumentSelection) -> Result<wire::DocumentPage> {
        self.0.list_documents(name, &selection)
    }

    async fn commit(&self, changeset: Changeset, begin: Option<&When>) -> Result<Receipt> {
        match (self.0.chain(), begin) {
            (Some(chain), _) => commit(chain, changeset),
            (None, Some(When::Time(token))) => {
                let WriteBatch { reads, ops, .. } = batch(&changeset);
                self.send_in_session(&post_tx(&Tx { begin: Some(token.clone()), reads, ..Tx::new(ops) }))
            }
            (None, _) => self.send_in_session(&post_batch(&batch(&changeset))),
        }
    }
}
