//! Inclusion and exclusion proofs for a key, verifiable with only a block hash.

use std::sync::PoisonError;

use crate::chain::TensorChain;
use crate::error::ChainError;
use crate::ledger::past_tree::PastTree;
use crate::model::block::BlockHeader;
use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use crate::primitives::ids::{BlockHash, Height};
use crate::storage::error::StoreError;
use crate::storage::state_tree::{PastNode, ProofError, StateProof};

/// A block header, with a proof of one key's value or absence in the state after that block.
///
/// ```
/// use tensor_chain::{TensorChain, TensorStore};
/// let chain = TensorChain::new(TensorStore::new(), "node1");
/// chain.initialize()?;
/// let receipt = chain.put("k", "value")?;
/// let proof = chain.prove("k")?;
/// assert_eq!(proof.verify(&receipt.hash, "k")?, Some((receipt.height, &b"value"[..])));
/// assert_eq!(chain.prove("absent")?.verify(&receipt.hash, "absent")?, None);
/// assert!(proof.verify(&receipt.hash, "absent").is_err());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyProof {
    header: BlockHeader,
    state: StateProof,
}

/// Why a proof failed verification.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum KeyProofError {
    /// The proof is for a different block.
    #[error("the proof is for block {got}, expected {expected}")]
    OtherBlock {
        /// Hash of the block in the proof.
        got: BlockHash,
        /// The hash that it was checked against.
        expected: BlockHash,
    },
    /// The proof does not match the block's state root.
    #[error(transparent)]
    State(#[from] ProofError),
}

impl TensorChain {
    /// Proves the value or absence of a key at the tip. The key of a dropped document has its value until it is
    /// deleted: see [`check_document_proof`](Self::check_document_proof).
    ///
    /// # Errors
    /// The chain is not initialized, or storage cannot be read.
    pub fn prove(&self, key: &str) -> Result<KeyProof, ChainError> {
        let (header, state) = self.ledger()?.prove(key)?;
        Ok(KeyProof { header, state })
    }

    /// Proves the value or absence of a key after the block at `height`, and discloses no other value.
    ///
    /// Its cost grows with the writes since then. Beyond 16,384 keys or 64 MiB of them, the first proof of a height
    /// reads all values of that state instead, and each further one a 256th of them.
    ///
    /// # Errors
    /// The height is above the tip or below the horizon, or storage cannot be read.
    pub fn prove_at(&self, key: &str, height: Height) -> Result<KeyProof, ChainError> {
        let at_tip = (height == self.height()).then(|| self.prove(key)).transpose()?;
        if let Some(proof) = at_tip.filter(|proof| proof.header.height == height) {
            return Ok(proof);
        }
        let (running, present) = (self.running()?, self.get_with_height(key, height)?);
        let (store, cached) =
            (running.ledger.store(), || running.past_tree.lock().unwrap_or_else(PoisonError::into_inner));
        let (header, nodes, tree) = store.read_from(height, || {
            let known = cached().as_ref().filter(|tree| tree.height == height).cloned();
            let mut tree = known.unwrap_or_else(|| PastTree::at(height));
            Ok::<_, ChainError>((store.header(height)?, tree.nodes(&running.ledger, key)?, tree))
        })?;
        let state = PastNode::prove(&nodes, key, present)
            .filter(|state| state.verify(&header.state_root, key.as_bytes()).is_ok());
        let state = state.ok_or(StoreError::Misplaced { height })?;
        *cached() = Some(tree);
        Ok(KeyProof { header, state })
    }
}

impl KeyProof {
    /// The header of the block that the proof is for.
    #[must_use]
    pub const fn header(&self) -> &BlockHeader {
        &self.header
    }

    /// Verifies the proof against the block `hash`. Returns the height at which the key was last written and its value,
    /// or `None` if the key is absent.
    ///
    /// # Errors
    /// The proof is for a different block or key, or was tampered with.
    pub fn verify(&self, hash: &BlockHash, key: &str) -> Result<Option<(Height, &[u8])>, KeyProofError> {
        let (got, expected) = (self.header.hash(), *hash);
        if got != expected {
            return Err(KeyProofError::OtherBlock { got, expected });
        }
        Ok(self.state.verify(&self.header.state_root, key.as_bytes())?)
    }
}

impl Encode for KeyProof {
    fn encode(&self, writer: &mut Writer) {
        self.header.encode(writer);
        self.state.encode(writer);
    }
}

impl Decode for KeyProof {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { header: BlockHeader::decode(reader)?, state: StateProof::decode(reader)? })
    }
}
