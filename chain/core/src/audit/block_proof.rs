//! Proofs about one block under a checkpoint, in the format c2sp.org/tlog-proof. The block's hash is the log entry. The
//! `extra` line holds the header and the path from it to a value or a write.

use std::fmt;
use std::str::FromStr;

use super::checkpoint::SignedCheckpoint;
use super::error::AuditError;
use super::keys::TrustedKeys;
use super::text::{from_base64, parse_field, parse_path, split_proof, to_base64, write_path};
use crate::model::block::{BlockHeader, decode_list, encode_list};
use crate::model::changeset::Changeset;
use crate::model::operation::Operation;
use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use crate::primitives::hash::Hash;
use crate::primitives::ids::Height;
use crate::primitives::merkle;
use crate::query::proof::KeyProof;

const FORMAT_LINE: &str = "c2sp.org/tlog-proof@v1";
/// Version of the `extra` data: its first byte.
const VERSION: u8 = 1;
const VALUE: u8 = 1;
const WRITE: u8 = 2;

/// What a [`BlockProof`] shows.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Statement {
    /// The state of a key after the last block of the checkpoint.
    Value {
        /// The key.
        key: String,
        /// The height of its last write and its value; `None` if it is absent.
        value: Option<(Height, Vec<u8>)>,
    },
    /// Operations on a key that the block contains. The key may have been written again since, even in that block.
    Write {
        /// The key.
        key: String,
        /// At least one operation, in the order they were applied.
        operations: Vec<Operation>,
    },
}

/// A key's value or absence, or a write, with the path from it to a signed checkpoint.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BlockProof {
    pub(super) evidence: Evidence,
    pub(super) path: Vec<Hash>,
    pub(super) checkpoint: SignedCheckpoint,
}

/// The path from a statement to a block header.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Evidence {
    Value { key: String, proof: KeyProof },
    Write { key: String, header: BlockHeader, changesets: Vec<IncludedChangeset> },
}

/// A changeset and its path to the block's `tx_root`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct IncludedChangeset {
    pub(super) position: u32,
    pub(super) changeset: Changeset,
    pub(super) path: Vec<Hash>,
}

impl BlockProof {
    /// The start of the text of every version.
    pub const PREFIX: &str = "c2sp.org/tlog-proof@";

    /// The header of the block that the proof is about.
    #[must_use]
    pub const fn header(&self) -> &BlockHeader {
        self.evidence.header()
    }

    /// The checkpoint that the proof leads to.
    #[must_use]
    pub const fn checkpoint(&self) -> &SignedCheckpoint {
        &self.checkpoint
    }

    /// Checks the proof and the signatures of its checkpoint, and returns what it shows. Unless the keys have a
    /// [layout](TrustedKeys::layout), that holds for their chain only.
    ///
    /// # Errors
    /// The key belongs to another shard. Otherwise as [`SignedCheckpoint::verify`] and
    /// [`check_hashes`](Self::check_hashes).
    pub fn verify(&self, trusted: &TrustedKeys) -> Result<Statement, AuditError> {
        self.checkpoint.verify(trusted)?;
        let (Evidence::Value { key, .. } | Evidence::Write { key, .. }) = &self.evidence;
        trusted.layout().map_or(Ok(()), |layout| layout.check(key))?;
        self.check_hashes()
    }

    /// Checks only that the proof is consistent in itself. Anyone can make such a proof of anything, so the result
    /// means nothing unless the block hash or the checkpoint is known from elsewhere.
    ///
    /// # Errors
    /// A path does not lead to its root.
    pub fn check_hashes(&self) -> Result<Statement, AuditError> {
        let mismatch = |reason| AuditError::Mismatch { reason };
        let (header, head) = (self.header(), self.checkpoint.head());
        let hash = header.hash();
        if !is_included(&head.root, &hash.0, header.height.0, head.size, &self.path) {
            return Err(mismatch("the block is not under the checkpoint"));
        }
        match &self.evidence {
            // Otherwise an outdated value could be shown under a recent checkpoint.
            Evidence::Value { .. } if header.height.0 != head.size - 1 => {
                Err(mismatch("the value is not from the last block of the checkpoint"))
            }
            Evidence::Value { key, proof } => {
                let value = proof.verify(&hash, key);
                let value = value.map_err(|_| mismatch("the key's path does not lead to the state root"))?;
                let value = value.map(|(height, bytes)| (height, bytes.to_vec()));
                Ok(Statement::Value { key: key.clone(), value })
            }
            Evidence::Write { key, changesets, .. } => {
                let in_order = changesets.is_sorted_by(|a, b| a.position < b.position);
                if !in_order || !changesets.iter().all(|included| included.is_in(header)) {
                    return Err(mismatch("a changeset is not in the block"));
                }
                let operations = changesets.iter().flat_map(|included| included.changeset.transactions());
                let operations: Vec<_> = operations.filter(|write| write.key() == key).cloned().collect();
                match operations.is_empty() {
                    true => Err(mismatch("no changeset writes the key")),
                    false => Ok(Statement::Write { key: key.clone(), operations }),
                }
            }
        }
    }
}

fn is_included(root: &Hash, leaf: &[u8], index: u64, size: u64, path: &[Hash]) -> bool {
    match (usize::try_from(index), usize::try_from(size)) {
        (Ok(index), Ok(size)) => merkle::verify(root, leaf, index, size, path),
        _ => false,
    }
}

impl Evidence {
    pub(super) const fn header(&self) -> &BlockHeader {
        match self {
            Self::Value { proof, .. } => proof.header(),
            Self::Write { header, .. } => header,
        }
    }
}

impl IncludedChangeset {
    fn is_in(&self, header: &BlockHeader) -> bool {
        let leaf = self.changeset.to_bytes();
        is_included(&header.tx_root.0, &leaf, self.position.into(), header.tx_count.into(), &self.path)
    }
}

impl fmt::Display for BlockProof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let extra = to_base64(&self.evidence.to_bytes());
        writeln!(f, "{FORMAT_LINE}\nextra {extra}\nindex {}", self.header().height)?;
        write_path(f, &self.path)?;
        write!(f, "\n{}", self.checkpoint)
    }
}

impl FromStr for BlockProof {
    type Err = AuditError;

    fn from_str(text: &str) -> Result<Self, AuditError> {
        let invalid = |reason: &str| AuditError::format("proof", reason);
        let (mut lines, checkpoint) = split_proof(text, FORMAT_LINE)?;
        let extra = lines.next().and_then(|line| from_base64(line.strip_prefix("extra ")?));
        let extra = extra.ok_or_else(|| invalid("expected the line `extra BASE64`"))?;
        if let Some(version) = extra.first().filter(|&&version| version != VERSION) {
            return Err(invalid(&format!("it has version {version}; this program reads version {VERSION}")));
        }
        let evidence = Evidence::from_bytes(&extra).map_err(|error| AuditError::format("proof", error))?;
        if parse_field(lines.next(), "index")? != evidence.header().height.0 {
            return Err(invalid("the index is not the height of the block"));
        }
        Ok(Self { evidence, path: parse_path(lines)?, checkpoint: checkpoint.parse()? })
    }
}

/// Version, kind, key, header, and then the state proof or the changesets.
impl Encode for Evidence {
    fn encode(&self, writer: &mut Writer) {
        match self {
            Self::Value { key, proof } => {
                writer.raw(&[VERSION, VALUE]);
                writer.str(key);
                proof.encode(writer);
            }
            Self::Write { key, header, changesets } => {
                writer.raw(&[VERSION, WRITE]);
                writer.str(key);
                header.encode(writer);
                encode_list(changesets, writer);
            }
        }
    }
}

impl Decode for Evidence {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let [version, kind] = reader.array()?;
        let key = reader.str()?.to_owned();
        match (version, kind) {
            (VERSION, VALUE) => Ok(Self::Value { key, proof: KeyProof::decode(reader)? }),
            (VERSION, WRITE) => Ok(Self::Write {
                key,
                header: BlockHeader::decode(reader)?,
                changesets: decode_list(reader)?,
            }),
            (_, got) => Err(DecodeError::UnknownTag { what: "kind of proof", got }),
        }
    }
}

impl Encode for IncludedChangeset {
    fn encode(&self, writer: &mut Writer) {
        writer.u32(self.position);
        self.changeset.encode(writer);
        writer.varint(self.path.len() as u64);
        writer.raw(self.path.as_flattened());
    }
}

impl Decode for IncludedChangeset {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let (position, changeset) = (reader.u32()?, Changeset::decode(reader)?);
        let path = (0..reader.count(32)?).map(|_| reader.array()).collect::<Result<_, _>>()?;
        Ok(Self { position, changeset, path })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::audit::BlockTree;
    use crate::chain::TensorChain;
    use crate::ledger::store::TensorStore;

    #[test]
    fn an_outdated_value_is_refused_under_a_later_checkpoint() {
        let chain = TensorChain::new(TensorStore::new(), "test");
        chain.initialize().unwrap();
        let (identity, mut tree) = (chain.store().identity().unwrap(), BlockTree::new());
        chain.put("k", "old").unwrap();
        let old = tree.prove_value(&chain, "k").unwrap().sign(identity);
        chain.put("k", "new").unwrap();
        let later = tree.prove_write(&chain, "k", Height(1)).unwrap().sign(identity);
        let spliced = BlockProof { evidence: old.evidence, ..later };
        assert!(spliced.check_hashes().unwrap_err().to_string().contains("not from the last block"));
    }
}
