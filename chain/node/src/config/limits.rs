//! The settings of a node's batches, snapshots, healing and messages. No verdict depends on them, so nodes may differ.

use std::num::NonZeroU32;
use std::ops::RangeInclusive;
use std::time::Duration;

use tensor_cluster::ReplicaConfig;
use tensor_cluster::transport::TransportConfig;
use tensor_gossip::service;
use tensor_server::http::HttpConfig;

use super::Raw;

/// Each setting with its key, its value and its valid values.
fn listed(raw: &Raw) -> [(&'static str, u32, RangeInclusive<u32>); 11] {
    [
        ("batch_max_writes", raw.batch_max_writes, 1..=1_000),
        ("snapshot_entries", raw.snapshot_entries, 100..=1_000_000),
        ("snapshot_mib", raw.snapshot_mib, 1..=1_024),
        ("snapshot_keep_entries", raw.snapshot_keep_entries, 0..=1_000_000),
        ("heal_probes", raw.heal_probes, 1..=100),
        ("push_interval_ms", raw.push_interval_ms, 1..=60_000),
        ("repair_interval_ms", raw.repair_interval_ms, 10..=3_600_000),
        ("http_max_connections", raw.http_max_connections, 16..=1_000_000),
        ("http_incoming_mib", raw.http_incoming_mib, 16..=65_536),
        ("http_outgoing_mib", raw.http_outgoing_mib, 16..=65_536),
        ("peer_mib_per_s", raw.peer_mib_per_s, 4..=1_000_000),
    ]
}

/// The settings, once they are within their ranges.
#[derive(Debug, Clone, Default)]
pub(crate) struct Limits(Raw);

impl Limits {
    /// Otherwise the key, the value and the valid values of the one that is wrong.
    pub(super) fn checked(raw: &Raw) -> Result<Self, (&'static str, String, String)> {
        match listed(raw).into_iter().find(|(_, value, range)| !range.contains(value)) {
            Some((key, value, range)) => {
                Err((key, value.to_string(), format!("{} to {}", range.start(), range.end())))
            }
            None => Ok(Self(raw.clone())),
        }
    }

    pub(crate) fn set_replica(&self, config: &mut ReplicaConfig) {
        config.chain.auto_merge.max_merge_batch = self.0.batch_max_writes as usize;
        config.snapshot_every = self.0.snapshot_entries.into();
        config.snapshot_every_bytes = u64::from(self.0.snapshot_mib) << 20;
        config.keep_entries = self.0.snapshot_keep_entries.into();
    }

    pub(crate) fn set_gossip(&self, config: &mut service::Config) {
        config.repair.heal_probes = self.0.heal_probes;
        config.push_interval = Duration::from_millis(self.0.push_interval_ms.into());
        config.repair_interval = Duration::from_millis(self.0.repair_interval_ms.into());
    }

    pub(crate) fn http(&self) -> HttpConfig {
        let bytes = |mib: u32| (mib as usize).saturating_mul(1 << 20);
        HttpConfig {
            max_connections: self.0.http_max_connections as usize,
            max_incoming_bytes: bytes(self.0.http_incoming_mib),
            max_outgoing_bytes: bytes(self.0.http_outgoing_mib),
            ..HttpConfig::default()
        }
    }

    pub(crate) fn transport(&self) -> TransportConfig {
        let kib_per_s = NonZeroU32::new(self.0.peer_mib_per_s << 10).unwrap_or(NonZeroU32::MAX);
        TransportConfig { kib_per_s, ..TransportConfig::default() }
    }
}

#[cfg(test)]
mod tests {
    use tensor_chain::{ChainConfig, NodeId};
    use tensor_cluster::api::Peer;

    use super::*;

    /// What the libraries get, after a change of their defaults.
    fn configs(limits: Option<&Limits>) -> String {
        let me = Peer { node: NodeId([0; 32]), peer_address: String::new(), http_address: String::new() };
        let (mut replica, mut gossip) =
            (ReplicaConfig::new("", ChainConfig::default()), service::Config::new(me));
        let (mut http, mut transport) = (HttpConfig::default(), TransportConfig::default());
        if let Some(limits) = limits {
            limits.set_replica(&mut replica);
            limits.set_gossip(&mut gossip);
            (http, transport) = (limits.http(), limits.transport());
        }
        format!("{replica:?} {gossip:?} {http:?} {transport:?}")
    }

    #[test]
    fn each_setting_has_the_default_of_its_library_and_reaches_it() {
        let defaults = configs(None);
        assert_eq!(configs(Some(&Limits::default())), defaults);
        for (key, _, range) in listed(&Raw::default()) {
            let with = |value: u32| {
                let mut raw = serde_json::json!(Raw::default());
                raw[key] = value.into();
                Limits::checked(&serde_json::from_value(raw).unwrap())
            };
            assert_ne!(configs(Some(&with(*range.start()).unwrap())), defaults, "{key}");
            assert_eq!(with(range.end() + 1).unwrap_err().0, key);
        }
    }
}
