//! Searches of documents. A node limits the bytes of a request and of its result, so a large search takes several
//! requests, which all read one state.

use std::collections::{BTreeSet, HashMap};

use serde_json::json;
use tensor_chain::MAX_NEAREST;
use tensor_chain::document::MAX_QUERIES;

use super::reads::{height_of, sparse};
use super::{Ledger, LedgerError, Result};
use crate::answers::documents;
use crate::wire::{DocumentSearch, DocumentSelection, NearDocuments, Problem, Vector};

/// Bytes of the queries and the filter in one request. A node accepts a body of 4 MiB.
const REQUEST_BYTES: usize = 3 << 20;
/// Components of the vectors in one response.
const RESPONSE_COMPONENTS: usize = 1 << 18;
/// Ids in the filter of one request.
const IDS_AT_ONCE: usize = 1_000;

impl Ledger {
    /// Returns the exact nearest documents of each query, among those that pass its filter.
    pub fn search_documents(&self, collection: &str, search: &DocumentSearch) -> Result<NearDocuments> {
        if let Some(chain) = self.chain() {
            return Ok(documents::search(chain, collection, search, height_of(chain, search.at.as_ref())?)?);
        }
        let (mut part, queries) = (search.clone(), search.vectors.len());
        // A search beyond the limits is sent whole, so that the node refuses it as a directory does.
        let is_allowed = queries <= MAX_QUERIES && search.k.saturating_mul(queries) <= MAX_NEAREST;
        let longest = search.vectors.iter().filter(|_| is_allowed && queries > 1).map(json_len).max();
        let at_once = longest
            .map_or(queries, |longest| REQUEST_BYTES.saturating_sub(json_len(&search.filter)) / (longest + 1))
            .max(1);
        part.vectors.truncate(at_once);
        let mut all = self.search_cluster(collection, &part)?;
        for vectors in search.vectors.chunks(at_once).skip(1) {
            (part.vectors, part.at) = (vectors.to_vec(), Some(all.at.clone()));
            all.results.append(&mut self.search_cluster(collection, &part)?.results);
        }
        Ok(all)
    }

    /// What does not fit in the response is left out of it, and fetched by id.
    fn search_cluster(&self, collection: &str, search: &DocumentSearch) -> Result<NearDocuments> {
        let dim = |vector: &Vector| sparse(vector).map_or(1, |vector| vector.dim().max(1) as usize);
        let fitting = search
            .vectors
            .first()
            .filter(|_| search.with_vectors)
            .map_or(usize::MAX, |vector| RESPONSE_COMPONENTS / dim(vector));
        let mut sent = search.clone();
        sent.with_vectors &= search.k.saturating_mul(search.vectors.len()) <= fitting;
        let is_too_much = |error: &LedgerError| matches!(error.problem(), Some(Problem::InvalidRequest { what, .. }) if what == "request");
        let mut found = match self.ask(|client| client.search_documents(collection, &sent)) {
            Err(error) if is_too_much(&error) => {
                (sent.ids_only, sent.with_vectors) = (true, false);
                // The first refusal is of the search that the caller asked for.
                self.ask(|client| client.search_documents(collection, &sent)).map_err(|_| error)?
            }
            found => found?,
        };
        if (sent.ids_only, sent.with_vectors) != (search.ids_only, search.with_vectors) {
            self.complete(collection, search, &mut found, fitting.clamp(1, IDS_AT_ONCE))?;
        }
        Ok(found)
    }

    /// Gives the results all that the search has asked for.
    fn complete(
        &self,
        collection: &str,
        search: &DocumentSearch,
        found: &mut NearDocuments,
        at_once: usize,
    ) -> Result<()> {
        let ids: BTreeSet<_> = found.results.iter().flatten().map(|document| &document.id).collect();
        let mut by_id = HashMap::new();
        for ids in Vec::from_iter(ids).chunks(at_once) {
            let mut selection = DocumentSelection::new(json!({ "$id": { "$in": ids } }));
            (selection.at, selection.with_vectors) = (Some(found.at.clone()), search.with_vectors);
            loop {
                let page = self.list_documents(collection, &selection)?;
                by_id.extend(page.documents.into_iter().map(|document| (document.id.clone(), document)));
                selection.after = page.next;
                if selection.after.is_none() {
                    break;
                }
            }
        }
        for result in found.results.iter_mut().flatten() {
            let missing =
                || LedgerError::invalid("response", format!("the result {:?} cannot be read", result.id));
            let whole = by_id.get(&result.id).ok_or_else(missing)?.clone();
            result.vector = whole.vector;
            if !search.ids_only {
                (result.text, result.metadata) = (whole.text, whole.metadata);
            }
        }
        Ok(())
    }
}

fn json_len(value: &impl serde::Serialize) -> usize {
    serde_json::to_vec(value).map_or(0, |json| json.len())
}
