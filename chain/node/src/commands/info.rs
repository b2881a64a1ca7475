//! `info`: a chain's parameters and tip.

use std::fmt;

use serde::Serialize;
use tensor_chain::TensorChain;
use tensor_client::wire;

use super::shards::is_sharded;
use super::source::{self, Freshness};
use crate::config::Config;
use crate::exit::Failure;
use crate::notice;

#[derive(Serialize)]
struct Info {
    parameters: wire::Parameters,
    height: u64,
    tip_hash: String,
    state_root: String,
}

pub(super) fn run(config: &Config) -> Result<(), Failure> {
    source::show(config, Freshness::default(), |ledger| {
        let parameters = ledger.parameters()?;
        let local = |chain: &TensorChain| {
            let tip = chain.tip();
            Ok((tip.height.0, tip.hash.to_string(), tip.state_root.to_string()))
        };
        let (height, tip_hash, state_root) = ledger.either(local, |client| async {
            client.status().await.map(|status| (status.height, status.tip_hash, status.state_hash))
        })?;
        if is_sharded(ledger).is_ok_and(|is_sharded| is_sharded) {
            notice::info(config, "this is the tip of shard 0; `tensorchain shards` lists all");
        }
        Ok(Info { parameters, height, tip_hash, state_root })
    })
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
