//! `prune`: removes the history below a height or a time.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use clap::Args;
use serde::Serialize;
use tensor_chain::{Clock, SystemClock};
use tensor_client::at::{At, rfc3339};
use tensor_client::wire::PruningReport;
use tensor_client::{Ledger, LedgerError, LedgerErrorKind};
use tensor_tools::progress::Progress;
use tensor_tools::{notice, output};

use super::shards::is_sharded;
use super::snapshot;
use super::source::{self, Freshness};
use crate::chain_dir;
use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::node::backup_folder::BackupFolder;
use crate::node::in_shard;

/// Arguments of `prune`.
#[derive(Debug, Args)]
#[non_exhaustive]
pub struct PruneArgs {
    /// The new horizon: a height, a date (2026-01-31, the end of that day in UTC) or an RFC 3339 time.
    #[arg(long, value_name = "HEIGHT|TIME")]
    pub before: At,
    /// First add the blocks to this folder, for `verify --archive`. Use the same one each time.
    #[arg(long, value_name = "DIR")]
    pub archive: Option<PathBuf>,
    /// Only say what would be lost and freed.
    #[arg(long)]
    pub dry_run: bool,
}

/// In JSON, the first shard is also at the top level, where an unsharded chain is.
#[derive(Serialize)]
struct Pruned {
    dry_run: bool,
    #[serde(flatten)]
    first: Option<PruningReport>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    shards: Prunings,
}

impl fmt::Display for Pruned {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.shards
            .iter()
            .try_for_each(|(shard, report)| writeln!(f, "shard     {shard}\n{}", report.pruning))?;
        self.first
            .iter()
            .filter(|_| self.shards.is_empty())
            .try_for_each(|report| writeln!(f, "{}", report.pruning))?;
        if self.dry_run { write!(f, "dry run: nothing was changed") } else { Ok(()) }
    }
}

type Prunings = BTreeMap<u16, PruningReport>;

pub(super) fn run(config: &Config, args: &PruneArgs) -> Result<(), Failure> {
    let &PruneArgs { before, dry_run, .. } = args;
    if let At::Time(unix_ms) = before
        && unix_ms > SystemClock.now_ms()
    {
        let time = rfc3339(unix_ms);
        notice::warning(
            &config.local(),
            format_args!("{time} is in the future, so all history up to the tip is before it"),
        );
    }
    let open = if dry_run { chain_dir::open_for_reading } else { chain_dir::open };
    let ledger = source::open_with(config, Freshness::default(), || open(config))?;
    if !dry_run && ledger.chain().is_some_and(|chain| chain.store().is_replicated()) {
        let remedy = "this is a node's directory: start it, and prune with --endpoint. If its disk is too full \
                      for it to start, grow the volume or remove other files from it";
        return Err(Failure::new(Exit::Usage, remedy));
    }
    let is_sharded = is_sharded(&ledger)?;
    if is_sharded && config.client.shard.is_none() && matches!(before, At::Height(_)) {
        return Err(Failure::new(
            Exit::Usage,
            "each shard has its own heights: give a time, or name one with --shard N",
        ));
    }
    let pruner = Pruner { config, ledger: source::admin(config, &ledger)?, is_sharded };
    let shards = match args.archive.as_deref().filter(|_| !dry_run) {
        Some(archive) => pruner.with_archive(before, archive)?,
        None => pruner.prune(config.client.shard, before, dry_run).map_err(|error| pruner.failure(error))?,
    };
    for refusal in pruner.refusals(&shards) {
        notice::warning(&config.local(), format_args!("this pruning would be refused: {refusal}"));
    }
    if !dry_run && ledger.chain().is_none() && shards.values().any(|report| report.pruning.blocks > 0) {
        // `info` describes one shard, and not always this node's replica of it.
        let sign = if is_sharded { "its metric `tensorchain_pruning`" } else { "`tensorchain info`" };
        notice::info(
            &config.local(),
            format_args!("each node now removes its files; {sign} shows when it has"),
        );
    }
    drop(pruner);
    ledger.close()?;
    let first = shards.values().next().cloned();
    Ok(output::answer(
        config.output,
        &Pruned { dry_run, first, shards: if is_sharded { shards } else { BTreeMap::new() } },
    )?)
}

struct Pruner<'c> {
    config: &'c Config,
    ledger: Ledger,
    is_sharded: bool,
}

impl Pruner<'_> {
    fn prune(
        &self,
        shard: Option<u16>,
        before: At,
        dry_run: bool,
    ) -> Result<Prunings, (Option<u16>, LedgerError)> {
        let _progress = Progress::spinner(&self.config.local(), "pruning");
        self.ledger.on_shard(shard).prune_shards(before, dry_run)
    }

    fn failure(&self, (shard, error): (Option<u16>, LedgerError)) -> Failure {
        match shard.filter(|_| self.is_sharded) {
            Some(shard) => in_shard(shard, &error.into()),
            None => error.into(),
        }
    }

    fn refusals(&self, plans: &Prunings) -> impl Iterator<Item = String> {
        plans.iter().filter_map(|(shard, plan)| {
            let refusal = plan.refusal.as_ref()?;
            Some(if self.is_sharded { format!("shard {shard}: {refusal}") } else { refusal.clone() })
        })
    }

    fn with_archive(&self, before: At, dir: &Path) -> Result<Prunings, Failure> {
        if let Some(chain) = self.ledger.chain() {
            let _progress = Progress::spinner(&self.config.local(), "pruning");
            let pruning = chain.prune(before.horizon(chain)?, Some(dir))?;
            return Ok([(0, PruningReport::new(pruning, None))].into());
        }
        // The heights are fixed first: a time that is still to come must not reach beyond what the archive gets.
        let plans =
            self.prune(self.config.client.shard, before, true).map_err(|error| self.failure(error))?;
        if let Some(refusal) = self.refusals(&plans).next() {
            return Err(Failure::new(Exit::Failed, format!("nothing was pruned: {refusal}")));
        }
        let folder = BackupFolder::open(dir)?;
        snapshot::archive(self.config, &folder)?;
        let (is_new_mark, mut done) = (folder.mark_as_archive()?, Prunings::new());
        for (shard, plan) in plans {
            let pruned = self.prune(Some(shard), At::Height(plan.pruning.horizon), false);
            let is_refused =
                pruned.as_ref().is_err_and(|(_, error)| error.kind() == LedgerErrorKind::Invalid);
            if is_refused && is_new_mark && done.is_empty() {
                folder.unmark()?;
            }
            done.extend(pruned.map_err(|error| self.failure(error))?);
        }
        Ok(done)
    }
}
