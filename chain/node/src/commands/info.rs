//! `info`: a chain's parameters, its tip, and how much it holds.

use std::fmt;

use serde::Serialize;
use tensor_chain::TensorChain;
use tensor_client::wire;
use tensor_tools::notice;

use super::shards::is_sharded;
use super::source::{self, Freshness};
use crate::config::Config;
use crate::exit::Failure;

#[derive(Serialize)]
struct Info {
    parameters: wire::Parameters,
    height: u64,
    tip_hash: String,
    state_root: String,
    #[serde(flatten)]
    usage: wire::Usage,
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
            notice::info(&config.local(), "this is the tip of shard 0; `tensorchain shards` lists all");
        }
        let ledger = ledger.on_shard(config.client.shard.or(Some(0)));
        let usage = ledger.usage()?;
        Ok(Info { parameters, height, tip_hash, state_root, usage })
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
        writeln!(f, "state root            {}", self.state_root)?;
        let wire::Usage { live_keys, live_bytes, history_bytes, horizon, first_height, pruning, .. } =
            self.usage;
        writeln!(f, "live keys             {live_keys}")?;
        writeln!(f, "live bytes            {live_bytes}")?;
        writeln!(f, "history bytes         {history_bytes}")?;
        match (pruning, first_height > horizon) {
            (true, _) => {
                writeln!(f, "horizon               {horizon}, and older files are yet to be removed")
            }
            (_, true) => writeln!(
                f,
                "horizon               {horizon}, and this node is fetching the blocks below {first_height}"
            ),
            _ => writeln!(f, "horizon               {horizon}"),
        }
    }
}
