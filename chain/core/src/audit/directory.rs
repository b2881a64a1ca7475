//! Audits a data directory: who signed its blocks, and whether they are the blocks of a checkpoint.

use std::collections::BTreeMap;
use std::path::Path;

use tensor_kernels::Kernels;

use super::checkpoint::SignedCheckpoint;
use super::error::{AuditError, same_chain};
use super::keys::{TrustedKeys, VerifierKey};
use super::tree::Tree;
use crate::apply::head::Rules;
use crate::error::ChainError;
use crate::model::block::BlockHeader;
use crate::model::genesis::ChainParams;
use crate::primitives::identity::{Identity, PublicIdentity};
use crate::primitives::ids::{ChainId, Height, NodeId};
use crate::primitives::merkle::leaf_hash;
use crate::replicated::SnapshotTip;
use crate::storage::dir::IDENTITY_FILE;
use crate::storage::log::packed::INCOMPLETE;
use crate::storage::log::{BlockBytes, LogReader};
use crate::verify::report::{VerifyDepth, VerifyReport};
use crate::verify::{open_log, verify_log, with_params};

/// The result of [`audit_dir`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct DirAudit {
    /// The result of verifying the blocks.
    pub report: VerifyReport,
    /// The chain's id.
    pub chain: ChainId,
    /// The keys that signed blocks, in the order of their first block.
    pub signers: Vec<Signer>,
    /// The height from which it was verified: that of its base, or else genesis.
    pub first_height: Height,
    /// The nodes that signed the base.
    pub base_signers: Vec<NodeId>,
    /// The signature of the last block, which identifies its entry in a Raft log.
    #[doc(hidden)]
    pub tip_signature: [u8; 64],
}

/// A key that signed blocks.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Signer {
    /// The key.
    pub key: VerifierKey,
    /// Number of blocks it signed.
    pub blocks: u64,
    /// The first of them.
    pub first: Height,
    /// The last of them.
    pub last: Height,
}

/// Verifies a data directory like [`verify_dir_with`](crate::verify_dir_with), and lists the signers of its blocks.
///
/// With `checkpoint`, the log must start with exactly the blocks of that checkpoint. With `trusted`, a quorum of those
/// keys must have signed the checkpoint, and one of them each block that the checkpoint does not cover.
///
/// A block's signature covers its changesets and time, but not its position. Only a checkpoint shows that no signed
/// block or changeset was removed, repeated or reordered.
///
/// # Errors
/// The log fails verification, or one of these conditions does not hold.
pub fn audit_dir(
    dir: impl AsRef<Path>,
    depth: VerifyDepth,
    kernels: Kernels,
    trusted: Option<&TrustedKeys>,
    checkpoint: Option<&SignedCheckpoint>,
) -> Result<DirAudit, AuditError> {
    audit_log(open_log(dir.as_ref())?, depth, kernels, trusted, checkpoint)
}

/// Like [`audit_dir`] for a pruned chain, with the blocks below its horizon from an archive. Its own base is checked
/// too.
///
/// # Errors
/// The archive lacks blocks. Otherwise the same as [`audit_dir`].
pub fn audit_dir_with_archive(
    (dir, archive): (&Path, &Path),
    depth: VerifyDepth,
    kernels: Kernels,
    trusted: Option<&TrustedKeys>,
    checkpoint: Option<&SignedCheckpoint>,
) -> Result<DirAudit, AuditError> {
    audit_dir(dir, VerifyDepth::Links, kernels.clone(), None, checkpoint)?;
    let log = LogReader::open_read_only(dir).and_then(|log| log.after_archive(dir, archive));
    audit_log(with_params(log)?, depth, kernels, trusted, checkpoint)
}

/// Like [`audit_dir`], for the blocks that follow a snapshot in a file, from byte `offset` on. They must end at the
/// snapshot's tip.
///
/// # Errors
/// Same as [`audit_dir`].
#[doc(hidden)]
pub fn audit_snapshot_blocks(
    (file, offset): (&Path, u64),
    tip: SnapshotTip,
    depth: VerifyDepth,
    kernels: Kernels,
    trusted: Option<&TrustedKeys>,
    checkpoint: Option<&SignedCheckpoint>,
) -> Result<DirAudit, AuditError> {
    let (log, params) = open_blocks(file, offset, tip)?;
    if log.segment_start(0) > log.base().map_or(0, |base| base.block.offset) {
        return Err(ChainError::unfit(file, INCOMPLETE).into());
    }
    audit_log((log, params), depth, kernels, trusted, checkpoint)
}

/// Like [`audit_snapshot_blocks`], for a backup whose blocks and base are in a folder.
///
/// # Errors
/// Same as [`audit_dir`].
#[doc(hidden)]
pub fn audit_backup_blocks(
    (folder, base): (&Path, Height),
    tip: SnapshotTip,
    depth: VerifyDepth,
    kernels: Kernels,
    trusted: Option<&TrustedKeys>,
    checkpoint: Option<&SignedCheckpoint>,
) -> Result<DirAudit, AuditError> {
    audit_log(
        with_params(LogReader::open_backup(folder, base, tip.marker()))?,
        depth,
        kernels,
        trusted,
        checkpoint,
    )
}

/// The chain of the blocks that follow a snapshot in a file. It reads none of them.
///
/// # Errors
/// Their header is damaged or cannot be read.
#[doc(hidden)]
pub fn snapshot_chain((file, offset): (&Path, u64), tip: SnapshotTip) -> Result<ChainId, ChainError> {
    Ok(open_blocks(file, offset, tip)?.1.chain_id)
}

fn open_blocks(file: &Path, offset: u64, tip: SnapshotTip) -> Result<(LogReader, ChainParams), ChainError> {
    with_params(LogReader::open_within(file, offset, tip.marker()))
}

fn audit_log(
    (log, params): (LogReader, ChainParams),
    depth: VerifyDepth,
    kernels: Kernels,
    trusted: Option<&TrustedKeys>,
    checkpoint: Option<&SignedCheckpoint>,
) -> Result<DirAudit, AuditError> {
    let chain = params.chain_id;
    let head = checkpoint.map(SignedCheckpoint::head);
    if let Some(trusted) = trusted {
        same_chain(chain, trusted.chain())?;
        checkpoint.map(|checkpoint| checkpoint.verify(trusted)).transpose()?;
    }
    head.map_or(Ok(()), |head| same_chain(chain, head.chain))?;

    let covered = head.map_or(0, |head| head.size);
    let mut tree = Tree::default();
    let mut untrusted = None;
    let mut signers: BTreeMap<NodeId, Signer> = BTreeMap::new();
    let base = log.base();
    let first_height = base.as_ref().map_or(Height::GENESIS, |base| base.height());
    let base_signers = base.as_ref().map_or_else(Vec::new, |base| base.signed.signers());
    while let Some(base) = base.as_ref().filter(|_| tree.size() < covered.min(first_height.0)) {
        let wanted = (covered.min(first_height.0) - tree.size()) as usize;
        let hashes = base.hashes_from(Height(tree.size())).map_err(ChainError::from)?;
        hashes.iter().take(wanted).for_each(|hash| tree.push(leaf_hash(&hash.0)));
    }
    // Like a block, a base needs a trusted signer or a checkpoint that covers it.
    if let Some((trusted, &node)) = trusted.zip(base_signers.first()).filter(|_| covered <= first_height.0)
        && !trusted.keys().iter().any(|key| base_signers.contains(&key.node()))
    {
        untrusted = Some(AuditError::UntrustedSigner { height: first_height, node });
    }

    let mut tip_signature = [0; 64];
    let mut visit = |header: &BlockHeader| {
        tip_signature = header.signature;
        let (height, node) = (header.height, header.proposer);
        let is_signer = |key: &VerifierKey| key.public().to_bytes() == header.proposer_key;
        if tree.size() < covered {
            tree.push(leaf_hash(&header.hash().0));
        } else if trusted.is_some_and(|trusted| !trusted.keys().iter().any(is_signer)) {
            untrusted.get_or_insert(AuditError::UntrustedSigner { height, node });
        }
        if let Some(signer) = signers.get_mut(&node) {
            (signer.blocks, signer.last) = (signer.blocks + 1, height);
        } else if let Ok(key) = PublicIdentity::from_bytes(&header.proposer_key) {
            // Only valid keys are listed: a block with any other fails verification.
            let key = VerifierKey::new(chain, key);
            signers.insert(node, Signer { key, blocks: 1, first: height, last: height });
        }
    };
    let report = verify_log(&log, Rules::new(params, kernels), depth, &mut visit)?;

    if let Some(head) = head {
        if report.blocks < head.size {
            return Err(AuditError::Shorter { size: report.blocks, old: head.size });
        }
        // The root of a whole tree needs no leaf that the tree has dropped.
        if tree.root(0..head.size, &|_| Err(())) != Ok(head.root) {
            return Err(AuditError::NotAnExtension { old: head.size });
        }
    }
    let mut signers: Vec<Signer> = signers.into_values().collect();
    signers.sort_by_key(|signer| signer.first);
    untrusted.map_or(Ok(DirAudit { report, chain, signers, first_height, base_signers, tip_signature }), Err)
}

/// Reads the key pair of a data directory, and its public key as auditors need it. Takes no lock and writes nothing, so
/// it also works on the directory of a running node.
///
/// # Errors
/// The directory has no log or no key, or they cannot be read.
pub fn directory_key(dir: impl AsRef<Path>) -> Result<(Identity, VerifierKey), AuditError> {
    replica_key(&dir, &dir)
}

/// As [`directory_key`], for a shard's replica in `dir`, which signs with the key in its node's directory.
///
/// # Errors
/// As [`directory_key`].
#[doc(hidden)]
pub fn replica_key(
    node_dir: impl AsRef<Path>,
    dir: impl AsRef<Path>,
) -> Result<(Identity, VerifierKey), AuditError> {
    let (_, params) = open_log(dir.as_ref())?;
    let file = node_dir.as_ref().join(IDENTITY_FILE);
    if !file.exists() {
        return Err(AuditError::NoKey { file });
    }
    let identity = Identity::load_or_create(file).map_err(ChainError::from)?;
    let key = VerifierKey::new(params.chain_id, identity.public());
    Ok((identity, key))
}
