//! Reads of one chain's collections at a height, and the writes that are built from their results.

use serde_json::{Value, json};
use tensor_chain::document::{COLLECTION_KEY_PREFIX, Collection, DocumentQuery, Filter, InvalidDocument};
use tensor_chain::{Changeset, Height, Operation, TensorChain, VectorError};

use crate::wire::{self, Problem, When};

/// Documents in one step of a deletion. Their keys fit half a block, as a transaction across shards needs.
pub const DELETION_STEP: usize = 500;

/// Why a request about documents failed.
#[derive(Debug)]
pub enum Error {
    Invalid(Problem),
    Query(VectorError),
}

impl From<VectorError> for Error {
    fn from(error: VectorError) -> Self {
        Self::Query(error)
    }
}

impl From<InvalidDocument> for Problem {
    fn from(error: InvalidDocument) -> Self {
        let what = if matches!(error, InvalidDocument::Filter(_)) { "filter" } else { "request" };
        let reason = if let InvalidDocument::Filter(reason) = error { reason } else { error.to_string() };
        Self::InvalidRequest { what: what.to_owned(), reason }
    }
}

fn query(name: &str, limit: usize, filter: &Value, at: Height) -> Result<DocumentQuery, Error> {
    let filter = Filter::new(filter).map_err(|error| Error::Invalid(error.into()))?;
    Ok(DocumentQuery::new(name, limit).filter(filter).at(at))
}

/// The key of a collection's record.
pub fn record_key(name: &str) -> Result<String, Problem> {
    Ok(Collection::prefix_of(name).map(|_| format!("{COLLECTION_KEY_PREFIX}{name}"))?)
}

pub fn collection(chain: &TensorChain, name: &str, at: Height) -> Result<wire::Collection, Error> {
    let (collection, key) = (chain.collection(name, Some(at))?, record_key(name).map_err(Error::Invalid)?);
    let created =
        chain.get_with_height(&key, at).map_err(VectorError::from)?.map_or(0, |(height, _)| height.0);
    Ok(described(&collection, created))
}

/// The collections whose records have keys that pass `is_wanted`, with their sizes if `counts`.
pub fn collections(
    chain: &TensorChain,
    at: Height,
    counts: bool,
    is_wanted: impl Fn(&str) -> bool,
) -> Result<Vec<wire::Collection>, Error> {
    let described = |(found, created, documents): (Collection, Height, _)| wire::Collection {
        documents,
        ..described(&found, created.0)
    };
    Ok(chain.describe_collections(at, counts, &is_wanted)?.into_iter().map(described).collect())
}

pub(super) fn described(collection: &Collection, created: u64) -> wire::Collection {
    let (name, dim, metric) = (collection.name().to_owned(), collection.dim(), collection.metric().into());
    wire::Collection { name, dim, metric, created, documents: None }
}

/// The queries of a search. They are as many and as long as the collection allows before a sparse one is expanded.
pub fn vectors(search: &wire::DocumentSearch, collection: &wire::Collection) -> Result<Vec<Vec<f32>>, Error> {
    if search.vectors.len() > tensor_chain::document::MAX_QUERIES {
        return Err(VectorError::TooManyResults { queries: search.vectors.len(), k: search.k }.into());
    }
    let dense = |vector: &wire::Vector| {
        let invalid = |reason| Error::Invalid(Problem::InvalidRequest { what: "vector".to_owned(), reason });
        let vector = vector.clone().into_sparse().map_err(|error| invalid(error.to_string()))?;
        let (name, got, expected) = (collection.name.clone(), vector.dim(), collection.dim);
        let fault = tensor_chain::document::DocumentFault::Dimension { name, got, expected };
        if got == expected { Ok(vector.to_dense()) } else { Err(Error::Query(fault.into())) }
    };
    search.vectors.iter().map(dense).collect()
}

pub fn search(
    chain: &TensorChain,
    name: &str,
    search: &wire::DocumentSearch,
    at: Height,
) -> Result<wire::NearDocuments, Error> {
    let query = query(name, search.k, &search.filter, at)?.returning(!search.ids_only, search.with_vectors);
    let query = search.metric.iter().fold(query, |query, metric| query.metric((*metric).into()));
    let found = chain.search_documents(&query, &vectors(search, &collection(chain, name, at)?)?)?;
    let documents = |found: Vec<_>| {
        found.into_iter().map(|found| wire::Document::of(found, search.with_vectors)).collect()
    };
    Ok(When::Height(at.0).of_results(found.into_iter().map(documents).collect()))
}

pub fn list(
    chain: &TensorChain,
    name: &str,
    selection: &wire::DocumentSelection,
    at: Height,
) -> Result<wire::DocumentPage, Error> {
    let query =
        query(name, selection.page_len(), &selection.filter, at)?.returning(true, selection.with_vectors);
    let page = chain.list_documents(&query, selection.after.as_deref())?;
    let next = page.documents.last().filter(|_| page.more).map(|last| last.id.clone());
    let documents = page.documents.into_iter().map(|found| wire::Document::of(found, selection.with_vectors));
    Ok(When::Height(at.0).of_page(documents.collect(), next))
}

pub fn count(chain: &TensorChain, name: &str, filter: &Value, at: Height) -> Result<u64, Error> {
    Ok(chain.count_documents(&query(name, 0, filter, at)?)?)
}

/// Selects one document with its vector.
#[must_use]
pub fn by_id(id: &str) -> wire::DocumentSelection {
    wire::DocumentSelection { with_vectors: true, ..wire::DocumentSelection::new(json!({ "$id": id })) }
}

/// What one step of a deletion lists.
#[must_use]
pub fn to_delete(
    wire::DocumentDeletion { filter, after }: wire::DocumentDeletion,
) -> wire::DocumentSelection {
    wire::DocumentSelection {
        after,
        limit: Some(DELETION_STEP),
        ..wire::DocumentSelection::new(filter.into())
    }
}

/// The transaction that deletes these keys of a collection, unless one of them or the collection has changed since
/// `begin`.
pub fn deletion(name: &str, keys: Vec<String>, begin: Height) -> Result<Option<Changeset>, Problem> {
    let (reads, operations) =
        ([record_key(name)?], Vec::from_iter(keys.into_iter().map(|key| Operation::Delete { key })));
    let changeset =
        (!operations.is_empty()).then(|| Changeset::new(Some(begin), reads.into(), operations, None));
    changeset.transpose().map_err(|error| Problem::TransactionFailed { reason: error.to_string() })
}

/// The keys of a page, and what deleting them amounts to.
pub fn keys_of(name: &str, page: wire::DocumentPage) -> Result<(Vec<String>, wire::Deleted), Problem> {
    let prefix = Collection::prefix_of(name)?;
    let keys: Vec<_> = page.documents.iter().map(|document| format!("{prefix}{}", document.id)).collect();
    let deleted = wire::Deleted { deleted: keys.len() as u64, next: page.next };
    Ok((keys, deleted))
}

/// What deleting a page of a dropped collection's keys amounts to.
#[must_use]
pub fn swept(prefix: &str, page: &wire::Keys) -> wire::Deleted {
    let next = page.keys.last().filter(|_| page.more).and_then(|last| last.strip_prefix(prefix));
    wire::Deleted { deleted: page.keys.len() as u64, next: next.map(str::to_owned) }
}

/// Refuses to take an existing collection for one with other parameters.
pub fn same_as(found: wire::Collection, new: wire::NewCollection) -> Result<wire::Collection, Problem> {
    if (found.dim, found.metric) == (new.dim, new.metric) {
        return Ok(found);
    }
    let (wire::Collection { name, dim, .. }, metric) = (&found, tensor_kernels::Metric::from(found.metric));
    let reason = format!(
        "{name:?} exists with dimension {dim} and the metric {metric}: use another name, or drop it first"
    );
    Err(Problem::InvalidRequest { what: "collection".to_owned(), reason })
}
