//! Commits across shards, their locks, their recovery, and cuts.

use std::assert_matches;
use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use tensor_chain::addition::{self, Addition};
use tensor_chain::contract::{CONTRACT_KEY, Contract, Rule, Shape, Subject};
use tensor_chain::replicated::two_phase::{AbortCause, Decision, Part, Step, StepOutcome, Tx, TxId};
use tensor_chain::verdict::Refusal;
use tensor_chain::{CODEBOOK_KEY, Height, Operation, Rejection};
use tensor_cluster::Replica;
use tensor_cluster::api::{SessionRequest, SubmitError};
use tensor_cluster::forward::Caller;
use tensor_kernels::{DeltaVector, SparseVec};
use tensor_shards::cut::{Cut, CutError};
use tensor_shards::deadlock::VictimPolicy;
use tensor_shards::driver::{Commit, CommitError, DriverConfig, Transaction};
use tensor_shards::groups::Topic;
use tensor_shards::map::ShardId;

use crate::common::{Cluster, DEADLINE, Node, until};

/// No timeout fires, unless a test shortens it.
fn patient() -> DriverConfig {
    let mut config = DriverConfig::default();
    (config.lock_timeout, config.lease) = (DEADLINE, DEADLINE);
    config
}

fn put(key: &str, value: &str) -> addition::Step {
    Operation::Put { key: key.to_owned(), data: value.into() }.into()
}

fn writes(steps: impl IntoIterator<Item = addition::Step>) -> Transaction {
    Transaction::new(BTreeSet::new(), steps.into_iter().collect())
}

fn part(key: &str, value: &str) -> Part {
    Part::new(None, BTreeSet::new(), vec![put(key, value)], None).unwrap()
}

fn refusal(result: Result<Commit, CommitError>) -> Refusal {
    match result {
        Err(CommitError::Write(SubmitError::Refused(refusal))) => refusal,
        other => panic!("not refused: {other:?}"),
    }
}

fn is_conflict(result: Result<Commit, CommitError>) -> bool {
    matches!(refusal(result), Refusal::Rejected(Rejection::Conflict { .. }))
}

impl Node {
    async fn commit(&self, transaction: Transaction) -> Result<Commit, CommitError> {
        self.driver.commit(Caller::Trusted, transaction).await
    }

    async fn get(&self, key: &str) -> Option<String> {
        self.shards.read(key).await.unwrap().map(|value| String::from_utf8(value).unwrap())
    }

    /// Prepares a part as a driver would that crashes afterwards.
    async fn prepare(&self, shard: ShardId, tx: &Tx, part: Part) {
        let outcome = self.shards.propose(shard, Step::Prepare { tx: tx.clone(), part }).await;
        assert_matches!(outcome, Ok(StepOutcome::Prepared { .. }));
    }

    async fn decide(&self, tx: &Tx, decision: Decision) {
        let outcome = self.shards.propose(tx.decider(), Step::Decide { tx: tx.clone(), decision }).await;
        assert_matches!(outcome, Ok(StepOutcome::Ended(_)));
    }

    async fn until_nothing_is_pending(&self) {
        until("nothing is pending", async || self.driver.pending().await == Default::default()).await;
    }

    fn replica(&self, shard: ShardId) -> Replica {
        self.shards.local(shard).unwrap().replica().clone()
    }
}

#[tokio::test]
async fn a_transaction_commits_once_in_all_shards_or_in_none() {
    let mut cluster = Cluster::of(3, patient()).await;
    cluster.join().await;
    let [a, b] = [1, 2].map(|shard| cluster.key("key", shard));
    let [host, other] = &cluster.nodes[..] else { panic!("two nodes") };
    let session =
        Some(SessionRequest { client: host.shards.root().open_session().await.unwrap(), sequence: 1 });

    let mut both = writes([put(&a, "1"), put(&b, "1")]);
    (both.session, both.all_receipts) = (session, true);
    let commit = other.commit(both.clone()).await.unwrap();
    assert_eq!(commit.receipts.keys().collect::<Vec<_>>(), [&1, &2]);
    assert_eq!(host.commit(both).await, Ok(commit), "a retry through another node");
    assert_eq!(other.driver.cut().await.unwrap().heights(), [0, 1, 1].map(Height));

    let mut reused = writes([put(&a, "2"), put(&b, "2")]);
    reused.session = session;
    assert_eq!(other.commit(reused).await, Err(SubmitError::SequenceReused.into()));
    let absent = cluster.key("absent", 2);
    let update = Operation::Update { key: absent.clone(), data: Vec::new() };
    let failed = other.commit(writes([put(&a, "3"), update.into()])).await;
    assert_eq!(refusal(failed), Rejection::KeyAbsent { key: absent }.into());
    other.until_nothing_is_pending().await;
    assert_eq!((other.get(&a).await.unwrap(), other.get(&b).await.unwrap()), ("1".into(), "1".into()));

    assert_eq!(other.commit(writes([put(&b, "4")])).await.unwrap().id, None);
    let statistics = other.driver.statistics();
    assert_eq!((statistics.committed, statistics.aborted, statistics.single_shard), (1, 2, 1));
    cluster.shutdown().await;
}

#[tokio::test]
async fn stale_reads_conflict_with_and_without_shards() {
    for count in [1, 2] {
        let cluster = Cluster::of(count, patient()).await;
        let (node, a, b) = (&cluster.nodes[0], cluster.key("a", 0), cluster.key("b", count - 1));
        node.commit(writes([put(&a, "on"), put(&b, "on")])).await.unwrap();
        let begin = node.driver.begin().await.unwrap();
        let from = |begin: &Cut, reads: &[&String], steps| {
            let mut transaction = Transaction::new(reads.iter().copied().cloned().collect(), steps);
            transaction.begin = Some(begin.clone());
            node.commit(transaction)
        };
        // Write skew: each turns one key off because the other is on.
        from(&begin, &[&b], vec![Operation::Delete { key: a.clone() }.into()]).await.unwrap();
        assert!(is_conflict(from(&begin, &[&a], vec![put(&b, "off")]).await));

        from(&begin, &[&b], vec![]).await.unwrap();
        assert!(is_conflict(from(&begin, &[&a], vec![]).await));
        assert!(is_conflict(from(&begin, &[&a, &b], vec![]).await));
        assert_eq!(from(&begin, &[], vec![]).await, Err(CommitError::Empty));
        let foreign = from(&Cut::new(vec![Height(0); 5]), &[&a], vec![]).await;
        assert_eq!(foreign, Err(CommitError::ForeignToken { got: 5, expected: count }));
        cluster.shutdown().await;
    }
}

#[tokio::test]
async fn a_contract_reaches_every_shard_and_merges_keep_their_order() {
    let cluster = Cluster::of(3, patient()).await;
    let node = &cluster.nodes[0];
    let add = |shard, value: f32| {
        let delta = DeltaVector::from_sparse(&SparseVec::from_dense(&[value, 0.0]).unwrap()).unwrap();
        addition::Step::Add(Addition::new(cluster.key("v/", shard), delta).deduplicate(true))
    };
    let mut contract = Contract::default();
    contract
        .insert(Rule::new("short", "v/", Subject::Vector, Shape::MaxNorm { limit: 5.0 }).unwrap())
        .unwrap();
    let installed = node.commit(writes([contract.to_operation().into()])).await.unwrap();
    assert_eq!(installed.participants, [0, 1, 2].into());
    assert_matches!(refusal(node.commit(writes([add(1, 1.0), add(2, 9.0)])).await), Refusal::Contract(_));

    let mut additions = writes([add(2, 1.0), add(1, 1.0)]);
    additions.begin = Some(node.driver.begin().await.unwrap());
    node.commit(writes([add(2, 1.0)])).await.unwrap();
    let merges = node.commit(additions).await.unwrap().merges;
    assert_eq!(merges.iter().map(|merge| merge.name()).collect::<Vec<_>>(), ["deduplicated", "applied"]);

    // A read of a key that every shard has is checked in the shard that serves it.
    let homes = [CONTRACT_KEY, CODEBOOK_KEY].map(|key| (key, node.shards.shard_of(key)));
    assert!(homes.iter().any(|&(_, home)| home != 0));
    for (key, home) in homes {
        let reading = Transaction::new([key.to_owned()].into(), vec![put(&cluster.key("k", home), "1")]);
        assert_eq!(node.commit(reading).await.unwrap().participants, [home].into());
    }
    cluster.shutdown().await;
}

#[tokio::test]
async fn a_transaction_that_would_deadlock_restarts_and_commits_once() {
    let cluster = Cluster::of(2, patient()).await;
    let (node, keys) = (&cluster.nodes[0], [0, 1].map(|shard| cluster.key("key", shard)));
    let client = node.shards.root().open_session().await.unwrap();
    let mut transactions = Vec::new();
    // Each already holds its key in one shard.
    for (shard, value) in [(0, "first"), (1, "second")] {
        let session = SessionRequest { client, sequence: shard.into() };
        let parts = keys.each_ref().map(|key| part(key, value));
        let mut tx = Tx::new(TxId::of_request(session, &parts), [0, 1], shard.into());
        tx.session = Some(session);
        node.prepare(shard, &tx, parts[usize::from(shard)].clone()).await;
        let mut transaction = writes(keys.iter().map(|key| put(key, value)));
        transaction.session = Some(session);
        transactions.push(transaction);
    }
    for transaction in &mut transactions {
        transaction.all_receipts = true;
    }
    let commit_both = || join_all(transactions.iter().map(|transaction| node.commit(transaction.clone())));
    let commits: Vec<_> = commit_both().await.into_iter().map(Result::unwrap).collect();
    assert!(node.driver.statistics().restarts > 0);
    assert_eq!(node.get(&keys[0]).await, node.get(&keys[1]).await);

    // A retry gets the same receipts: through the outcomes of the attempts, and then from the session alone.
    for _ in 0..2 {
        for (again, first) in commit_both().await.into_iter().zip(&commits) {
            assert_eq!(again.unwrap().receipts, first.receipts);
        }
        for shard in 0..2 {
            let ended = node.replica(shard).replicated().ended_from(Height(0), None, 100).unwrap();
            let forget = Step::Forget { ids: ended.iter().map(|ended| ended.tx.id).collect() };
            node.shards.propose(shard, forget).await.unwrap();
        }
    }
    assert_eq!(node.driver.cut().await.unwrap().heights(), [2, 2].map(Height));
    cluster.shutdown().await;
}

#[tokio::test]
async fn a_contended_key_is_locked_in_order_until_enough_transactions_have_met_no_lock() {
    let cluster = Cluster::of(2, patient()).await;
    let (node, keys) = (&cluster.nodes[0], [0, 1].map(|shard| cluster.key("key", shard)));
    let commit = async || {
        let mut both = writes(keys.iter().map(|key| put(key, "")));
        both.all_receipts = true;
        node.commit(both).await.unwrap();
    };
    for (id, calm, restarts) in [(1, 0, 1), (2, 15, 1), (3, 16, 2)] {
        for _ in 0..calm {
            commit().await;
        }
        let (holder, waits) = (Tx::new(TxId([id; 16]), [0, 1], 0), node.driver.statistics().lock_waits);
        node.prepare(0, &holder, part(&keys[0], "held")).await;
        tokio::join!(commit(), async {
            until("it waits", async || node.driver.statistics().lock_waits > waits).await;
            node.decide(&holder, Decision::Abort(Refusal::Aborted(AbortCause::Abandoned))).await;
        });
        assert_eq!(node.driver.statistics().restarts, restarts, "after {calm}");
    }
    cluster.shutdown().await;
}

#[tokio::test]
async fn a_deadlock_that_forms_anyway_restarts_the_victim_of_the_policy() {
    let mut config = patient();
    config.victim = VictimPolicy::LowestPriority;
    let cluster = Cluster::of(2, config).await;
    let (node, keys) = (&cluster.nodes[0], [0, 1].map(|shard| cluster.key("key", shard)));
    // It is older, and does not keep to the order, as with a driver of an earlier release.
    let mut victim = Tx::new(TxId([1; 16]), [0, 1], 0);
    victim.priority = 9;
    node.prepare(1, &victim, part(&keys[1], "victim")).await;
    let (result, ()) = tokio::join!(node.commit(writes(keys.iter().map(|key| put(key, "winner")))), async {
        until("the winner has shard 0", async || node.driver.statistics().prepared == 2).await;
        let step = Step::Prepare { tx: victim.clone(), part: part(&keys[0], "victim") };
        assert_matches!(node.shards.propose(0, step).await, Ok(StepOutcome::Blocked { .. }));
    });
    result.unwrap();
    assert!(node.replica(0).replicated().ended(victim.id).unwrap().unwrap().outcome.is_restart());
    assert_eq!(node.driver.statistics().restarts, 0);
    cluster.shutdown().await;
}

#[tokio::test]
async fn a_wait_ends_at_the_lock_timeout_and_leaves_no_lock() {
    let mut config = patient();
    config.lock_timeout = Duration::from_millis(100);
    let cluster = Cluster::of(2, config).await;
    let (node, [a, b]) = (&cluster.nodes[0], [0, 1].map(|shard| cluster.key("key", shard)));
    let holder = Tx::new(TxId([1; 16]), [0, 1], 0);
    node.prepare(1, &holder, part(&b, "held")).await;
    let result = node.commit(writes([put(&a, "late"), put(&b, "late")])).await;
    assert_eq!(refusal(result), Refusal::Aborted(AbortCause::LockTimeout));
    until("only the holder is left", async || node.driver.pending().await.transactions.len() == 1).await;
    assert_eq!(node.get(&a).await, None);
    let statistics = node.driver.statistics();
    assert_eq!((statistics.lock_timeouts, statistics.prepared, statistics.waiting), (1, 1, 0));
    cluster.shutdown().await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn recovery_follows_the_decider_and_spares_a_live_driver() {
    let mut config = patient();
    // The test waits for this, and a busy machine must not stall the live driver for as long.
    config.lease = Duration::from_secs(5);
    config.recovery_interval = Duration::from_millis(20);
    let cluster = Cluster::of(2, config).await;
    let node = &cluster.nodes[0];
    let keys = |name| [0, 1].map(|shard| cluster.key(name, shard));
    let [decided, abandoned] = [1, 2].map(|id| Tx::new(TxId([id; 16]), [0, 1], 0));

    // A commit waits for as long as the shards are frozen, which is longer than the lease of the abandoned one.
    let frozen = node.driver.freeze().await.unwrap();
    let (slow, ()) = tokio::join!(node.commit(writes(keys("slow").map(|key| put(&key, "1")))), async {
        until("the slow one is prepared", async || node.driver.statistics().prepared == 2).await;
        for (shard, key) in (0..).zip(keys("abandoned")) {
            node.prepare(shard, &abandoned, part(&key, "1")).await;
        }
        until("the abandoned one has ended", async || !node.replica(1).replicated().is_pending(abandoned.id))
            .await;
        assert_eq!(node.driver.statistics().prepared, 2);
        frozen.release().await.unwrap();
    });
    slow.unwrap();

    let frozen = node.driver.freeze().await.unwrap();
    for (shard, key) in (0..).zip(keys("decided")) {
        node.prepare(shard, &decided, part(&key, "1")).await;
    }
    // This bypasses the hold, as a new leader would.
    node.decide(&decided, Decision::Commit { votes: [0, 1].into() }).await;
    assert_eq!(frozen.release().await, Err(CutError::Interrupted));
    assert_eq!(node.driver.cut().await.unwrap().heights(), [2, 2].map(Height));
    for (name, value) in [("slow", Some("1")), ("decided", Some("1")), ("abandoned", None)] {
        for key in keys(name) {
            assert_eq!(node.get(&key).await.as_deref(), value, "{key}");
        }
    }
    cluster.shutdown().await;
}

#[tokio::test]
async fn a_waiter_is_listed_and_commits_when_the_holder_ends() {
    let cluster = Cluster::of(2, patient()).await;
    let (node, [a, b]) = (&cluster.nodes[0], [0, 1].map(|shard| cluster.key("key", shard)));
    let holder = Tx::new(TxId([1; 16]), [0, 1], 0);
    node.prepare(1, &holder, part(&b, "held")).await;
    let (result, ()) = tokio::join!(node.commit(writes([put(&a, "1"), put(&b, "1")])), async {
        let counts = || Some(node.driver.statistics()).map(|now| (now.prepared, now.waiting));
        until("it waits in one shard and is prepared in the other", async || counts() == Some((2, 1))).await;
        let listed = node.driver.pending().await.transactions;
        assert_eq!((&listed[0].tx, &listed[1].prepared, listed[1].locks), (&holder, &[(0, 1)].into(), 1));
        let wait = &listed[1].waits[0];
        assert_eq!((wait.shard, wait.key.as_ref(), &wait.holders[..]), (1, Some(&b), &[holder.id][..]));
        node.decide(&holder, Decision::Abort(Refusal::Aborted(AbortCause::Abandoned))).await;
    });
    result.unwrap();
    assert_eq!(node.get(&a).await.unwrap(), "1");
    cluster.shutdown().await;
}

#[tokio::test]
async fn an_old_outcome_is_deleted_unless_a_participant_still_needs_it() {
    let mut config = patient();
    (config.retention, config.recovery_interval) = (Duration::ZERO, Duration::from_millis(20));
    let cluster = Cluster::of(2, config).await;
    let (node, keys) = (&cluster.nodes[0], [0, 1].map(|shard| cluster.key("key", shard)));
    let [needed, unneeded] = [1, 2].map(|id| Tx::new(TxId([id; 16]), [0, 1], 0));
    // Without a handler for its requests, shard 1 cannot learn the decision.
    node.shards.register(Topic::Driver, |_| async { None });
    for (shard, key) in (0..).zip(&keys) {
        node.prepare(shard, &needed, part(key, "1")).await;
    }
    node.decide(&needed, Decision::Commit { votes: [0, 1].into() }).await;
    node.decide(&unneeded, Decision::Abort(Refusal::Aborted(AbortCause::Abandoned))).await;
    let is_kept = |tx: &Tx| node.replica(0).replicated().ended(tx.id).unwrap().is_some();
    until("the later outcome is deleted", async || !is_kept(&unneeded)).await;
    assert!(is_kept(&needed));
    cluster.shutdown().await;
}

#[tokio::test]
async fn a_part_that_is_lost_for_good_does_not_prevent_cuts() {
    let cluster = Cluster::of(2, patient()).await;
    let (node, halved) = (&cluster.nodes[0], Tx::new(TxId([1; 16]), [0, 1], 0));
    // As after a stale snapshot, in which shard 1 is from before its Prepare.
    node.prepare(0, &halved, part(&cluster.key("key", 0), "1")).await;
    node.decide(&halved, Decision::Commit { votes: [0, 1].into() }).await;
    assert_eq!(node.driver.cut().await.unwrap().heights(), [1, 0].map(Height));
    node.commit(writes([0, 1].map(|shard| put(&cluster.key("key", shard), "2")))).await.unwrap();
    assert_eq!(node.driver.cut().await.unwrap().heights(), [2, 1].map(Height));
    cluster.shutdown().await;
}

#[tokio::test]
async fn every_cut_under_load_holds_whole_transactions() {
    const CUTS: usize = 10;
    let mut cluster = Cluster::of(3, patient()).await;
    cluster.join().await;
    let is_done = Cell::new(false);
    let keys =
        |writer: u16| [writer % 3, (writer + 1) % 3].map(|shard| cluster.key(&format!("{writer}/"), shard));
    let writers = (0..6).map(async |writer| {
        let node = &cluster.nodes[usize::from(writer % 2)];
        for round in (0..).take_while(|_| !is_done.get()) {
            node.commit(writes(keys(writer).map(|key| put(&key, &format!("{round}"))))).await.unwrap();
        }
    });
    tokio::join!(join_all(writers), async {
        let (host, reader) = (&cluster.nodes[0], &cluster.nodes[1].driver);
        let mut cuts = BTreeSet::new();
        while cuts.len() < CUTS || reader.statistics().holds == 0 {
            let cut = reader.cut().await.unwrap();
            let get = |key: String| {
                let shard = host.shards.shard_of(&key);
                host.replica(shard).chain().get_at(&key, cut.heights()[usize::from(shard)]).unwrap()
            };
            for [first, second] in (0..6).map(|writer| keys(writer).map(get)) {
                assert_eq!(first, second, "at {cut}");
            }
            cuts.insert(cut.to_string());
        }
        is_done.set(true);
    });
    cluster.shutdown().await;
}

/// Writers get through only between two cuts.
#[tokio::test]
async fn strict_cuts_of_different_nodes_never_overlap() {
    const ROUNDS: usize = 5;
    let mut cluster = Cluster::of(2, patient()).await;
    cluster.join().await;
    let host = &cluster.nodes[0];
    host.commit(writes([put(&cluster.key("key", 1), "1")])).await.unwrap();
    join_all(cluster.nodes.iter().map(async |node| {
        for _ in 0..ROUNDS {
            assert_eq!(node.driver.strict_cut().await.unwrap().heights(), [0, 1].map(Height));
        }
    }))
    .await;
    let ended = host.replica(0).replicated().ended_from(Height(0), None, 1_000).unwrap();
    let mut spans: Vec<_> = ended.iter().map(|cut| (cut.tx.started_ms, cut.ended_ms)).collect();
    spans.sort_unstable();
    assert!(spans.len() >= ROUNDS && spans.is_sorted_by(|first, next| first.1 <= next.0), "{spans:?}");
    cluster.shutdown().await;
}
