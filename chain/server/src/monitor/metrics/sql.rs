//! Metrics of SQL, by the protocol that it arrives through.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

/// The metrics of one protocol.
#[derive(Debug, Clone, Default)]
pub(crate) struct SqlMetrics {
    pub(crate) sessions: Gauge,
    pub(crate) refused: Counter,
    pub(crate) succeeded: Counter,
    pub(crate) failed: Counter,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Protocol {
    protocol: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Outcome {
    protocol: &'static str,
    outcome: &'static str,
}

/// Registers the metrics of HTTP and, if the node serves it, of the Postgres protocol.
pub(super) fn register(registry: &mut Registry, serves_postgres: bool) -> (SqlMetrics, SqlMetrics) {
    let (sessions, refused) = (Family::<Protocol, Gauge>::default(), Family::<Protocol, Counter>::default());
    let statements = Family::<Outcome, Counter>::default();
    let of = |protocol| {
        let ended = |outcome| statements.get_or_create(&Outcome { protocol, outcome }).clone();
        SqlMetrics {
            sessions: sessions.get_or_create(&Protocol { protocol }).clone(),
            refused: refused.get_or_create(&Protocol { protocol }).clone(),
            succeeded: ended("ok"),
            failed: ended("error"),
        }
    };
    let both = (of("http"), if serves_postgres { of("postgres") } else { SqlMetrics::default() });
    registry.register("sql_sessions", "Open SQL sessions", sessions);
    registry.register("sql_sessions_refused", "SQL sessions refused at the connection limit", refused);
    registry.register("sql_statements", "SQL statements that have ended", statements);
    both
}
