//! Requests and responses of the routes of collections and documents.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tensor_chain::Operation;
use tensor_chain::document::{self, split_key};
use tensor_chain::encoding::Encode;

use super::problem::Problem;
use super::requests::ten;
use super::search::{MetricName, When};
use super::vector::Vector;
use super::write_batch::fixed_point;

/// Body of `PUT /v1/collections/{name}`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct NewCollection {
    /// The dimension of its vectors, 1 to 65,536.
    pub dim: u32,
    /// The metric of its searches. Default cosine.
    #[serde(default)]
    pub metric: MetricName,
}

impl NewCollection {
    /// Describes a collection.
    #[must_use]
    pub const fn new(dim: u32, metric: MetricName) -> Self {
        Self { dim, metric }
    }
}

/// A collection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Collection {
    /// Its name.
    pub name: String,
    /// The dimension of its vectors.
    pub dim: u32,
    /// The metric of its searches.
    pub metric: MetricName,
    /// Height of the block that created it; with shards, in the first that was read.
    pub created: u64,
    /// The number of its documents. Only a list of collections has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub documents: Option<u64>,
}

/// Response of `GET /v1/collections`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Collections {
    /// By name.
    pub collections: Vec<Collection>,
}

/// What a document is written from: the body of `PUT /v1/documents/{collection}/{id}`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct NewDocument {
    /// Its vector, with the collection's dimension.
    pub vector: Vector,
    /// Its text. Default: empty.
    #[serde(default)]
    pub text: String,
    /// Its metadata. Default: none.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Object>))]
    pub metadata: Value,
}

impl NewDocument {
    /// Describes a document. The metadata is an object, or null for none.
    #[must_use]
    pub fn new(vector: &[f32], text: impl Into<String>, metadata: Value) -> Self {
        Self { vector: Vector::base64(vector), text: text.into(), metadata }
    }

    /// Validates it, and converts it to the write of a [document's key](document::document_key).
    ///
    /// # Errors
    /// The key, the vector or the metadata is invalid.
    pub fn into_operation(self, key: String) -> Result<Operation, Problem> {
        let invalid = |reason: String| Problem::InvalidRequest { what: "document".to_owned(), reason };
        let (name, id) =
            split_key(&key).ok_or_else(|| invalid("its key must be _document:COLLECTION/ID".to_owned()))?;
        document::document_key(name, id).map_err(|error| invalid(error.to_string()))?;
        let document = document::Document::with_vector(fixed_point(self.vector)?, self.text, self.metadata);
        Ok(Operation::Put {
            data: document.map_err(|error| invalid(format!("{id:?}: {error}")))?.to_bytes(),
            key,
        })
    }
}

/// A change of a document that keeps its vector: the body of `POST /v1/collections/{name}/update`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct DocumentUpdate {
    /// The document's id.
    pub id: String,
    /// Its new text. Default: unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// A JSON merge patch (RFC 7396) of its metadata: fields that are not named stay, and null removes one.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(value_type = Object))]
    pub metadata: Map<String, Value>,
}

impl DocumentUpdate {
    /// Names a document, and changes nothing until `text` or `metadata` is set.
    #[must_use]
    pub fn new(id: impl Into<String>) -> Self {
        Self { id: id.into(), text: None, metadata: Map::new() }
    }

    pub(crate) fn applied_to(
        &self,
        old: &document::Document,
    ) -> Result<document::Document, document::InvalidDocument> {
        let text = self.text.as_deref().unwrap_or(old.text());
        document::Document::with_vector(
            old.vector().clone(),
            text,
            patched(Some(old.metadata()), &self.metadata),
        )
    }
}

fn patched(old: Option<&Map<String, Value>>, patch: &Map<String, Value>) -> Value {
    let mut fields = old.cloned().unwrap_or_default();
    for (name, value) in patch {
        match value {
            Value::Null => fields.remove(name),
            Value::Object(inner) => {
                fields.insert(name.clone(), patched(fields.get(name).and_then(Value::as_object), inner))
            }
            value => fields.insert(name.clone(), value.clone()),
        };
    }
    fields.into()
}

/// A document that was read.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Document {
    /// Its id.
    pub id: String,
    /// In a search, the cosine, dot product or Euclidean distance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub score: Option<f64>,
    /// Its text.
    pub text: String,
    /// Its metadata.
    #[cfg_attr(feature = "openapi", schema(value_type = Object))]
    pub metadata: Map<String, Value>,
    /// Its vector as it is stored, if that was asked for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vector: Option<Vec<f32>>,
    /// Height of the block that wrote it.
    pub height: u64,
    /// The shard of that block, on a sharded cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shard: Option<u16>,
}

impl Document {
    #[doc(hidden)]
    #[must_use]
    pub fn of(found: document::FoundDocument, with_vector: bool) -> Self {
        let document::FoundDocument { id, document, height, score, .. } = found;
        let vector = with_vector.then(|| document.vector().to_sparse().to_dense());
        let (text, metadata) = (document.text().to_owned(), document.metadata().clone());
        Self { id, score, text, metadata, vector, height: height.0, shard: None }
    }
}

/// Body of `POST /v1/collections/{name}/search`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct DocumentSearch {
    /// The queries: at most 256 vectors of the collection's dimension.
    pub vectors: Vec<Vector>,
    /// Results for each query, at most 10,000 in all. Default 10.
    #[serde(default = "ten")]
    pub k: usize,
    /// Search only the documents that pass this filter, such as `{"year": {"$gte": 2020}}`.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Object>))]
    pub filter: Value,
    /// Search an earlier state: at a height or a time, or with shards at a token. Default: the latest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<When>,
    /// Rank by another metric than the collection's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metric: Option<MetricName>,
    /// Also return the documents' vectors.
    #[serde(default)]
    pub with_vectors: bool,
    /// Leave the texts and the metadata empty. A result that is too large with them can then be listed by id.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ids_only: bool,
}

impl DocumentSearch {
    /// Asks for the `k` nearest documents of each vector, among all of the latest state.
    #[must_use]
    pub fn new(vectors: impl IntoIterator<Item = impl AsRef<[f32]>>, k: usize) -> Self {
        let vectors = vectors.into_iter().map(|vector| Vector::base64(vector.as_ref())).collect();
        Self { vectors, k, filter: Value::Null, at: None, metric: None, with_vectors: false, ids_only: false }
    }
}

/// Response of a search of documents.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct NearDocuments {
    /// The state that was searched. Pass it as `at` to get this answer again.
    pub at: When,
    /// For each query its nearest documents: nearest first, ties by id.
    pub results: Vec<Vec<Document>>,
}

/// Body of `POST /v1/collections/{name}/list` and `/count`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct DocumentSelection {
    /// Only the documents that pass this filter.
    #[serde(skip_serializing_if = "Value::is_null")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Object>))]
    pub filter: Value,
    /// Read an earlier state: at a height or a time, or with shards at a token. Default: the latest.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at: Option<When>,
    /// List only ids after this one: `next` of the previous page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// Documents in a page, at most 1,000, which is the default. A page of long ones may have fewer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<usize>,
    /// Also list the documents' vectors.
    pub with_vectors: bool,
}

impl DocumentSelection {
    /// Selects the documents of the latest state that pass a filter; null passes all.
    #[must_use]
    pub fn new(filter: Value) -> Self {
        Self { filter, ..Self::default() }
    }

    /// The most documents in its page.
    #[doc(hidden)]
    #[must_use]
    pub fn page_len(&self) -> usize {
        self.limit.unwrap_or(usize::MAX).clamp(1, 1_000)
    }
}

/// One page of documents.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct DocumentPage {
    /// The state that was read. Pass it as `at` for further pages.
    pub at: When,
    /// By id.
    pub documents: Vec<Document>,
    /// What to pass as `after` for the next page. Omitted on the last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// A number of documents.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct DocumentCount {
    /// The state that was read.
    pub at: When,
    /// The documents that pass the filter.
    pub count: u64,
}

/// Body of `POST /v1/collections/{name}/delete`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct DocumentDeletion {
    /// Delete the documents that pass this filter. `{}` passes all.
    #[cfg_attr(feature = "openapi", schema(value_type = Object))]
    pub filter: Map<String, Value>,
    /// Only ids after this one: `next` of the previous step.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
}

/// Body of `POST /v1/collections/{name}/drop`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct DropCollection {
    /// `next` of the previous step. With it, nothing is dropped: `""` starts to delete what an earlier drop has left.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
}

/// One step of a deletion or a drop, which is one transaction of at most 500 documents.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Deleted {
    /// The number of documents that it deleted.
    pub deleted: u64,
    /// Present if more are left: repeat the request, with this as `after`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// For the node. Not part of the API.
#[doc(hidden)]
impl When {
    #[must_use]
    pub const fn of_results(self, results: Vec<Vec<Document>>) -> NearDocuments {
        NearDocuments { at: self, results }
    }

    #[must_use]
    pub const fn of_page(self, documents: Vec<Document>, next: Option<String>) -> DocumentPage {
        DocumentPage { at: self, documents, next }
    }

    #[must_use]
    pub const fn of_count(self, count: u64) -> DocumentCount {
        DocumentCount { at: self, count }
    }
}

/// As `at` takes it.
impl fmt::Display for When {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Height(height) => height.fmt(f),
            Self::Time(text) => text.fmt(f),
        }
    }
}
