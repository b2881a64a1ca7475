//! The head of the block tree as a signed note (c2sp.org/tlog-checkpoint and c2sp.org/signed-note).

use std::fmt;
use std::str::FromStr;

use super::error::{AuditError, same_chain};
use super::keys::{TrustedKeys, VerifierKey};
use super::text::{from_base64, origin, parse_hash, parse_number, parse_origin, to_base64};
use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use crate::primitives::hash::Hash;
use crate::primitives::identity::{Identity, PublicIdentity};
use crate::primitives::ids::{ChainId, NodeId};

/// Maximum number of signature lines in a checkpoint.
const MAX_SIGNATURES: usize = 100;

/// The size and root of the tree over a chain's first blocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct TreeHead {
    /// The chain.
    pub chain: ChainId,
    /// Number of blocks, genesis included. At least 1.
    pub size: u64,
    /// The RFC 6962 root over their hashes.
    pub root: Hash,
}

impl TreeHead {
    /// The name of the chain's log: the first line of a checkpoint.
    #[must_use]
    pub fn origin(&self) -> String {
        origin(self.chain)
    }

    /// The root as a checkpoint shows it.
    #[must_use]
    pub fn root_base64(&self) -> String {
        to_base64(&self.root)
    }

    /// The text of the note after the fixed start of its origin.
    fn signed_text(&self) -> String {
        format!("{}\n{}\n{}\n", self.chain, self.size, self.root_base64())
    }

    pub(super) fn sign(&self, identity: &Identity) -> HeadSignature {
        HeadSignature { key: identity.public(), signature: identity.sign_note(&self.signed_text()) }
    }
}

/// One node's signature over a tree head, with its public key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HeadSignature {
    key: PublicIdentity,
    signature: [u8; 64],
}

impl HeadSignature {
    /// The node that signed `head`; `None` if the signature is for anything else.
    #[must_use]
    pub fn signer(&self, head: &TreeHead) -> Option<NodeId> {
        self.key.has_signed_note(&head.signed_text(), &self.signature).then(|| self.key.node_id())
    }
}

impl Encode for HeadSignature {
    fn encode(&self, writer: &mut Writer) {
        writer.raw(&self.key.to_bytes());
        writer.raw(&self.signature);
    }
}

impl Decode for HeadSignature {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let key = PublicIdentity::from_bytes(&reader.array()?);
        let key = key.map_err(|_| DecodeError::Invalid { what: "public key" })?;
        Ok(Self { key, signature: reader.array()? })
    }
}

/// A signature line. It may be of any key and algorithm, such as a witness's.
#[derive(Debug, Clone, PartialEq, Eq)]
struct SignatureLine {
    name: String,
    /// The key id, then the signature.
    bytes: Vec<u8>,
}

impl SignatureLine {
    fn parse(line: &str) -> Option<Self> {
        let (name, encoded) = line.strip_prefix("\u{2014} ")?.split_once(' ')?;
        let is_forbidden = |c: char| c == '+' || c.is_whitespace() || c.is_control();
        let bytes = from_base64(encoded)?;
        let is_valid = !name.is_empty() && !name.contains(is_forbidden) && bytes.len() > 4;
        is_valid.then(|| Self { name: name.to_owned(), bytes })
    }
}

/// A tree head with signatures. Parsing checks only the format: call [`verify`](Self::verify) before relying on it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SignedCheckpoint {
    head: TreeHead,
    signatures: Vec<SignatureLine>,
}

impl SignedCheckpoint {
    pub(super) fn new(head: TreeHead, signatures: &[HeadSignature]) -> Self {
        let line = |HeadSignature { key, signature }: &HeadSignature| {
            let id = VerifierKey::new(head.chain, *key).id();
            SignatureLine { name: head.origin(), bytes: [id.as_slice(), signature.as_slice()].concat() }
        };
        Self { head, signatures: signatures.iter().map(line).collect() }
    }

    /// What the checkpoint claims.
    #[must_use]
    pub const fn head(&self) -> &TreeHead {
        &self.head
    }

    /// Checks that a quorum of the trusted keys signed the checkpoint, and returns the nodes of those that did.
    /// Signatures of other keys are ignored.
    ///
    /// # Errors
    /// The checkpoint is of another chain, has an invalid signature of a trusted key, or has too few valid ones.
    pub fn verify(&self, trusted: &TrustedKeys) -> Result<Vec<NodeId>, AuditError> {
        same_chain(self.head.chain, trusted.chain())?;
        let (name, text) = (self.head.origin(), self.head.signed_text());
        let mut signers = Vec::new();
        // By key, not by line, so that a repeated line counts once.
        for key in trusted.keys() {
            let id = key.id();
            let lines = self.signatures.iter().filter(|line| line.name == name);
            let signatures: Vec<&[u8]> = lines.filter_map(|line| line.bytes.strip_prefix(&id)).collect();
            let is_valid = |bytes: &[u8]| {
                <[u8; 64]>::try_from(bytes).is_ok_and(|bytes| key.public().has_signed_note(&text, &bytes))
            };
            if !signatures.iter().copied().all(is_valid) {
                return Err(AuditError::Signature { node: key.node() });
            }
            if !signatures.is_empty() {
                signers.push(key.node());
            }
        }
        let (signed, keys, quorum) = (signers.len(), trusted.keys().len(), trusted.quorum());
        if signed < quorum { Err(AuditError::TooFewSignatures { signed, keys, quorum }) } else { Ok(signers) }
    }
}

impl fmt::Display for SignedCheckpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}\n{}\n{}\n", self.head.origin(), self.head.size, self.head.root_base64())?;
        self.signatures
            .iter()
            .try_for_each(|line| writeln!(f, "\u{2014} {} {}", line.name, to_base64(&line.bytes)))
    }
}

impl FromStr for SignedCheckpoint {
    type Err = AuditError;

    fn from_str(text: &str) -> Result<Self, AuditError> {
        let invalid = |reason: &str| AuditError::format("checkpoint", reason);
        let mut lines = text.split_terminator('\n');
        let chain = lines.next().and_then(parse_origin);
        let chain = chain.ok_or_else(|| invalid("line 1 is not tensor-chain/log/CHAIN"))?;
        let size = lines.next().and_then(parse_number).filter(|&size| size > 0);
        let size = size.ok_or_else(|| invalid("line 2 is not a number of blocks"))?;
        let root = lines.next().and_then(parse_hash);
        let root = root.ok_or_else(|| invalid("line 3 is not a hash in base64"))?;
        if lines.next() != Some("") {
            return Err(invalid("line 4 is not empty"));
        }
        let signatures: Option<Vec<_>> = lines.take(MAX_SIGNATURES + 1).map(SignatureLine::parse).collect();
        let signatures = signatures.ok_or_else(|| invalid("a signature line is malformed"))?;
        if !(1..=MAX_SIGNATURES).contains(&signatures.len()) {
            return Err(invalid(&format!("expected 1 to {MAX_SIGNATURES} signatures")));
        }
        Ok(Self { head: TreeHead { chain, size, root }, signatures })
    }
}
