//! `demo`: its flags and entry point.

use clap::Args;
use tensor_shards::map::MAX_SHARDS;
use tensor_tools::commands::demo::LocalDemoArgs;

use crate::config::Config;
use crate::demo;
use crate::demo::nodes::Workload;
use crate::exit::Failure;

/// Flags of `demo`.
#[derive(Debug, Args)]
pub struct DemoArgs {
    #[command(flatten)]
    local: LocalDemoArgs,
    /// Replay the rates into a temporary local cluster of N nodes, which runs until Ctrl-C. Writes no report.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=9),
        conflicts_with_all = ["report", "data_dir"])]
    nodes: Option<u8>,
    /// With --nodes: give the cluster N shards, and run transfers between accounts instead of replaying the rates.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(2..=i64::from(MAX_SHARDS)),
        requires = "nodes", conflicts_with = "threshold")]
    shards: Option<u16>,
}

impl DemoArgs {
    /// Whether it ends by itself when it is interrupted.
    #[must_use]
    pub const fn watches_for_interrupts(&self) -> bool {
        self.nodes.is_some()
    }
}

pub(super) fn run(config: &Config, args: DemoArgs) -> Result<(), Failure> {
    if let (Some(nodes), Some(shards)) = (args.nodes, args.shards) {
        return demo::nodes::run_workload(config, nodes.into(), Workload::Bank { shards });
    }
    if let Some(nodes) = args.nodes {
        return demo::nodes::run(config, nodes.into(), args.local.threshold());
    }
    Ok(tensor_tools::commands::demo::run(&config.local(), &args.local)?)
}
