//! Reads of collections, and searches, lists and counts of their documents.

use crate::chain::TensorChain;
use crate::document::{
    COLLECTION_KEY_PREFIX, Collection, Document, DocumentFault, DocumentPage, DocumentQuery, FoundDocument,
    MAX_QUERIES, split_key,
};
use crate::error::ChainError;
use crate::ledger::read_limits;
use crate::model::operation::MAX_BLOCK_BYTES;
use crate::primitives::ids::Height;
use crate::query::nearest::{MAX_NEAREST, VectorError, check_finite};
use crate::vectors::Documents;
use crate::vectors::part::Filter;
use crate::vectors::rank::Query;

impl TensorChain {
    /// The collections at the tip or at a height, by name.
    ///
    /// # Errors
    /// The height is above the tip or below the horizon, or storage cannot be read.
    pub fn collections(&self, at: Option<Height>) -> Result<Vec<Collection>, VectorError> {
        let (height, mut collections) = (self.height_to_read(at)?, Vec::new());
        for key in self.list_at(COLLECTION_KEY_PREFIX, None, usize::MAX, height)? {
            collections
                .extend(self.get_at(&key, height)?.and_then(|value| Collection::stored_in(&key, &value)));
        }
        Ok(collections)
    }

    /// The collection of this name, at the tip or at a height.
    ///
    /// # Errors
    /// As [`collections`](Self::collections), or there is none.
    pub fn collection(&self, name: &str, at: Option<Height>) -> Result<Collection, VectorError> {
        Ok(self.documents(name, at)?.0.collection)
    }

    /// For each vector the exact nearest of the documents that pass the query's filter: nearest first, ties by id.
    ///
    /// The first search of a collection builds its index or opens its files. Later ones add only the new blocks.
    ///
    /// # Errors
    /// As [`collection`](Self::collection); a vector has another dimension; or there are more than [`MAX_QUERIES`] vectors, or
    /// [`MAX_NEAREST`] results in all.
    pub fn search_documents(
        &self,
        query: &DocumentQuery,
        vectors: &[Vec<f32>],
    ) -> Result<Vec<Vec<FoundDocument>>, VectorError> {
        let ((documents, height), k) = (self.documents(&query.collection, query.at)?, query.limit);
        if vectors.len() > MAX_QUERIES || k.saturating_mul(vectors.len()) > MAX_NEAREST {
            return Err(VectorError::TooManyResults { queries: vectors.len(), k });
        }
        let (name, expected) = (documents.collection.name(), documents.collection.dim());
        if let Some(other) = vectors.iter().find(|vector| vector.len() != expected as usize) {
            let got = other.len().try_into().unwrap_or(u32::MAX);
            return Err(DocumentFault::Dimension { name: name.to_owned(), got, expected }.into());
        }
        vectors.iter().try_for_each(|vector| check_finite(vector))?;
        let (running, kernels) = (self.running()?, self.kernels()?);
        let metric = query.metric.unwrap_or(documents.collection.metric());
        let queries: Vec<_> = vectors.iter().map(|vector| Query { kernels, vector, metric, k }).collect();
        let search = || {
            let found = running.vectors.search_documents(
                &running.ledger,
                &documents,
                &queries,
                &rows(query, height),
            )?;
            let read = |found: Vec<(Box<str>, f64)>| {
                let read = found
                    .into_iter()
                    .map(|(key, score)| self.read_document(&key, (&documents, height), Some(score)));
                read.filter_map(Result::transpose)
                    .map(|found| Ok(found?.0))
                    .collect::<Result<Vec<_>, ChainError>>()
            };
            found.into_iter().map(read).collect::<Result<Vec<_>, _>>()
        };
        Ok(self.store().read_from(height, search)?)
    }

    /// The first documents after an id that pass the query's filter. A filter on `$id` alone needs no index.
    ///
    /// # Errors
    /// As [`collection`](Self::collection).
    pub fn list_documents(
        &self,
        query: &DocumentQuery,
        after: Option<&str>,
    ) -> Result<DocumentPage, VectorError> {
        let ((documents, height), running) = (self.documents(&query.collection, query.at)?, self.running()?);
        let key = |id: &str| Box::<str>::from([&documents.prefix, id].concat());
        let list = || {
            let keys = match query.filter.ids() {
                Some(ids) => ids.into_iter().filter(|id| Some(*id) > after).map(key).collect(),
                None => {
                    let wanted = (&*key(after.unwrap_or_default()), query.limit.saturating_add(1));
                    running
                        .vectors
                        .list_documents(&running.ledger, &documents, &rows(query, height), wanted)?
                        .0
                }
            };
            let (mut page, mut bytes) = (DocumentPage { documents: Vec::new(), more: false }, 0);
            for key in keys {
                let Some((found, len)) = self.read_document(&key, (&documents, height), None)? else {
                    continue;
                };
                if page.documents.len() == query.limit || bytes >= MAX_BLOCK_BYTES {
                    page.more = true;
                    break;
                }
                bytes += len;
                page.documents.push(found);
            }
            Ok::<_, ChainError>(page)
        };
        Ok(self.store().read_from(height, list)?)
    }

    /// The number of documents that pass the query's filter.
    ///
    /// # Errors
    /// As [`collection`](Self::collection).
    pub fn count_documents(&self, query: &DocumentQuery) -> Result<u64, VectorError> {
        let ((documents, height), running) = (self.documents(&query.collection, query.at)?, self.running()?);
        let rows = rows(query, height);
        let count = || running.vectors.list_documents(&running.ledger, &documents, &rows, ("", 0));
        Ok(self.store().read_from(height, count)?.1)
    }

    /// A collection, and the height at which it is read.
    fn documents(&self, name: &str, at: Option<Height>) -> Result<(Documents, Height), VectorError> {
        let height = self.height_to_read(at)?;
        let documents = Documents::at(self.ledger()?, name, height)?;
        Ok((documents.ok_or_else(|| DocumentFault::NoCollection { name: name.to_owned() })?, height))
    }

    /// A document with its stored length.
    fn read_document(
        &self,
        key: &str,
        (documents, at): (&Documents, Height),
        score: Option<f64>,
    ) -> Result<Option<(FoundDocument, usize)>, ChainError> {
        let written = self.ledger()?.written_at(key, at)?.filter(|(height, _)| *height >= documents.created);
        let Some(((height, value), (_, id))) = written.zip(split_key(key)) else { return Ok(None) };
        read_limits::charge(|| value.bytes.len())?;
        let found = |document| FoundDocument { id: id.to_owned(), document, height, score };
        Ok(Document::stored_in(key, &value.bytes).map(|document| (found(document), value.bytes.len())))
    }
}

fn rows(query: &DocumentQuery, at: Height) -> Filter<'_> {
    Filter { prefix: "", heights: Height::GENESIS..=at, condition: query.filter.0.as_ref() }
}
