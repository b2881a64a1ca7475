//! The node's metrics in OpenMetrics text format. Only this module uses the metrics library.
//!
//! Names follow the Prometheus conventions: one prefix, base units, and low-cardinality labels. A metric
//! without a source is omitted, because a constant zero would look healthy. API events are counted here;
//! replica and process values are collected at scrape time.

mod certificate;
mod collected;
mod contract;
mod forwarding;
mod gossip;
mod logging;
mod process;
mod replica;
mod shards;
mod sql;
mod usage;

use std::collections::BTreeMap;
use std::time::Duration;

use prometheus_client::encoding::{EncodeLabelSet, text};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{self, exponential_buckets};
use prometheus_client::metrics::info::Info;
use prometheus_client::registry::{Registry, Unit};
use tensor_chain::addition::{Fault, Merge};
use tensor_chain::contract::ContractStats;
use tensor_chain::verdict::Refusal;
use tensor_chain::{ConflictCause, Rejection};
use tensor_cluster::api::{Diagnosis, ReplicaStatistics, ReplicaStatus, Role, SubmitError, WriteResult};
use tensor_cluster::histogram::{Distribution, Histogram};
use tensor_gossip::service::Gossip;
use tensor_kernels::{Fallback, Isa};
use tokio::time::Instant;

pub(crate) use self::gossip::counters as gossip_counters;
pub(crate) use self::sql::SqlMetrics;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RequestLabels {
    route: &'static str,
    method: &'static str,
    status: u16,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RouteLabels {
    route: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ClassLabels {
    class: &'static str,
}

/// The metrics of a node.
#[derive(Debug)]
pub(crate) struct Metrics {
    registry: Registry,
    /// Open connections.
    pub(crate) connections: Gauge,
    /// Connections that were one too many.
    pub(crate) connections_refused: Counter,
    /// Admin requests and joins sent to the leader.
    pub(crate) forwarded_admin: Counter,
    pub(crate) sql_http: SqlMetrics,
    pub(crate) sql_postgres: SqlMetrics,
    requests: Family<RequestLabels, Counter>,
    durations: Family<RouteLabels, histogram::Histogram, fn() -> histogram::Histogram>,
    commits: Histogram,
    /// How long the writes took that were refused for a conflict.
    conflicted: Histogram,
    conflicts: Family<ClassLabels, Counter>,
    merges: Family<ClassLabels, Counter>,
}

/// From 0.1 ms to 13 s.
fn seconds() -> histogram::Histogram {
    histogram::Histogram::new(exponential_buckets(1e-4, 2.0, 18))
}

impl Metrics {
    /// All at zero.
    pub(crate) fn new(isa: Isa, device: String, serves_postgres: bool) -> Self {
        let mut registry = Registry::with_prefix("tensorchain");
        let build = Info::new([
            ("version", env!("CARGO_PKG_VERSION").to_owned()),
            ("isa", isa.to_string()),
            ("device", device),
        ]);
        registry.register("build", "Version, instruction set and device", build);
        let (sql_http, sql_postgres) = sql::register(&mut registry, serves_postgres);
        let metrics = Self {
            sql_http,
            sql_postgres,
            connections: Gauge::default(),
            connections_refused: Counter::default(),
            forwarded_admin: Counter::default(),
            requests: Family::default(),
            durations: Family::new_with_constructor(seconds),
            commits: Histogram::of_durations(),
            conflicted: Histogram::of_durations(),
            conflicts: Family::default(),
            merges: Family::default(),
            registry: Registry::default(),
        };
        // Listed before the first: a rate that begins at nothing misses it.
        for class in ["key", "delta", "addition"] {
            drop(metrics.conflicts.get_or_create(&ClassLabels { class }));
        }
        for class in Merge::NAMES {
            drop(metrics.merges.get_or_create(&ClassLabels { class }));
        }
        registry.register("http_connections", "Open client connections", metrics.connections.clone());
        registry.register(
            "http_connections_refused",
            "Connections refused at the connection limit",
            metrics.connections_refused.clone(),
        );
        registry.register("http_requests", "HTTP requests served", metrics.requests.clone());
        registry.register("conflicts", "Writes rejected because of a conflict", metrics.conflicts.clone());
        registry.register(
            "merges",
            "Accepted additions of this node's clients, by how they merged",
            metrics.merges.clone(),
        );
        let help = "Time from receiving the request header to the start of the response";
        registry.register_with_unit("http_request_duration", help, Unit::Seconds, metrics.durations.clone());
        Self { registry, ..metrics }
    }

    /// Notes an answer.
    pub(crate) fn answered(&self, route: &'static str, method: &str, status: u16, duration: Duration) {
        // Methods are the client's words; only those that exist become labels.
        let known = ["GET", "PUT", "POST", "DELETE", "HEAD"];
        let method = known.into_iter().find(|known| *known == method).unwrap_or("other");
        self.requests.get_or_create(&RequestLabels { route, method, status }).inc();
        self.durations.get_or_create(&RouteLabels { route }).observe(duration.as_secs_f64());
    }

    /// Records how a commit ended, and how long it took.
    pub(crate) fn committed(&self, result: &WriteResult, began: Instant) {
        let class = match result {
            Ok(committed) => {
                for merge in &committed.merges {
                    self.merges.get_or_create(&ClassLabels { class: merge.name() }).inc();
                }
                return self.commits.took(began.elapsed());
            }
            Err(SubmitError::Refused(Refusal::Rejected(Rejection::Conflict { cause, .. }))) => match cause {
                ConflictCause::Key { .. } => "key",
                ConflictCause::Delta { .. } => "delta",
            },
            Err(SubmitError::Refused(Refusal::Addition(Fault::Conflict { .. }))) => "addition",
            Err(_) => return,
        };
        self.conflicts.get_or_create(&ClassLabels { class }).inc();
        self.conflicted.took(began.elapsed());
    }

    /// The same as [`commits`](Self::commits) for the writes that were refused for a conflict.
    pub(crate) fn conflicted(&self) -> Distribution {
        self.conflicted.distribution()
    }

    /// How long commits took so far, in seconds.
    pub(crate) fn commits(&self) -> Distribution {
        self.commits.distribution()
    }

    /// Everything as text, with what the replica says of itself at the moment.
    pub(crate) fn text(
        &self,
        status: ReplicaStatus,
        statistics: ReplicaStatistics,
        diagnosis: Diagnosis,
        fallbacks: Fallbacks,
        (contract, usages): (Option<ContractStats>, Vec<(tensor_shards::map::ShardId, tensor_chain::Usage)>),
        gossip: Option<&Gossip>,
    ) -> Result<String, std::fmt::Error> {
        let mut asked = Registry::with_prefix("tensorchain");
        let commits = self.commits();
        asked.register_collector(Box::new(replica::Replica {
            status,
            statistics,
            diagnosis,
            commits,
            fallbacks,
        }));
        asked.register_collector(Box::new(usage::Usages(usages)));
        if let Some(stats) = contract {
            asked.register_collector(Box::new(contract::Contract(stats)));
        }
        if let Some(gossip) = gossip {
            asked.register_collector(Box::new(gossip::Collected(gossip.clone())));
        }
        let mut process = Registry::default();
        process.register_collector(Box::new(process::Process::read()));
        let mut text = String::new();
        text::encode_registry(&mut text, &self.registry)?;
        text::encode_registry(&mut text, &asked)?;
        text::encode_registry(&mut text, &process)?;
        text::encode_eof(&mut text)?;
        Ok(text)
    }
}

/// Counts the calls offered to an accelerator, by operation and by the reason for any fallback to the CPU.
pub(crate) type Fallbacks = BTreeMap<(&'static str, Option<Fallback>), u64>;

/// The name of a role in status and metrics.
pub(crate) const fn role_name(role: Role) -> &'static str {
    match role {
        Role::Leader => "leader",
        Role::Follower => "follower",
        Role::Candidate => "candidate",
        Role::Learner => "learner",
        Role::Stopped => "stopped",
    }
}
