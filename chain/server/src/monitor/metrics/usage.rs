//! Metrics of how much each of this node's replicas holds.

use std::fmt::Error;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeLabelSet};
use tensor_chain::Usage;
use tensor_shards::map::ShardId;

use super::collected::Writer;

#[derive(Debug, EncodeLabelSet)]
struct ShardLabels {
    shard: ShardId,
}

#[derive(Debug)]
pub(super) struct Usages(pub(super) Vec<(ShardId, Usage)>);

impl Collector for Usages {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> Result<(), Error> {
        let mut out = Writer(encoder);
        let mut gauge = |about, figure: fn(&Usage) -> u64| {
            out.gauges(
                about,
                self.0.iter().map(|(shard, usage)| (ShardLabels { shard: *shard }, figure(usage))),
            )
        };
        gauge(("live_keys", "Keys that have a value"), |usage| usage.live_keys)?;
        gauge(("live_bytes", "Size of the live keys and their values"), |usage| usage.live_bytes)?;
        gauge(("history_bytes", "Size of the blocks and the base on disk"), |usage| usage.history_bytes)?;
        gauge(
            ("delta_window_bytes", "Memory of the recent deltas that transactions are compared with"),
            |usage| usage.delta_window_bytes,
        )?;
        gauge(("horizon_height", "Lowest height that can be read; 0 unless pruned"), |usage| {
            usage.horizon.0
        })?;
        gauge(
            ("history_missing_blocks", "Older blocks that this node cannot serve until it has fetched them"),
            |usage| usage.first_height.0.saturating_sub(usage.horizon.0),
        )?;
        gauge(("pruning", "1 while the files still hold something below the horizon"), |usage| {
            usage.is_pruning.into()
        })
    }
}
