//! The one client of a sequence. It knows the state at each height, and panics at a wrong answer.
//!
//! A refusal is no wrong answer. It is returned, since only the caller knows whether the cluster must be available.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use serde_json::{Value, json};
use tensor_client::blocking::Node as Client;
use tensor_client::wire::{Kind, Problem, ProblemBody};
use tensor_client::{ClientConfig, ClientError, Consistency};

use crate::http::try_send;
use crate::process::client;

/// The parameters under which [`CONFLICTING`] conflicts with [`VECTOR`].
pub const INIT_FLAGS: [&str; 4] = ["--dim", "2", "--preset", "dense"];
/// Every delta and every addition.
const VECTOR: [f32; 2] = [0.0, 1.0];
const CONFLICTING: [f32; 2] = [0.25, 1.0];
/// The key that takes the additions.
const SUM: &str = "sum";
const TIMEOUT: Duration = Duration::from_secs(3);

/// One transaction, which makes one block.
pub struct Write {
    pub key: String,
    /// `None` deletes the key.
    pub value: Option<String>,
    pub has_delta: bool,
    pub has_addition: bool,
}

impl Write {
    fn batch(&self) -> Value {
        let mut operations = vec![match &self.value {
            Some(value) => json!({ "op": "put", "key": self.key, "value": { "text": value } }),
            None => json!({ "op": "delete", "key": self.key }),
        }];
        if self.has_addition {
            operations.push(json!({ "op": "add", "key": SUM, "vector": VECTOR }));
        }
        json!({ "ops": operations, "embedding": self.has_delta.then_some(VECTOR) })
    }
}

impl fmt::Display for Write {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.value {
            Some(value) => write!(f, "put {} bytes into {}", value.len(), self.key)?,
            None => write!(f, "delete {}", self.key)?,
        }
        f.write_str(if self.has_delta { ", with a delta" } else { "" })?;
        f.write_str(if self.has_addition { ", with an addition" } else { "" })
    }
}

/// A write that has not been acknowledged yet.
struct Pending {
    write: Write,
    /// False while every attempt has been refused as not applied.
    may_be_applied: bool,
}

/// The data at one height.
#[derive(Default)]
struct State<'w> {
    values: BTreeMap<&'w str, &'w str>,
    sum: Option<Vec<f32>>,
}

pub struct Oracle {
    session: String,
    /// In the order of their blocks, from height 1 on.
    acknowledged: Vec<Write>,
    pending: Option<Pending>,
}

impl Oracle {
    pub fn new(endpoints: &[String]) -> Self {
        let node = client(endpoints);
        let session = node.wait(node.client().session()).unwrap();
        Self { session: session.id().to_owned(), acknowledged: Vec::new(), pending: None }
    }

    /// The height of the last acknowledged write.
    pub fn height(&self) -> u64 {
        self.acknowledged.len() as u64
    }

    /// Makes this the write that [`send`](Self::send) sends, unless an earlier one still awaits its acknowledgement.
    pub fn offer(&mut self, write: Write) {
        self.pending.get_or_insert(Pending { write, may_be_applied: false });
    }

    /// Sends the pending write once, if there is one. Each attempt has the same sequence number.
    pub fn send(&mut self, address: &str) -> Result<(), Problem> {
        let height = self.height() + 1;
        let Some(mut pending) = self.pending.take() else { return Ok(()) };
        let session = [("x-client-id", self.session.as_str()), ("x-sequence", &height.to_string())];

        match post(address, &session, &pending.write.batch()) {
            Ok(receipt) => {
                assert_eq!(receipt["height"], height, "{address} has lost or repeated a write");
                self.acknowledged.push(pending.write);
                Ok(())
            }
            Err(problem) => {
                assert!(is_unavailable(&problem), "{address} rejects a valid write: {problem}");
                pending.may_be_applied |= problem.kind() != Kind::NothingDone;
                self.pending = Some(pending);
                Err(problem)
            }
        }
    }

    /// Reads all data from one node. Even a stale answer must be right for the height that it names.
    pub fn read(&self, endpoint: &str, consistency: Consistency) -> Result<(), ClientError> {
        let node = Client::new([endpoint], ClientConfig { attempt_timeout: TIMEOUT, deadline: TIMEOUT })?;
        let reader = node.client().with_consistency(consistency);
        let expected_at = |height: u64| {
            let may_answer = consistency == Consistency::Stale || height >= self.height();
            assert!(
                may_answer,
                "{endpoint} reads at height {height}, but {} was acknowledged",
                self.height()
            );
            self.state_at(height)
        };

        let list = node.wait(reader.list("key-", None))?;
        let state = expected_at(list.height);
        assert_eq!(
            list.keys,
            Vec::from_iter(state.values.into_keys()),
            "{endpoint} at height {}",
            list.height
        );

        let sum = node.wait(reader.get_vector(SUM, Some(list.height)))?;
        assert_eq!(sum, state.sum, "{endpoint} at height {}", list.height);

        for key in &list.keys {
            let found = node.wait(reader.get(key))?;
            let expected = expected_at(found.height).values.remove(key.as_str()).map(str::as_bytes);
            assert!(
                found.value.as_deref() == expected,
                "{endpoint} has a wrong {key} at height {}",
                found.height
            );
        }
        Ok(())
    }

    /// Sends transactions that must conflict with the last delta and the last addition, unless those are pruned. A
    /// replica that has forgotten one makes a block that the others lack.
    pub fn check_conflicts(&self, address: &str, horizon: u64) -> Result<(), Problem> {
        let delta = json!({
            "begin_height": self.acknowledged.iter().rposition(|write| write.has_delta),
            "ops": [{ "op": "delete", "key": "unused" }],
            "embedding": CONFLICTING,
        });
        let addition = json!({
            "begin_height": self.acknowledged.iter().rposition(|write| write.has_addition),
            "ops": [{ "op": "add", "key": SUM, "vector": CONFLICTING }],
        });

        for batch in [delta, addition].iter().filter(|batch| batch["begin_height"].as_u64() >= Some(horizon))
        {
            match post(address, &[], batch) {
                Err(problem) if is_unavailable(&problem) => return Err(problem),
                Err(problem) => assert!(problem.to_string().contains("conflict"), "{batch}: {problem}"),
                Ok(_) => panic!("{address} misses the conflict of {batch}"),
            }
        }
        Ok(())
    }

    /// The number of live keys.
    pub fn key_count(&self) -> usize {
        let state = self.state_at(self.height());
        state.values.len() + usize::from(state.sum.is_some())
    }

    fn state_at(&self, height: u64) -> State<'_> {
        let in_doubt = self.pending.iter().filter(|pending| pending.may_be_applied);
        let writes: Vec<_> = self.acknowledged.iter().chain(in_doubt.map(|pending| &pending.write)).collect();
        assert!(height <= writes.len() as u64, "block {height} has a write that was refused or never sent");

        let mut state = State::default();
        for write in &writes[..height as usize] {
            match &write.value {
                Some(value) => state.values.insert(&write.key, value),
                None => state.values.remove(write.key.as_str()),
            };
            if write.has_addition {
                state.sum.get_or_insert_with(|| vec![0.0; VECTOR.len()])[1] += VECTOR[1];
            }
        }
        state
    }
}

/// Whether a refusal is about the cluster, and not about the request.
fn is_unavailable(problem: &Problem) -> bool {
    problem.kind() != Kind::Final || matches!(problem, Problem::NodeFailed { .. })
}

/// Sends a batch without the client's retries, which would hide the single answers.
fn post(address: &str, headers: &[(&str, &str)], batch: &Value) -> Result<Value, Problem> {
    let headers = [headers, &[("content-type", "application/json")]].concat();
    match try_send(address, ("POST", "/v1/batch"), &headers, &batch.to_string(), Some(TIMEOUT)) {
        Some((200, receipt)) => Ok(receipt),
        Some((_, refusal)) => Err(serde_json::from_value::<ProblemBody>(refusal).unwrap().error.problem),
        None => Err(Problem::UnknownOutcome),
    }
}
