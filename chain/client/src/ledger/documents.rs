//! Collections and documents.

use serde_json::{Map, Value};
use tensor_chain::document::{Collection, DocumentFault, document_key, is_collection_record};
use tensor_chain::encoding::Encode;
use tensor_chain::{
    ChainError, Changeset, MAX_BLOCK_BYTES, MAX_BLOCK_TRANSACTIONS, Operation, TensorChain, VectorError,
};

use super::reads::height_of;
use super::writes::{batch, commit, commit_one};
use super::{Ledger, LedgerError, LedgerErrorKind, Result};
use crate::answers::documents::{self, DELETION_STEP};
use crate::answers::keys_at;
use crate::wire::{self, Problem, TxCommit, When};

/// How often a step of a deletion starts again because another commit has changed one of its documents.
const ATTEMPTS: usize = 32;

impl From<documents::Error> for LedgerError {
    fn from(error: documents::Error) -> Self {
        match error {
            documents::Error::Invalid(problem) => problem.into(),
            documents::Error::Query(error) => error.into(),
        }
    }
}

impl Ledger {
    /// Creates a collection, unless it exists with the same dimension and metric.
    pub fn create_collection(&self, name: &str, new: wire::NewCollection) -> Result<wire::Collection> {
        let operation =
            Collection::new(name, new.dim, new.metric.into()).map_err(Problem::from)?.to_operation();
        let local = |chain: &TensorChain| {
            let read = || documents::collection(chain, name, chain.height());
            let found = read().or_else(|_| {
                // Another thread may have been faster.
                let committed = commit_one(chain, operation);
                read().or_else(|error| committed.and(Err(error.into())))
            });
            Ok(documents::same_as(found?, new)?)
        };
        self.either(local, |client| client.create_collection(name, new))
    }

    /// Returns a collection, now or in an earlier state. A missing one is refused as [`wire::Refused::NoCollection`].
    pub fn collection(&self, name: &str, at: Option<&When>) -> Result<wire::Collection> {
        self.either(
            |chain| Ok(documents::collection(chain, name, height_of(chain, at)?)?),
            |client| client.collection(name, at),
        )
    }

    /// Returns the collections with their sizes, now or in an earlier state.
    pub fn collections(&self, at: Option<&When>) -> Result<wire::Collections> {
        let local = |chain| {
            Ok(wire::Collections {
                collections: documents::collections(chain, height_of(chain, at)?, true, |_| true)?,
            })
        };
        self.either(local, |client| client.collections(at))
    }

    /// Drops a collection at once, then deletes its documents' keys in as many transactions as it takes, and returns
    /// their number. If that stops early, call it again. Their history remains.
    pub fn drop_collection(&self, name: &str) -> Result<u64> {
        let (key, prefix) =
            (documents::record_key(name)?, Collection::prefix_of(name).map_err(Problem::from)?);
        let local = |chain: &TensorChain, after: Option<&str>| {
            let record = chain.get(&key)?.filter(|value| is_collection_record(&key, value));
            let record = record
                .ok_or_else(|| VectorError::from(DocumentFault::NoCollection { name: name.to_owned() }))?;
            if let Some(collection) = Collection::stored_in(&key, &record).filter(|_| after.is_none()) {
                commit_one(chain, collection.drop_operation())?;
            }
            let at = chain.height();
            if chain.collection(name, Some(at)).is_ok() {
                return Ok(wire::Deleted::default()); // it has been created again
            }
            let after = after.map(|id| format!("{prefix}{id}"));
            let page = keys_at(chain, &prefix, after.as_deref(), DELETION_STEP, at)?;
            let deleted = documents::swept(&prefix, &page);
            documents::deletion(name, page.keys, at)?
                .map(|changeset| commit(chain, changeset))
                .transpose()?;
            Ok(deleted)
        };
        in_steps(|after| {
            self.either(|chain| local(chain, after), |client| client.drop_collection(name, after))
        })
    }

    /// Writes documents by id, in as many transactions as it takes. Only each of those is atomic: for more, put
    /// [`WriteOperation::Document`](wire::WriteOperation::Document) in a [`commit`](Self::commit). All are checked first.
    pub fn put_documents(
        &self,
        collection: &str,
        documents: impl IntoIterator<Item = (String, wire::NewDocument)>,
    ) -> Result<Vec<TxCommit>> {
        let (mut batches, mut bytes) = (Vec::<Vec<Operation>>::new(), 0);
        for (id, document) in documents {
            let operation = document.into_operation(document_key(collection, &id).map_err(Problem::from)?)?;
            operation
                .check()
                .map_err(|error| LedgerError::invalid("document", format!("{id:?}: {error}")))?;
            let len = operation.size_hint();
            // Half a block leaves room for what a shard stores with a prepared transaction.
            match batches
                .last_mut()
                .filter(|last| last.len() < MAX_BLOCK_TRANSACTIONS && bytes + len <= MAX_BLOCK_BYTES / 2)
            {
                Some(last) => last.push(operation),
                None => {
                    batches.push(vec![operation]);
                    bytes = 0;
                }
            }
            bytes += len;
        }
        let write = |operations| {
            let changeset = Changeset::new(None, [].into(), operations, None).map_err(ChainError::from)?;
            match self.chain() {
                Some(chain) => commit(chain, changeset),
                None => self.on_shard(None).commit(batch(&changeset), None),
            }
        };
        batches.into_iter().map(write).collect()
    }

    /// Returns the exact nearest documents of each query, among those that pass its filter.
    pub fn search_documents(
        &self,
        collection: &str,
        search: &wire::DocumentSearch,
    ) -> Result<wire::NearDocuments> {
        let local =
            |chain| Ok(documents::search(chain, collection, search, height_of(chain, search.at.as_ref())?)?);
        self.either(local, |client| client.search_documents(collection, search))
    }

    /// Returns one page of documents, by id. To get some by their ids, filter on `$id`.
    pub fn list_documents(
        &self,
        collection: &str,
        selection: &wire::DocumentSelection,
    ) -> Result<wire::DocumentPage> {
        let local = |chain| {
            Ok(documents::list(chain, collection, selection, height_of(chain, selection.at.as_ref())?)?)
        };
        self.either(local, |client| client.list_documents(collection, selection))
    }

    /// Returns the number of documents that pass a filter.
    pub fn count_documents(
        &self,
        collection: &str,
        selection: &wire::DocumentSelection,
    ) -> Result<wire::DocumentCount> {
        let local = |chain| {
            let at = height_of(chain, selection.at.as_ref())?;
            Ok(When::Height(at.0).of_count(documents::count(chain, collection, &selection.filter, at)?))
        };
        self.either(local, |client| client.count_documents(collection, selection))
    }

    /// Deletes the documents that pass a filter, in transactions of at most 500, and returns their number. None is deleted
    /// that has been changed to fail the filter.
    pub fn delete_documents(&self, collection: &str, filter: &Map<String, Value>) -> Result<u64> {
        in_steps(|after| {
            let deletion = wire::DocumentDeletion { filter: filter.clone(), after: after.map(str::to_owned) };
            let local = |chain: &TensorChain| {
                let at = chain.height();
                let page = documents::list(chain, collection, &documents::to_delete(deletion.clone()), at)?;
                let (keys, deleted) = documents::keys_of(collection, page)?;
                documents::deletion(collection, keys, at)?
                    .map(|changeset| commit(chain, changeset))
                    .transpose()?;
                Ok(deleted)
            };
            self.either(local, |client| client.delete_documents(collection, &deletion))
        })
    }
}

fn in_steps(step: impl Fn(Option<&str>) -> Result<wire::Deleted>) -> Result<u64> {
    let (mut deleted, mut after, mut conflicts) = (0, None::<String>, 0);
    loop {
        match step(after.as_deref()) {
            Err(error) if error.kind() == LedgerErrorKind::Conflict && conflicts < ATTEMPTS => conflicts += 1,
            Err(error) => return Err(error),
            Ok(wire::Deleted { deleted: last, next: None }) => return Ok(deleted + last),
            Ok(done) => (deleted, after, conflicts) = (deleted + done.deleted, done.next, 0),
        }
    }
}
