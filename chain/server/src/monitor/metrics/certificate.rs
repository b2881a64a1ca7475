//! When the API's certificate expires. Only a node that serves TLS has this metric.

use std::fmt::Error;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;

use super::Metrics;
use super::collected::Writer;
use crate::tls::Tls;

impl Metrics {
    pub(crate) fn with_certificate(mut self, tls: Option<&Tls>) -> Self {
        if let Some(tls) = tls {
            self.registry.register_collector(Box::new(Collected(tls.clone())));
        }
        self
    }
}

#[derive(Debug)]
struct Collected(Tls);

impl Collector for Collected {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> Result<(), Error> {
        Writer(encoder).gauge_if(
            (
                "tls_certificate_expiry_timestamp_seconds",
                "When the first certificate of the served chain expires",
            ),
            self.0.validity().map(|validity| validity.until as f64),
        )
    }
}
