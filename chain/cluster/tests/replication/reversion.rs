//! A follower that starts from an old copy of its directory, when no quorum remains to replace it.

use std::process::Command;

use crate::common::{Cluster, until_async};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow tier"]
async fn a_reverted_follower_catches_up_after_the_leader_restarts() {
    let mut cluster = Cluster::of(2).await;
    let leader = cluster.leader().await;
    let follower = 1 - leader;
    let dir = cluster.dir(follower);
    let copy = dir.with_extension("copy");
    cluster.stop(follower).await;
    assert!(Command::new("cp").arg("-a").args([&dir, &copy]).status().unwrap().success());
    cluster.start(follower).await;
    cluster.put("acknowledged", "value", None).await;
    cluster.stop(follower).await;
    std::fs::remove_dir_all(&dir).unwrap();
    std::fs::rename(&copy, &dir).unwrap();
    cluster.start(follower).await;
    until_async("both ends report it", async || {
        cluster.node(follower).diagnosis().log_reverted
            && cluster.node(leader).diagnosis().reverted_members.contains(&cluster.id(follower))
    })
    .await;
    assert_eq!(cluster.get(follower, "acknowledged"), None);

    cluster.stop(leader).await;
    cluster.start(leader).await;
    cluster.assert_equal().await;
    assert_eq!(cluster.get(follower, "acknowledged").as_deref(), Some(&b"value"[..]));
    until_async("the report ends", async || !cluster.node(follower).diagnosis().log_reverted).await;
    assert!(cluster.node(leader).diagnosis().reverted_members.is_empty());
}
