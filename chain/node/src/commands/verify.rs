//! `verify` and `dump`: read the block log directly, without opening the chain or writing anything. Only the
//! [comparison of shards](super::verify_shards) opens them.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use clap::Args;
use serde::Serialize;
use tensor_chain::audit::{DirAudit, audit_dir, audit_dir_with_archive};
use tensor_chain::log::Damage;
use tensor_chain::{Block, VerifyDepth, VerifyReport, dump_dir};
use tensor_shards::groups::shard_dir;
use tensor_shards::map::{ROOT, ShardId};
use tensor_tools::format::counted;
use tensor_tools::{notice, output};

use super::trust::{TrustArgs, read_checkpoint};
use super::verify_shards::{self, Misplaced, Outcomes};
use crate::config::{Config, Format};
use crate::device;
use crate::exit::{Exit, Failure};
use crate::node::backup_folder;
use crate::node::crdt_files::SnapshotFile;
use crate::node::in_shard;
use tensor_client::answers;

#[derive(Serialize)]
struct Verified {
    blocks: u64,
    operations: u64,
    height: u64,
    tip_hash: String,
    depth: &'static str,
    /// Bytes behind the last block that a crash left there.
    torn_tail_bytes: u64,
    chain_id: String,
    signers: Vec<Signer>,
    /// Whether the signers were checked against `--trust`.
    trusted: bool,
    /// Number of blocks that match `--checkpoint`; 0 without one.
    checkpoint_blocks: u64,
    /// Where verification started, if that is a base.
    #[serde(skip_serializing_if = "Option::is_none")]
    base: Option<Base>,
}

#[derive(Serialize)]
struct Base {
    height: u64,
    signers: Vec<String>,
}

#[derive(Serialize)]
struct Signer {
    node: String,
    key: String,
    blocks: u64,
    first_height: u64,
    last_height: u64,
}

impl fmt::Display for Verified {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { blocks, operations, height, tip_hash, depth, torn_tail_bytes, checkpoint_blocks, .. } =
            self;
        let first_read = self.base.as_ref().map_or(0, |base| base.height);
        let read = blocks - first_read;
        writeln!(f, "ok: {read} blocks, {operations} operations: {depth}")?;
        if let Some(Base { height, signers }) = &self.base {
            writeln!(
                f,
                "started from the base at height {height}, which matches its state root; signed by {}",
                signers.join(", ")
            )?;
        }
        if *torn_tail_bytes > 0 {
            writeln!(
                f,
                "a crash left {torn_tail_bytes} bytes of an unfinished block; the next open moves them to a separate file"
            )?;
        }
        for Signer { node, blocks, first_height, last_height, .. } in &self.signers {
            writeln!(f, "signer {node}: {blocks} of the blocks {first_height} to {last_height}")?;
        }
        if *checkpoint_blocks > 0 {
            let signed = if self.trusted { ", which a quorum of the trusted keys signed" } else { "" };
            writeln!(f, "the first {checkpoint_blocks} blocks match the checkpoint{signed}")?;
        }
        if !self.trusted {
            writeln!(f, "any signer was accepted: pass --trust KEYS to accept only known ones")?;
        } else if checkpoint_blocks < blocks {
            if *checkpoint_blocks < first_read {
                let last = first_read - 1;
                writeln!(
                    f,
                    "blocks {checkpoint_blocks} to {last} are not here, so their signers were not checked; a trusted key signed the base that replaces them"
                )?;
            }
            let first = first_read.max(*checkpoint_blocks);
            writeln!(
                f,
                "blocks {first} to {height} are signed by trusted keys; to rule out removed or reordered writes, pass a --checkpoint that covers them"
            )?;
        }
        write!(f, "tip {height} {tip_hash}")
    }
}

/// The shards of a node. In JSON, shard 0 is also at the top level, where an unsharded chain is.
#[derive(Serialize)]
struct VerifiedShards<'v> {
    #[serde(flatten)]
    root: Option<&'v Verified>,
    shards: &'v BTreeMap<ShardId, Verified>,
    transactions: &'v Outcomes,
    /// `None` if there may be some that could not be seen.
    misplaced_keys: Option<&'v [Misplaced]>,
}

impl fmt::Display for VerifiedShards<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.shards.iter().try_for_each(|(shard, verified)| writeln!(f, "shard {shard}\n{verified}\n"))?;
        self.transactions.fmt(f)
    }
}

/// Arguments of `verify`.
#[derive(Debug, Default, Args)]
#[non_exhaustive]
pub struct VerifyArgs {
    /// The directory, or a file or folder from `snapshot save` [default: the data directory].
    pub dir: Option<PathBuf>,
    /// Also replay every block, and check its conflict decisions and state root.
    #[arg(long)]
    pub full: bool,
    /// The keys to trust.
    #[command(flatten)]
    pub keys: TrustArgs,
    /// Require the chain to start with exactly the blocks of this checkpoint.
    ///
    /// With --trust, a quorum of the keys must have signed it, and one of them each later block.
    #[arg(long, value_name = "FILE")]
    pub checkpoint: Option<PathBuf>,
    /// Take the shards that DIR lacks from another node's directory. May be repeated.
    #[arg(long, value_name = "OTHER")]
    pub with: Vec<PathBuf>,
    /// Take the blocks below the horizon from the folder of `prune --archive`, and start at genesis.
    #[arg(long, value_name = "FOLDER")]
    pub archive: Option<PathBuf>,
}

/// An archive that ends early looks like a file that was cut short.
fn perhaps_a_gap(failure: Failure) -> Failure {
    match (failure.exit(), failure.message()) {
        (Exit::Corruption, Some(message)) if message.contains(&Damage::Truncated.to_string()) => {
            Failure::new(
                Exit::Corruption,
                format!(
                    "{message}. If a `prune` had no --archive, the archive merely lacks its blocks: verify without it"
                ),
            )
        }
        _ => failure,
    }
}

pub(super) fn verify(config: &Config, args: VerifyArgs) -> Result<(), Failure> {
    let VerifyArgs { dir, full, keys, checkpoint, with, archive } = args;
    let (depth, says) = match full {
        false => (VerifyDepth::Links, "hashes, links, times and signatures"),
        true => (VerifyDepth::Full, "hashes, links, times, signatures, verdicts and state roots"),
    };
    if keys.quorum.is_some() && checkpoint.is_none() {
        return Err(Failure::new(Exit::Usage, "--quorum needs --checkpoint: a block has only one signer"));
    }
    let (trusted, checkpoint) = (keys.load()?, checkpoint.as_deref().map(read_checkpoint).transpose()?);
    if let Some(archive) = archive.as_ref().filter(|archive| !archive.is_dir()) {
        return Err(Failure::new(
            Exit::Usage,
            format!("--archive: there is no folder {}", archive.display()),
        ));
    }
    let chosen = dir.as_deref().map(backup_folder::choose).transpose()?;
    if let Some(file) = chosen.as_ref().map(|chosen| &chosen.path).filter(|path| path.is_file()) {
        if archive.is_some() {
            return Err(Failure::new(
                Exit::Usage,
                "--archive needs a data directory: restore this backup first",
            ));
        }
        let (kernels, trusted, checkpoint) = (device::open(config)?, trusted.as_ref(), checkpoint.as_ref());
        let snapshot = SnapshotFile::open(file)?;
        let verify_shard = |shard| {
            let audit = snapshot.check(shard, depth, kernels.clone(), trusted, checkpoint)?;
            Ok(summarize(&audit, says, trusted.is_some(), checkpoint.map_or(0, |signed| signed.head().size)))
        };
        return verify_snapshot(config, &snapshot, (&with, checkpoint.is_some()), verify_shard);
    }
    // `--shard` has already been applied to the data directory.
    let dir = &dir
        .map_or_else(|| config.data_dir.clone(), |dir| shard_dir(&dir, config.client.shard.unwrap_or(ROOT)));
    let kernels = device::open(config)?;
    let verify_chain = |dir: &Path, shard| -> Result<_, Failure> {
        let (kernels, keys, signed) = (kernels.clone(), trusted.as_ref(), checkpoint.as_ref());
        let audit = match &archive {
            Some(archive) => {
                audit_dir_with_archive((dir, &shard_dir(archive, shard)), depth, kernels, keys, signed)
                    .map_err(|error| perhaps_a_gap(error.into()))?
            }
            None => audit_dir(dir, depth, kernels, keys, signed)?,
        };
        if archive.is_some() && audit.first_height.0 > 0 {
            let first = audit.first_height;
            notice::warning(
                &config.local(),
                format_args!("the archive lacks blocks below height {first}, so none of those were verified"),
            );
        }
        Ok(summarize(
            &audit,
            says,
            trusted.is_some(),
            checkpoint.as_ref().map_or(0, |checkpoint| checkpoint.head().size),
        ))
    };
    let holders = verify_shards::holders(dir, &with)?;
    // A node of a sharded cluster may hold only shard 0.
    let is_alone = holders.len() == 1 && (checkpoint.is_some() || !verify_shards::is_sharded(dir));
    if is_alone || config.client.shard.is_some() {
        return Ok(output::answer(config.output, &verify_chain(dir, config.client.shard.unwrap_or(ROOT))?)?);
    }
    if checkpoint.is_some() {
        return Err(Failure::new(Exit::Usage, "a checkpoint covers one shard: name it with --shard N"));
    }
    let mut shards = BTreeMap::new();
    for (&shard, data) in &holders {
        shards.insert(
            shard,
            verify_chain(&shard_dir(data, shard), shard).map_err(|failure| in_shard(shard, &failure))?,
        );
    }
    let transactions = &verify_shards::compare(&holders, &kernels)?;
    let misplaced_keys = transactions.knows_misplaced().then_some(&transactions.misplaced[..]);
    let verified = VerifiedShards { root: shards.get(&ROOT), shards: &shards, transactions, misplaced_keys };
    output::answer(config.output, &verified)?;
    if transactions.misplaced.is_empty() {
        return Ok(());
    }
    let keys = counted(transactions.misplaced.len() as u64, "key");
    let message =
        format!("{keys} in the wrong shard: start the node, and run `tensorchain cluster repair-keys`");
    Err(Failure::new(Exit::Mismatch, message))
}

fn verify_snapshot(
    config: &Config,
    snapshot: &SnapshotFile<'_>,
    (with, has_checkpoint): (&[PathBuf], bool),
    verify_shard: impl Fn(ShardId) -> Result<Verified, Failure>,
) -> Result<(), Failure> {
    if !with.is_empty() {
        return Err(Failure::new(Exit::Usage, "--with is for directories: a snapshot has all shards"));
    }
    if let Some(shard) = config.client.shard.or(snapshot.shards.is_empty().then_some(ROOT)) {
        return Ok(output::answer(config.output, &verify_shard(shard)?)?);
    }
    if has_checkpoint {
        return Err(Failure::new(Exit::Usage, "a checkpoint covers one shard: name it with --shard N"));
    }
    let shards = snapshot.shard_ids().map(|shard| Ok((shard, verify_shard(shard)?)));
    let shards = &shards.collect::<Result<BTreeMap<_, _>, Failure>>()?;
    let transactions = &Outcomes::skipped("restore the snapshot, and verify that directory");
    let verified = VerifiedShards { root: shards.get(&ROOT), shards, transactions, misplaced_keys: None };
    Ok(output::answer(config.output, &verified)?)
}

fn summarize(audit: &DirAudit, depth: &'static str, trusted: bool, checkpoint_blocks: u64) -> Verified {
    let VerifyReport { blocks, transactions, height, tip_hash, torn_tail } = audit.report.clone();
    let signers = audit.signers.iter().map(|signer| Signer {
        node: signer.key.node().to_string(),
        key: signer.key.to_string(),
        blocks: signer.blocks,
        first_height: signer.first.0,
        last_height: signer.last.0,
    });
    Verified {
        blocks,
        operations: transactions,
        height: height.0,
        tip_hash: tip_hash.to_string(),
        depth,
        torn_tail_bytes: torn_tail.map_or(0, |tail| tail.bytes),
        chain_id: audit.chain.to_string(),
        signers: signers.collect(),
        trusted,
        checkpoint_blocks,
        base: (audit.first_height.0 > 0).then(|| Base {
            height: audit.first_height.0,
            signers: audit.base_signers.iter().map(ToString::to_string).collect(),
        }),
    }
}

/// Arguments of `dump`.
#[derive(Debug, Default, Args)]
#[non_exhaustive]
pub struct DumpArgs {
    /// The directory [default: the data directory].
    pub dir: Option<PathBuf>,
}

/// A block a line: a long log never has to fit into memory.
pub(super) fn dump(config: &Config, args: DumpArgs) -> Result<(), Failure> {
    let DumpArgs { dir } = args;
    let mut written = Ok(());
    dump_dir(dir.as_deref().unwrap_or(&config.data_dir), |block| {
        written = write_line(config.output, &block);
        if written.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    written
}

fn write_line(format: Format, block: &Block) -> Result<(), Failure> {
    let (header, hash) = (&block.header, block.hash());
    match format {
        Format::Table => {
            let operations: Vec<_> = block.operations().map(super::read::describe).collect();
            let (height, time, operations) = (header.height.0, header.timestamp_ms, operations.join("; "));
            Ok(output::bytes(format!("{height:>8} {hash} {time} {operations}\n").as_bytes())?)
        }
        Format::Json => Ok(output::json_line(&answers::block_with_delta(block)?)?),
    }
}
