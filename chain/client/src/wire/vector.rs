//! The three forms in which a request may carry a vector.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{self, Deserializer, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Serialize};
use tensor_chain::MAX_EMBED_DIM;
use tensor_kernels::{KernelError, SparseVec};

/// A vector: an array of numbers, an object with its non-zero components, or a string in base64.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(untagged)]
#[non_exhaustive]
pub enum Vector {
    /// Every component.
    Dense(Vec<f32>),
    /// The non-zero components.
    Sparse(SparseVector),
    /// Every component as a little-endian f32, in standard base64 with padding.
    Base64(String),
}

/// A vector by its non-zero components.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct SparseVector {
    /// The dimension.
    pub dim: u32,
    /// Positions of the non-zero components, ascending.
    pub indices: Vec<u32>,
    /// Their values.
    pub values: Vec<f32>,
}

/// Why a [`Vector`] is invalid.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidVector {
    /// The string is not base64.
    #[error("not base64: {0}")]
    Base64(String),
    /// The decoded bytes are not a whole number of f32.
    #[error("the base64 string holds {0} bytes, which is not a multiple of 4, the size of an f32")]
    Length(usize),
    /// The declared dimension is above the limit.
    #[error("{0} components: the limit is {MAX_EMBED_DIM}")]
    Dimension(u32),
    /// A value is not finite, or the indices are invalid.
    #[error(transparent)]
    Components(#[from] KernelError),
}

impl Vector {
    /// Encodes components in base64, the form that is fastest to send and to parse.
    #[must_use]
    pub fn base64(components: &[f32]) -> Self {
        let bytes: Vec<u8> = components.iter().flat_map(|value| value.to_le_bytes()).collect();
        Self::Base64(STANDARD.encode(bytes))
    }

    /// Validates the vector. Memory follows the size of the input, never a declared dimension.
    ///
    /// # Errors
    /// The first thing that is wrong with it.
    pub fn into_sparse(self) -> Result<SparseVec, InvalidVector> {
        Ok(match self {
            Self::Dense(components) => SparseVec::from_dense(&components)?,
            Self::Sparse(SparseVector { dim, .. }) if dim > MAX_EMBED_DIM => {
                return Err(InvalidVector::Dimension(dim));
            }
            Self::Sparse(SparseVector { dim, indices, values }) => SparseVec::new(dim, indices, values)?,
            Self::Base64(text) => {
                let bytes =
                    STANDARD.decode(text).map_err(|error| InvalidVector::Base64(error.to_string()))?;
                let (words, []) = bytes.as_chunks::<4>() else {
                    return Err(InvalidVector::Length(bytes.len()));
                };
                SparseVec::from_dense(&words.iter().copied().map(f32::from_le_bytes).collect::<Vec<_>>())?
            }
        })
    }
}

impl From<&SparseVec> for SparseVector {
    fn from(vector: &SparseVec) -> Self {
        Self { dim: vector.dim(), indices: vector.indices().to_vec(), values: vector.values().to_vec() }
    }
}

/// Not derived: an untagged enum buffers its input, and its error names no cause.
impl<'de> Deserialize<'de> for Vector {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(AnyForm)
    }
}

struct AnyForm;

impl<'de> Visitor<'de> for AnyForm {
    type Value = Vector;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array of numbers, an object with dim, indices and values, or a base64 string")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, seq: A) -> Result<Vector, A::Error> {
        Vec::deserialize(SeqAccessDeserializer::new(seq)).map(Vector::Dense)
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Vector, A::Error> {
        SparseVector::deserialize(MapAccessDeserializer::new(map)).map(Vector::Sparse)
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Vector, E> {
        Ok(Vector::Base64(text.to_owned()))
    }
}
