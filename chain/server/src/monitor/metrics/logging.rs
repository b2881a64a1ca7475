//! How many lines are missing from the node's log on stderr.

use std::fmt::Error;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;

use super::Metrics;
use super::collected::Writer;

impl Metrics {
    pub(crate) fn with_dropped_log_lines(mut self, count: Option<fn() -> u64>) -> Self {
        if let Some(count) = count {
            self.registry.register_collector(Box::new(DroppedLines(count)));
        }
        self
    }
}

#[derive(Debug)]
struct DroppedLines(fn() -> u64);

impl Collector for DroppedLines {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> Result<(), Error> {
        let Self(count) = self;
        let help = "Log lines lost because stderr was not read in time or could not be written";
        Writer(encoder).counter(("log_lines_dropped", help), count())
    }
}
