//! Proofs that a third party checks offline, with nothing but public keys.
//!
//! The hashes of a chain's blocks are the leaves of an RFC 6962 Merkle tree, the [`BlockTree`]. It is derived from the
//! log and never stored. A [`SignedCheckpoint`] is the tree's size and root, signed by one or more nodes. A
//! [`BlockProof`] ties a key's value, its absence or a write to a checkpoint, and a [`ConsistencyProof`] shows that one
//! checkpoint extends another. All three are text: write them with `Display` and read them with `FromStr`.
//!
//! ```
//! use tensor_chain::audit::{BlockProof, BlockTree, Layout, Statement, TrustedKeys, VerifierKey};
//! use tensor_chain::{TensorChain, TensorStore};
//! let chain = TensorChain::new(TensorStore::new(), "node1");
//! chain.initialize()?;
//! let (identity, mut tree) = (chain.store().identity()?, BlockTree::new());
//! let old = tree.checkpoint(&chain)?.sign(identity);
//! let receipt = chain.put("k", "value")?;
//! let file = tree.prove_value(&chain, "k")?.sign(identity).to_string();
//! let extension = tree.prove_extension(&chain, old.head().size)?.sign(identity);
//!
//! // The auditor has the public key, and knows that the chain is no shard.
//! let trusted = TrustedKeys::new([VerifierKey::new(chain.params()?.chain_id, identity.public())])?;
//! let trusted = trusted.with_layout(Layout::UNSHARDED)?;
//! let value = Some((receipt.height, b"value".to_vec()));
//! assert_eq!(file.parse::<BlockProof>()?.verify(&trusted)?, Statement::Value { key: "k".into(), value });
//! extension.verify(old.head(), &trusted)?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod block_proof;
mod block_tree;
mod checkpoint;
mod consistency;
mod directory;
mod documents;
mod error;
mod keys;
mod layout;
mod text;
mod tree;

pub use block_proof::{BlockProof, Statement};
pub use block_tree::{BlockTree, Unsigned};
pub use checkpoint::{HeadSignature, SignedCheckpoint, TreeHead};
pub use consistency::ConsistencyProof;
pub use directory::{
    DirAudit, Signer, audit_backup_blocks, audit_dir, audit_dir_with_archive, audit_snapshot_blocks,
    directory_key, replica_key, snapshot_chain,
};
pub use error::AuditError;
pub use keys::{TrustedKeys, VerifierKey};
pub use layout::Layout;
