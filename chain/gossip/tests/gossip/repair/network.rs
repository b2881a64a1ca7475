//! Replicators that call each other directly.

use std::cell::{Cell, RefCell};

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use tensor_chain::NodeId;
use tensor_cluster::link::MAX_FRAME_BYTES;
use tensor_gossip::crdt::{Operation, Value};
use tensor_gossip::repair::{Call, Config, Replicator};
use tensor_gossip::store::Store;

pub const NOW_MS: u64 = 1_700_000_000_000;

pub const fn id(node: usize) -> NodeId {
    NodeId([node as u8; 32])
}

pub struct Node {
    pub store: Store,
    pub replicator: Replicator,
}

pub struct Network {
    pub nodes: Vec<Node>,
    loss_percent: Cell<u32>,
    rng: RefCell<ChaCha8Rng>,
    bytes: Cell<usize>,
}

impl Network {
    pub fn new(size: usize, seed: u64) -> Self {
        let node = |node: usize| {
            let seed = seed << 8 | node as u64;
            let replicator = Replicator::new(Config::default(), seed);
            replicator.set_peers(&(0..size).filter(|&peer| peer != node).map(id).collect::<Vec<_>>());
            Node { store: Store::in_memory(seed), replicator }
        };
        let rng = RefCell::new(ChaCha8Rng::seed_from_u64(!seed));
        Self { nodes: (0..size).map(node).collect(), loss_percent: Cell::new(0), rng, bytes: Cell::new(0) }
    }

    pub fn lose_percent(&self, percent: u32) {
        self.loss_percent.set(percent);
    }

    pub fn write(&self, node: usize, key: &str, operation: Operation) {
        let Node { store, replicator } = &self.nodes[node];
        if let Some(delta) = store.write(key, operation, None, NOW_MS).unwrap().delta {
            replicator.enqueue(store.epoch(), key, &delta);
        }
    }

    pub fn value(&self, node: usize, key: &str) -> Option<Value> {
        self.nodes[node].store.get(key)?.value()
    }

    /// Carries one request and its response.
    pub fn deliver(&self, from: usize, call: Call) -> Option<Call> {
        let (sender, receiver) = (&self.nodes[from], &self.nodes[usize::from(call.peer.0[0])]);
        let response = self
            .arrives(&call.request)
            .then(|| receiver.replicator.respond(&receiver.store, id(from), &call.request, NOW_MS))
            .filter(|response| self.arrives(response));
        sender.replicator.complete(&sender.store, call, response.as_deref(), NOW_MS)
    }

    fn arrives(&self, message: &[u8]) -> bool {
        assert!(message.len() < MAX_FRAME_BYTES);
        self.bytes.update(|bytes| bytes + message.len());
        self.rng.borrow_mut().next_u32() % 100 >= self.loss_percent.get()
    }

    /// Runs calls to their end, and returns the bytes that moved.
    fn run(&self, from: usize, calls: impl IntoIterator<Item = Call>) -> usize {
        self.bytes.set(0);
        for mut call in calls {
            while let Some(next) = self.deliver(from, call) {
                call = next;
            }
        }
        self.bytes.get()
    }

    pub fn push(&self, from: usize) -> usize {
        self.run(from, self.nodes[from].replicator.pushes(&self.nodes[from].store))
    }

    pub fn walk(&self, from: usize, to: usize) {
        self.measure_walk(from, to);
    }

    pub fn measure_walk(&self, from: usize, to: usize) -> usize {
        self.run(from, self.nodes[from].replicator.walk(&self.nodes[from].store, id(to)))
    }

    /// Every node pushes what it had queued when the round began.
    pub fn push_round(&self) {
        let pushes: Vec<_> = self.nodes.iter().map(|node| node.replicator.pushes(&node.store)).collect();
        for (from, calls) in pushes.into_iter().enumerate() {
            self.run(from, calls);
        }
    }

    /// Every node pushes, and then walks.
    pub fn round(&self) {
        self.push_round();
        for (from, node) in self.nodes.iter().enumerate() {
            self.run(from, node.replicator.walks(&node.store));
        }
    }

    pub fn converged(&self) -> bool {
        self.nodes.iter().all(|node| node.store.root() == self.nodes[0].store.root())
    }

    pub fn converge(&self, max_rounds: usize) {
        for _ in 0..max_rounds {
            self.round();
            if self.converged() {
                return;
            }
        }
        panic!("the roots still differ after {max_rounds} rounds");
    }
}
