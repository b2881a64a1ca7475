//! Chooses between a local chain directory and a remote cluster.

use tensor_chain::TensorChain;
use tensor_client::Client;
use tensor_client::blocking::Node;

use crate::at::At;
use crate::chain_dir;
use crate::cli::Freshness;
use crate::config::Config;
use crate::exit::{Exit, Failure};

/// A chain to ask.
#[expect(clippy::large_enum_variant, reason = "one a process, and never in a collection")]
pub(super) enum Source {
    /// In a directory.
    Dir(TensorChain),
    /// With a cluster.
    Cluster(Node),
}

impl Source {
    /// The chain that the configuration names, which has to be there.
    pub(super) fn open(config: &Config) -> Result<Self, Failure> {
        match cluster(config)? {
            Some(node) => Ok(Self::Cluster(node)),
            None => chain_dir::open_for_reading(config).map(Self::Dir),
        }
    }

    /// The height that `at` names: see [`At::height`].
    pub(super) fn height(&self, at: At, freshness: Freshness) -> Result<u64, Failure> {
        Ok(match (self, at) {
            (Self::Dir(chain), at) => at.height(chain)?.0,
            (Self::Cluster(_), At::Height(height)) => height,
            (Self::Cluster(node), time) => {
                let (_, unix_ms) = time.parts();
                node.wait(reader(node, freshness).height_at_time(unix_ms))?.unwrap_or(0)
            }
        })
    }

    /// Ends its use.
    pub(super) fn close(self) -> Result<(), Failure> {
        match self {
            Self::Dir(chain) => chain_dir::close(chain),
            Self::Cluster(_) => Ok(()),
        }
    }
}

/// A client of a cluster whose reads are as fresh as asked.
pub(super) fn reader(node: &Node, freshness: Freshness) -> Client {
    node.client().with_consistency(freshness.consistency())
}

/// Like [`reader`], for one shard if one is given.
pub(super) fn shard_reader(node: &Node, freshness: Freshness, shard: Option<u16>) -> Client {
    let client = reader(node, freshness);
    shard.map(|shard| client.on_shard(shard)).unwrap_or(client)
}

/// The cluster that the configuration names, if it names one.
pub(super) fn cluster(config: &Config) -> Result<Option<Node>, Failure> {
    if let Some(ambiguity) = &config.ambiguity {
        return Err(Failure::new(Exit::BadConfig, ambiguity));
    }
    match config.endpoints.is_empty() {
        true => Ok(None),
        false => Ok(Some(config.connect_blocking(&config.endpoints, Default::default())?)),
    }
}
