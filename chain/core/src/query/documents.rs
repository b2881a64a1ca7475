//! Searches, lists and counts of a collection's documents.

use crate::chain::TensorChain;
use crate::document::{
    Collection, Document, DocumentFault, DocumentPage, DocumentQuery, FoundDocument, MAX_QUERIES, split_key,
};
use crate::error::ChainError;
use crate::ledger::{Ledger, read_limits};
use crate::model::operation::MAX_BLOCK_BYTES;
use crate::primitives::encoding::Encode;
use crate::primitives::ids::Height;
use crate::query::nearest::{MAX_NEAREST, VectorError, check_finite};
use crate::vectors::Documents;
use crate::vectors::part::Filter;
use crate::vectors::rank::Query;

impl TensorChain {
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
    /// As [`collection`](Self::collection); a vector has another dimension; or there are more than [`MAX_QUERIES`]
    /// vectors, or [`MAX_NEAREST`] results in all.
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
                &rows(query, &running.ledger, height),
            )?;
            let read = |found: Vec<(Box<str>, f64)>| {
                let read = found
                    .into_iter()
                    .map(|(key, score)| self.read_document(&key, query, (&documents, height), Some(score)));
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
                    running.vectors.list_documents(
                        &running.ledger,
                        &documents,
                        &rows(query, &running.ledger, height),
                        wanted,
                    )?
                }
            };
            let (mut page, mut bytes) = (DocumentPage { documents: Vec::new(), more: false }, 0);
            for key in keys {
                let Some((found, len)) = self.read_document(&key, query, (&documents, height), None)? else {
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
        let rows = rows(query, &running.ledger, height);
        let count = || running.vectors.count_documents(&running.ledger, &documents, &rows);
        Ok(self.store().read_from(height, count)?)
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
        query: &DocumentQuery,
        (documents, at): (&Documents, Height),
        score: Option<f64>,
    ) -> Result<Option<(FoundDocument, usize)>, ChainError> {
        let written = self.ledger()?.written_at(key, at)?.filter(|(height, _)| *height >= documents.created);
        let Some(((height, value), (_, id))) = written.zip(split_key(key)) else { return Ok(None) };
        let Some(mut document) = Document::stored_in(key, &value.bytes) else { return Ok(None) };
        document.keep(query.with_contents, query.with_vectors)?;
        read_limits::charge(
            || if query.with_vectors { value.bytes.len() } else { document.to_bytes().len() },
        )?;
        Ok(Some((FoundDocument { id: id.to_owned(), document, height, score }, value.bytes.len())))
    }
}

fn rows<'a>(query: &'a DocumentQuery, ledger: &'a Ledger, at: Height) -> Filter<'a> {
    Filter {
        prefix: "",
        heights: Height::GENESIS..=at,
        condition: query.filter.0.as_ref().map(|condition| (condition, ledger)),
    }
}
