//! Collections and documents.

use std::collections::BTreeMap;

use serde_json::{Map, Value};
use tensor_chain::document::{COLLECTION_KEY_PREFIX, Collection, document_key};
use tensor_chain::encoding::Encode;
use tensor_chain::{MAX_BLOCK_BYTES, MAX_BLOCK_TRANSACTIONS, Operation};

use super::reads::height_of;
use super::store::BlockingStore;
use super::{Ledger, LedgerError, Result};
use crate::answers::document_writes::{self as writes, RETRIES, Store};
use crate::answers::documents::{self, DELETION_STEP};
use crate::wire::{self, Problem, Receipt, When};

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
        self.with_store(async |store| writes::create(store, name, new).await)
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
    /// their number. Their history remains. If that stops early, call [`delete_leftovers`](Self::delete_leftovers).
    pub fn drop_collection(&self, name: &str) -> Result<u64> {
        self.with_store(async |store| writes::drop_collection(store, name).await)?;
        self.delete_leftovers(name)
    }

    /// Deletes the keys that an interrupted drop has left, and returns their number. If the name has been used again,
    /// the new collection keeps its documents.
    pub fn delete_leftovers(&self, name: &str) -> Result<u64> {
        in_steps(0, |after| self.with_store(async |store| writes::sweep(store, name, after).await))
    }

    /// Returns the names for which [`delete_leftovers`](Self::delete_leftovers) would delete keys, with the number of
    /// those. It reads all documents.
    pub fn leftovers(&self) -> Result<BTreeMap<String, u64>> {
        let (records, mut found) =
            (self.on_shard(None).keys(COLLECTION_KEY_PREFIX, None)?.keys, BTreeMap::new());
        let names = records.iter().filter_map(|key| key.strip_prefix(COLLECTION_KEY_PREFIX));
        for name in names.filter(|name| Collection::prefix_of(name).is_ok()) {
            let step = |after: Option<&str>| {
                self.with_store(async |store| {
                    Ok(writes::leftovers(store, name, after, DELETION_STEP).await?.2)
                })
            };
            match in_steps(RETRIES, step) {
                Ok(0) => {}
                // An ordinary key can look like a record.
                Err(error) if BlockingStore::is_no_collection(&error) => {}
                count => found.extend([(name.to_owned(), count?)]),
            }
        }
        Ok(found)
    }

    /// Writes documents by id, in as many transactions as it takes. Only each of those is atomic: for more, put
    /// [`WriteOperation::Document`](wire::WriteOperation::Document) in a [`commit`](Self::commit). All are checked
    /// first, and each transaction is applied exactly once even if the leader changes.
    pub fn put_documents(
        &self,
        collection: &str,
        documents: impl IntoIterator<Item = (String, wire::NewDocument)>,
    ) -> Result<Vec<Receipt>> {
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
        let write = |operations| self.with_store(async |store| writes::write(store, operations).await);
        batches.into_iter().map(write).collect()
    }

    /// Changes the text or the metadata of a document atomically, and keeps its vector. Returns `None` if there is no
    /// such document.
    pub fn update_document(
        &self,
        collection: &str,
        update: &wire::DocumentUpdate,
    ) -> Result<Option<Receipt>> {
        match self.with_store(async |store| writes::update(store, collection, update).await) {
            Err(LedgerError::Invalid(Problem::NoValue { .. })) => Ok(None),
            done => done.map(Some),
        }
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

    /// Deletes the documents that pass a filter, in transactions of at most 500, and returns their number. None is
    /// deleted that has been changed to fail the filter.
    pub fn delete_documents(&self, collection: &str, filter: &Map<String, Value>) -> Result<u64> {
        in_steps(RETRIES, |after| {
            let deletion = wire::DocumentDeletion { filter: filter.clone(), after: after.map(str::to_owned) };
            self.with_store(async |store| writes::delete(store, collection, deletion).await)
        })
    }
}

/// Sums the steps of a deletion. Each is run again after up to `retries` conflicts.
fn in_steps(retries: u32, step: impl Fn(Option<&str>) -> Result<wire::Deleted>) -> Result<u64> {
    let (mut deleted, mut after, mut conflicts) = (0, None::<String>, 0);
    loop {
        match step(after.as_deref()) {
            Err(error) if BlockingStore::is_conflict(&error) && conflicts < retries => conflicts += 1,
            Err(error) => return Err(error),
            Ok(wire::Deleted { deleted: last, next: None }) => return Ok(deleted + last),
            Ok(done) => (deleted, after, conflicts) = (deleted + done.deleted, done.next, 0),
        }
    }
}
