//! Two nodes over TCP, and two shards. The first node is the only voter of both, so the second forwards everything.

use std::assert_matches;
use std::collections::BTreeSet;
use std::pin::pin;

use bytes::Bytes;
use futures_util::future::{Either, select};
use tempfile::TempDir;
use tensor_chain::replicated::two_phase::{Decision, Part, Step, StepOutcome, Tx, TxId};
use tensor_chain::replicated::{AccessRole, TokenChange, TokenRecord};
use tensor_chain::{ChainConfig, ChainId, Changeset, Identity, NodeId, Operation, Parameters, TensorStore};
use tensor_cluster::Timing;
use tensor_cluster::api::{AdminError, Peer, SessionRequest, SubmitError, Write, WriteResult};
use tensor_cluster::forward::{Caller, Denied};
use tensor_cluster::transport::{KnownNodes, Transport, TransportConfig};
use tokio::time::timeout;

use super::*;
use crate::map::chain_id_of;

const DEADLINE: Duration = Duration::from_secs(60);

/// What a node keeps across a restart.
struct Machine {
    dir: TempDir,
    identity: Arc<Identity>,
    listener: std::net::TcpListener,
}

impl Machine {
    fn new() -> Self {
        let (dir, listener) =
            (tempfile::tempdir().unwrap(), std::net::TcpListener::bind("127.0.0.1:0").unwrap());
        listener.set_nonblocking(true).unwrap();
        let store = TensorStore::open_replicated(dir.path().join("data")).unwrap();
        Self { identity: Arc::clone(store.shared_identity().unwrap()), dir, listener }
    }

    async fn start(self, other: NodeId, lock_wait: Duration) -> Node {
        let (node, peer_address) = (self.identity.node_id(), self.listener.local_addr().unwrap().to_string());
        let known = KnownNodes::new(vec![node, other]);
        let transport =
            Transport::new(Arc::clone(&self.identity), ChainId([7; 32]), known, TransportConfig::default());
        let config = ReplicaConfig {
            // A busy machine must cause no timeout.
            timing: Timing { heartbeat_ms: 50, ..Timing::wan() },
            write_timeout: DEADLINE,
            read_timeout: DEADLINE,
            ..ReplicaConfig::new(self.dir.path().join("data"), ChainConfig::default())
        };
        let root = Replica::start(config.clone(), Arc::new(transport.clone())).await.unwrap();
        let listener = tokio::net::TcpListener::from_std(self.listener.try_clone().unwrap()).unwrap();
        transport.listen(listener, root.service()).unwrap();
        let config = ShardsConfig { lock_wait, ..ShardsConfig::new(config) };
        let shards = Shards::start(Forwarder::new(root), config).await.unwrap();
        Node {
            machine: self,
            transport,
            peer: Peer { node, peer_address, http_address: "http:1".to_owned() },
            shards,
        }
    }
}

struct Node {
    transport: Transport,
    peer: Peer,
    shards: Shards,
    machine: Machine,
}

impl Node {
    async fn stop(self) -> Machine {
        self.transport.shutdown().await;
        self.shards.shutdown().await.unwrap();
        self.shards.root().replica().shutdown().await.unwrap();
        self.machine
    }
}

async fn pair(lock_wait: Duration) -> (Node, Node) {
    let (host, other) = (Machine::new(), Machine::new());
    let host = host.start(other.identity.node_id(), lock_wait).await;
    let other = other.start(host.peer.node, lock_wait).await;
    let root = host.shards.root().replica();
    root.initialize_with(host.peer.clone(), Parameters::default()).await.unwrap();
    host.shards.initialize(1, 2).await.unwrap();
    let map = ShardMap::new(vec![BTreeSet::from([host.peer.node]); 2]).unwrap();
    assert_eq!(host.shards.set_map(&map).await, Ok(true));
    assert_eq!(host.shards.set_map(&map).await, Ok(false), "the epoch is taken");
    root.add_learner(other.peer.clone()).await.unwrap();
    let mut status = other.shards.root().replica().watch();
    let has_joined = status.until(|status| status.members.len() == 2 && other.shards.map().is_some());
    timeout(DEADLINE, has_joined).await.unwrap();
    assert_eq!(other.shards.map().as_deref(), Some(&map));
    (host, other)
}

/// A key of shard 1.
fn key(name: &str) -> String {
    (0..).map(|tag| format!("{{{tag}}}{name}")).find(|key| shard_of(key, 2) == 1).unwrap()
}

fn put(name: &str, value: &str) -> Changeset {
    Changeset::single(Operation::Put { key: key(name), data: value.into() }).unwrap()
}

async fn submit(node: &Node, changeset: Changeset, session: Option<SessionRequest>) -> WriteResult {
    node.shards.submit(1, Caller::Anonymous, vec![Write { changeset, session }]).await.unwrap().remove(0)
}

/// Locks a key of shard 1, and returns the step that commits its new value.
async fn prepare(node: &Node, name: &str, value: &str) -> Step {
    let tx = Tx::new(TxId([1; 16]), [0, 1], tensor_chain::Clock::now_ms(&tensor_chain::SystemClock));
    let step = Step::Prepare { tx: tx.clone(), part: Part::Write(put(name, value)) };
    let outcome = node.shards.propose(1, step).await;
    assert_matches!(outcome, Ok(StepOutcome::Prepared { .. }));
    Step::Finish { tx, decision: Decision::Commit { votes: [0, 1].into() } }
}

#[tokio::test]
async fn a_node_without_a_replica_writes_once_reads_and_waits_for_locks() {
    let (host, other) = pair(DEADLINE).await;
    let client = host.shards.root().open_session().await.unwrap();
    let session = Some(SessionRequest { client, sequence: 1 });
    let first = submit(&other, put("a", "first"), session).await.unwrap();
    assert_eq!(submit(&host, put("a", "first"), session).await, Ok(first));
    let made_up = Some(SessionRequest { client: client + 1_000_000, sequence: 1 });
    assert_eq!(submit(&other, put("a", "never"), made_up).await, Err(SubmitError::SessionExpired));
    assert_eq!(other.shards.read(&key("a")).await, Ok(Some("first".into())));
    assert_eq!(host.shards.root().replica().chain().get(&key("a")).unwrap(), None);

    let finish = prepare(&other, "a", "prepared").await;
    let shard = host.shards.local(1).unwrap().replica().clone();
    let before = shard.status().applied;
    let writes = ["second", "third"].map(|value| Write { changeset: put("a", value), session: None });
    let mut writing = pin!(other.shards.submit(1, Caller::Anonymous, writes.into()));
    let mut status = shard.watch();
    let was_refused = pin!(status.until(|status| status.applied > before));
    assert!(matches!(select(&mut writing, was_refused).await, Either::Right(_)));
    assert_matches!(other.shards.propose(1, finish).await, Ok(StepOutcome::Ended(end)) if end.is_committed());
    assert!(writing.await.unwrap().iter().all(Result::is_ok));
    assert_eq!(other.shards.read(&key("a")).await, Ok(Some("third".into())));
}

#[tokio::test]
async fn a_lock_that_stays_and_a_missing_token_are_reported() {
    let (host, other) = pair(Duration::from_millis(100)).await;
    let finish = prepare(&host, "a", "prepared").await;
    assert_eq!(other.shards.read(&key("a")).await, Err(ShardError::Locked { shard: 1 }));
    assert_eq!(other.shards.read(&key("b")).await, Ok(None));
    let session =
        Some(SessionRequest { client: other.shards.root().open_session().await.unwrap(), sequence: 1 });
    assert_eq!(submit(&other, put("a", "plain"), session).await, Err(SubmitError::Busy));
    host.shards.propose(1, finish).await.unwrap();
    assert_eq!(other.shards.read(&key("a")).await, Ok(Some("prepared".into())));
    submit(&other, put("a", "plain"), session).await.expect("the sequence number is not used up");

    let token = TokenChange::Create(TokenRecord::new("admin", AccessRole::Admin, "secret", 0));
    host.shards.root().replica().change_tokens(token).await.unwrap();
    other.shards.root().replica().read_barrier().await.unwrap();
    let write = || vec![Write { changeset: put("b", "value"), session: None }];
    assert_eq!(other.shards.submit(1, Caller::Anonymous, write()).await, Err(Denied));
    assert!(other.shards.submit(1, Caller::with_secret("secret"), write()).await.unwrap()[0].is_ok());
}

#[tokio::test]
async fn a_call_runs_on_the_host_and_its_response_may_exceed_a_frame() {
    let (host, other) = pair(DEADLINE).await;
    let pattern = Bytes::from((0..=250).collect::<Vec<u8>>().repeat(MAX_RESPONSE_BYTES / 251 + 1));
    let served = pattern.clone();
    host.shards.register(Topic::Http, move |call: Call| {
        let len = usize::from_le_bytes(call.body[..].try_into().unwrap());
        std::future::ready(Some(served.slice(..len)))
    });
    let call = |shard, len: usize| {
        other.shards.call(shard, Topic::Http, len.to_le_bytes().to_vec().into(), DEADLINE)
    };
    for len in [0, 1 << 20, (5 << 20) + 1] {
        assert!(call(1, len).await == Ok(pattern.slice(..len)), "{len} bytes");
    }
    let bytes = MAX_RESPONSE_BYTES + 1;
    assert_eq!(call(1, bytes).await, Err(ShardError::TooLarge { bytes, limit: MAX_RESPONSE_BYTES }));
    assert_eq!(call(2, 0).await, Err(ShardError::NoSuchShard { shard: 2, count: 2 }));
    let unserved = other.shards.call_node(&host.peer, 1, Topic::Backup, Bytes::new(), DEADLINE).await;
    assert_eq!(unserved, Err(ShardError::Unavailable { shard: 1 }));
}

#[tokio::test]
async fn a_shard_survives_a_restart_moves_to_another_node_and_is_deleted() {
    let (host, other) = pair(DEADLINE).await;
    submit(&other, put("a", "kept"), None).await.unwrap();
    let host = host.stop().await.start(other.peer.node, DEADLINE).await;
    let (root, old) = (host.shards.root().replica(), host.shards.local(1).unwrap().replica().clone());
    for replica in [root, &old] {
        timeout(
            DEADLINE,
            replica.watch().until(|status| status.leads() && status.applied == status.last_log),
        )
        .await
        .unwrap();
    }
    assert_eq!(old.node(), host.peer.node);
    let chain_id = |replica: &Replica| replica.chain().params().unwrap().chain_id;
    assert_eq!(chain_id(&old), chain_id_of(chain_id(root), 1));

    let new = other.shards.open(1).await.unwrap().replica().clone();
    assert!(other.shards.serving(1).is_none());
    assert_eq!(other.shards.read(&key("a")).await, Ok(Some("kept".into())));
    old.add_learner(other.peer.clone()).await.unwrap();
    timeout(DEADLINE, new.watch().until(|status| status.applied == old.status().last_log)).await.unwrap();
    old.promote_by_force(other.peer.node).await.unwrap();
    let voters = [host.peer.node, other.peer.node].map(|node| BTreeSet::from([node]));
    let moved = host.shards.map().unwrap().with_voters(voters.into()).unwrap();
    assert_eq!(host.shards.set_map(&moved).await, Ok(true));
    // The sole voter that is left may take over before the old leader learns of the commit. The write below needs it to
    // be alone, and so shows that the removal has happened.
    let removal = old.remove(host.peer.node).await;
    assert_matches!(removal, Ok(()) | Err(AdminError::Unknown));
    host.shards.delete(1).await.unwrap();
    assert!(shards_in(&host.machine.dir.path().join("data")).unwrap().is_empty());
    assert_matches!(host.shards.open(1).await, Err(HostError::NotReady(1)), "the old replica is still held");
    assert_matches!(host.shards.delete(0).await, Err(HostError::Number(0)));

    timeout(DEADLINE, new.watch().until(|status| status.leads())).await.unwrap();
    submit(&host, put("b", "moved"), None).await.unwrap();
    assert_eq!(host.shards.read(&key("a")).await, Ok(Some("kept".into())));
    assert_eq!(new.chain().get(&key("b")).unwrap(), Some("moved".into()));
}
