//! Inclusion and exclusion proofs for a key, verifiable with only a state root.

use super::nodes::{EMPTY_HASH, Leaf, branch_hash, leaf_hash, value_hash};
use super::path::{MAX_DEPTH, bit};
use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use crate::primitives::hash::{Hash, sha256};
use crate::primitives::ids::{Height, StateRoot};

/// Proof that a key has a value, or that it has none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StateProof {
    end: End,
    /// The sibling hashes along the key's path, from the root down.
    siblings: Vec<Hash>,
}

/// The node at the end of the key's path.
#[derive(Debug, Clone, PartialEq, Eq)]
enum End {
    /// Nothing: the key is absent.
    Empty,
    /// Another key, alone in a subtree where this one would be: the key is absent.
    OtherKey { key_hash: Hash, value_hash: Hash },
    /// The key's value and the height of the block that wrote it.
    Value { written_at: Height, value: Vec<u8> },
}

/// Why a proof failed verification.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ProofError {
    /// The proof hashes to a different root.
    #[error("the proof leads to state root {got}: expected {expected}")]
    Root {
        /// The root computed from the proof.
        got: StateRoot,
        /// The root it was checked against.
        expected: StateRoot,
    },
    /// The proof claims that the key is absent, but the other key that it presents is the same key.
    #[error("the proof of absence contains the key itself")]
    SameKey,
}

impl StateProof {
    /// A proof from the leaf at the end of the way, if any; `None` where that does not fit the value.
    pub(super) fn new(
        leaf: Option<Leaf>,
        key: Hash,
        present: Option<(Height, Vec<u8>)>,
        siblings: Vec<Hash>,
    ) -> Option<Self> {
        let end = match (leaf, present) {
            (None, None) => End::Empty,
            (Some(Leaf { key_hash, value_hash }), None) if key_hash != key => {
                End::OtherKey { key_hash, value_hash }
            }
            (Some(Leaf { key_hash, value_hash: hash }), Some((written_at, value)))
                if key_hash == key && hash == value_hash(written_at, &value) =>
            {
                End::Value { written_at, value }
            }
            _ => return None,
        };
        Some(Self { end, siblings })
    }

    /// Verifies the proof against `root`. Returns the height at which the key was last written and its value, or `None`
    /// if the key is absent.
    ///
    /// # Errors
    /// The proof is for a different root or key, or was tampered with.
    pub fn verify(&self, root: &StateRoot, key: &[u8]) -> Result<Option<(Height, &[u8])>, ProofError> {
        let key_hash = sha256(&[key]);
        let (end, value) = match &self.end {
            End::Empty => (EMPTY_HASH, None),
            &End::OtherKey { key_hash: other, value_hash } => {
                if other == key_hash {
                    return Err(ProofError::SameKey);
                }
                (leaf_hash(&other, &value_hash), None)
            }
            End::Value { written_at, value } => {
                let value_hash = value_hash(*written_at, value);
                (leaf_hash(&key_hash, &value_hash), Some((*written_at, value.as_slice())))
            }
        };
        // Each sibling is at the depth of its bit of the key's hash; there are at most MAX_DEPTH.
        let upwards = self.siblings.iter().enumerate().rev();
        let got = upwards.fold(end, |hash, (depth, sibling)| {
            if bit(&key_hash, depth) { branch_hash(sibling, &hash) } else { branch_hash(&hash, sibling) }
        });
        if got != root.0 {
            return Err(ProofError::Root { got: StateRoot(got), expected: *root });
        }
        Ok(value)
    }
}

/// Encodes the terminal node, then the siblings from the root down.
impl Encode for StateProof {
    fn encode(&self, writer: &mut Writer) {
        match &self.end {
            End::Empty => writer.u8(0),
            End::OtherKey { key_hash, value_hash } => {
                writer.u8(1);
                writer.raw(key_hash);
                writer.raw(value_hash);
            }
            End::Value { written_at, value } => {
                writer.u8(2);
                written_at.encode(writer);
                writer.bytes(value);
            }
        }
        writer.varint(self.siblings.len() as u64);
        self.siblings.iter().for_each(|sibling| writer.raw(sibling));
    }
}

impl Decode for StateProof {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let end = match reader.u8()? {
            0 => End::Empty,
            1 => End::OtherKey { key_hash: reader.array()?, value_hash: reader.array()? },
            2 => End::Value { written_at: Height::decode(reader)?, value: reader.bytes()?.to_vec() },
            got => return Err(DecodeError::UnknownTag { what: "state proof", got }),
        };
        let count = reader.count(size_of::<Hash>())?;
        if count > MAX_DEPTH {
            return Err(DecodeError::Invalid { what: "number of siblings" });
        }
        let siblings = (0..count).map(|_| reader.array()).collect::<Result<_, _>>()?;
        Ok(Self { end, siblings })
    }
}
