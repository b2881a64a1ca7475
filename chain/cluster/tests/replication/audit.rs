//! Whose signatures count towards a checkpoint.

use std::assert_matches;

use tensor_chain::audit::{BlockTree, TrustedKeys};
use tensor_chain::{ChainConfig, TensorChain, TensorStore};
use tensor_cluster::audit::{Auditor, AuditorError};

use crate::common::Cluster;

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_checkpoint_needs_a_quorum_of_voters_that_computed_the_same_head() {
    let cluster = Cluster::of(3).await;
    cluster.put("key", "value", None).await;
    cluster.assert_equal().await;
    // The others answer like nodes of the first release.
    let auditor = Auditor::register(cluster.node(0));
    let alone = auditor.signed(BlockTree::checkpoint).await;
    assert_matches!(alone, Err(AuditorError::Unsupported { .. }));

    let _second = Auditor::register(cluster.node(1));
    let keys = auditor.voter_keys().await.unwrap();
    let trusted = TrustedKeys::new(keys.into_iter().filter_map(|(_, key)| key)).unwrap();
    assert_eq!(auditor.signed(BlockTree::checkpoint).await.unwrap().verify(&trusted).unwrap().len(), 2);

    // The serving node cannot get signatures for a head of its own making.
    let forged = auditor.signed(|_, real| {
        let config = ChainConfig { chain_id: Some(real.params()?.chain_id), ..ChainConfig::default() };
        let chain = TensorChain::with_config(TensorStore::new(), config);
        chain.initialize()?;
        chain.put("key", "forged")?;
        BlockTree::new().checkpoint(&chain)
    });
    let forged = forged.await;
    assert_matches!(forged, Err(AuditorError::Disagreement { .. }));

    cluster.isolate(0);
    let isolated = auditor.signed(BlockTree::checkpoint).await;
    assert_matches!(isolated, Err(AuditorError::NoQuorum { signed: 1, voters: 3 }));
}
