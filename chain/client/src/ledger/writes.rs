//! Writes. Each is durable when it returns its [`Receipt`].

use std::sync::Arc;

use tensor_chain::{ChainError, Changeset, Operation, TensorChain};
use tensor_kernels::DeltaVector;

use super::reads::sparse;
use super::{Ledger, Result, State};
use crate::text::Data;
use crate::wire::{self, Receipt, Tx, Vector, WriteBatch, WriteOperation};
use crate::{ClientError, answers};

impl Ledger {
    /// Writes a value.
    pub fn put(&self, key: &str, value: impl AsRef<[u8]>) -> Result<Receipt> {
        let data = value.as_ref();
        self.either(
            |chain| commit_one(chain, Operation::Put { key: key.into(), data: data.into() }),
            |client| client.put(key, data),
        )
    }

    /// Writes a vector of the ledger's dimension. It is stored in 16-bit fixed point.
    pub fn put_vector(&self, key: &str, vector: &[f32]) -> Result<Receipt> {
        let local = |chain| {
            let vector = Vector::Dense(vector.to_vec());
            answers::check_dimension(chain, &sparse(&vector)?)?;
            self.commit(WriteBatch::new(vec![WriteOperation::Embed { key: key.into(), vector }]), None)
        };
        self.either(local, |client| client.put_vector(key, vector))
    }

    /// Adds a vector to the one that a key holds. [`Receipt::merges`] says how it merged.
    pub fn add(&self, key: &str, addition: &wire::Add) -> Result<Receipt> {
        let local = |chain| {
            answers::check_dimension(chain, &sparse(&addition.vector)?)?;
            self.commit(addition.clone().into_batch(key), None)
        };
        self.either(local, |client| client.add(key, addition))
    }

    /// Deletes a key, if it exists. Its history remains.
    pub fn delete(&self, key: &str) -> Result<Receipt> {
        self.either(
            |chain| commit_one(chain, Operation::Delete { key: key.into() }),
            |client| client.delete(key),
        )
    }

    /// Compare and swap: writes `new` if the value is `expected`. `None` means that the key must not exist.
    pub fn cas(&self, key: &str, expected: Option<&[u8]>, new: &[u8]) -> Result<Receipt> {
        let swap = || Operation::CompareAndSwap {
            key: key.into(),
            expected: expected.map(Vec::from),
            new: new.into(),
        };
        self.either(|chain| commit_one(chain, swap()), |client| client.cas(key, expected, new))
    }

    /// Commits operations atomically, also across shards. `begin` takes the place of the batch's begin height: the
    /// commit conflicts if a key that it writes, or lists as read, was written since that state.
    pub fn commit(&self, mut batch: WriteBatch, begin: Option<&State>) -> Result<Receipt> {
        if let (None, Some(State::Token(token))) = (self.chain(), begin) {
            let WriteBatch { reads, ops, embedding, .. } = batch;
            let tx = Tx { begin: Some(token.clone()), reads, embedding, ..Tx::new(ops) };
            return self.ask(|client| client.commit_tx(&tx));
        }
        batch.begin_height = begin.map(State::height).transpose()?.or(batch.begin_height);
        match self.chain() {
            Some(chain) => commit(chain, batch.into_changeset()?),
            None => self.ask(|client| client.commit_batch(&batch)),
        }
    }

    /// On a cluster, opens the session of [`commit_all`](Self::commit_all), whose heights refer to `shard`.
    #[doc(hidden)]
    pub fn open_session(&mut self, shard: Option<u16>) -> Result<()> {
        let on_shard = self.on_shard(shard);
        self.session =
            on_shard.either(|_| Ok(None), |client| async { Ok(Some(Arc::new(client.session().await?))) })?;
        Ok(())
    }

    /// Commits changesets without additions in order, each exactly once. With a token in place of their begin heights
    /// they may span shards, and the outcomes end with the first failure.
    #[doc(hidden)]
    pub fn commit_all(&self, changesets: &[Changeset], token: Option<&str>) -> Result<Vec<Result<Receipt>>> {
        if let Some(chain) = self.chain() {
            let outcomes = chain.commit_changesets(changesets)?.into_iter();
            return Ok(outcomes.map(|outcome| Ok(answers::commit(outcome?))).collect());
        }
        let session = self.session.as_ref().ok_or(wire::Problem::SessionExpired)?;
        let batches = changesets.iter().map(batch);
        let Some(token) = token else {
            let outcomes = self.ask(|_| session.commit_batches(batches.collect()))?.into_iter();
            return Ok(outcomes.map(|outcome| Ok(outcome.map_err(ClientError::from)?)).collect());
        };
        let mut outcomes = Vec::new();
        for WriteBatch { begin_height, ops, .. } in batches {
            let tx = Tx { begin: begin_height.map(|_| token.to_owned()), ..Tx::new(ops) };
            outcomes.push(retrying_aborts(|| self.ask(|_| session.commit_tx(&tx))));
            // The others would only wait for their timeouts.
            if outcomes.last().is_some_and(Result::is_err) {
                break;
            }
        }
        Ok(outcomes)
    }
}

/// Sends a transaction again if it was aborted, as one across shards is when its coordinator dies.
pub(super) fn retrying_aborts(send: impl Fn() -> Result<Receipt>) -> Result<Receipt> {
    let mut retries = 0..answers::document_writes::RETRIES;
    loop {
        match send() {
            Err(error)
                if matches!(error.refused(), Some(wire::Refused::Aborted { .. }))
                    && retries.next().is_some() => {}
            done => return done,
        }
    }
}

pub(super) fn commit(chain: &TensorChain, changeset: Changeset) -> Result<Receipt> {
    Ok(answers::commit(chain.commit_changeset_detailed(changeset)?))
}

fn commit_one(chain: &TensorChain, operation: Operation) -> Result<Receipt> {
    commit(chain, Changeset::new(None, [].into(), vec![operation], None).map_err(ChainError::from)?)
}

/// The request for a changeset. Its vectors are already rounded, so the node stores exactly these values.
pub(super) fn batch(changeset: &Changeset) -> WriteBatch {
    let dense = |vector: &DeltaVector| Vector::base64(&vector.to_sparse().to_dense());
    let operation = |operation: &Operation| {
        let key = operation.key().to_owned();
        match operation {
            Operation::Put { data, .. } => WriteOperation::Put { key, value: Data::of(data) },
            Operation::Update { data, .. } => WriteOperation::Update { key, value: Data::of(data) },
            Operation::Delete { .. } => WriteOperation::Delete { key },
            Operation::Embed { vector, .. } => WriteOperation::Embed { key, vector: dense(vector) },
            Operation::CompareAndSwap { expected, new, .. } => {
                WriteOperation::Cas { key, expected: expected.as_deref().map(Data::of), new: Data::of(new) }
            }
        }
    };
    WriteBatch {
        begin_height: changeset.begin_height().map(|height| height.0),
        reads: changeset.reads().iter().cloned().collect(),
        ops: changeset.transactions().iter().map(operation).collect(),
        embedding: changeset.supplied_delta().map(dense),
    }
}
