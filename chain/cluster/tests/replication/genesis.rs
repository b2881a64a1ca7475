//! The parameters of a new cluster reach its genesis block.

use std::assert_matches;

use tensor_chain::encoding::Encode;
use tensor_chain::{BlockHash, ChainConfig, Parameters};
use tensor_cluster::InitError;
use tensor_cluster::api::AdminError;

use crate::common::Cluster;

fn chosen() -> Parameters {
    let mut parameters = Parameters::sparse();
    parameters.dim = 384.try_into().unwrap();
    parameters.conflict_threshold = "0.9".parse().unwrap();
    parameters
}

async fn parameters_of(cluster: &Cluster, index: usize) -> Parameters {
    cluster.until(index, |status| status.tip_hash != BlockHash::default()).await;
    cluster.node(index).chain().params().unwrap().into()
}

/// Restarts node 0 with the file that an interrupted `initialize_with` leaves.
async fn restart_with_pending_parameters(cluster: &mut Cluster) {
    cluster.stop(0).await;
    let params = ChainConfig::default().with_parameters(chosen()).new_params().unwrap();
    std::fs::write(cluster.dir(0).join("genesis"), [params.to_bytes(), params.hash().0.to_vec()].concat())
        .unwrap();
    cluster.start(0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn members_get_the_parameters_and_nobody_can_change_them() {
    let mut cluster = Cluster::empty();
    let (first, second) = (cluster.add().await, cluster.add().await);
    let init = |parameters| cluster.node(first).initialize_with(cluster.peer(first), parameters);
    init(chosen()).await.unwrap();
    assert_matches!(init(chosen()).await, Err(InitError::Admin(AdminError::AlreadyInitialized)));
    assert_matches!(init(Parameters::sparse()).await, Err(InitError::OtherParameters(has)) if has == chosen());
    cluster.node(first).add_learner(cluster.peer(second)).await.unwrap();
    assert_eq!(parameters_of(&cluster, second).await, chosen());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restart_before_genesis_keeps_the_parameters() {
    let mut cluster = Cluster::empty();
    let (first, second) = (cluster.add().await, cluster.add().await);
    // A second voter that is down holds the cluster between its initialization and its genesis block.
    cluster.stop(second).await;
    tokio::select! {
        _ = cluster.node(first).initialize(vec![cluster.peer(first), cluster.peer(second)]) => {}
        _ = cluster.until(first, |status| status.members.len() == 2) => {}
    }
    restart_with_pending_parameters(&mut cluster).await;
    cluster.start(second).await;
    assert_eq!(parameters_of(&cluster, second).await, chosen());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_attempt_that_initialized_nothing_does_not_affect_the_next() {
    let mut cluster = Cluster::empty();
    cluster.add().await;
    restart_with_pending_parameters(&mut cluster).await;
    cluster.node(0).initialize(vec![cluster.peer(0)]).await.unwrap();
    assert!(!cluster.dir(0).join("genesis").exists());
    assert_eq!(parameters_of(&cluster, 0).await, Parameters::sparse());
}
