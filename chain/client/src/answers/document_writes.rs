//! The writes of collections and documents that depend on a read. Each is a transaction on a [`Store`], so that a
//! directory, a client and a node run the same steps.

use std::collections::BTreeSet;

use serde_json::json;
use tensor_chain::document::{Collection, Document, document_key, is_collection_record};
use tensor_chain::{Changeset, Height, Operation};

use super::documents::{DELETION_STEP, deletion, described, keys_of, record_key, same_as, swept, to_delete};
use crate::wire::{self, Problem, Receipt, When};

/// How often a transaction is run again after a conflict.
pub(crate) const RETRIES: u32 = 32;
/// The same for an update. Of many concurrent updates of one document, only one wins each round.
const UPDATE_RETRIES: u32 = 8 * RETRIES;

/// A whole ledger, with or without shards. Its reads are linearizable.
#[expect(
    async_fn_in_trait,
    reason = "the futures of a node are `Send`, and those of a blocking handle need not be"
)]
pub trait Store {
    type Error: From<Problem>;

    /// Whether nothing was written and the transaction may succeed if it is run again.
    fn is_conflict(error: &Self::Error) -> bool;
    fn is_no_collection(error: &Self::Error) -> bool;

    /// The latest state, for a transaction to begin at.
    async fn latest(&self) -> Result<When, Self::Error>;
    async fn collection(&self, name: &str) -> Result<wire::Collection, Self::Error>;
    async fn value(&self, key: &str, at: Option<&When>) -> Result<Option<Vec<u8>>, Self::Error>;
    /// A page of the keys of the latest state.
    async fn keys(
        &self,
        prefix: &str,
        after: Option<String>,
        limit: usize,
    ) -> Result<wire::Keys, Self::Error>;
    async fn documents(
        &self,
        name: &str,
        selection: wire::DocumentSelection,
    ) -> Result<wire::DocumentPage, Self::Error>;
    /// With shards, `begin` is a token that takes the place of the changeset's begin height.
    async fn commit(&self, changeset: Changeset, begin: Option<&When>) -> Result<Receipt, Self::Error>;
}

/// Creates a collection, unless it exists with these parameters.
pub async fn create<S: Store>(
    store: &S,
    name: &str,
    new: wire::NewCollection,
) -> Result<wire::Collection, S::Error> {
    let collection = Collection::new(name, new.dim, new.metric.into()).map_err(Problem::from)?;
    let mut retries = 0..RETRIES;
    loop {
        // Taken before the collection is found missing, so that a faster client causes a conflict.
        let at = store.latest().await?;
        match store.collection(name).await {
            Err(error) if S::is_no_collection(&error) => {}
            found => return Ok(same_as(found?, new)?),
        }
        match store.commit(changeset(Some(&at), None, vec![collection.to_operation()])?, Some(&at)).await {
            Err(error) if S::is_conflict(&error) && retries.next().is_some() => {}
            done => return Ok(described(&collection, done?.height())),
        }
    }
}

/// Drops a collection, and leaves its keys to [`sweep`]. It succeeds if the collection has been dropped before.
pub async fn drop_collection<S: Store>(store: &S, name: &str) -> Result<(), S::Error> {
    let key = record_key(name)?;
    let dropping = async {
        let found = store.collection(name).await?;
        let collection = Collection::new(name, found.dim, found.metric.into()).map_err(Problem::from)?;
        write(store, vec![collection.drop_operation()]).await
    };
    match dropping.await {
        Err(error) if S::is_no_collection(&error) => {
            let record = store.value(&key, None).await?.filter(|value| is_collection_record(&key, value));
            record.map(drop).ok_or(error)
        }
        done => done.map(drop),
    }
}

/// Deletes the leftovers among the next keys of a collection.
pub async fn sweep<S: Store>(store: &S, name: &str, after: Option<&str>) -> Result<wire::Deleted, S::Error> {
    let (mut limit, mut retries) = (DELETION_STEP, 0..RETRIES);
    loop {
        match try_sweep(store, name, after, limit).await {
            // Someone writes the same ids to a new collection. Fewer keys conflict less often.
            Err(error) if S::is_conflict(&error) && retries.next().is_some() => limit = limit.div_ceil(2),
            done => return done,
        }
    }
}

async fn try_sweep<S: Store>(
    store: &S,
    name: &str,
    after: Option<&str>,
    limit: usize,
) -> Result<wire::Deleted, S::Error> {
    let (at, keys, step) = leftovers(store, name, after, limit).await?;
    if !keys.is_empty() {
        // Only a write of its own key makes a leftover a document again, so the collection's record is not in the read
        // set.
        let operations = keys.into_iter().map(|key| Operation::Delete { key }).collect();
        store.commit(changeset(Some(&at), None, operations)?, Some(&at)).await?;
    }
    Ok(step)
}

/// Of the first `limit` keys under a collection's prefix after an id, those that are not documents of the present
/// collection. Also returns the state that was read, and what deleting them amounts to.
pub(crate) async fn leftovers<S: Store>(
    store: &S,
    name: &str,
    after: Option<&str>,
    limit: usize,
) -> Result<(When, Vec<String>, wire::Deleted), S::Error> {
    let (record, prefix) = (record_key(name)?, Collection::prefix_of(name).map_err(Problem::from)?);
    let page = store.keys(&prefix, after.map(|id| format!("{prefix}{id}")), limit).await?;
    let at = page.token.clone().map_or(When::Height(page.height), When::Time);
    let mut ids: BTreeSet<&str> = page.keys.iter().filter_map(|key| key.strip_prefix(&prefix)).collect();
    let mut selection = wire::DocumentSelection::new(json!({ "$id": { "$in": ids } }));
    selection.at = Some(at.clone());
    loop {
        let live = match store.documents(name, selection.clone()).await {
            // If there never was such a collection, these are ordinary keys.
            Err(error) if S::is_no_collection(&error) => {
                store
                    .value(&record, Some(&at))
                    .await?
                    .filter(|value| is_collection_record(&record, value))
                    .ok_or(error)?;
                break;
            }
            live => live?,
        };
        for document in &live.documents {
            ids.remove(document.id.as_str());
        }
        selection.after = live.next;
        if selection.after.is_none() {
            break;
        }
    }
    let step = wire::Deleted { deleted: ids.len() as u64, ..swept(&prefix, &page) };
    Ok((at, ids.into_iter().map(|id| format!("{prefix}{id}")).collect(), step))
}

/// Deletes the first documents that pass a filter, unless one of them is written meanwhile.
pub async fn delete<S: Store>(
    store: &S,
    name: &str,
    step: wire::DocumentDeletion,
) -> Result<wire::Deleted, S::Error> {
    let page = store.documents(name, to_delete(step)).await?;
    let (at, (keys, deleted)) = (page.at.clone(), keys_of(name, page)?);
    if let Some(changeset) = deletion(name, keys, begin_height(&at))? {
        store.commit(changeset, Some(&at)).await?;
    }
    Ok(deleted)
}

/// Changes the text or the metadata of a document. A missing one is [`Problem::NoValue`].
pub async fn update<S: Store>(
    store: &S,
    name: &str,
    update: &wire::DocumentUpdate,
) -> Result<Receipt, S::Error> {
    let mut retries = 0..UPDATE_RETRIES;
    loop {
        match try_update(store, name, update).await {
            Err(error) if S::is_conflict(&error) && retries.next().is_some() => {}
            done => return done,
        }
    }
}

async fn try_update<S: Store>(
    store: &S,
    name: &str,
    update: &wire::DocumentUpdate,
) -> Result<Receipt, S::Error> {
    let key = document_key(name, &update.id).map_err(Problem::from)?;
    let wire::DocumentPage { at, documents, .. } =
        store.documents(name, wire::DocumentSelection::new(json!({ "$id": update.id }))).await?;
    // The stored bytes, so that the vector is not rounded again. The key of a dropped document may have some too.
    let stored = if documents.is_empty() { None } else { store.value(&key, Some(&at)).await? };
    let old = stored.and_then(|value| Document::stored_in(&key, &value));
    let old = old.ok_or(Problem::NoValue { key, height: begin_height(&at).0 })?;
    let operation =
        update.applied_to(&old).and_then(|new| new.to_operation(name, &update.id)).map_err(Problem::from)?;
    store.commit(changeset(Some(&at), Some(record_key(name)?), vec![operation])?, Some(&at)).await
}

/// Commits operations that depend on no read. Across shards even those can be aborted, as by a change of leader.
pub(crate) async fn write<S: Store>(store: &S, operations: Vec<Operation>) -> Result<Receipt, S::Error> {
    let (changeset, mut retries) = (changeset(None, None, operations)?, 0..RETRIES);
    loop {
        match store.commit(changeset.clone(), None).await {
            Err(error) if S::is_conflict(&error) && retries.next().is_some() => {}
            done => return done,
        }
    }
}

fn changeset(
    begin: Option<&When>,
    read: Option<String>,
    operations: Vec<Operation>,
) -> Result<Changeset, Problem> {
    Changeset::new(begin.map(begin_height), read.into_iter().collect(), operations, None)
        .map_err(|error| Problem::TransactionFailed { reason: error.to_string() })
}

/// For a token it is only a placeholder: see [`Store::commit`].
const fn begin_height(at: &When) -> Height {
    if let When::Height(height) = at { Height(*height) } else { Height::GENESIS }
}
