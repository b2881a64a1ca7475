//! Documents: a vector, a text and JSON metadata under one key, in a [`Collection`] with its own dimension and metric.
//!
//! Both are tagged values, so histories, proofs, transactions and contracts treat them like any other. Every commit
//! checks that a document fits its collection.
//!
//! ```
//! use serde_json::json;
//! use tensor_chain::document::{Collection, Document, DocumentQuery, Filter};
//! use tensor_chain::{TensorChain, TensorStore};
//! use tensor_kernels::Metric;
//!
//! let chain = TensorChain::new(TensorStore::new(), "node1");
//! chain.initialize()?;
//! chain.auto_commit(Collection::new("notes", 2, Metric::Cosine)?.to_operation())?;
//! for (id, vector, year) in [("east", [1.0, 0.0], 2020), ("north", [0.0, 1.0], 2024)] {
//!     chain.auto_commit(Document::new(&vector, "a text", json!({ "year": year }))?.to_operation("notes", id)?)?;
//! }
//! let query = DocumentQuery::new("notes", 1).filter(Filter::new(&json!({ "year": { "$gte": 2021 } }))?);
//! assert_eq!(chain.search_documents(&query, &[vec![1.0, 0.1]])?[0][0].id, "north");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod collection;
mod error;
pub(crate) mod filter;
pub(crate) mod metadata;
mod query;

use serde_json::{Map, Value};
use tensor_kernels::{DeltaVector, KernelError, SparseVec};

pub(crate) use self::collection::Record;
pub use self::collection::{
    COLLECTION_KEY_PREFIX, Collection, MAX_COLLECTION_DIM, MAX_COLLECTION_NAME_BYTES,
};
pub use self::error::{DocumentFault, InvalidDocument};
pub use self::filter::{Filter, MAX_CONDITIONS, MAX_FILTER_VALUES};
pub use self::metadata::{MAX_DEPTH, MAX_METADATA_BYTES, MAX_METADATA_VALUES, MAX_PATH_BYTES};
pub use self::query::{DocumentPage, DocumentQuery, FoundDocument, MAX_QUERIES};
use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};

/// The key of a document is this, its collection, a slash and its id.
pub const DOCUMENT_KEY_PREFIX: &str = "_document:";
/// Maximum length of a document's id.
pub const MAX_ID_BYTES: usize = 512;

/// Starts every document. An older chain may hold a user's value under such a key, which is not one.
const TAG: &[u8] = b"tensor-chain/document\0";
const VERSION: u8 = 1;

/// A vector, a text and metadata.
#[derive(Debug, Clone, PartialEq)]
pub struct Document {
    vector: DeltaVector,
    text: String,
    metadata: Map<String, Value>,
}

impl Document {
    /// Rounds the vector to 16-bit fixed point, like every stored one. The metadata is an object, or null for none.
    ///
    /// # Errors
    /// A component is not finite, too large, or too small beside another, or the metadata is no object or exceeds a limit.
    pub fn new(vector: &[f32], text: impl Into<String>, metadata: Value) -> Result<Self, InvalidDocument> {
        Self::with_vector(DeltaVector::for_storage(&SparseVec::from_dense(vector)?)?, text, metadata)
    }

    /// Like [`new`](Self::new), with a vector that is rounded already.
    ///
    /// # Errors
    /// The metadata is no object or exceeds a limit.
    pub fn with_vector(
        vector: DeltaVector,
        text: impl Into<String>,
        metadata: Value,
    ) -> Result<Self, InvalidDocument> {
        let metadata = match metadata {
            Value::Null => Map::new(),
            Value::Object(fields) => fields,
            _ => return Err(InvalidDocument::Metadata("it must be a JSON object")),
        };
        metadata::check(&metadata).map_err(InvalidDocument::Metadata)?;
        Ok(Self { vector, text: text.into(), metadata })
    }

    /// The vector, as it is stored and searched.
    #[must_use]
    pub const fn vector(&self) -> &DeltaVector {
        &self.vector
    }

    pub(crate) fn into_vector(self) -> DeltaVector {
        self.vector
    }

    /// Empties its text and metadata, or its vector, unless they are wanted.
    pub(crate) fn keep(&mut self, contents: bool, vector: bool) -> Result<(), KernelError> {
        if !contents {
            (self.text, self.metadata) = Default::default();
        }
        if !vector {
            self.vector =
                DeltaVector::from_sparse(&SparseVec::new(self.vector.dim(), Vec::new(), Vec::new())?)?;
        }
        Ok(())
    }

    /// The text.
    #[must_use]
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The metadata.
    #[must_use]
    pub const fn metadata(&self) -> &Map<String, Value> {
        &self.metadata
    }

    /// The document that a key holds, if that key and value are a document's.
    #[must_use]
    pub fn stored_in(key: &str, value: &[u8]) -> Option<Self> {
        is_document(key, value).then(|| Self::from_bytes(value).ok()).flatten()
    }
}

/// The key of a document.
///
/// # Errors
/// The collection's name or the id is not allowed.
pub fn document_key(collection: &str, id: &str) -> Result<String, InvalidDocument> {
    match id.len() {
        1..=MAX_ID_BYTES => Ok(Collection::prefix_of(collection)? + id),
        got => Err(InvalidDocument::IdLength { got }),
    }
}

/// The collection and the id in a key, if it has that form.
#[must_use]
pub fn split_key(key: &str) -> Option<(&str, &str)> {
    key.strip_prefix(DOCUMENT_KEY_PREFIX)?.split_once('/').filter(|(name, _)| collection::is_name(name))
}

/// Whether a value claims to be a document.
#[must_use]
pub fn is_document(key: &str, value: &[u8]) -> bool {
    value.starts_with(TAG) && split_key(key).is_some()
}

/// Whether a value claims to be a collection's record. Every shard holds those.
#[must_use]
pub fn is_collection_record(key: &str, value: &[u8]) -> bool {
    key.starts_with(COLLECTION_KEY_PREFIX) && value.starts_with(collection::TAG)
}

/// Tag, version, text, metadata, vector.
impl Encode for Document {
    fn encode(&self, writer: &mut Writer) {
        writer.raw(TAG);
        writer.u8(VERSION);
        writer.str(&self.text);
        metadata::encode(&self.metadata, writer);
        self.vector.encode(writer);
    }

    fn size_hint(&self) -> usize {
        256 + self.text.len() + 3 * self.vector.nnz()
    }
}

impl Decode for Document {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let (text, metadata) = (decode_text(reader)?.to_owned(), metadata::decode(reader)?);
        Ok(Self { vector: DeltaVector::decode(reader)?, text, metadata })
    }
}

/// Reads a stored document up to its metadata.
fn decode_text<'b>(reader: &mut Reader<'b>) -> Result<&'b str, DecodeError> {
    if reader.raw(TAG.len())? != TAG {
        return Err(DecodeError::Invalid { what: "document tag" });
    }
    match reader.u8()? {
        VERSION => {}
        got => return Err(DecodeError::UnknownTag { what: "document version", got }),
    }
    reader.str()
}
