//! The retry loop of a request: fails over between nodes and follows the leader until the deadline.
//!
//! A request that was certainly not applied is always retried. One that may have been applied is retried only
//! if it is idempotent: a read, or a write with a session's sequence number.

use std::io;
use std::iter::{Cycle, Skip};
use std::slice;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use http::StatusCode;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::client::ClientConfig;
use crate::connection::{Body, Connection};
use crate::endpoint::Endpoint;
use crate::error::{AttemptError, ClientError};
use crate::pool::Pool;
use crate::request::Request;
use crate::wire::{Kind, Problem, ProblemBody};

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
    pub(crate) body: Vec<u8>,
    /// Whether an attempt before this one may have done it as well.
    pub(crate) may_be_done_before: bool,
}

/// The nodes, and which of them is asked first.
#[derive(Debug)]
pub(crate) struct Exchange {
    pool: Pool,
    config: ClientConfig,
    endpoints: Vec<Endpoint>,
    /// The node that answered last, or that was named as the leader.
    preferred: Mutex<Endpoint>,
}

impl Exchange {
    pub(crate) fn new(endpoints: Vec<Endpoint>, config: ClientConfig) -> Result<Self, ClientError> {
        let preferred = Mutex::new(endpoints.first().ok_or(ClientError::NoEndpoint)?.clone());
        Ok(Self { pool: Pool::default(), config, endpoints, preferred })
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

    /// Sends a request until an answer begins, which may go on for ever; starts with the endpoint after `failed`, if given.
    /// Says which node answers.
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
        let not_sent = |error: io::Error| AttemptError::NotConnected {
            endpoint: endpoint.to_string(),
            reason: error.to_string(),
        };
        let connection = match self.pool.take(endpoint) {
            Some(connection) => connection,
            None => {
                let within =
                    self.config.attempt_timeout.min(deadline.saturating_duration_since(Instant::now()));
                // Boxed: it is rare, and would be the largest part of every request's future.
                let opened = Box::pin(timeout(within, Connection::open(endpoint, within))).await;
                opened.unwrap_or_else(|late| Err(late.into())).map_err(not_sent)?
            }
        };
        let bytes = request.to_bytes(endpoint).map_err(not_sent)?;
        match timeout_at(deadline, connection.ask(bytes)).await {
            Ok(response) => response.map_err(|error| broken(endpoint, error.to_string())),
            Err(_) => Err(broken(endpoint, "timed out waiting for the response".to_owned())),
        }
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
        if let Some(connection) = coming.into_connection() {
            self.pool.keep(endpoint, connection);
        }
        Ok(Answer { status: head.status, height: head.height, body, may_be_done_before: false })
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
            Request { is_search: true, .. } => now + SEARCH,
            request if request.is_repeatable() => {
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
        let another_can = is_broken && self.broken_nodes < self.exchange.endpoints.len();
        if let AttemptError::Problem { problem, .. } = &error
            && problem.kind() == Kind::Final
            && !another_can
        {
            // An attempt before may have been applied nonetheless, unless this is what became of it.
            return Err(match self.may_be_done && !problem.is_verdict() {
                true => ClientError::Unknown { last: error },
                false => ClientError::Refused(problem.clone()),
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
        let leader = leader_named(&error).filter(|_| !self.led);
        // What a node said tells more than that another does not answer.
        if !matches!((&self.last, &error), (AttemptError::Problem { .. }, AttemptError::NotConnected { .. }))
        {
            self.last = error;
        }
        if let Some(leader) = leader {
            (self.next, self.led) = (leader, true);
            return Ok(());
        }
        self.led = false;
        let count = self.exchange.endpoints.len();
        let other = self.others.by_ref().take(count).find(|other| **other != endpoint);
        self.next = other.cloned().unwrap_or(endpoint);
        sleep(self.pause.min(self.deadline.saturating_duration_since(Instant::now()))).await;
        self.pause = (self.pause * 2).min(LONGEST_PAUSE);
        Ok(())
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
        match serde_json::from_slice::<ProblemBody>(&self.body) {
            Ok(body) => AttemptError::Problem { endpoint: endpoint.to_string(), problem: body.error.problem },
            Err(_) => self.unintelligible(endpoint),
        }
    }

    /// Says that no node of ours answers so.
    pub(crate) fn unintelligible(&self, endpoint: &Endpoint) -> AttemptError {
        let start = self.body.get(..200).unwrap_or(&self.body);
        let body = String::from_utf8_lossy(start).into_owned();
        AttemptError::Unintelligible { endpoint: endpoint.to_string(), status: self.status, body }
    }
}

/// The leader that an attempt named.
fn leader_named(error: &AttemptError) -> Option<Endpoint> {
    match error {
        AttemptError::Problem { problem: Problem::NotLeader { leader }, .. } => {
            Endpoint::of_authority(&leader.http_address)
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn said(problem: Problem) -> AttemptError {
        AttemptError::Problem { endpoint: "there".to_owned(), problem }
    }

    /// How a write in a session ends whose attempts come to this.
    fn end(attempts: impl IntoIterator<Item = AttemptError>) -> ClientError {
        let endpoint: Endpoint = "http://127.0.0.1:1".parse().unwrap();
        let exchange = Exchange::new(vec![endpoint.clone()], ClientConfig::default()).unwrap();
        let request =
            Request { session: Some(("1".to_owned(), 1)), is_read: false, ..Request::read(String::new()) };
        let mut tried = Attempts::new(&exchange, &request, endpoint.clone());
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        let failed = |error| runtime.block_on(tried.failed(endpoint.clone(), error)).err();
        attempts.into_iter().find_map(failed).unwrap()
    }

    #[test]
    fn who_only_looks_asks_each_node_once() {
        let endpoints =
            ["http://a:1", "http://b:1", "http://c:1"].map(|url| url.parse::<Endpoint>().unwrap());
        let exchange = Exchange::new(endpoints.to_vec(), ClientConfig::default()).unwrap();
        let request = Request { once_per_node: true, ..Request::read(String::new()) };
        let mut tried = Attempts::new(&exchange, &request, endpoints[1].clone());
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        for place in [1, 2, 0] {
            let (asked, _) = tried.next().unwrap();
            assert_eq!(asked, endpoints[place]);
            runtime.block_on(tried.failed(asked.clone(), broken(&asked, String::new()))).unwrap();
        }
        assert!(tried.next().is_none());
        assert!(matches!(tried.give_up(), ClientError::Unavailable { .. }));

        // The leader that was named last is one more than those in the list.
        let mut tried = Attempts::new(&exchange, &request, "http://leader:1".parse().unwrap());
        let asked = std::iter::from_fn(|| {
            let (asked, _) = tried.next()?;
            runtime.block_on(tried.failed(asked.clone(), broken(&asked, String::new()))).unwrap();
            Some(asked)
        });
        assert_eq!(asked.skip(1).collect::<Vec<_>>(), endpoints);
    }

    #[test]
    fn where_one_node_cannot_read_its_data_the_others_are_asked() {
        let endpoints = ["http://a:1", "http://b:1"].map(|url| url.parse::<Endpoint>().unwrap());
        let exchange = Exchange::new(endpoints.to_vec(), ClientConfig::default()).unwrap();
        let request = Request::read(String::new());
        let mut tried = Attempts::new(&exchange, &request, endpoints[0].clone());
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        let broken = || said(Problem::NodeFailed { reason: "damaged".to_owned() });
        runtime.block_on(tried.failed(endpoints[0].clone(), broken())).unwrap();
        assert_eq!(tried.next().unwrap().0, endpoints[1]);
        assert_eq!(exchange.preferred(), endpoints[1]);
        let error = runtime.block_on(tried.failed(endpoints[1].clone(), broken())).unwrap_err();
        assert!(matches!(error, ClientError::Refused(Problem::NodeFailed { .. })));
    }

    #[test]
    fn a_refusal_after_an_attempt_without_an_answer_is_certain_only_as_the_verdict_on_it() {
        for problem in [
            Problem::SessionExpired,
            Problem::SequenceTooOld { oldest: 2 },
            Problem::NodeFailed { reason: String::new() },
        ] {
            assert_eq!(end([said(problem.clone())]).problem(), Some(&problem));
            for lost in [said(Problem::UnknownOutcome), broken(&"http://h:1".parse().unwrap(), String::new())]
            {
                let ended = end([lost, said(Problem::NoLeader), said(problem.clone())]);
                assert!(ended.is_unknown(), "{ended}");
            }
        }
        let verdict = Problem::KeyAbsent { key: "k".to_owned() };
        assert_eq!(end([said(Problem::UnknownOutcome), said(verdict.clone())]).problem(), Some(&verdict));
    }
}
