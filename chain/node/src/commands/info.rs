//! `info`: a chain's parameters and tip.

use std::fmt;

use serde::Serialize;
use tensor_chain::Parameters;
use tensor_client::wire;

use super::shards::is_sharded;
use super::source::Source;
use crate::config::Config;
use crate::exit::Failure;
use crate::{notice, output};

#[derive(Serialize)]
struct Info {
    parameters: wire::Parameters,
    height: u64,
    tip_hash: String,
    state_root: String,
}

pub(super) fn run(config: &Config) -> Result<(), Failure> {
    let source = Source::open(config)?;
    let info = match &source {
        Source::Dir(chain) => {
            let tip = chain.tip();
            Info {
                parameters: Parameters::from(chain.params()?).into(),
                height: tip.height.0,
                tip_hash: tip.hash.to_string(),
                state_root: tip.state_root.to_string(),
            }
        }
        Source::Cluster(node) => {
            let parameters = node.wait(node.client().parameters())?;
            let wire::Status { height, tip_hash, state_hash, .. } = node.wait(node.client().status())?;
            if is_sharded(node).is_ok_and(|is_sharded| is_sharded) {
                notice::info(
                    config,
                    format_args!("this is the tip of shard 0; `tensorchain shards` lists all"),
                );
            }
            Info { parameters, height, tip_hash, state_root: state_hash }
        }
    };
    source.close()?;
    Ok(output::answer(config.output, &info)?)
}

impl fmt::Display for Info {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let wire::Parameters { dim, conflict_threshold, structural_threshold, orthogonal_threshold, .. } =
            self.parameters;
        let structural =
            if structural_threshold > 1.0 { "off".to_owned() } else { structural_threshold.to_string() };
        writeln!(f, "dimension             {dim}")?;
        writeln!(f, "conflict threshold    {conflict_threshold} (cosine)")?;
        writeln!(f, "structural threshold  {structural} (Jaccard index)")?;
        writeln!(f, "orthogonal threshold  {orthogonal_threshold} (cosine)")?;
        writeln!(f, "height                {}", self.height)?;
        writeln!(f, "tip hash              {}", self.tip_hash)?;
        writeln!(f, "state root            {}", self.state_root)
    }
}
