//! The proof that a checkpoint extends an older one.

use std::fmt;
use std::str::FromStr;

use super::checkpoint::{SignedCheckpoint, TreeHead};
use super::error::{AuditError, same_chain};
use super::keys::TrustedKeys;
use super::text::{parse_field, parse_path, split_proof, write_path};
use super::tree::is_consistent;
use crate::primitives::hash::Hash;

const FORMAT_LINE: &str = "tensor-chain/consistency-proof@v1";

/// A checkpoint, with an RFC 6962 consistency proof that its history starts with that of an older one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsistencyProof {
    pub(super) old_size: u64,
    pub(super) path: Vec<Hash>,
    pub(super) checkpoint: SignedCheckpoint,
}

impl ConsistencyProof {
    /// The start of the text of every version.
    pub const PREFIX: &str = "tensor-chain/consistency-proof@";

    /// The newer checkpoint.
    #[must_use]
    pub const fn checkpoint(&self) -> &SignedCheckpoint {
        &self.checkpoint
    }

    /// Checks that a quorum of the trusted keys signed the newer checkpoint, and that it extends `old`.
    ///
    /// # Errors
    /// As [`SignedCheckpoint::verify`] and [`check_hashes`](Self::check_hashes).
    pub fn verify(&self, old: &TreeHead, trusted: &TrustedKeys) -> Result<(), AuditError> {
        self.checkpoint.verify(trusted)?;
        self.check_hashes(old)
    }

    /// Checks that the newer checkpoint extends `old`, whoever signed it.
    ///
    /// # Errors
    /// The proof is for another chain or an older checkpoint of another size, or does not lead to both roots.
    pub fn check_hashes(&self, old: &TreeHead) -> Result<(), AuditError> {
        let new = self.checkpoint.head();
        same_chain(new.chain, old.chain)?;
        if new.size < old.size {
            return Err(AuditError::Shorter { size: new.size, old: old.size });
        }
        if self.old_size != old.size {
            return Err(AuditError::Mismatch { reason: "it starts from a checkpoint of another size" });
        }
        match is_consistent((old.size, &old.root), (new.size, &new.root), &self.path) {
            true => Ok(()),
            false => Err(AuditError::NotAnExtension { old: old.size }),
        }
    }
}

impl fmt::Display for ConsistencyProof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{FORMAT_LINE}\nold {}", self.old_size)?;
        write_path(f, &self.path)?;
        write!(f, "\n{}", self.checkpoint)
    }
}

impl FromStr for ConsistencyProof {
    type Err = AuditError;

    fn from_str(text: &str) -> Result<Self, AuditError> {
        let (mut lines, checkpoint) = split_proof(text, FORMAT_LINE)?;
        let old_size = parse_field(lines.next(), "old")?;
        Ok(Self { old_size, path: parse_path(lines)?, checkpoint: checkpoint.parse()? })
    }
}
