//! `verify` and `dump`: read the block log and the [other files](files) directly, without opening the chain or writing
//! anything. Only the [comparison of shards](super::verify_shards) opens them.

mod files;

use std::collections::BTreeMap;
use std::fmt;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use clap::Args;
use serde::Serialize;
use tensor_chain::audit::{DirAudit, SignedCheckpoint, TrustedKeys, audit_dir, audit_dir_with_archive};
use tensor_chain::log::Damage;
use tensor_chain::{Block, VerifyDepth, VerifyReport, dump_dir};
use tensor_kernels::Kernels;
use tensor_shards::groups::shard_dir;
use tensor_shards::map::{ROOT, ShardId};
use tensor_tools::format::counted;
use tensor_tools::{notice, output};

use self::files::{FileChecker, Findings};
use super::trust::{TrustArgs, read_checkpoint};
use super::verify_shards::{self, Holders, Misplaced, Outcomes};
use crate::config::{Config, Format};
use crate::device;
use crate::exit::{Exit, Failure};
use crate::node::backup_folder::{self, Chosen};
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

/// One chain, and the files around it.
#[derive(Serialize)]
struct VerifiedChain<'v> {
    #[serde(flatten)]
    chain: &'v Verified,
    #[serde(flatten)]
    findings: &'v Findings,
}

impl fmt::Display for VerifiedChain<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Verified {
            blocks, operations, height, tip_hash, depth, torn_tail_bytes, checkpoint_blocks, ..
        } = self.chain;
        let first_read = self.chain.base.as_ref().map_or(0, |base| base.height);
        let read = blocks - first_read;
        writeln!(f, "ok: {read} blocks, {operations} operations: {depth}")?;
        if let Some(Base { height, signers }) = &self.chain.base {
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
        for Signer { node, blocks, first_height, last_height, .. } in &self.chain.signers {
            writeln!(f, "signer {node}: {blocks} of the blocks {first_height} to {last_height}")?;
        }
        if *checkpoint_blocks > 0 {
            let signed = if self.chain.trusted { ", which a quorum of the trusted keys signed" } else { "" };
            writeln!(f, "the first {checkpoint_blocks} blocks match the checkpoint{signed}")?;
        }
        if !self.chain.trusted {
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
        self.findings.fmt(f)?;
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
    #[serde(flatten)]
    findings: &'v Findings,
}

impl fmt::Display for VerifiedShards<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (shard, chain) in self.shards {
            writeln!(f, "shard {shard}\n{}\n", VerifiedChain { chain, findings: &Findings::default() })?;
        }
        self.findings.fmt(f)?;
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
    if keys.quorum.is_some() && checkpoint.is_none() {
        return Err(Failure::new(Exit::Usage, "--quorum needs --checkpoint: a block has only one signer"));
    }
    let trusted = keys.load()?;
    let checkpoint = checkpoint.as_deref().map(read_checkpoint).transpose()?;
    if let Some(archive) = archive.as_ref().filter(|archive| !archive.is_dir()) {
        return Err(Failure::new(
            Exit::Usage,
            format!("--archive: there is no folder {}", archive.display()),
        ));
    }

    let chosen = dir.as_deref().map(backup_folder::choose).transpose()?;
    let depth = if full { VerifyDepth::Full } else { VerifyDepth::Links };
    let kernels = device::open(config)?;
    let verifier = Verifier { config, depth, kernels, trusted, checkpoint, with, archive };
    match chosen {
        Some(backup) if backup.path.is_file() => verifier.verify_backup(&backup),
        Some(dir) => verifier.verify_dir(&shard_dir(&dir.path, config.client.shard.unwrap_or(ROOT))),
        // `--shard` has already been applied to the data directory.
        None => verifier.verify_dir(&config.data_dir),
    }
}

/// The arguments of `verify`, with their files loaded.
struct Verifier<'c> {
    config: &'c Config,
    depth: VerifyDepth,
    kernels: Kernels,
    trusted: Option<TrustedKeys>,
    checkpoint: Option<SignedCheckpoint>,
    with: Vec<PathBuf>,
    archive: Option<PathBuf>,
}

impl Verifier<'_> {
    fn verify_dir(&self, dir: &Path) -> Result<(), Failure> {
        let mut files =
            FileChecker::new(dir, self.trusted.is_some() || self.checkpoint.is_some(), self.depth);
        let holders = verify_shards::holders(dir, &self.with)?;
        let shard = self.config.client.shard;
        // A node of a sharded cluster may hold only shard 0.
        let is_sharded = verify_shards::is_sharded(dir);
        let is_alone = holders.len() == 1 && (self.checkpoint.is_some() || !is_sharded);
        if !is_alone && shard.is_none() {
            return self.verify_shards(dir, &holders, files);
        }

        let audit = self.audit(dir, shard.unwrap_or(ROOT))?;
        files.check_dir(dir, Some(&audit));
        if shard.is_some_and(|shard| shard != ROOT) {
            files.findings.leave_out("the other shards, and the node's own files");
        } else if is_sharded {
            files.findings.leave_out("the other shards");
        }
        self.report_chain(&audit, &files.findings)
    }

    fn verify_shards(&self, dir: &Path, holders: &Holders, mut files: FileChecker) -> Result<(), Failure> {
        self.refuse_checkpoint()?;
        let mut shards = BTreeMap::new();
        for (&shard, data) in holders {
            let replica = shard_dir(data, shard);
            let audit = self.audit(&replica, shard).map_err(|failure| in_shard(shard, &failure))?;
            files.check_dir(&replica, Some(&audit));
            shards.insert(shard, self.summarize(&audit));
        }
        for shard in verify_shards::hosted(dir)? {
            let replica = shard_dir(dir, shard);
            if !verify_shards::has_blocks(&replica) {
                files.check_dir(&replica, None);
            }
        }

        let transactions = self.compare(holders, &files.findings)?;
        self.report_shards(&shards, &transactions, &files.findings)?;
        if transactions.misplaced.is_empty() {
            return Ok(());
        }
        let keys = counted(transactions.misplaced.len() as u64, "key");
        let message =
            format!("{keys} in the wrong shard: start the node, and run `tensorchain cluster repair-keys`");
        Err(Failure::new(Exit::Mismatch, message))
    }

    /// Compares the shards if they can be opened, which writes to them.
    fn compare(&self, holders: &Holders, findings: &Findings) -> Result<Outcomes, Failure> {
        if findings.has_damage() {
            return Ok(Outcomes::skipped("a damaged directory is not opened"));
        }
        match verify_shards::compare(holders, &self.kernels) {
            Err(failure) if failure.exit() == Exit::NoSpace => Ok(Outcomes::skipped("the disk is full")),
            outcomes => outcomes,
        }
    }

    /// Verifies the blocks in the directory of one shard.
    fn audit(&self, dir: &Path, shard: ShardId) -> Result<DirAudit, Failure> {
        let kernels = self.kernels.clone();
        let trusted = self.trusted.as_ref();
        let checkpoint = self.checkpoint.as_ref();
        let Some(archive) = &self.archive else {
            return Ok(audit_dir(dir, self.depth, kernels, trusted, checkpoint)?);
        };

        let audit = audit_dir_with_archive(
            (dir, &shard_dir(archive, shard)),
            self.depth,
            kernels,
            trusted,
            checkpoint,
        )
        .map_err(|error| perhaps_a_gap(error.into()))?;
        let first = audit.first_height;
        if first.0 > 0 {
            notice::warning(
                &self.config.local(),
                format_args!("the archive lacks blocks below height {first}, so none of those were verified"),
            );
        }
        Ok(audit)
    }

    fn verify_backup(&self, backup: &Chosen) -> Result<(), Failure> {
        if self.archive.is_some() {
            return Err(Failure::new(
                Exit::Usage,
                "--archive needs a data directory: restore this backup first",
            ));
        }
        let snapshot = SnapshotFile::open(&backup.path)?;
        if !self.with.is_empty() {
            return Err(Failure::new(Exit::Usage, "--with is for directories: a snapshot has all shards"));
        }

        let mut findings = Findings::default();
        if backup.older > 0 {
            let older = counted(backup.older as u64, "older backup");
            findings.leave_out(format!("{older} in this folder; to verify one, name its file"));
        }
        let audit = |shard| {
            snapshot.check(
                shard,
                self.depth,
                self.kernels.clone(),
                self.trusted.as_ref(),
                self.checkpoint.as_ref(),
            )
        };
        if let Some(shard) = self.config.client.shard.or(snapshot.shards.is_empty().then_some(ROOT)) {
            if !snapshot.shards.is_empty() {
                findings.leave_out("the other shards");
            }
            return self.report_chain(&audit(shard)?, &findings);
        }

        self.refuse_checkpoint()?;
        let mut shards = BTreeMap::new();
        for shard in snapshot.shard_ids() {
            shards.insert(shard, self.summarize(&audit(shard)?));
        }
        let transactions = Outcomes::skipped("restore the snapshot, and verify that directory");
        self.report_shards(&shards, &transactions, &findings)
    }

    fn refuse_checkpoint(&self) -> Result<(), Failure> {
        if self.checkpoint.is_some() {
            return Err(Failure::new(Exit::Usage, "a checkpoint covers one shard: name it with --shard N"));
        }
        Ok(())
    }

    /// Prints the result even if a file is damaged: the tip tells an operator which copy is the most complete.
    fn report_chain(&self, audit: &DirAudit, findings: &Findings) -> Result<(), Failure> {
        output::answer(self.config.output, &VerifiedChain { chain: &self.summarize(audit), findings })?;
        findings.verdict()
    }

    fn report_shards(
        &self,
        shards: &BTreeMap<ShardId, Verified>,
        transactions: &Outcomes,
        findings: &Findings,
    ) -> Result<(), Failure> {
        let misplaced_keys = transactions.knows_misplaced().then_some(&transactions.misplaced[..]);
        let verified =
            VerifiedShards { root: shards.get(&ROOT), shards, transactions, misplaced_keys, findings };
        output::answer(self.config.output, &verified)?;
        findings.verdict()
    }

    fn summarize(&self, audit: &DirAudit) -> Verified {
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
            depth: match self.depth {
                VerifyDepth::Links => "hashes, links, times and signatures",
                VerifyDepth::Full => "hashes, links, times, signatures, verdicts and state roots",
            },
            torn_tail_bytes: torn_tail.map_or(0, |tail| tail.bytes),
            chain_id: audit.chain.to_string(),
            signers: signers.collect(),
            trusted: self.trusted.is_some(),
            checkpoint_blocks: self.checkpoint.as_ref().map_or(0, |checkpoint| checkpoint.head().size),
            base: (audit.first_height.0 > 0).then(|| Base {
                height: audit.first_height.0,
                signers: audit.base_signers.iter().map(ToString::to_string).collect(),
            }),
        }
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
    let hash = block.hash();
    match format {
        Format::Table => {
            let operations: Vec<_> = block.operations().map(super::read::describe).collect();
            let operations = operations.join("; ");
            let height = block.header.height.0;
            let time = block.header.timestamp_ms;
            Ok(output::bytes(format!("{height:>8} {hash} {time} {operations}\n").as_bytes())?)
        }
        Format::Json => Ok(output::json_line(&answers::block(block)?)?),
    }
}
