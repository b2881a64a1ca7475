//! The flags of `node` for address changes, and `node --show-id`.

use clap::Args;
use serde::Serialize;
use tensor_tools::output;

use crate::config::Config;
use crate::exit::Failure;
use crate::node::relocation::MovedPeer;
use crate::node::stored_ids;

/// How a node starts after addresses have changed.
#[derive(Debug, Default, Args)]
pub(crate) struct RelocationArgs {
    /// Register this node's advertised addresses with its cluster, after it has moved.
    #[arg(long)]
    pub(super) update_address: bool,
    /// The new peer address of a member, by its id or a unique prefix. Repeatable; implies --update-address.
    #[arg(long = "peer", value_name = "NODE=HOST:PORT", value_parser = MovedPeer::parse)]
    pub(super) peers: Vec<MovedPeer>,
    /// Print the node id of the data directory and exit.
    #[arg(long)]
    pub(super) show_id: bool,
}

#[derive(Serialize)]
struct Ids {
    node: String,
    cluster: String,
}

pub(super) fn show_id(config: &Config) -> Result<(), Failure> {
    let (cluster, node) = stored_ids(&config.data_dir)?;
    Ok(output::answer_as(
        config.output,
        &Ids { node: node.to_string(), cluster: cluster.to_string() },
        &node,
    )?)
}
