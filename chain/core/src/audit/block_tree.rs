//! The tree over a chain's block hashes, from which checkpoints and proofs are made.

use std::fmt;

use super::block_proof::{BlockProof, Evidence, IncludedChangeset};
use super::checkpoint::{HeadSignature, SignedCheckpoint, TreeHead};
use super::consistency::ConsistencyProof;
use super::error::AuditError;
use super::tree::Tree;
use crate::chain::TensorChain;
use crate::error::ChainError;
use crate::model::block::leaves;
use crate::model::block_check::BlockFault;
use crate::model::changeset::Changeset;
use crate::model::operation::{IMPORT_KEY_PREFIX, IMPORT_VALUE_PREFIX};
use crate::primitives::hash::Hash;
use crate::primitives::identity::Identity;
use crate::primitives::ids::{BlockHash, Height};
use crate::primitives::merkle::leaf_hash;
use crate::query::proof::KeyProof;

/// The RFC 6962 tree over the block hashes of one chain. Always pass it the same chain.
///
/// Each call first adds the hashes that the tree does not have yet, from the chain's index. Keep the tree
/// to pay for that once. It takes about one byte of memory per block, and a proof rereads fewer than 200 hashes.
#[derive(Debug, Default)]
pub struct BlockTree {
    tree: Tree,
    /// Hash of the last block in the tree.
    last: Option<BlockHash>,
}

impl BlockTree {
    /// Creates an empty tree.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Number of blocks in the tree.
    #[must_use]
    pub const fn size(&self) -> u64 {
        self.tree.size()
    }

    /// Adds blocks until the tree has at least `size`.
    ///
    /// # Errors
    /// The chain has fewer blocks, cannot be read, has diverged from its cluster or is not the chain of this tree.
    pub fn extend(&mut self, chain: &TensorChain, size: u64) -> Result<(), ChainError> {
        let ledger = chain.ledger()?;
        if let Some(&divergence) = chain.store().divergence() {
            return Err(divergence.into());
        }
        let last = Height(size.saturating_sub(1));
        if last > ledger.tip().height {
            return Err(ChainError::BlockNotFound(last));
        }
        if let Some(expected) = self.last.filter(|_| self.size() < size) {
            let actual = chain.store().hash(Height(self.size() - 1))?;
            if expected != actual {
                let fault = BlockFault::InvalidHash { expected, actual };
                return Err(ChainError::ValidationFailed { height: Height(self.size()), fault });
            }
        }
        while let Some(base) = chain.store().base().filter(|base| self.size() < size.min(base.height().0)) {
            for hash in base.hashes_from(Height(self.size()))? {
                self.tree.push(leaf_hash(&hash.0));
                self.last = Some(hash);
            }
        }
        for height in (self.size()..size).map(Height) {
            let hash = chain.store().hash(height)?;
            self.tree.push(leaf_hash(&hash.0));
            self.last = Some(hash);
        }
        Ok(())
    }

    /// Signs the head of the first `size` blocks. A voter answers other nodes with this, so that it signs only what it
    /// has computed itself.
    ///
    /// # Errors
    /// `size` is zero. Otherwise as [`extend`](Self::extend).
    pub fn cosign(&mut self, chain: &TensorChain, size: u64) -> Result<HeadSignature, ChainError> {
        Ok(self.head(chain, size)?.sign(chain.store().identity()?))
    }

    /// Makes a checkpoint of all blocks.
    ///
    /// # Errors
    /// As [`extend`](Self::extend).
    pub fn checkpoint(&mut self, chain: &TensorChain) -> Result<Unsigned<SignedCheckpoint>, AuditError> {
        Ok(Unsigned::new(self.head(chain, blocks_in(chain))?, |checkpoint| checkpoint))
    }

    /// Proves the value or absence of a key at the tip.
    ///
    /// # Errors
    /// As [`extend`](Self::extend).
    pub fn prove_value(
        &mut self,
        chain: &TensorChain,
        key: &str,
    ) -> Result<Unsigned<BlockProof>, AuditError> {
        self.include(chain, key, chain.prove(key)?)
    }

    /// Puts a proof of [`TensorChain::prove_at`] under the checkpoint that ends with its block.
    ///
    /// # Errors
    /// As [`extend`](Self::extend).
    pub fn include(
        &mut self,
        chain: &TensorChain,
        key: &str,
        proof: KeyProof,
    ) -> Result<Unsigned<BlockProof>, AuditError> {
        chain.check_document_proof(key, &proof)?;
        let size = proof.header().height.0.saturating_add(1);
        self.prove_block(chain, size, Evidence::Value { key: key.to_owned(), proof })
    }

    /// Proves the operations on a key in the block at `height`, under a checkpoint of all blocks. The proof contains
    /// their whole changesets, so it is refused if one of those wrote another key.
    ///
    /// # Errors
    /// [`OtherKeys`](AuditError::OtherKeys), or as [`prove_transaction`](Self::prove_transaction).
    pub fn prove_write(
        &mut self,
        chain: &TensorChain,
        key: &str,
        height: Height,
    ) -> Result<Unsigned<BlockProof>, AuditError> {
        let block = chain.get_block(height)?.ok_or(ChainError::BlockNotFound(height))?;
        let written = block.changesets.iter().map(Changeset::writes).filter(|keys| keys.contains(key));
        if written.flatten().any(|other| !is_same_row(key, other)) {
            return Err(AuditError::OtherKeys { key: key.to_owned(), height });
        }
        self.prove_transaction(chain, key, height)
    }

    /// Like [`prove_write`](Self::prove_write), and discloses all else that the key's changesets wrote.
    ///
    /// # Errors
    /// The block does not exist or does not write the key. Otherwise as [`extend`](Self::extend).
    pub fn prove_transaction(
        &mut self,
        chain: &TensorChain,
        key: &str,
        height: Height,
    ) -> Result<Unsigned<BlockProof>, AuditError> {
        let block = chain.get_block(height)?.ok_or(ChainError::BlockNotFound(height))?;
        let (leaves, mut tree) = (leaves(&block.changesets), Tree::default());
        leaves.iter().for_each(|&leaf| tree.push(leaf));
        let leaf = |index: u64| Ok::<_, ChainError>(leaves[index as usize]);
        let mut changesets = Vec::new();
        for (position, changeset) in (0_u32..).zip(block.changesets) {
            if changeset.transactions().iter().any(|write| write.key() == key) {
                let path = tree.inclusion(position.into(), 0..tree.size(), &leaf)?;
                changesets.push(IncludedChangeset { position, changeset, path });
            }
        }
        let key = key.to_owned();
        if changesets.is_empty() {
            return Err(AuditError::NoWrite { key, height });
        }
        self.prove_block(chain, blocks_in(chain), Evidence::Write { key, header: block.header, changesets })
    }

    /// Proves that a checkpoint of all blocks extends the checkpoint of the first `old_size`.
    ///
    /// # Errors
    /// `old_size` is zero, or more than the chain has. Otherwise as [`extend`](Self::extend).
    pub fn prove_extension(
        &mut self,
        chain: &TensorChain,
        old_size: u64,
    ) -> Result<Unsigned<ConsistencyProof>, AuditError> {
        if old_size == 0 {
            return Err(AuditError::format("size", "a checkpoint has at least one block"));
        }
        let head = self.head(chain, blocks_in(chain))?;
        if old_size > head.size {
            return Err(AuditError::Shorter { size: head.size, old: old_size });
        }
        let path = self.tree.consistency(old_size, 0..head.size, &|index| read_leaf(chain, index))?;
        Ok(Unsigned::new(head, move |checkpoint| ConsistencyProof { old_size, path, checkpoint }))
    }

    fn prove_block(
        &mut self,
        chain: &TensorChain,
        size: u64,
        evidence: Evidence,
    ) -> Result<Unsigned<BlockProof>, AuditError> {
        let head = self.head(chain, size)?;
        let path =
            self.tree.inclusion(evidence.header().height.0, 0..size, &|index| read_leaf(chain, index))?;
        Ok(Unsigned::new(head, move |checkpoint| BlockProof { evidence, path, checkpoint }))
    }

    fn head(&mut self, chain: &TensorChain, size: u64) -> Result<TreeHead, ChainError> {
        if size == 0 {
            return Err(ChainError::EmptyChain);
        }
        self.extend(chain, size)?;
        let root = self.tree.root(0..size, &|index| read_leaf(chain, index))?;
        Ok(TreeHead { chain: chain.params()?.chain_id, size, root })
    }
}

fn blocks_in(chain: &TensorChain) -> u64 {
    chain.height().0.saturating_add(1)
}

fn read_leaf(chain: &TensorChain, index: u64) -> Result<Hash, ChainError> {
    Ok(leaf_hash(&chain.store().hash(Height(index))?.0))
}

/// A checkpoint or a proof that lacks only its signatures.
#[must_use]
pub struct Unsigned<T> {
    head: TreeHead,
    complete: Box<dyn FnOnce(SignedCheckpoint) -> T + Send>,
}

impl<T> Unsigned<T> {
    fn new(head: TreeHead, complete: impl FnOnce(SignedCheckpoint) -> T + Send + 'static) -> Self {
        Self { head, complete: Box::new(complete) }
    }

    /// The head that is to be signed.
    #[must_use]
    pub const fn head(&self) -> &TreeHead {
        &self.head
    }

    /// Signs with one key.
    pub fn sign(self, identity: &Identity) -> T {
        let signature = self.head.sign(identity);
        self.with_signatures(&[signature])
    }

    /// Attaches signatures from [`BlockTree::cosign`]. Check each with [`HeadSignature::signer`] first.
    pub fn with_signatures(self, signatures: &[HeadSignature]) -> T {
        (self.complete)(SignedCheckpoint::new(self.head, signatures))
    }
}

impl<T> fmt::Debug for Unsigned<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Unsigned").field("head", &self.head).finish_non_exhaustive()
    }
}

/// An import writes a row's vector and its value to two keys, and its own progress to others.
fn is_same_row(key: &str, other: &str) -> bool {
    key.trim_prefix(IMPORT_VALUE_PREFIX) == other.trim_prefix(IMPORT_VALUE_PREFIX)
        || other.starts_with(IMPORT_KEY_PREFIX)
}
