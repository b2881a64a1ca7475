//! The retry loop of a request: fails over between nodes and follows the leader until the deadline.
//!
//! A request that was certainly not applied is always retried. One that may have been applied is retried only
//! if it is idempotent: a read, a promotion or removal, or a write with a session's sequence number. A write with an
//! idempotency key is retried too, but only at the node that may have applied it.

use std::io;
use std::iter::{Cycle, Skip};
use std::slice;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use http::StatusCode;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::client::ClientConfig;
use crate::connection::{Body, Connection, SendError};
use crate::credentials::Credentials;
use crate::endpoint::Endpoint;
use crate::error::{AttemptError, ClientError};
use crate::pool::Pool;
use crate::request::Request;
use crate::wire::{Kind, Problem, ProblemBody, Refused};
use crate::{socket, tls};

/// Most bytes of an answer. The largest that a node gives is a block of 1 MiB with its text escaped.
const MAX_ANSWER_BYTES: usize = 16 << 20;
/// How long a node may take to search the chain.
const SEARCH: Duration = Duration::from_secs(600);
/// First pause between attempts; each is twice the one before.
pub(crate) const FIRST_PAUSE: Duration = Duration::from_millis(10);
/// Longest pause between attempts.
pub(crate) const LONGEST_PAUSE: Duration = Duration::from_millis(200);

/// A whole answer.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) status: StatusCode,
    /// Of the state that was read.
    pub(crate) height: Option<u64>,
    pub(crate) shard: Option<u16>,
    pub(crate) written: Option<u64>,
    pub(crate) body: Vec<u8>,
    /// Whether an attempt before this one may have done it as well.
    pub(crate) may_be_done_before: bool,
}

/// The nodes, and which of them is asked first.
#[derive(Debug)]
pub(crate) struct Exchange {
    pool: Pool,
    config: ClientConfig,
    credentials: Credentials,
    endpoints: Vec<Endpoint>,
    /// The node that answered last, or that was named as the leader.
    preferred: Mutex<Endpoint>,
}

impl Exchange {
    pub(crate) fn new(endpoints: Vec<Endpoint>, config: ClientConfig) -> Result<Self, ClientError> {
        let preferred = Mutex::new(endpoints.first().ok_or(ClientError::NoEndpoint)?.clone());
        Ok(Self { pool: Pool::default(), config, credentials: Credentials::default(), endpoints, preferred })
    }

    pub(crate) fn with_credentials(self, credentials: Credentials) -> Self {
        Self { credentials, ..self }
    }

    /// The bearer token of a request.
    fn token<'a>(&'a self, request: &'a Request, endpoint: &Endpoint) -> Option<&'a str> {
        request.token.as_deref().or(self.credentials.token_for(endpoint))
    }

    /// Whether the request may go to this endpoint, which would expose a token unless it is confidential.
    fn may_send(&self, request: &Request, endpoint: &Endpoint) -> bool {
        endpoint.is_confidential() || self.token(request, endpoint).is_none()
    }

    /// Sends a request until it has an outcome.
    pub(crate) async fn send(&self, request: &Request) -> Result<Answer, ClientError> {
        let mut attempts = Attempts::new(self, request, self.preferred());
        while let Some((endpoint, deadline)) = attempts.next() {
            match self.attempt(&endpoint, request, deadline).await {
                Ok(answer) => {
                    self.prefer(endpoint);
                    return Ok(Answer { may_be_done_before: attempts.may_be_done, ..answer });
                }
                Err(error) => attempts.failed(endpoint, error).await?,
            }
        }
        Err(attempts.give_up())
    }

    /// Sends a request until an answer begins, which may go on for ever; starts with the endpoint after `failed`, if
    /// given. Says which node answers.
    pub(crate) async fn open_stream(
        &self,
        request: &Request,
        failed: Option<&Endpoint>,
    ) -> Result<(Endpoint, Body), ClientError> {
        let first = failed.and_then(|failed| self.behind(failed).cloned());
        let mut attempts = Attempts::new(self, request, first.unwrap_or_else(|| self.preferred()));
        while let Some((endpoint, deadline)) = attempts.next() {
            match self.begin(&endpoint, request, deadline).await {
                Ok(body) => {
                    self.prefer(endpoint.clone());
                    return Ok((endpoint, body));
                }
                Err(error) => attempts.failed(endpoint, error).await?,
            }
        }
        Err(attempts.give_up())
    }

    /// Sends a request once; the body of the answer is still to come.
    async fn begin(
        &self,
        endpoint: &Endpoint,
        request: &Request,
        deadline: Instant,
    ) -> Result<Body, AttemptError> {
        let response = self.open(endpoint, request, deadline).await?;
        match response.head.status.is_success() {
            true => Ok(response),
            false => Err(self.whole(endpoint, response, deadline).await?.problem(endpoint)),
        }
    }

    /// Sends a request once and reads the whole answer.
    async fn attempt(
        &self,
        endpoint: &Endpoint,
        request: &Request,
        deadline: Instant,
    ) -> Result<Answer, AttemptError> {
        let response = self.open(endpoint, request, deadline).await?;
        let answer = self.whole(endpoint, response, deadline).await?;
        if answer.status.is_success() { Ok(answer) } else { Err(answer.problem(endpoint)) }
    }

    /// Sends a request; the answer's body is still to be read.
    async fn open(
        &self,
        endpoint: &Endpoint,
        request: &Request,
        deadline: Instant,
    ) -> Result<Body, AttemptError> {
        let not_sent = |reason| AttemptError::NotConnected { endpoint: endpoint.to_string(), reason };
        let tls_failure = |reason| AttemptError::Tls { endpoint: endpoint.to_string(), reason };
        if !self.may_send(request, endpoint) {
            let reason = "a token is sent in the clear only to a loopback address; use an https:// endpoint";
            return Err(tls_failure(reason.to_owned()));
        }
        let message = request
            .to_http(endpoint, self.token(request, endpoint))
            .map_err(|problem| AttemptError::returned_by(endpoint, problem))?;
        let connection = match self.pool.take(endpoint) {
            Some(connection) => connection,
            None => {
                let within =
                    self.config.attempt_timeout.min(deadline.saturating_duration_since(Instant::now()));
                // Boxed: it is rare, and would be the largest part of every request's future.
                let opened = Box::pin(timeout(within, self.connect(endpoint, within))).await;
                opened.unwrap_or_else(|late| Err(late.into())).map_err(|error| match error.downcast() {
                    Ok(tls::Misconfigured(reason)) => tls_failure(reason),
                    Err(error) => not_sent(error.to_string()),
                })?
            }
        };
        match timeout_at(deadline, connection.send(message)).await {
            Ok(Ok(response)) => Ok(response),
            Ok(Err(SendError { may_be_sent: false, reason })) => Err(not_sent(reason)),
            Ok(Err(SendError { reason, .. })) => Err(broken(endpoint, reason)),
            Err(_) => Err(broken(endpoint, "timed out waiting for the response".to_owned())),
        }
    }

    async fn connect(&self, endpoint: &Endpoint, within: Duration) -> io::Result<Connection> {
        let stream = socket::open(endpoint, &self.credentials, within).await?;
        Connection::over(stream).await
    }

    /// An answer with its whole body.
    async fn whole(
        &self,
        endpoint: &Endpoint,
        mut coming: Body,
        deadline: Instant,
    ) -> Result<Answer, AttemptError> {
        let (head, mut body) = (coming.head, Vec::new());
        let reading = async {
            while coming.read(&mut body).await? {
                if body.len() > MAX_ANSWER_BYTES {
                    return Err(io::Error::other(format!("the response exceeds {MAX_ANSWER_BYTES} bytes")));
                }
            }
            Ok(())
        };
        match timeout_at(deadline, reading).await {
            Ok(read) => read.map_err(|error| broken(endpoint, error.to_string()))?,
            Err(_) => return Err(broken(endpoint, "timed out reading the response body".to_owned())),
        }
        self.recycle(endpoint, coming);
        Ok(Answer {
            status: head.status,
            height: head.height,
            shard: head.shard,
            written: head.written,
            body,
            may_be_done_before: false,
        })
    }

    /// Keeps the connection of a response that has been read to its end.
    pub(crate) fn recycle(&self, endpoint: &Endpoint, response: Body) {
        if let Some(connection) = response.into_connection() {
            self.pool.keep(endpoint, connection);
        }
    }

    /// The node to ask first.
    pub(crate) fn preferred(&self) -> Endpoint {
        self.preferred.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn prefer(&self, endpoint: Endpoint) {
        *self.preferred.lock().unwrap_or_else(PoisonError::into_inner) = endpoint;
    }

    /// Asks another node first from now on, where it was this one: it does not answer.
    fn avoid(&self, endpoint: &Endpoint) {
        let mut preferred = self.preferred.lock().unwrap_or_else(PoisonError::into_inner);
        if *preferred == *endpoint {
            self.behind(endpoint).into_iter().for_each(|next| preferred.clone_from(next));
        }
    }

    /// The node behind this one in the list, around its end.
    fn behind(&self, endpoint: &Endpoint) -> Option<&Endpoint> {
        let behind = self.endpoints.iter().skip_while(|other| *other != endpoint).skip(1);
        behind.chain(&self.endpoints).next()
    }

    /// The total timeout of a request.
    pub(crate) const fn deadline(&self) -> Duration {
        self.config.deadline
    }
}

/// Which node to ask next, and whether to ask again at all.
///
/// Not a loop around a closure: futures of such closures are not known to be `Send`, and a client's have to be.
struct Attempts<'e> {
    exchange: &'e Exchange,
    request: &'e Request,
    deadline: Instant,
    left: usize,
    next: Endpoint,
    others: Skip<Cycle<slice::Iter<'e, Endpoint>>>,
    pause: Duration,
    /// Whether the last attempt went where a node said that the leader is.
    led: bool,
    /// Nodes that could not read their data: others may.
    broken_nodes: usize,
    /// Nodes to which no connection could be made since the last one that could.
    unreached: Vec<Endpoint>,
    last: AttemptError,
    may_be_done: bool,
}

impl<'e> Attempts<'e> {
    fn new(exchange: &'e Exchange, request: &'e Request, first: Endpoint) -> Self {
        let place = exchange.endpoints.iter().position(|endpoint| *endpoint == first);
        Self {
            exchange,
            request,
            deadline: Instant::now() + exchange.config.deadline,
            // The first may be a leader that is not in the list.
            left: match request.once_per_node {
                true => exchange.endpoints.len() + usize::from(place.is_none()),
                false => usize::MAX,
            },
            next: first,
            others: exchange.endpoints.iter().cycle().skip(place.map_or(0, |first| first + 1)),
            pause: FIRST_PAUSE,
            led: false,
            broken_nodes: 0,
            unreached: Vec::new(),
            last: AttemptError::NotTried,
            may_be_done: false,
        }
    }

    /// The node to ask and until when to wait for it; `None` when there is no time or no node left.
    fn next(&mut self) -> Option<(Endpoint, Instant)> {
        self.left = self.left.checked_sub(1)?;
        let now = Instant::now();
        // What cannot be sent again is waited for: a node says what became of it, or that it does not know.
        let attempt_deadline = match self.request {
            Request { work_timeout: Some(timeout), .. } => now + *timeout,
            Request { is_search: true, .. } => now + SEARCH,
            // A change of members takes its time, and a second attempt would only wait for the first.
            request if request.is_repeatable() && !request.is_goal => {
                self.deadline.min(now + self.exchange.config.attempt_timeout)
            }
            _ => self.deadline,
        };
        (now < self.deadline).then(|| (self.next.clone(), attempt_deadline))
    }

    /// Waits until the next attempt, if there may be another.
    async fn failed(&mut self, endpoint: Endpoint, error: AttemptError) -> Result<(), ClientError> {
        let is_broken = matches!(error, AttemptError::Problem { problem: Problem::NodeFailed { .. }, .. });
        self.broken_nodes += usize::from(is_broken);
        let another_can = is_broken && !self.is_pinned() && self.broken_nodes < self.exchange.endpoints.len();
        if let AttemptError::Problem { problem, cause, .. } = &error
            && problem.kind() == Kind::Final
            && !another_can
        {
            // An attempt before may have been applied nonetheless, unless this is what became of it.
            let lacks_collection = matches!(cause.as_deref(), Some(Refused::NoCollection { .. }));
            let is_verdict = problem.is_verdict() || lacks_collection && self.request.session.is_some();
            return Err(match self.may_be_done && !is_verdict {
                true => ClientError::Unknown { last: error },
                false => ClientError::Refused { problem: problem.clone(), cause: cause.clone() },
            });
        }
        if is_broken || !matches!(error, AttemptError::Problem { .. }) {
            self.exchange.avoid(&endpoint);
        }
        let unknown = error.kind() == Kind::Unknown;
        if unknown && !self.request.is_repeatable() {
            return Err(ClientError::Unknown { last: error });
        }
        self.may_be_done |= unknown && !self.request.is_read;
        // To the leader at once, but not from one leader to the next: two nodes may name each other.
        let leader = leader_named(&endpoint, &error)
            .filter(|leader| !self.led && !self.is_pinned() && self.exchange.may_send(self.request, leader));
        match &error {
            AttemptError::NotConnected { .. } | AttemptError::Tls { .. }
                if self.unreached.contains(&endpoint) => {}
            AttemptError::NotConnected { .. } | AttemptError::Tls { .. } => {
                self.unreached.push(endpoint.clone())
            }
            _ => self.unreached.clear(),
        }
        // A node's error or a TLS failure says more than that another node is down.
        let is_down = matches!(error, AttemptError::NotConnected { .. });
        if !(is_down && (matches!(self.last, AttemptError::Problem { .. }) || self.last.is_tls_failure())) {
            self.last = error;
        }
        // Waiting does not fix a certificate. But one node's bad certificate must not hide the other nodes.
        if self.last.is_tls_failure()
            && self.exchange.endpoints.iter().all(|node| self.unreached.contains(node))
        {
            self.left = 0;
            return Ok(());
        }
        if let Some(leader) = leader {
            (self.next, self.led) = (leader, true);
            return Ok(());
        }
        self.led = false;
        let count = self.exchange.endpoints.len();
        let other = self.others.by_ref().take(count).find(|other| **other != endpoint);
        self.next = other.filter(|_| !self.is_pinned()).cloned().unwrap_or(endpoint);
        sleep(self.pause.min(self.deadline.saturating_duration_since(Instant::now()))).await;
        self.pause = (self.pause * 2).min(LONGEST_PAUSE);
        Ok(())
    }

    /// Whether the request must stay with the last node, because any other would apply it a second time.
    const fn is_pinned(&self) -> bool {
        self.may_be_done && self.request.idempotency_key.is_some()
    }

    fn give_up(self) -> ClientError {
        match self.may_be_done {
            true => ClientError::Unknown { last: self.last },
            false => ClientError::Unavailable { last: self.last },
        }
    }
}

fn broken(endpoint: &Endpoint, reason: String) -> AttemptError {
    AttemptError::Broken { endpoint: endpoint.to_string(), reason }
}

impl Answer {
    /// What an answer that is not 2xx says.
    fn problem(self, endpoint: &Endpoint) -> AttemptError {
        let body = match (serde_json::from_slice::<ProblemBody>(&self.body), self.status) {
            (Ok(body), _) => body,
            // A proxy has refused the request, and would refuse it again.
            (Err(_), StatusCode::UNAUTHORIZED) => Refused::Unauthenticated.into(),
            (Err(_), StatusCode::FORBIDDEN) => ProblemBody::from(Problem::InvalidRequest {
                what: "authorization".to_owned(),
                reason: format!("{endpoint} returned {}; check the access rules of the proxy", self.status),
            }),
            (Err(_), _) => return self.unintelligible(endpoint),
        };
        AttemptError::returned_by(endpoint, body)
    }

    /// Says that no node of ours answers so.
    pub(crate) fn unintelligible(&self, endpoint: &Endpoint) -> AttemptError {
        let start = self.body.get(..200).unwrap_or(&self.body);
        let body = String::from_utf8_lossy(start).into_owned();
        AttemptError::Unintelligible { endpoint: endpoint.to_string(), status: self.status, body }
    }
}

/// The leader that an attempt named.
fn leader_named(asked: &Endpoint, error: &AttemptError) -> Option<Endpoint> {
    match error {
        AttemptError::Problem { problem: Problem::NotLeader { leader }, .. } => {
            asked.redirected_to(&leader.http_address)
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests;
