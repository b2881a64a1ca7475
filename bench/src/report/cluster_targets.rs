//! The performance targets of the cluster, absolute and relative to etcd.

use crate::record::names::{
    CLUSTER, CRDT_REPAIR, CRDT_VECTORS, CRDT_VECTORS_DEFAULT, CRDT_WRITES, CRDT_WRITES_LEDGER,
    CRDT_WRITES_STORE, DELTAS, DELTAS_BASELINE, HOT_VECTOR, HOT_VECTOR_ADD, HOT_VECTOR_SWAP,
    OVERHEAD_PER_KEY, PATH_FOLLOWER, PATH_LEADER, PATH_TLS, RATIO, SHARD_COMMITS, SHARD_CYCLES,
    SHARD_DEADLOCK, SHARD_MEMORY, SHARD_WRITES, TIMES_FEWER,
};
use crate::record::timing::{median, quantile};
use crate::record::{Case, Record};

/// A target and the measurement that it is compared with.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct TargetResult {
    pub(super) what: &'static str,
    /// What was measured, in the target's own unit; `None` where nothing was.
    pub(super) got: Option<String>,
    pub(super) asked: String,
    pub(super) met: bool,
}

/// Compares a record with every target.
pub(super) fn target_results(record: &Record) -> Vec<TargetResult> {
    let load = |ours: bool, workload: &str, clients: f64, per_request: f64| {
        let of = |case: &&Case| {
            let param = |name: &str| case.params.get(name).copied();
            (case.implementation == CLUSTER) == ours
                && case.workload == workload
                && param("clients") == Some(clients)
                && param("per_request") == Some(per_request)
        };
        record.cases.iter().find(of)
    };
    let other = |workload: &'static str| record.cases.iter().filter(move |case| case.workload == workload);
    let rate = |ours: bool, workload: &str, per_request: f64| {
        load(ours, workload, 256.0, per_request).map(|case| case.throughput)
    };
    let ratio = |workload: &str, per_request: f64| {
        Some(rate(true, workload, per_request)? / rate(false, workload, per_request)?)
    };
    let path = |workload: &str| Some(rate(true, workload, 1.0)? / rate(true, PATH_LEADER, 1.0)?);
    let deltas = |variant: &str| {
        let case = other(DELTAS).find(|case| case.variant == variant)?;
        (case.params.get("clients") == Some(&256.0)).then_some(case.throughput)
    };
    let dense =
        deltas("dense deltas, 0% hot").zip(deltas(DELTAS_BASELINE)).map(|(dense, plain)| dense / plain);
    let hot = |way: &str| {
        other(HOT_VECTOR)
            .find(|case| case.variant == format!("{way}, 64 clients"))
            .map(|case| case.throughput)
    };
    let additions = hot(HOT_VECTOR_ADD)
        .zip(hot(HOT_VECTOR_SWAP).filter(|&swap| swap > 0.0))
        .map(|(add, swap)| add / swap);
    let variant = |workload, begins: &str| other(workload).find(|case| case.variant.starts_with(begins));
    let crdt = |to: &str| Some(variant(CRDT_WRITES, &format!("{to}, 256 clients"))?.throughput);
    let registers = crdt(CRDT_WRITES_STORE)
        .zip(crdt(CRDT_WRITES_LEDGER).filter(|&ledger| ledger > 0.0))
        .map(|(store, ledger)| store / ledger);
    let vectors =
        variant(CRDT_VECTORS, CRDT_VECTORS_DEFAULT).and_then(|case| case.params.get(TIMES_FEWER).copied());
    let repair =
        other(CRDT_REPAIR).filter_map(|case| case.params.get(OVERHEAD_PER_KEY).copied()).reduce(f64::max);
    let times = |what, got: Option<f64>, least: f64| TargetResult {
        what,
        got: got.map(|got| format!("{got:.2}x")),
        asked: format!("{least}x"),
        met: got.is_some_and(|got| got >= least),
    };
    let times_at_most = |what, got: Option<f64>, most: f64| TargetResult {
        asked: format!("at most {most}x"),
        met: got.is_some_and(|got| got <= most),
        ..times(what, got, most)
    };
    let recorded_ratio = |workload| other(workload).find_map(|case| case.params.get(RATIO).copied());
    let slowest = |workload, q: f64| other(workload).map(|case| quantile(&case.wall_s, q)).reduce(f64::max);
    let ms = |what, got: Option<f64>, most: Option<f64>| TargetResult {
        what,
        got: got.map(|got| format!("{:.2} ms", got * 1e3)),
        asked: most.map_or_else(|| "-".to_owned(), |most| format!("{:.2} ms", most * 1e3)),
        met: got.zip(most).is_some_and(|(got, most)| got <= most),
    };
    let p99 = |ours: bool| Some(quantile(&load(ours, "cluster writes", 256.0, 1.0)?.wall_s, 0.99));
    let fsync = other("cluster fsync").next().map(|case| median(&case.wall_s));
    let alone = load(true, "cluster writes", 1.0, 1.0).map(|case| median(&case.wall_s));
    let gap = other("cluster fail-over").next().map(|case| quantile(&case.wall_s, 1.0));
    // The mean, with all threads: what one core would reach.
    let apply = other("cluster apply").next();
    let apply = apply.map(|case| case.units * case.cpu_s.len() as f64 / case.cpu_s.iter().sum::<f64>());
    let grown = other("cluster memory")
        .next()
        .and_then(|case| Some(case.params.get("mib_after_10")? / case.params.get("mib_after_02")?));
    vec![
        times("writes/s of 256 clients relative to etcd", ratio("cluster writes", 1.0), 1.5),
        times(
            "writes/s of 256 clients, 64 per request, relative to etcd with 64",
            ratio("cluster writes", 64.0),
            1.5,
        ),
        times("writes/s of 256 clients through a follower relative to the leader", path(PATH_FOLLOWER), 0.6),
        times("writes/s of 256 clients with TLS and a token relative to plain HTTP", path(PATH_TLS), 0.8),
        times("transactions/s of 256 clients with dense deltas relative to plain writes", dense, 0.35),
        times("additions/s of 64 clients to one vector relative to compare-and-swap", additions, 5.0),
        times("CRDT writes/s of 256 clients at one node relative to the ledger", registers, 1.0),
        times("bytes of dense f32 relative to those of patterns' vectors between nodes", vectors, 3.5),
        TargetResult {
            what: "bytes to repair a key, beyond its value and 8 KiB in all",
            got: repair.map(|bytes| format!("{bytes:.0}")),
            asked: "at most 3072".to_owned(),
            met: repair.is_some_and(|bytes| bytes <= 3_072.0),
        },
        ms("p99 of a write, 256 clients; at most etcd's", p99(true), p99(false)),
        times("linearizable reads/s of 256 clients relative to etcd", ratio("cluster reads", 1.0), 3.0),
        ms(
            "p50 of a single client; at most 5 fsyncs and 0.3 ms",
            alone,
            fsync.map(|fsync| 5.0 * fsync + 3e-4),
        ),
        ms("longest gap after kill -9 of the leader", gap, Some(1.5)),
        TargetResult {
            what: "writes applied per CPU-second",
            got: apply.map(|rate| format!("{rate:.0}")),
            asked: "100000".to_owned(),
            met: apply.is_some_and(|rate| rate >= 1e5),
        },
        times_at_most("memory after all writes relative to that after a fifth", grown, 1.25),
        times_at_most("p50 of a commit in two shards relative to one", recorded_ratio(SHARD_COMMITS), 1.5),
        times("writes/s on three shards relative to none", recorded_ratio(SHARD_WRITES), 0.9),
        ms("longest deadlock across shards", slowest(SHARD_DEADLOCK, 1.0), Some(0.3)),
        ms("p50 of a search of 100,000 wait-for edges", slowest(SHARD_CYCLES, 0.5), Some(0.02)),
        times_at_most(
            "memory of an idle node with 16 shards relative to none",
            recorded_ratio(SHARD_MEMORY),
            2.0,
        ),
    ]
}
