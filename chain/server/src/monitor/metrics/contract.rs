//! Metrics of the contract checks that this node has made while applying the log.

use std::fmt::Error;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use tensor_chain::contract::ContractStats;

use super::collected::Writer;

#[derive(Debug)]
pub(super) struct Contract(pub(super) ContractStats);

impl Collector for Contract {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> Result<(), Error> {
        let ContractStats { checks, refusals, fast_path_hits, fast_path_misses, .. } = self.0;
        let mut writer = Writer(encoder);
        writer.counter(("contract_checks", "Vectors compared with the shape of a rule"), checks)?;
        writer.counter(("contract_refusals", "Writes refused for breaking a rule"), refusals)?;
        writer.counter(
            ("codebook_fast_path_hits", "Codebook checks that a recently matched entry decided"),
            fast_path_hits,
        )?;
        writer.counter(
            ("codebook_fast_path_misses", "Codebook checks that needed the full search"),
            fast_path_misses,
        )
    }
}
