//! Nodes of this build and of the release that `CLUSTER_RELEASED_PROGRAM` names validate the same deltas.
//!
//! `CLUSTER_DELTAS` may name a data file with real embeddings, whose rows replace the generated ones.

use std::path::Path;
use std::thread;

use tensor_client::ClientError;
use tensor_client::wire::{Problem, Vector, WriteBatch, WriteOperation};
use tensor_datasets::files::{Rows, read};
use tensor_datasets::generate::{Distribution, dense_rows};

use crate::process::{Cluster, Setup, await_that, client, tensorchain};

const WRITERS: usize = 8;
/// Rows that each writer sends, with each of the nodes as the leader.
const ROWS_EACH: usize = 60;
const ROWS_A_LEADER: usize = WRITERS * ROWS_EACH;

/// Commits the rows, all begun at one height. After every tenth, its copy or its opposite must be refused.
fn write(endpoints: &[String], begin: u64, prefix: &str, rows: &[&[f32]]) -> usize {
    let node = client(endpoints);
    let commits = |key: String, row: &[f32]| {
        let mut batch = WriteBatch::new(vec![WriteOperation::Delete { key }]);
        (batch.begin_height, batch.embedding) = (Some(begin), Some(Vector::base64(row)));
        match node.wait(node.client().commit_batch(&batch)) {
            Ok(_) => true,
            Err(ClientError::Refused { problem: Problem::DeltaConflict { .. }, .. }) => false,
            Err(error) => panic!("{error}"),
        }
    };
    let mut committed = 0;
    for (number, row) in rows.iter().enumerate() {
        committed += usize::from(commits(format!("{prefix}/{number}"), row));
        if number % 10 == 0 {
            let factor = if number % 20 == 0 { 3.0 } else { -1.0 };
            let planted: Vec<_> = row.iter().map(|value| factor * value).collect();
            assert!(!commits(format!("{prefix}/planted"), &planted), "{prefix}/{number}");
        }
    }
    committed
}

#[test]
#[ignore = "runs in the full checks"]
#[expect(clippy::print_stderr, reason = "a skipped check says so")]
fn released_and_new_nodes_reach_one_tip_under_concurrent_deltas_with_planted_conflicts() {
    let Some(program) = std::env::var_os("CLUSTER_RELEASED_PROGRAM") else {
        return eprintln!("SKIPPED: CLUSTER_RELEASED_PROGRAM is not set; run .ci/full upgrade");
    };
    let rows = match std::env::var_os("CLUSTER_DELTAS") {
        Some(file) => read(Path::new(&file)).unwrap(),
        None => Rows::Dense(dense_rows(Distribution::CommonMean, 3 * ROWS_A_LEADER, 384, 1).unwrap()),
    };
    let rows: Vec<_> = rows.dense().unwrap().iter().take(3 * ROWS_A_LEADER).collect();
    let setup = Setup { program: Some(program.into()), ..Setup::default() };
    let mut cluster =
        Cluster::initialized_with(&["--preset", "dense", "--dim", &rows[0].len().to_string()], 3, setup);
    cluster.use_this_build();
    cluster.terminate(1);
    cluster.start(1);
    let (endpoints, mut committed) = (cluster.endpoints(), 0);
    let any = client(&endpoints);
    let begin = any.wait(any.client().status()).unwrap().height;
    for (leader, rows) in rows.chunks(ROWS_A_LEADER).enumerate() {
        await_that("the leader changes", || {
            drop(cluster.try_run(&["cluster", "transfer", &cluster.nodes[leader].id]));
            cluster.leader_now() == Some(leader)
        });
        committed += thread::scope(|scope| {
            let endpoints = &endpoints;
            let start = |(writer, rows)| {
                scope.spawn(move || write(endpoints, begin, &format!("{leader}/{writer}"), rows))
            };
            let writers: Vec<_> = rows.chunks(ROWS_EACH).enumerate().map(start).collect();
            writers.into_iter().map(|writer| writer.join().unwrap()).sum::<usize>()
        });
        cluster.await_same_state();
        // The new node reads the window from its disk, where the released ones have it in memory.
        cluster.terminate(1);
        cluster.start(1);
    }
    assert!(2 * committed > rows.len(), "{committed} of {}", rows.len());
    cluster.await_same_state();
    for node in 0..3 {
        cluster.terminate(node);
        let output = tensorchain(&["verify", "--full"]).arg(&cluster.nodes[node].dir).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
}
