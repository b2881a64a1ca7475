//! `prune`: gives up the history below a height or a time.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use serde::Serialize;
use tensor_chain::ChainError;
use tensor_client::at::At;
use tensor_client::{ClientConfig, wire};
use tensor_tools::progress::Progress;
use tensor_tools::{notice, output};

use super::{snapshot, source};
use crate::chain_dir;
use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::node::in_shard;

/// The voters read all live values before they answer.
const TIMEOUT: Duration = Duration::from_secs(6 * 3_600);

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
    first: Option<wire::Pruning>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    shards: BTreeMap<u16, wire::Pruning>,
}

impl fmt::Display for Pruned {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.shards.iter().try_for_each(|(shard, pruning)| writeln!(f, "shard     {shard}\n{pruning}"))?;
        self.first
            .iter()
            .filter(|_| self.shards.is_empty())
            .try_for_each(|pruning| writeln!(f, "{pruning}"))?;
        if self.dry_run { write!(f, "dry run: nothing was changed") } else { Ok(()) }
    }
}

pub(super) fn run(config: &Config, args: &PruneArgs) -> Result<(), Failure> {
    let pruned = match source::client(config)? {
        Some(_) => of_cluster(config, args)?,
        None => Pruned { dry_run: args.dry_run, first: Some(of_dir(config, args)?), shards: BTreeMap::new() },
    };
    Ok(output::answer(config.output, &pruned)?)
}

fn of_dir(
    config: &Config,
    PruneArgs { before, archive, dry_run }: &PruneArgs,
) -> Result<wire::Pruning, Failure> {
    let chain = if *dry_run { chain_dir::open_for_reading(config)? } else { chain_dir::open(config)? };
    let _progress = Progress::spinner(&config.local(), "pruning");
    let before = before.horizon(&chain)?;
    let pruning = if *dry_run { chain.plan_pruning(before) } else { chain.prune(before, archive.as_deref()) };
    let pruning = pruning.map_err(|error| match error {
        ChainError::Replicated => {
            Failure::new(Exit::Usage, "this is a node's directory: start it, and prune with --endpoint")
        }
        error => error.into(),
    })?;
    chain_dir::close(chain).map(|()| pruning.into())
}

fn of_cluster(config: &Config, args: &PruneArgs) -> Result<Pruned, Failure> {
    let &PruneArgs { before, dry_run, .. } = args;
    // With the usual timeouts, so that a node that is not there is not waited for.
    let cluster = source::connect(config, &config.endpoints, ClientConfig::default())?;
    let count = cluster.ask(|client| client.shards())?.shards.len().max(1) as u16;
    let shards = match config.client.shard {
        None if count > 1 && matches!(before, At::Height(_)) => {
            return Err(Failure::new(
                Exit::Usage,
                "each shard has its own heights: give a time, or name one with --shard N",
            ));
        }
        None => 0..count,
        Some(shard) => shard..shard.saturating_add(1),
    };
    // Nor a quorum, unless another shard's might be the one that is missing.
    if shards.len() == usize::from(count) {
        cluster.height()?;
    }
    let timeouts = ClientConfig { attempt_timeout: TIMEOUT, deadline: TIMEOUT };
    let ledger = source::admin(config, &source::connect(config, &config.endpoints, timeouts)?)?;
    let prune = |shard, before, dry_run| {
        let _progress = Progress::spinner(&config.local(), "pruning");
        let ledger = ledger.on_shard(Some(shard));
        let pruning = ledger.administer(|admin| admin.prune(before, dry_run)).map_err(Failure::from);
        pruning.map_err(|failure| if count > 1 { in_shard(shard, &failure) } else { failure })
    };
    let mut horizons: BTreeMap<u16, At> = shards.map(|shard| (shard, before)).collect();
    if let Some(archive) = args.archive.as_deref().filter(|_| !dry_run) {
        // A time that is still to come must not reach beyond what the archive gets.
        for (shard, before) in &mut horizons {
            *before = At::Height(prune(*shard, *before, true)?.horizon);
        }
        snapshot::archive(config, archive)?;
    }
    let pruned = horizons.into_iter().map(|(shard, before)| Ok((shard, prune(shard, before, dry_run)?)));
    let shards = pruned.collect::<Result<BTreeMap<_, _>, Failure>>()?;
    if !dry_run && shards.values().any(|pruning| pruning.blocks > 0) {
        // `info` describes one shard, and not always this node's replica of it.
        let sign = if count > 1 { "its metric `tensorchain_pruning`" } else { "`tensorchain info`" };
        notice::info(
            &config.local(),
            format_args!("each node now removes its files; {sign} shows when it has"),
        );
    }
    Ok(Pruned {
        dry_run,
        first: shards.values().next().copied(),
        shards: if count > 1 { shards } else { BTreeMap::new() },
    })
}
