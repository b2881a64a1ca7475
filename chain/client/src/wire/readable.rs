//! The text and the metadata of a stored document, for histories and blocks, whose values are bytes.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tensor_chain::document::{Document, split_key};

use crate::text::Data;

/// What a person can read of a document.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct DocumentContents {
    /// Its text.
    pub text: String,
    /// Its metadata.
    #[cfg_attr(feature = "openapi", schema(value_type = Object))]
    pub metadata: Map<String, Value>,
    /// Only proofs show the vector.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(ignore))]
    pub vector: Option<Vec<f32>>,
}

impl DocumentContents {
    /// Copies the parts of a document.
    #[must_use]
    pub fn of(document: &Document, with_vector: bool) -> Self {
        let vector = with_vector.then(|| document.vector().to_sparse().to_dense());
        Self { text: document.text().to_owned(), metadata: document.metadata().clone(), vector }
    }

    /// `None` unless the key and the value are a document's.
    #[must_use]
    pub fn stored_in(key: &str, value: Option<&Data>) -> Option<Self> {
        let bytes = split_key(key).and(value)?.clone().into_bytes().ok()?;
        Some(Self::of(&Document::stored_in(key, &bytes)?, false))
    }
}

impl fmt::Display for DocumentContents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // JSON leaves characters as they are that would hide or reorder a line on a terminal.
        serde_json::to_string(self).map_err(|_| fmt::Error)?.chars().try_for_each(|c| match c {
            ' '..='~' => write!(f, "{c}"),
            _ => write!(f, "{}", c.escape_debug()),
        })
    }
}
