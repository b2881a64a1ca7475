//! Why a document cannot be made, and why a commit refuses one.

use tensor_kernels::KernelError;

use super::{MAX_COLLECTION_DIM, MAX_COLLECTION_NAME_BYTES, MAX_ID_BYTES};
use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};

/// Why a document, a collection or a filter is invalid in itself.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidDocument {
    /// The collection's name is not allowed.
    #[error(
        "a collection's name must be 1 to {MAX_COLLECTION_NAME_BYTES} ASCII letters, digits, '-', '_' or '.', and start with a letter or digit"
    )]
    Name,
    /// The collection's dimension is out of range.
    #[error("a collection's dimension must be 1 to {MAX_COLLECTION_DIM}, got {got}")]
    CollectionDim {
        /// That dimension.
        got: u32,
    },
    /// The id is empty or too long.
    #[error("an id must have 1 to {MAX_ID_BYTES} bytes, got {got}")]
    IdLength {
        /// Its length in bytes.
        got: usize,
    },
    /// The vector cannot be stored.
    #[error("invalid vector: {0}")]
    Vector(#[from] KernelError),
    /// The metadata is no object, or exceeds the limit that the text names.
    #[error("invalid metadata: {0}")]
    Metadata(&'static str),
    /// The filter is malformed, or exceeds a limit.
    #[error("invalid filter: {0}")]
    Filter(String),
}

/// Why a write or a query does not fit the collections of a chain.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DocumentFault {
    /// The collection does not exist.
    #[error("there is no collection {name:?}")]
    NoCollection {
        /// Its name.
        name: String,
    },
    /// The collection is created a second time.
    #[error("the collection {name:?} exists already: use another name, or drop it first")]
    CollectionExists {
        /// Its name.
        name: String,
    },
    /// A document, a query or a rule has another dimension than the collection.
    #[error("got {got} components, but the collection {name:?} has dimension {expected}")]
    Dimension {
        /// The collection.
        name: String,
        /// The dimension that was given.
        got: u32,
        /// The collection's.
        expected: u32,
    },
    /// A collection's own key, or one of its documents', is given another kind of value.
    #[error(
        "the key {key:?} belongs to a collection, and this is no valid value for it: write a document, or drop the collection"
    )]
    Malformed {
        /// The key.
        key: String,
    },
    /// A rule on a collection needs the codebook, which has the chain's dimension.
    #[error(
        "the codebook has the chain's dimension, {chain}, so no rule on the collection {name:?} can use it"
    )]
    CodebookRule {
        /// The collection.
        name: String,
        /// The chain's dimension.
        chain: u32,
    },
}

/// A tag, the name or key, then the numbers.
impl Encode for DocumentFault {
    fn encode(&self, writer: &mut Writer) {
        let (tag, text, numbers): (u8, _, &[u32]) = match self {
            Self::NoCollection { name } => (0, name, &[]),
            Self::CollectionExists { name } => (1, name, &[]),
            Self::Dimension { name, got, expected } => (2, name, &[*got, *expected]),
            Self::Malformed { key } => (3, key, &[]),
            Self::CodebookRule { name, chain } => (4, name, &[*chain]),
        };
        writer.u8(tag);
        writer.str(text);
        numbers.iter().for_each(|number| writer.u32(*number));
    }
}

impl Decode for DocumentFault {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let (tag, name) = (reader.u8()?, reader.str()?.to_owned());
        Ok(match tag {
            0 => Self::NoCollection { name },
            1 => Self::CollectionExists { name },
            2 => Self::Dimension { name, got: reader.u32()?, expected: reader.u32()? },
            3 => Self::Malformed { key: name },
            4 => Self::CodebookRule { name, chain: reader.u32()? },
            got => return Err(DecodeError::UnknownTag { what: "document fault", got }),
        })
    }
}
