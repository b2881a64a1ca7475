//! Clients that write new keys through one node each, and the check of what became of them.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use serde_json::json;
use tensor_client::ClientConfig;
use tensor_client::blocking::Node as Client;
use tensor_shards::map::shard_of;

use crate::http::try_send;
use crate::process::{await_that, client};

/// A client's timeout. It pauses for a tenth of that between writes, to leave CPU time for the nodes.
pub const STEADY: Duration = Duration::from_secs(2);
/// The timeout of a client that should hit every stage of a node's start-up.
pub const HASTY: Duration = Duration::from_millis(100);

/// A client that soon gives up.
pub fn impatient(endpoints: &[String], deadline: Duration) -> Client {
    Client::new(endpoints, ClientConfig { attempt_timeout: deadline, deadline }).unwrap()
}

struct Writer {
    node: usize,
    stop: Arc<AtomicBool>,
    /// Returns the keys that were acknowledged.
    thread: JoinHandle<Vec<String>>,
}

/// Responses that a client should never get.
type Faults = Arc<Mutex<Vec<String>>>;

#[derive(Default)]
pub struct Writers(Vec<Writer>, Faults);

impl Writers {
    /// Starts a client that waits so long for each response.
    pub fn add(&mut self, node: usize, endpoint: &str, patience: Duration) {
        let (stop, name) = (Arc::<AtomicBool>::default(), self.0.len());
        let (stopped, endpoints) = (Arc::clone(&stop), [endpoint.to_owned()]);
        let thread = thread::spawn(move || {
            let node = impatient(&endpoints, patience);
            let keys = (0..u64::MAX).map(|n| format!("written-{name}-{n}"));
            let is_acknowledged = |key: &String| {
                let written = node.wait(node.client().put(key, "value")).is_ok();
                thread::park_timeout(patience / 10);
                written
            };
            keys.take_while(|_| !stopped.load(Ordering::Relaxed)).filter(is_acknowledged).collect()
        });
        self.0.push(Writer { node, stop, thread });
    }

    /// Starts a client that sends each transaction of a session to a `new` node, and then again to an `old` one. Its
    /// keys are in any shards.
    pub fn add_repeater(&mut self, node: usize, new: &str, old: &str) {
        let (stop, name) = (Arc::<AtomicBool>::default(), self.0.len());
        let (stopped, faults, new, old) =
            (Arc::clone(&stop), Arc::clone(&self.1), new.to_owned(), old.to_owned());
        let thread = thread::spawn(move || {
            let opener = client(&[format!("http://{old}")]);
            let Ok(session) = opener.wait(opener.client().session()) else { return Vec::new() };
            let commit = |n: u64| {
                let keys = [0, 1, 2].map(|part| format!("written-{name}-{n}-{part}"));
                let put = |key| json!({ "op": "put", "key": key, "value": { "text": "value" } });
                let (body, sequence) =
                    (json!({ "ops": keys.each_ref().map(put) }).to_string(), n.to_string());
                let headers = [
                    ("content-type", "application/json"),
                    ("x-client-id", session.id()),
                    ("x-sequence", &sequence),
                ];
                let statuses = [(&new, HASTY), (&old, STEADY)].map(|(address, patience)| {
                    try_send(address, ("POST", "/v1/tx"), &headers, &body, Some(patience))
                        .map(|(status, _)| status)
                });
                if matches!(statuses, [_, Some(422)] | [Some(200), Some(409)] | [Some(409), Some(200)]) {
                    faults.lock().unwrap().push(format!("{keys:?} got {statuses:?}"));
                }
                keys.into_iter().filter(move |_| statuses.contains(&Some(200)))
            };
            (1..u64::MAX).take_while(|_| !stopped.load(Ordering::Relaxed)).flat_map(commit).collect()
        });
        self.0.push(Writer { node, stop, thread });
    }

    pub fn stop(&self, node: usize) {
        let of_node = self.0.iter().filter(|writer| writer.node == node);
        of_node.for_each(|writer| writer.stop.store(true, Ordering::Relaxed));
    }

    /// Holds that each shard has only its own keys, and all of those that were acknowledged. Returns how many were.
    pub fn check(&mut self, endpoints: &[String], shards: u16) -> usize {
        self.0.iter().for_each(|writer| self.stop(writer.node));
        let acknowledged: Vec<_> =
            self.0.drain(..).flat_map(|writer| writer.thread.join().unwrap()).collect();
        let (node, mut stored) = (client(endpoints), BTreeSet::new());
        let mut faults = self.1.lock().unwrap().clone();
        for shard in 0..shards {
            let (of_shard, mut keys) = (node.client().on_shard(shard), None);
            await_that("a shard lists its keys", || {
                keys = node.wait(of_shard.list_all("written-", None)).ok();
                keys.is_some()
            });
            let keys = keys.unwrap().keys;
            let misplaced: Vec<_> = keys.iter().filter(|key| shard_of(key, shards) != shard).collect();
            faults.extend(
                (!misplaced.is_empty()).then(|| format!("misplaced in shard {shard}: {misplaced:?}")),
            );
            stored.extend(keys);
        }
        let lost: Vec<_> = acknowledged.iter().filter(|key| !stored.contains(*key)).collect();
        faults.extend((!lost.is_empty()).then(|| format!("acknowledged and lost: {lost:?}")));
        assert!(faults.is_empty(), "{faults:#?}");
        assert!(!acknowledged.is_empty());
        acknowledged.len()
    }
}

impl Drop for Writers {
    fn drop(&mut self) {
        self.0.iter().for_each(|writer| self.stop(writer.node));
    }
}
