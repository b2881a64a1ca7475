//! What the cluster is given to store, and the questions that show whether it still has all of that.

use std::time::Duration;

use serde_json::{Value, json};
use tensor_shards::map::shard_of;

use crate::http::try_send;
use crate::process::{Cluster, await_that};

/// The value of one row in each shard.
pub const MARKED_VALUE: &str = "the marked value";
pub const DIMENSION: &str = "2";

/// Enough that the middle ones share no block of a table with what a start reads.
const ROWS: usize = 600;
const POINTS: usize = 8;
/// Two of these in a shard have its vector index saved, and fill a file of its Raft log.
const FILLER_BYTES: usize = 600_000;
const TIMEOUT: Duration = Duration::from_secs(20);
const JSON: [(&str, &str); 1] = [("content-type", "application/json")];

/// Why a node has not given all the right answers.
#[derive(Debug)]
pub enum Shortfall {
    /// It does not respond, or refuses with a status of 429 or from 500 on.
    Refused(String),
    /// Its CRDT store lacks the counter.
    NoCounter,
    Wrong(String),
}

/// The data of a cluster with this many shards.
#[derive(Clone, Copy)]
pub struct Contents {
    pub shards: u16,
}

impl Contents {
    /// Writes the rows, the vectors and a counter.
    pub fn write_first(self, cluster: &Cluster) {
        let marked = self.marked_rows();
        let value_of = |key: &String| if marked.contains(key) { MARKED_VALUE } else { "an ordinary value" };
        let rows = (0..ROWS).map(row_key).map(|key| put(&key, value_of(&key)));
        write(cluster, ("POST", "/v1/tx"), &json!({ "ops": Vec::from_iter(rows) }));
        for point in 0..POINTS {
            write(cluster, ("PUT", &format!("/v1/vectors/point-{point}")), &json!({ "vector": [1, point] }));
        }
        cluster.run(&["crdt", "add", "visits", "3"]);
    }

    pub fn write_filler(self, cluster: &Cluster) {
        for key in self.in_each_shard("filler").flat_map(|key| [key.clone(), key]) {
            write(cluster, ("PUT", &format!("/v1/kv/{key}")), &json!("f".repeat(FILLER_BYTES)));
        }
    }

    /// Writes one transaction across all shards.
    pub fn write_last(self, cluster: &Cluster) {
        let operations = Vec::from_iter(self.in_each_shard("last").map(|key| put(&key, "acknowledged")));
        write(cluster, ("POST", "/v1/tx"), &json!({ "ops": operations }));
    }

    /// Asks a node for all that was written before [`write_last`](Self::write_last).
    pub fn check_first(self, address: &str) -> Result<(), Shortfall> {
        let get = |path: &str| ask(address, ("GET", path), &Value::Null);
        for key in self.marked_rows() {
            expect(&key, &get(&format!("/v1/kv/{key}"))?, &json!(MARKED_VALUE))?;
        }
        expect("the list", &get("/v1/kv?prefix=row-")?["keys"], &(0..ROWS).map(row_key).collect())?;

        let count = json!({ "sql": "SELECT count(*) FROM kv WHERE key LIKE 'row-%'" });
        let counted = ask(address, ("POST", "/v1/sql"), &count)?;
        expect("the count", &counted["results"][0]["rows"], &json!([[ROWS]]))?;

        let found = ask(address, ("POST", "/v1/nearest"), &json!({ "vector": [1, 0], "k": POINTS }))?;
        let keys = found["results"].as_array().into_iter().flatten().map(|result| result["key"].clone());
        expect("the search", &keys.collect(), &(0..POINTS).map(|point| format!("point-{point}")).collect())?;

        match get("/v1/crdt/visits") {
            Err(Shortfall::Wrong(_)) => Err(Shortfall::NoCounter),
            counter => expect("the counter", &counter?["value"], &json!(3)),
        }
    }

    /// Asks a node for everything.
    pub fn check(self, address: &str) -> Result<(), Shortfall> {
        for key in self.in_each_shard("last") {
            let value = ask(address, ("GET", &format!("/v1/kv/{key}")), &Value::Null)?;
            expect(&key, &value, &json!("acknowledged"))?;
        }
        self.check_first(address)
    }

    /// One of the middle rows in each shard.
    fn marked_rows(self) -> Vec<String> {
        let find = |shard| (ROWS / 2..).map(row_key).find(|key| shard_of(key, self.shards) == shard).unwrap();
        (0..self.shards).map(find).collect()
    }

    /// One key in each shard.
    fn in_each_shard(self, name: &str) -> impl Iterator<Item = String> {
        (0..self.shards).map(move |shard| {
            let mut keys = (0..).map(|number| format!("{name}-{number}"));
            keys.find(|key| shard_of(key, self.shards) == shard).unwrap()
        })
    }
}

fn row_key(row: usize) -> String {
    format!("row-{row:03}")
}

fn put(key: &str, value: &str) -> Value {
    json!({ "op": "put", "key": key, "value": { "text": value } })
}

/// Waits until a write is acknowledged. All of them are idempotent.
fn write(cluster: &Cluster, request: (&str, &str), body: &Value) {
    await_that("a write is acknowledged", || match ask(&cluster.nodes[0].http, request, body) {
        Err(Shortfall::Wrong(answer)) => panic!("{answer}"),
        outcome => outcome.is_ok(),
    });
}

fn ask(address: &str, (method, path): (&str, &str), body: &Value) -> Result<Value, Shortfall> {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    match try_send(address, (method, path), &JSON, &body, Some(TIMEOUT)) {
        Some((200, answer)) => Ok(answer),
        Some((status @ (429 | 500..), answer)) => {
            Err(Shortfall::Refused(format!("{path}: {status} {answer}")))
        }
        Some((status, answer)) => Err(Shortfall::Wrong(format!("{path}: {status} {answer}"))),
        None => Err(Shortfall::Refused(format!("{path}: no response"))),
    }
}

fn expect(what: &str, actual: &Value, expected: &Value) -> Result<(), Shortfall> {
    if actual == expected {
        Ok(())
    } else {
        Err(Shortfall::Wrong(format!("{what} is {:.200}", actual.to_string())))
    }
}
