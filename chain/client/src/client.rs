//! [`Client`]: reads, queries and writes outside a session.

use std::sync::Arc;
use std::time::Duration;

use http::Method;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::credentials::Credentials;
use crate::endpoint::{Endpoint, encoded, with_query};
use crate::error::ClientError;
use crate::exchange::{Answer, Exchange};
use crate::request::Request;
use crate::session::Session;
use crate::text::Data;
use crate::watch::Watch;
use crate::wire::{self, Outcome, Problem, ProblemBody, ProblemDetail};
use crate::workspace::Workspace;

/// Timeouts of a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClientConfig {
    /// Timeout of one attempt, for requests that can be retried on another node. Default 5 s.
    pub attempt_timeout: Duration,
    /// Total timeout of a request, including retries. Default 15 s. A search that a node has started may take
    /// up to ten minutes.
    pub deadline: Duration,
}

impl Default for ClientConfig {
    fn default() -> Self {
        Self { attempt_timeout: Duration::from_secs(5), deadline: Duration::from_secs(15) }
    }
}

/// The consistency level of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Consistency {
    /// Sees every write acknowledged before the read was sent.
    #[default]
    Linearizable,
    /// Sees whatever the responding node has applied, which may be out of date.
    Stale,
}

impl Consistency {
    pub(crate) fn param(self) -> (&'static str, Option<String>) {
        ("consistency", (self == Self::Stale).then(|| "stale".to_owned()))
    }
}

/// A value, and the height of the state it was read from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Found {
    /// The value, or `None` if the key does not exist.
    pub value: Option<Vec<u8>>,
    /// Height of the state.
    pub height: u64,
    /// The shard that the height refers to, if it is known.
    pub shard: Option<u16>,
}

/// A cluster client. Cheap to clone; share it between tasks.
///
/// Any request fails if no node responds before the deadline. A write is retried only if it is certain that the earlier
/// attempt was not applied. For idempotent writes, which are always safe to retry, open a [`Session`].
///
/// ```no_run
/// # async fn example() -> Result<(), tensor_client::ClientError> {
/// use tensor_client::Client;
/// let client = Client::new(["http://127.0.0.1:8080", "http://127.0.0.1:8081"])?;
/// let receipt = client.put("greeting", "hello").await?;
/// let found = client.get("greeting").await?;
/// assert_eq!((found.value, found.height), (Some(b"hello".to_vec()), receipt.height));
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone)]
pub struct Client {
    exchange: Arc<Exchange>,
    pub(crate) consistency: Consistency,
    /// The shard that heights refer to.
    pub(crate) shard: Option<u16>,
}

impl Client {
    /// Creates a client for the nodes at these endpoints. Connects on first use.
    ///
    /// # Errors
    /// There is no endpoint, or one is not `http://host:port` or `https://host:port`.
    pub fn new(endpoints: impl IntoIterator<Item = impl AsRef<str>>) -> Result<Self, ClientError> {
        Self::with_config(endpoints, ClientConfig::default())
    }

    /// Like [`new`](Self::new), with custom timeouts.
    ///
    /// # Errors
    /// As [`new`](Self::new).
    pub fn with_config(
        endpoints: impl IntoIterator<Item = impl AsRef<str>>,
        config: ClientConfig,
    ) -> Result<Self, ClientError> {
        Self::with_credentials(endpoints, config, Credentials::default())
    }

    /// Like [`with_config`](Self::with_config), with a CA file or a token.
    ///
    /// # Errors
    /// As [`new`](Self::new).
    pub fn with_credentials(
        endpoints: impl IntoIterator<Item = impl AsRef<str>>,
        config: ClientConfig,
        credentials: Credentials,
    ) -> Result<Self, ClientError> {
        let endpoints: Result<Vec<Endpoint>, _> =
            endpoints.into_iter().map(|endpoint| endpoint.as_ref().parse()).collect();
        let exchange = Arc::new(Exchange::new(endpoints?, config)?.with_credentials(credentials));
        Ok(Self { exchange, consistency: Consistency::default(), shard: None })
    }

    /// Returns a client that uses this consistency level for gets, lists, histories, proofs, blocks and
    /// searches. Transactions always begin at the latest state.
    #[must_use]
    pub fn with_consistency(&self, consistency: Consistency) -> Self {
        Self { consistency, ..self.clone() }
    }

    /// Opens a session, whose writes are applied exactly once.
    ///
    /// # Errors
    /// No node responds before the deadline. A session opened by an unanswered attempt is left unused.
    pub async fn session(&self) -> Result<Session, ClientError> {
        // An unused session does no harm, so this may be asked again.
        let request = Request { method: Method::POST, ..Request::read("/v1/session".to_owned()) };
        let session: wire::Session = self.json(&request).await?;
        Ok(Session::new(self.clone(), session.client_id))
    }

    /// Begins a transaction at the latest state. On a sharded cluster it may touch keys of any shards.
    pub async fn begin(&self) -> Result<Workspace, ClientError> {
        Ok(Workspace::new(self.clone(), &self.latest_state().await?))
    }

    /// Reads the value of a key.
    ///
    /// # Errors
    /// No node responds before the deadline, or the key is empty or too long.
    pub async fn get(&self, key: &str) -> Result<Found, ClientError> {
        self.get_with(key, None, self.consistency).await
    }

    /// Reads the value of a key at a given height and consistency level.
    ///
    /// # Errors
    /// As [`get`](Self::get), or the height is above the tip.
    pub async fn get_with(
        &self,
        key: &str,
        at: Option<u64>,
        consistency: Consistency,
    ) -> Result<Found, ClientError> {
        self.find(key, at.map(|at| at.to_string()), consistency).await
    }

    /// Reads a key at a height or a token.
    pub(crate) async fn find(
        &self,
        key: &str,
        at: Option<String>,
        consistency: Consistency,
    ) -> Result<Found, ClientError> {
        let target = with_query(&format!("/v1/kv/{}", encoded(key)), &[("at", at), consistency.param()]);
        match self.send(&Request::read(target)).await {
            Ok(answer) => {
                let height = answer.height.ok_or_else(|| self.unintelligible(&answer))?;
                Ok(Found { value: Some(answer.body), height, shard: answer.shard })
            }
            Err(ClientError::Refused { problem: Problem::NoValue { height, .. }, .. }) => {
                Ok(Found { value: None, height, shard: self.shard })
            }
            Err(error) => Err(error),
        }
    }

    /// Writes a value.
    ///
    /// # Errors
    /// [`ClientError::Unknown`] if the write may have been applied.
    pub async fn put(&self, key: &str, value: impl Into<Vec<u8>>) -> Result<wire::Receipt, ClientError> {
        self.json(&put(key, value.into())).await
    }

    /// Deletes a key.
    ///
    /// # Errors
    /// [`ClientError::Unknown`] if the deletion may have been applied.
    pub async fn delete(&self, key: &str) -> Result<wire::Receipt, ClientError> {
        self.json(&delete(key)).await
    }

    /// Compare and swap: writes `new` if the current value is `expected`. `None` means that the key must not
    /// exist.
    ///
    /// # Errors
    /// [`Problem::ValueDiffers`] with the current value, or [`Problem::LongValueDiffers`] if the values are
    /// too long to include; [`ClientError::Unknown`] if the write may have been applied.
    pub async fn cas(
        &self,
        key: &str,
        expected: Option<&[u8]>,
        new: &[u8],
    ) -> Result<wire::Receipt, ClientError> {
        self.json(&cas(key, expected, new)).await
    }

    /// Sends batches and returns the outcome of each.
    pub(crate) async fn outcomes(
        &self,
        request: &Request,
    ) -> Result<Vec<Result<wire::Receipt, ProblemDetail>>, ClientError> {
        let answer = self.send(request).await?;
        let wire::Outcomes { outcomes } = self.read(&answer)?;
        let outcome = |outcome| match outcome {
            Outcome::Durable(receipt) => Ok(receipt),
            // An earlier attempt may have been applied, unless this is its verdict.
            Outcome::Refused(body) if answer.may_be_done_before && !body.error.problem.is_verdict() => {
                Err(ProblemBody::from(Problem::UnknownOutcome).error)
            }
            Outcome::Refused(body) => Err(body.error),
        };
        Ok(outcomes.into_iter().map(outcome).collect())
    }

    /// Lists one page of the keys that start with `prefix` and sort after `after`, in the latest state. For
    /// further pages of the same state, see [`list_at`](Self::list_at) and [`list_all`](Self::list_all).
    pub async fn list(&self, prefix: &str, after: Option<&str>) -> Result<wire::Keys, ClientError> {
        self.look_up("/v1/kv", [("prefix", Some(prefix.to_owned())), ("after", after.map(str::to_owned))])
            .await
    }

    /// Returns a proof of a key's value or absence.
    pub async fn prove(&self, key: &str) -> Result<wire::Proof, ClientError> {
        self.look_up(&format!("/v1/proof/{}", encoded(key)), []).await
    }

    /// Returns the `k` blocks whose deltas are most similar to that of the block at `height`.
    ///
    /// # Errors
    /// The height is above the tip, or no node responds before the deadline.
    pub async fn similar_to_block(&self, height: u64, k: usize) -> Result<wire::Similar, ClientError> {
        let params = [("block", Some(height.to_string())), ("k", Some(k.to_string()))];
        self.search(self.question("/v1/similar", params)).await
    }

    /// Returns the `k` blocks whose deltas are most similar to `vector`.
    ///
    /// # Errors
    /// The vector's dimension differs from the chain's, or no node responds before the deadline.
    pub async fn similar_to_vector(&self, vector: Vec<f32>, k: usize) -> Result<wire::Similar, ClientError> {
        let query = wire::DeltaQuery { by: wire::SimilarBy::Block, ..wire::DeltaQuery::new(&vector, k) };
        self.search(self.posted_read("/v1/similar", &query)).await
    }

    /// Returns the codebook's quantization error over a range of blocks, and its trend.
    ///
    /// # Errors
    /// A height is above the tip, or no node responds before the deadline.
    pub async fn drift(&self, from: Option<u64>, to: Option<u64>) -> Result<wire::Drift, ClientError> {
        let params = [("from", from.map(|from| from.to_string())), ("to", to.map(|to| to.to_string()))];
        self.search(self.question("/v1/drift", params)).await
    }

    /// Returns the block at `height`.
    ///
    /// # Errors
    /// The height is above the tip, or no node responds before the deadline.
    pub async fn block(&self, height: u64) -> Result<wire::Block, ClientError> {
        self.look_up(&format!("/v1/blocks/{height}"), []).await
    }

    /// Subscribes to blocks, starting at height `from`.
    #[must_use]
    pub fn watch(&self, from: u64) -> Watch {
        Watch::new(Arc::clone(&self.exchange), from, self.shard)
    }

    /// Returns one node's status: that of the node that responded last or, if it is down, of the next one.
    ///
    /// # Errors
    /// No node responds. Each is tried once.
    pub async fn status(&self) -> Result<wire::Status, ClientError> {
        self.json(&Request { once_per_node: true, ..Request::read("/status".to_owned()) }).await
    }

    /// Returns the cluster version and the members' versions, from one node, chosen as by [`status`](Self::status).
    ///
    /// # Errors
    /// No node responds. Each is tried once.
    pub async fn versions(&self) -> Result<wire::Versions, ClientError> {
        self.json(&Request { once_per_node: true, ..Request::read("/version".to_owned()) }).await
    }

    /// Waits until a node is ready: until it knows a leader or, if `with_leader` is false, until it responds
    /// at all.
    ///
    /// # Errors
    /// No node is ready before the deadline.
    pub async fn ready(&self, with_leader: bool) -> Result<(), ClientError> {
        let target = if with_leader { "/readyz" } else { "/readyz?noleader" };
        self.done(&Request::read(target.to_owned())).await
    }

    pub(crate) fn exchange(&self) -> &Exchange {
        &self.exchange
    }

    /// Sends a request until it has an outcome. It names the client's shard if its route takes one.
    pub(crate) async fn send(&self, request: &Request) -> Result<Answer, ClientError> {
        let in_shard = self.shard.and_then(|shard| request.in_shard(shard));
        self.exchange.send(in_shard.as_ref().unwrap_or(request)).await
    }

    pub(crate) async fn look_up<T: DeserializeOwned, const N: usize>(
        &self,
        path: &str,
        params: [(&str, Option<String>); N],
    ) -> Result<T, ClientError> {
        self.json(&self.question(path, params)).await
    }

    /// Asks for what a node has to read much of the chain for: one that answers, since it is not left for another one.
    pub(crate) async fn search<T: DeserializeOwned>(&self, request: Request) -> Result<T, ClientError> {
        self.ready(false).await?;
        self.json(&Request { is_search: true, ..request }).await
    }

    /// A question whose answer is to be as fresh as the client says.
    pub(crate) fn question<const N: usize>(
        &self,
        path: &str,
        params: [(&str, Option<String>); N],
    ) -> Request {
        let params: Vec<_> = params.into_iter().chain([self.consistency.param()]).collect();
        Request::read(with_query(path, &params))
    }

    /// Sends a request whose answer says no more than that it was done.
    pub(crate) async fn done(&self, request: &Request) -> Result<(), ClientError> {
        self.send(request).await.map(|_| ())
    }

    /// Sends a request and reads its answer.
    pub(crate) async fn json<T: DeserializeOwned>(&self, request: &Request) -> Result<T, ClientError> {
        self.read(&self.send(request).await?)
    }

    fn read<T: DeserializeOwned>(&self, answer: &Answer) -> Result<T, ClientError> {
        serde_json::from_slice(&answer.body).map_err(|_| self.unintelligible(answer))
    }

    /// The node answered, but not as nodes do: what became of the request is not known.
    pub(crate) fn unintelligible(&self, answer: &Answer) -> ClientError {
        ClientError::Unknown { last: answer.unintelligible(&self.exchange.preferred()) }
    }
}

pub(crate) fn put(key: &str, value: Vec<u8>) -> Request {
    Request {
        method: Method::PUT,
        body: value,
        content_type: Some("application/octet-stream"),
        is_read: false,
        ..Request::read(format!("/v1/kv/{}", encoded(key)))
    }
}

pub(crate) fn delete(key: &str) -> Request {
    let target = format!("/v1/kv/{}", encoded(key));
    Request { method: Method::DELETE, is_read: false, ..Request::read(target) }
}

pub(crate) fn cas(key: &str, expected: Option<&[u8]>, new: &[u8]) -> Request {
    let body = wire::Cas { expected: expected.map(Data::of), new: Data::of(new) };
    json_body(format!("/v1/kv/{}/cas", encoded(key)), &body)
}

pub(crate) fn json_body(target: String, body: &impl Serialize) -> Request {
    // The types of the wire are made of strings and numbers: they have a JSON form.
    let body = serde_json::to_vec(body).unwrap_or_default();
    let content_type = Some("application/json");
    Request { method: Method::POST, body, content_type, is_read: false, ..Request::read(target) }
}
