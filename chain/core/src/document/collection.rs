//! A collection, and its record in the state.

use tensor_kernels::Metric;

use super::{DOCUMENT_KEY_PREFIX, InvalidDocument, is_collection_record};
use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};

/// The record of a collection is stored under this and its name.
pub const COLLECTION_KEY_PREFIX: &str = "_collection:";
/// Maximum length of a collection's name.
pub const MAX_COLLECTION_NAME_BYTES: usize = 64;
/// Maximum dimension of a collection.
pub const MAX_COLLECTION_DIM: u32 = 1 << 16;

pub(super) const TAG: &[u8] = b"tensor-chain/collection\0";
const VERSION: u8 = 1;
/// By their number in a record.
const METRICS: [Metric; 3] = [Metric::Cosine, Metric::Dot, Metric::L2];

/// A name for documents whose vectors have one dimension, and the metric by which they are searched.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Collection {
    name: String,
    dim: u32,
    metric: Metric,
}

impl Collection {
    /// Describes a collection. Commit [`to_operation`](Self::to_operation) to create it.
    ///
    /// # Errors
    /// The name is not allowed, or the dimension is out of range.
    pub fn new(name: impl Into<String>, dim: u32, metric: Metric) -> Result<Self, InvalidDocument> {
        let name = name.into();
        check_name(&name)?;
        match dim {
            1..=MAX_COLLECTION_DIM => Ok(Self { name, dim, metric }),
            got => Err(InvalidDocument::CollectionDim { got }),
        }
    }

    /// Its name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The dimension of its vectors.
    #[must_use]
    pub const fn dim(&self) -> u32 {
        self.dim
    }

    /// The metric of its searches.
    #[must_use]
    pub const fn metric(&self) -> Metric {
        self.metric
    }

    /// The start of the keys of a collection's documents, for rules, watches and tokens.
    ///
    /// # Errors
    /// The name is not allowed.
    pub fn prefix_of(name: &str) -> Result<String, InvalidDocument> {
        check_name(name).map(|()| format!("{DOCUMENT_KEY_PREFIX}{name}/"))
    }

    pub(crate) fn key_of(name: &str) -> String {
        format!("{COLLECTION_KEY_PREFIX}{name}")
    }

    /// The collection that a key holds, unless it has been dropped.
    #[must_use]
    pub fn stored_in(key: &str, value: &[u8]) -> Option<Self> {
        let Record::Live { dim, metric } = Record::stored_in(key, value)? else { return None };
        Self::new(key.strip_prefix(COLLECTION_KEY_PREFIX)?, dim, metric).ok()
    }
}

/// Names are safe in a URL path, on a command line and as file names.
pub(super) fn is_name(name: &str) -> bool {
    name.len() <= MAX_COLLECTION_NAME_BYTES
        && name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
}

fn check_name(name: &str) -> Result<(), InvalidDocument> {
    is_name(name).then_some(()).ok_or(InvalidDocument::Name)
}

/// What a collection's key holds. A drop writes a record too: every change has the tag, by which shards know it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Record {
    Live { dim: u32, metric: Metric },
    Dropped,
}

impl Record {
    pub(crate) fn stored_in(key: &str, value: &[u8]) -> Option<Self> {
        let is_valid = is_collection_record(key, value) && is_name(&key[COLLECTION_KEY_PREFIX.len()..]);
        is_valid.then(|| Self::from_bytes(value).ok()).flatten()
    }
}

/// Tag, version, the dimension and the metric; or the dimension 0.
impl Encode for Record {
    fn encode(&self, writer: &mut Writer) {
        writer.raw(TAG);
        writer.u8(VERSION);
        let Self::Live { dim, metric } = *self else { return writer.u32(0) };
        writer.u32(dim);
        writer.u8(METRICS.iter().take_while(|other| **other != metric).count() as u8);
    }
}

impl Decode for Record {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let invalid = DecodeError::Invalid { what: "collection" };
        match (reader.raw(TAG.len())?, reader.u8()?, reader.u32()?) {
            (TAG, VERSION, 0) => Ok(Self::Dropped),
            (TAG, VERSION, dim @ ..=MAX_COLLECTION_DIM) => {
                Ok(Self::Live { dim, metric: *METRICS.get(usize::from(reader.u8()?)).ok_or(invalid)? })
            }
            _ => Err(invalid),
        }
    }
}
