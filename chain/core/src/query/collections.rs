//! Lists the collections, and counts their documents without building a vector index for each.

use std::ops::ControlFlow;

use super::list::{changed_since, is_recent};
use crate::chain::TensorChain;
use crate::document::{
    COLLECTION_KEY_PREFIX, Collection, DOCUMENT_KEY_PREFIX, DocumentQuery, is_document, split_key,
};
use crate::error::ChainError;
use crate::ledger::{Ledger, past, read_limits};
use crate::primitives::ids::Height;
use crate::query::nearest::VectorError;
use crate::storage::tables::{history, state};
use crate::vectors::Documents;

impl TensorChain {
    /// The collections at the tip or at a height, by name.
    ///
    /// # Errors
    /// The height is above the tip or below the horizon, or storage cannot be read.
    pub fn collections(&self, at: Option<Height>) -> Result<Vec<Collection>, VectorError> {
        let all = self.live_collections(self.height_to_read(at)?, &|_| true)?;
        Ok(all.into_iter().map(|documents| documents.collection).collect())
    }

    /// The collections whose records have keys that pass `is_wanted`, by name. Each comes with the height of its
    /// creation and, if `counts`, with the number of its documents.
    #[doc(hidden)]
    pub fn describe_collections(
        &self,
        at: Height,
        counts: bool,
        is_wanted: &dyn Fn(&str) -> bool,
    ) -> Result<Vec<(Collection, Height, Option<u64>)>, VectorError> {
        let (running, all) =
            (self.running()?, self.live_collections(self.height_to_read(Some(at))?, is_wanted)?);
        let mut sizes = vec![None; all.len()];
        if counts && is_recent(&running.ledger, at)? {
            // An index that is in memory counts faster than a scan.
            let mut unindexed: Vec<_> = all
                .iter()
                .zip(&mut sizes)
                .filter(|(documents, _)| !running.vectors.has_track(documents))
                .collect();
            unindexed.sort_by_key(|&(documents, _)| &documents.prefix);
            let (scanned, sizes): (Vec<_>, Vec<_>) = unindexed.into_iter().unzip();
            let counted = self.store().read_from(at, || count_keys(&running.ledger, &scanned, at))?;
            sizes.into_iter().zip(counted).for_each(|(size, count)| *size = Some(count));
        }
        let describe = |(Documents { collection, created, .. }, size)| {
            let size = match size {
                None if counts => {
                    Some(self.count_documents(&DocumentQuery::new(collection.name(), 0).at(at))?)
                }
                size => size,
            };
            Ok((collection, created, size))
        };
        all.into_iter().zip(sizes).map(describe).collect()
    }

    /// Whether a key holds a leftover at a height: a document whose collection has been dropped since it was written.
    /// Reads of documents do not find it, but reads of keys do until it is deleted.
    ///
    /// # Errors
    /// The height is above the tip or below the horizon, or storage cannot be read.
    pub fn is_leftover(&self, key: &str, at: Height) -> Result<bool, ChainError> {
        let (ledger, Some((name, _))) = (self.ledger()?, split_key(key)) else { return Ok(false) };
        let document = ledger.written_at(key, at)?.filter(|(_, value)| is_document(key, &value.bytes));
        let Some((written, _)) = document else { return Ok(false) };
        Ok(Documents::at(ledger, name, at)?.is_none_or(|documents| written < documents.created))
    }

    pub(super) fn live_collections(
        &self,
        at: Height,
        is_wanted: &dyn Fn(&str) -> bool,
    ) -> Result<Vec<Documents>, ChainError> {
        let (ledger, keys) = (self.ledger()?, self.list_at(COLLECTION_KEY_PREFIX, None, usize::MAX, at)?);
        let names = keys
            .iter()
            .filter(|key| is_wanted(key))
            .filter_map(|key| key.strip_prefix(COLLECTION_KEY_PREFIX));
        names.filter_map(|name| Documents::at(ledger, name, at).transpose()).collect()
    }
}

/// The sizes at a recent height of collections that are sorted by prefix. It scans the latest state and reads no value,
/// except for the keys that have changed since.
fn count_keys(ledger: &Ledger, collections: &[&Documents], at: Height) -> Result<Vec<u64>, ChainError> {
    let (index, mut counts) = (ledger.store().index(), vec![0; collections.len()]);
    let (mut counted, mut doubtful, mut current) = (Vec::new(), Vec::new(), 0);
    let mut seek = collections.first();
    while let Some(from) = seek.take() {
        read_limits::check()?;
        state::scan(index, DOCUMENT_KEY_PREFIX, Some(from.prefix.as_bytes()), |key, place| {
            let documents = loop {
                match collections.get(current) {
                    Some(documents) if key.starts_with(documents.prefix.as_bytes()) => break documents,
                    Some(documents) if key > documents.prefix.as_bytes() => current += 1,
                    next => {
                        seek = next;
                        return ControlFlow::Break(());
                    }
                }
            };
            if place.height == documents.created {
                // It may be an ordinary value from just before the creation.
                doubtful.push(String::from_utf8_lossy(key).into_owned());
            } else if (documents.created..=at).contains(&place.height) {
                counts[current] += 1;
                counted.push((place.height, place.position));
            }
            ControlFlow::Continue(())
        })?;
    }
    let owner = |key: &str| {
        let last = collections.partition_point(|documents| *documents.prefix <= *key).checked_sub(1);
        last.filter(|&number| key.starts_with(&collections[number].prefix))
    };
    let mut unsure = changed_since(ledger, at, |key| owner(key).is_some())?;
    unsure.extend(doubtful);
    if !unsure.is_empty() {
        counted.sort_unstable();
    }
    let mut writes = Vec::new();
    for key in unsure {
        let Some((number, place)) = owner(&key).zip(history::last_at(index, &key, at)?) else { continue };
        // The scan may have passed the key before it changed.
        if place.height >= collections[number].created
            && counted.binary_search(&(place.height, place.position)).is_err()
        {
            writes.push((key, place));
        }
    }
    for row in past::rows(ledger.store(), writes)? {
        let row = read_limits::check().and(row)?;
        if let Some((number, value)) = owner(&row.key).zip(row.value) {
            counts[number] += u64::from(is_document(&row.key, &value));
        }
    }
    Ok(counts)
}
