//! Metrics of the requests that this node forwards to the leader.

use std::fmt::Error;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::counter::Counter;
use tensor_cluster::forward::{ForwardStatistics, Forwarder};

use super::Metrics;
use super::collected::Writer;

impl Metrics {
    /// Adds the metrics of the node's forwarder, if it has one.
    pub(crate) fn with_forwarder(mut self, forwarder: Option<&Forwarder>) -> Self {
        if let Some(forwarder) = forwarder.cloned() {
            let admin = self.forwarded_admin.clone();
            self.registry.register_collector(Box::new(Forwarding { forwarder, admin }));
        }
        self
    }
}

#[derive(Debug)]
struct Forwarding {
    forwarder: Forwarder,
    admin: Counter,
}

impl Collector for Forwarding {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> Result<(), Error> {
        let ForwardStatistics { writes, sessions, calls, lost_calls, queued_bytes, .. } =
            self.forwarder.statistics();
        let mut writer = Writer(encoder);
        let kinds = [("write", writes), ("session", sessions), ("admin", self.admin.get())];
        writer.counters(
            ("forwarded_requests", "Requests sent to the leader"),
            kinds.map(|(kind, count)| ([("kind", kind)], count)),
        )?;
        writer.counter(("forward_calls", "Calls that carried forwarded writes and sessions"), calls)?;
        writer.counter(("forward_calls_lost", "Calls without a response: outcome unknown"), lost_calls)?;
        writer.gauge(
            ("forward_queue_bytes", "Bytes of writes that wait for a leader or for its response"),
            queued_bytes as f64,
        )
    }
}
