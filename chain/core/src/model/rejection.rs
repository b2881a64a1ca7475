//! Why `apply` rejected a changeset. Every node computes the same rejections.

use crate::model::operation::BEGIN_WINDOW;
use crate::primitives::encoding::DecodeError;
use crate::primitives::ids::Height;

/// Maximum value bytes echoed in a rejection. A block can have 1,000 rejections, each cached for client retries.
pub const MAX_ECHOED_BYTES: usize = 2 << 10;

/// Why one changeset was rejected. The rest of its batch is unaffected.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum Rejection {
    /// It conflicts with a commit made since it began.
    #[error("conflict with the block at height {with}: {cause}")]
    Conflict {
        /// The cause of the conflict.
        cause: ConflictCause,
        /// The block that holds the other commit.
        with: Height,
    },
    /// It began too long ago to be checked for conflicts: more than [`BEGIN_WINDOW`] blocks with supplied deltas ago if
    /// it has one, or more than that many blocks of any kind ago if it has additions. Or it began below the horizon of
    /// a pruned chain.
    #[error("transaction began at height {begin}, {}", too_old(*begin, *tip))]
    BeginTooOld {
        /// Its begin height.
        begin: Height,
        /// Height of the tip.
        tip: Height,
    },
    /// Its begin height is above the tip.
    #[error("transaction began at height {begin}, above the tip {tip}")]
    BeginAboveTip {
        /// Its begin height.
        begin: Height,
        /// Height of the tip.
        tip: Height,
    },
    /// An `Update` of a key that does not exist.
    #[error("cannot update key {key:?}: it does not exist")]
    KeyAbsent {
        /// The key.
        key: String,
    },
    /// A `CompareAndSwap` found a different value.
    #[error("key {key:?} holds {}, expected {}", describe(found), describe(expected))]
    ValueDiffers {
        /// The key.
        key: String,
        /// The expected value; `None` means absent.
        expected: Option<Vec<u8>>,
        /// The actual value; `None` means absent.
        found: Option<Vec<u8>>,
    },
    /// Like [`ValueDiffers`](Self::ValueDiffers), when the two values together exceed [`MAX_ECHOED_BYTES`].
    #[error("key {key:?} does not hold the expected value; the values are too long to show")]
    LongValueDiffers {
        /// The key.
        key: String,
    },
    /// An invalid write to the codebook's key.
    #[error("codebook: {0}")]
    Codebook(CodebookFault),
    /// Its delta's dimension differs from the chain's.
    #[error("the delta has dimension {got}, but this chain uses {expected}")]
    DeltaDimension {
        /// Dimension of the delta.
        got: u32,
        /// Dimension of the chain.
        expected: u32,
    },
    /// Returned for a retried request whose original rejection was too large to cache.
    #[error(
        "the write was rejected on an earlier attempt and changed nothing; the reason was too large to cache"
    )]
    DetailsForgotten,
}

/// Why a changeset conflicts with an accepted one.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum ConflictCause {
    /// A key in its read or write set was written since it began.
    #[error("key {key:?} was written since the transaction began")]
    Key {
        /// The key.
        key: String,
    },
    /// Their deltas are too similar. [`explain_conflict`](crate::TensorChain::explain_conflict) says by which rule.
    #[error("the deltas conflict (similarity {similarity:.4})")]
    Delta {
        /// Cosine similarity of the deltas. Deltas with the same non-zero positions conflict at any similarity.
        similarity: f64,
    },
}

/// Why a write to the codebook's key is invalid.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum CodebookFault {
    /// An operation other than `Put`.
    #[error("its key can only be written with a put")]
    NotAPut,
    /// The value cannot be decoded as a codebook.
    #[error(transparent)]
    Record(DecodeError),
    /// The codebook's dimension differs from the chain's.
    #[error("the entries have dimension {got}, but this chain uses {expected}")]
    Dimension {
        /// Dimension of the codebook.
        got: usize,
        /// Dimension of the chain.
        expected: usize,
    },
    /// The epoch is not the active epoch plus one.
    #[error("epoch {got} does not follow the active epoch {in_force}")]
    Epoch {
        /// Epoch of the codebook.
        got: u64,
        /// The active epoch; 0 if there is no codebook.
        in_force: u64,
    },
    /// The entries exceed the range of deltas, or the metric does not define a nearest entry.
    #[error("it has no integer form: its values are too large, or its metric is the dot product")]
    NotForConsensus,
}

/// A rejection does not hold the horizon.
fn too_old(begin: Height, tip: Height) -> String {
    match tip.0.saturating_sub(begin.0) > BEGIN_WINDOW {
        true => format!(
            "more than {BEGIN_WINDOW} blocks below the tip {tip}: a delta is compared with the last {BEGIN_WINDOW} \
             blocks that have deltas, an addition with the last {BEGIN_WINDOW} blocks, and nothing with pruned ones"
        ),
        false => "and the history has been pruned beyond that since".to_owned(),
    }
}

impl Rejection {
    /// Of a `CompareAndSwap` that found another value.
    pub(crate) fn value_differs(key: &str, expected: Option<&[u8]>, found: Option<Vec<u8>>) -> Self {
        let key = key.to_owned();
        let bytes = expected.map_or(0, <[u8]>::len) + found.as_ref().map_or(0, Vec::len);
        match bytes <= MAX_ECHOED_BYTES {
            true => Self::ValueDiffers { key, expected: expected.map(<[u8]>::to_vec), found },
            false => Self::LongValueDiffers { key },
        }
    }
}

/// Short values as text or in hex, long ones by their length.
fn describe(value: &Option<Vec<u8>>) -> String {
    let Some(bytes) = value else { return "nothing".to_owned() };
    match str::from_utf8(bytes) {
        Ok(text) if text.len() <= 64 && !text.contains(char::is_control) => format!("{text:?}"),
        _ if bytes.len() <= 16 => {
            format!("0x{}", bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>())
        }
        _ => format!("{} bytes", bytes.len()),
    }
}
