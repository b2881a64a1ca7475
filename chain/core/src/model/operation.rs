//! Operations: the single-key writes that transactions collect and blocks record.

use std::borrow::Cow;

use tensor_kernels::DeltaVector;

use crate::document::{Document, is_collection_record, is_document};
use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};

/// Maximum key length in bytes of UTF-8.
pub const MAX_KEY_BYTES: usize = 4_096;
/// Whether a key is one that an operation may have.
pub(crate) const fn is_key(key: &str) -> bool {
    matches!(key.len(), 1..=MAX_KEY_BYTES)
}

/// Keys with this prefix record how far an import has come. They exist only while it is unfinished, and
/// nothing else may be written there.
pub const IMPORT_KEY_PREFIX: &str = "_import:";
/// Goes before the key of an imported row to name its value, where the key itself holds the vector.
#[doc(hidden)]
pub const IMPORT_VALUE_PREFIX: &str = "value/";

/// Maximum value length in bytes. It leaves 16 KiB of a 1 MiB block for the key and a delta.
pub const MAX_VALUE_BYTES: usize = (1 << 20) - (16 << 10);
/// Maximum dimension of a stored vector.
pub const MAX_EMBED_DIM: u32 = 1 << 20;
/// Maximum dimension of an addition. A dense delta and its result then fit in one block.
pub const MAX_ADDITION_DIM: u32 = 1 << 17;
/// Maximum number of blocks between a transaction's begin height and the tip when it commits, if it has a supplied
/// delta or an addition. In a cluster below version 5 the limit applies to every transaction.
pub const BEGIN_WINDOW: u64 = 1_024;
/// Maximum operations in a block, and therefore in a changeset.
pub const MAX_BLOCK_TRANSACTIONS: usize = 1_000;
/// Maximum encoded size of a block's changesets, in bytes.
pub const MAX_BLOCK_BYTES: usize = 1 << 20;

/// One write to one key. A whole transaction is a
/// [`TransactionWorkspace`](crate::TransactionWorkspace).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Operation {
    /// Inserts or overwrites a value.
    Put {
        /// Key, 1 to 4,096 bytes.
        key: String,
        /// New value.
        data: Vec<u8>,
    },
    /// Removes a key; removing an absent key succeeds and changes nothing.
    Delete {
        /// Key, 1 to 4,096 bytes.
        key: String,
    },
    /// Overwrites an existing value; fails if the key does not exist.
    Update {
        /// Key, 1 to 4,096 bytes.
        key: String,
        /// New value.
        data: Vec<u8>,
    },
    /// Writes a vector as the key's value.
    Embed {
        /// Key, 1 to 4,096 bytes.
        key: String,
        /// New value.
        vector: DeltaVector,
    },
    /// Writes a value if the current value equals the expected one; fails otherwise.
    CompareAndSwap {
        /// Key, 1 to 4,096 bytes.
        key: String,
        /// The value the key must have; `None` means that it must be absent.
        expected: Option<Vec<u8>>,
        /// New value.
        new: Vec<u8>,
    },
}

/// Why an operation is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TransactionError {
    /// The key is empty or too long.
    #[error("key of {got} bytes: expected 1 to {MAX_KEY_BYTES}")]
    KeyLength {
        /// Its length in bytes.
        got: usize,
    },
    /// The value, or the expected value, is too long.
    #[error("value of {got} bytes: at most {MAX_VALUE_BYTES} are allowed")]
    ValueLength {
        /// Its length in bytes.
        got: usize,
    },
    /// The vector's dimension is too large: above [`MAX_EMBED_DIM`], or above [`MAX_ADDITION_DIM`] in an addition.
    #[error("vector of {got} components: {}", dimension_limit(*got))]
    VectorDim {
        /// Its dimension.
        got: u32,
    },
}

fn dimension_limit(got: u32) -> String {
    match got > MAX_EMBED_DIM {
        true => format!("at most {MAX_EMBED_DIM} are allowed"),
        false => format!("at most {MAX_ADDITION_DIM} are allowed in an addition"),
    }
}

impl Operation {
    /// The key that the operation writes.
    #[must_use]
    pub fn key(&self) -> &str {
        match self {
            Self::Put { key, .. }
            | Self::Delete { key }
            | Self::Update { key, .. }
            | Self::Embed { key, .. }
            | Self::CompareAndSwap { key, .. } => key,
        }
    }

    /// The key's value after the operation: the canonical encoding for a vector, `None` for a deletion.
    #[must_use]
    pub fn written(&self) -> Option<Cow<'_, [u8]>> {
        match self {
            Self::Put { data, .. } | Self::Update { data, .. } | Self::CompareAndSwap { new: data, .. } => {
                Some(Cow::Borrowed(data))
            }
            Self::Embed { vector, .. } => Some(Cow::Owned(vector.to_bytes())),
            Self::Delete { .. } => None,
        }
    }

    /// The bytes that it writes, unless they are a vector's.
    fn data(&self) -> Option<&[u8]> {
        match self {
            Self::Put { data, .. } | Self::Update { data, .. } | Self::CompareAndSwap { new: data, .. } => {
                Some(data)
            }
            Self::Embed { .. } | Self::Delete { .. } => None,
        }
    }

    /// Whether it writes the record of a collection, valid or not.
    pub(crate) fn writes_collection(&self) -> bool {
        self.data().is_some_and(|data| is_collection_record(self.key(), data))
    }

    /// Whether it writes a document, valid or not.
    pub(crate) fn writes_document(&self) -> bool {
        self.data().is_some_and(|data| is_document(self.key(), data))
    }

    /// The vector that it leaves: the value itself, or that of a document.
    pub(crate) fn vector(&self) -> Option<Cow<'_, DeltaVector>> {
        match self {
            Self::Embed { vector, .. } => Some(Cow::Borrowed(vector)),
            _ => Some(Cow::Owned(Document::stored_in(self.key(), self.data()?)?.into_vector())),
        }
    }

    /// The name used in listings.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Put { .. } => "put",
            Self::Delete { .. } => "delete",
            Self::Update { .. } => "update",
            Self::Embed { .. } => "embed",
            Self::CompareAndSwap { .. } => "compare_and_swap",
        }
    }

    /// Whether a changeset of this operation alone is sure to fit a block. A compare-and-swap holds two values, so
    /// it can pass [`check`](Self::check) and not fit.
    #[must_use]
    pub fn fits_a_block(&self) -> bool {
        self.size_hint() + 16 <= MAX_BLOCK_BYTES // with the changeset's own fields
    }

    /// Checks all length limits. Transactions and decoders call this for every operation they receive.
    ///
    /// # Errors
    /// A length is out of range; the first one is reported.
    pub fn check(&self) -> Result<(), TransactionError> {
        if !is_key(self.key()) {
            return Err(TransactionError::KeyLength { got: self.key().len() });
        }
        let value = |bytes: &[u8]| match bytes.len() {
            got if got > MAX_VALUE_BYTES => Err(TransactionError::ValueLength { got }),
            _ => Ok(()),
        };
        match self {
            Self::Put { data, .. } | Self::Update { data, .. } => value(data),
            Self::CompareAndSwap { expected, new, .. } => {
                value(new).and_then(|()| expected.as_deref().map_or(Ok(()), value))
            }
            Self::Embed { vector, .. } if vector.dim() > MAX_EMBED_DIM => {
                Err(TransactionError::VectorDim { got: vector.dim() })
            }
            Self::Embed { .. } | Self::Delete { .. } => Ok(()),
        }
    }
}

/// A tag byte, the key, then the fields of the variant.
impl Encode for Operation {
    fn encode(&self, writer: &mut Writer) {
        let mut start = |tag: u8| {
            writer.u8(tag);
            writer.str(self.key());
        };
        match self {
            Self::Put { data, .. } => {
                start(0);
                writer.bytes(data);
            }
            Self::Delete { .. } => start(1),
            Self::Update { data, .. } => {
                start(2);
                writer.bytes(data);
            }
            Self::Embed { vector, .. } => {
                start(3);
                vector.encode(writer);
            }
            Self::CompareAndSwap { expected, new, .. } => {
                start(4);
                writer.bool(expected.is_some());
                if let Some(expected) = expected {
                    writer.bytes(expected);
                }
                writer.bytes(new);
            }
        }
    }

    fn size_hint(&self) -> usize {
        let value = match self {
            Self::Put { data, .. } | Self::Update { data, .. } => data.len(),
            Self::Delete { .. } => 0,
            Self::Embed { vector, .. } => 4 * vector.nnz(), // a short gap and a code
            Self::CompareAndSwap { expected, new, .. } => expected.as_ref().map_or(0, Vec::len) + new.len(),
        };
        16 + self.key().len() + value // with tag and lengths
    }
}

impl Decode for Operation {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let tag = reader.u8()?;
        let key = reader.str()?.to_owned();
        let transaction = match tag {
            0 => Self::Put { key, data: reader.bytes()?.to_vec() },
            1 => Self::Delete { key },
            2 => Self::Update { key, data: reader.bytes()?.to_vec() },
            3 => Self::Embed { key, vector: DeltaVector::decode(reader)? },
            4 => {
                let expected = match reader.bool()? {
                    true => Some(reader.bytes()?.to_vec()),
                    false => None,
                };
                Self::CompareAndSwap { key, expected, new: reader.bytes()?.to_vec() }
            }
            got => return Err(DecodeError::UnknownTag { what: "operation", got }),
        };
        Ok(transaction)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use proptest::prelude::*;
    use tensor_kernels::SparseVec;

    fn bytes() -> impl Strategy<Value = Vec<u8>> {
        proptest::collection::vec(any::<u8>(), 0..40)
    }

    /// Any operation that passes [`Operation::check`].
    pub(crate) fn any_transaction() -> impl Strategy<Value = Operation> {
        let vector = proptest::collection::vec(-9f32..9.0, 0..6)
            .prop_map(|dense| DeltaVector::from_sparse(&SparseVec::from_dense(&dense).unwrap()).unwrap());
        (".{1,12}", bytes(), bytes(), vector, 0..6).prop_map(|(key, data, other, vector, kind)| match kind {
            0 => Operation::Put { key, data },
            1 => Operation::Delete { key },
            2 => Operation::Update { key, data },
            3 => Operation::Embed { key, vector },
            4 => Operation::CompareAndSwap { key, expected: None, new: data },
            _ => Operation::CompareAndSwap { key, expected: Some(other), new: data },
        })
    }

    proptest! {
        #[test]
        fn an_operation_comes_back_from_its_bytes(transaction in any_transaction()) {
            prop_assert!(transaction.check().is_ok());
            prop_assert_eq!(Operation::from_bytes(&transaction.to_bytes()).unwrap(), transaction);
        }

        #[test]
        fn no_bytes_panic_and_what_decodes_has_no_other_encoding(bytes in bytes()) {
            if let Ok(transaction) = Operation::from_bytes(&bytes) {
                prop_assert_eq!(transaction.to_bytes(), bytes);
            }
        }
    }

    #[test]
    fn lengths_are_checked_at_both_ends() {
        let put =
            |key: usize, value: usize| Operation::Put { key: "k".repeat(key), data: vec![0; value] }.check();
        assert_eq!(put(0, 0), Err(TransactionError::KeyLength { got: 0 }));
        assert_eq!(put(1, MAX_VALUE_BYTES), Ok(()));
        assert_eq!(
            put(MAX_KEY_BYTES, MAX_VALUE_BYTES + 1),
            Err(TransactionError::ValueLength { got: MAX_VALUE_BYTES + 1 })
        );
        assert_eq!(put(MAX_KEY_BYTES + 1, 0), Err(TransactionError::KeyLength { got: MAX_KEY_BYTES + 1 }));
        let expected = Some(vec![0; MAX_VALUE_BYTES + 1]);
        let swap = Operation::CompareAndSwap { key: "k".to_owned(), expected, new: Vec::new() };
        assert!(swap.check().is_err());
        let embed = |dim| Operation::Embed { key: "k".to_owned(), vector: DeltaVector::zero(dim) }.check();
        assert_eq!(
            (embed(MAX_EMBED_DIM), embed(u32::MAX)),
            (Ok(()), Err(TransactionError::VectorDim { got: u32::MAX }))
        );
    }
}
