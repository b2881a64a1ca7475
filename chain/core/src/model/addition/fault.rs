//! Why an addition is refused.

use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use crate::primitives::ids::Height;

/// Why an addition is refused, and its changeset with it.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum Fault {
    /// It conflicts with an addition to the same key that was accepted since the begin height.
    #[error(
        "the addition to key {key:?} conflicts with one in the block at height {with} (similarity {similarity:.4}); \
         retry from a later height, or add without a begin height"
    )]
    Conflict {
        /// The key.
        key: String,
        /// The block that holds the other addition.
        with: Height,
        /// Cosine similarity of the deltas. Deltas with mostly the same non-zero positions conflict at any similarity.
        similarity: f64,
    },
    /// The key holds plain bytes.
    #[error("cannot add to key {key:?}: its value is not a vector; embed a vector or delete the key first")]
    NotAVector {
        /// The key.
        key: String,
    },
    /// The key holds a vector of another dimension.
    #[error("cannot add a vector of dimension {got} to key {key:?}, which holds one of dimension {expected}")]
    Dimension {
        /// The key.
        key: String,
        /// Dimension of the delta.
        got: u32,
        /// Dimension of the stored vector.
        expected: u32,
    },
    /// A component of the sum is too large for a stored vector.
    #[error("cannot add to key {key:?}: a component of the sum would exceed 2,139,029,504 in magnitude")]
    Overflow {
        /// The key.
        key: String,
    },
    /// Rounding would move a component of the sum by 0.5 or more, or would undo the whole addition.
    #[error(
        "cannot add to key {key:?}: the sum does not fit in 16-bit fixed point, so the addition would be lost or \
         changed; give large and small numbers keys of their own, or store them as a value"
    )]
    Lost {
        /// The key.
        key: String,
    },
}

impl Fault {
    /// The key of the addition.
    #[must_use]
    pub fn key(&self) -> &str {
        match self {
            Self::Conflict { key, .. }
            | Self::NotAVector { key }
            | Self::Dimension { key, .. }
            | Self::Overflow { key }
            | Self::Lost { key } => key,
        }
    }
}

/// A tag byte, the key, then the fields of the variant.
impl Encode for Fault {
    fn encode(&self, writer: &mut Writer) {
        let mut start = |tag: u8| {
            writer.u8(tag);
            writer.str(self.key());
        };
        match self {
            Self::Conflict { with, similarity, .. } => {
                start(0);
                with.encode(writer);
                writer.u64(similarity.to_bits());
            }
            Self::NotAVector { .. } => start(1),
            Self::Dimension { got, expected, .. } => {
                start(2);
                writer.u32(*got);
                writer.u32(*expected);
            }
            Self::Overflow { .. } => start(3),
            Self::Lost { .. } => start(4),
        }
    }
}

impl Decode for Fault {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let (tag, key) = (reader.u8()?, reader.str()?.to_owned());
        Ok(match tag {
            0 => Self::Conflict {
                key,
                with: Height::decode(reader)?,
                similarity: f64::from_bits(reader.u64()?),
            },
            1 => Self::NotAVector { key },
            2 => Self::Dimension { key, got: reader.u32()?, expected: reader.u32()? },
            3 => Self::Overflow { key },
            4 => Self::Lost { key },
            got => return Err(DecodeError::UnknownTag { what: "addition fault", got }),
        })
    }
}
