//! The interface of a cluster under test, ours or etcd.

use std::sync::Arc;

use futures_util::future::BoxFuture;

use super::load::{Connection, Load, LoadResult, RequestKind, fill, name};
use crate::error::ClusterError;
use crate::record::Case;

/// A cluster that runs.
pub(super) trait System {
    /// The software and its version.
    fn name(&self) -> String;

    /// Its processes.
    fn processes(&self) -> Vec<u32>;

    /// Connections for this many clients.
    fn connections(&self, clients: usize) -> BoxFuture<'_, Result<Vec<Arc<dyn Connection>>, ClusterError>>;

    /// Every key that begins with `prefix`, ascending.
    ///
    /// Fails where one was written more than once.
    fn keys_written_once(&self, prefix: String) -> BoxFuture<'_, Result<Vec<String>, ClusterError>>;
}

/// Puts a load on a cluster, and checks that it holds what it acknowledged, once, and nothing else.
pub(super) async fn measure(system: &dyn System, load: &Load) -> Result<LoadResult, ClusterError> {
    measure_over(system, load, &system.connections(load.clients).await?).await
}

/// As [`measure`], over the caller's connections.
pub(super) async fn measure_over(
    system: &dyn System,
    load: &Load,
    connections: &[Arc<dyn Connection>],
) -> Result<LoadResult, ClusterError> {
    fill(load, &**connections.first().ok_or(ClusterError::Nobody)?).await?;
    let result = load.run(connections, &system.processes()).await?;
    if let RequestKind::Writes(per_request) = load.kind {
        let answered = result.answered.iter().enumerate();
        let expected: Vec<String> = answered
            .flat_map(|(client, &requests)| (0..requests * per_request).map(move |n| (client, n)))
            .map(|(client, n)| load.key(client, n / per_request, n % per_request))
            .collect();
        let keys = system.keys_written_once(load.prefix.clone()).await?;
        if keys != expected {
            let what = name(load.kind, load.clients, load.bytes);
            let (got, expected) = (keys.len() as u64, expected.len() as u64);
            return Err(ClusterError::OtherKeys { what, got, expected });
        }
    }
    Ok(result)
}

/// A load in the record. A run is a request; processor time is the mean of a request, of nodes and clients together.
pub(super) fn case(system: &str, load: &Load, result: &LoadResult) -> Case {
    let (workload, unit, units) = match load.kind {
        RequestKind::Writes(count) => ("cluster writes", "writes", count),
        RequestKind::Reads(_) => ("cluster reads", "reads", 1),
    };
    let variant = name(load.kind, load.clients, load.bytes);
    let wall_s = result.kept();
    let cpu_s = (result.nodes_cpu_s + result.clients_cpu_s) / (result.requests.max(1)) as f64;
    let cpu_s = vec![cpu_s; wall_s.len()];
    let mut case = Case::new(workload, system, &variant).timed((wall_s, cpu_s), units as f64, unit);
    case.throughput = (result.requests * units) as f64 / result.seconds;
    let params = [
        ("clients", load.clients as f64),
        ("per_request", units as f64),
        ("nodes_cpu_s", result.nodes_cpu_s / result.seconds),
        ("clients_cpu_s", result.clients_cpu_s / result.seconds),
    ];
    case.params.extend(params.map(|(name, value)| (name.to_owned(), value)));
    case
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::record::Record;
    use crate::record::names::{CLUSTER, DELTAS, DELTAS_BASELINE, PATH_FOLLOWER, PATH_LEADER, PATH_TLS};
    use crate::report::cluster::{markdown, table};
    use crate::suites::deltas::DeltaMix;

    /// A record in which ours answers `ours` requests of one write each a second and etcd 1,000.
    fn record(ours: u64) -> Record {
        let kind = RequestKind::Writes(1);
        let time = Duration::from_secs(1);
        let load = Load { kind, clients: 256, bytes: 1_024, prefix: String::new(), time };
        let result = |requests: u64, latency: f64| LoadResult {
            latency_s: vec![latency; 10],
            seconds: 1.0,
            requests,
            nodes_cpu_s: 1.5,
            clients_cpu_s: 0.25,
            answered: Vec::new(),
        };
        let cases =
            vec![case(CLUSTER, &load, &result(ours, 2e-3)), case("etcd 3", &load, &result(1_000, 3e-3))];
        Record { cases, ..Record::new() }
    }

    #[test]
    fn a_load_is_compared_by_what_it_came_to() {
        let text = markdown(&record(2_543));
        let lines: Vec<&str> = text.lines().skip(2).collect();
        let ours = "| writes | 256 | 1 | Tensor Chain | 2,540 | 2.0 ms | 2.0 ms | |";
        assert_eq!(lines, [ours, "| | | | etcd 3 | 1,000 | 3.0 ms | 3.0 ms | 2.5× |"]);
    }

    #[test]
    fn each_ratio_compares_like_with_like() {
        let mut record = record(2_000);
        let (ours, etcd) = (record.cases[0].clone(), record.cases[1].clone());
        for (of, workload, per_request, throughput) in [
            (&ours, "cluster writes", 64.0, 12_000.0),
            (&etcd, "cluster writes", 64.0, 10_000.0),
            (&ours, PATH_LEADER, 1.0, 1_000.0),
            (&ours, PATH_FOLLOWER, 1.0, 700.0),
            (&ours, PATH_TLS, 1.0, 750.0),
        ] {
            let mut case = Case { workload: workload.to_owned(), throughput, ..of.clone() };
            case.params.insert("per_request".to_owned(), per_request);
            record.cases.push(case);
        }
        for (variant, throughput) in
            [(DELTAS_BASELINE.to_owned(), 1_000.0), (DeltaMix::CONFLICT_FREE.to_string(), 400.0)]
        {
            record.cases.push(Case { workload: DELTAS.to_owned(), variant, throughput, ..ours.clone() });
        }
        let text = table(&record, true);
        for line in [
            "plain writes: 0.35x: met, 0.40x",
            "with 64: 1.5x: MISSED, 1.20x",
            "leader: 0.6x: met, 0.70x",
            "HTTP: 0.8x: MISSED, 0.75x",
        ] {
            assert!(text.contains(line), "{line}\n{text}");
        }
    }

    #[test]
    fn targets_are_met_missed_or_left_out() {
        let says = |ours, held: bool, what: &str| table(&record(ours), held).contains(what);
        assert!(says(2_000, true, "relative to etcd: 1.5x: met, 2.00x"));
        assert!(says(1_400, true, "relative to etcd: 1.5x: MISSED, 1.40x"));
        assert!(says(2_000, true, "3.00 ms: met, 2.00 ms"));
        assert!(!says(2_000, true, "longest gap after kill -9"));
        assert!(!says(2_000, false, "target"));
    }
}
