//! Clients: each begins a transaction, reads, and sends the commit to any machine until it knows the outcome or gives
//! up.

use std::fmt::Debug;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tensor_chain::addition::Step;
use tensor_chain::verdict::Refusal;
use tensor_cluster::api::{SessionRequest, SubmitError};
use tensor_cluster::forward::Caller;
use tensor_shards::cut::Cut;
use tensor_shards::driver::{CommitError, Transaction};
use tokio::time::{sleep, timeout};

use super::MACHINES;
use super::node::Node;
use super::workload::{Version, Work};
use crate::network::Network;
use crate::random::Random;

/// How long a client waits for a response before it asks elsewhere.
const PATIENCE: Duration = Duration::from_millis(1_500);
const ATTEMPTS: usize = 8;

/// A transaction whose commit was sent.
#[derive(Debug, Clone)]
pub struct Sent {
    /// It is in every value that it writes.
    pub name: String,
    pub work: Work,
    /// The tick before its first read.
    pub began: u64,
    /// One for each key.
    pub read: Vec<Version>,
    pub outcome: Outcome,
}

impl Sent {
    pub fn numbers(&self) -> Vec<i64> {
        self.read.iter().map(|version| version.number).collect()
    }

    pub fn writes(&self) -> impl Iterator<Item = (&String, i64)> {
        self.work.keys.iter().zip(self.work.writes(&self.numbers()))
    }
}

#[derive(Debug, Clone, PartialEq)]
pub enum Outcome {
    /// It was acknowledged at this tick.
    Committed(u64),
    Refused(Refusal),
    Unknown,
    /// An error that no fault explains.
    Unexpected(CommitError),
}

/// What the clients of a run did and were told.
#[derive(Clone, Default)]
pub struct History(Arc<Mutex<Records>>);

#[derive(Default)]
pub struct Records {
    pub sent: Vec<Sent>,
    pub cuts: Vec<Cut>,
    /// Set when the clients shall begin nothing new.
    pub is_over: bool,
}

impl History {
    pub fn lock(&self) -> MutexGuard<'_, Records> {
        self.0.lock().unwrap()
    }
}

pub struct Client {
    number: usize,
    network: Network,
    history: History,
    random: Random,
    /// The machine that it asks next.
    place: usize,
    session: Option<u64>,
    sequence: u64,
}

impl Client {
    pub const fn new(
        number: usize,
        place: usize,
        network: Network,
        history: History,
        random: Random,
    ) -> Self {
        Self { number, network, history, random, place, session: None, sequence: 0 }
    }

    pub async fn run(mut self) {
        while !self.history.lock().is_over {
            sleep(Duration::from_millis(self.random.of(1..60))).await;
            if self.random.percent(10) {
                let cut = self.ask("cut", async |node| node.driver.cut().await.ok()).await;
                self.history.lock().cuts.extend(cut);
            } else {
                let work = Work::draw(&mut self.random);
                self.transact(work).await;
            }
        }
    }

    pub async fn transact(&mut self, work: Work) {
        if self.session.is_none() {
            self.session =
                self.ask("session", async |node| node.shards.root().open_session().await.ok()).await;
        }
        let Some(client) = self.session else { return };
        let (began, keys) = (self.network.now(), work.keys.clone());
        let Some((begin, read)) = self.ask("read", move |node| begin_and_read(node, keys)).await else {
            return;
        };
        self.sequence += 1;
        let name = format!("{}.{}", self.number, self.sequence);
        let sent = Sent { name, work, began, read, outcome: Outcome::Unknown };

        let put = |(key, number): (&String, i64)| {
            let data = Version::encode(number, &sent.name);
            Step::from(tensor_chain::Operation::Put { key: key.clone(), data })
        };
        let mut transaction =
            Transaction::new(sent.work.keys.iter().cloned().collect(), sent.writes().map(put).collect());
        transaction.session =
            self.random.percent(70).then_some(SessionRequest { client, sequence: self.sequence });
        transaction.begin = Some(begin);

        let at = {
            let all = &mut self.history.lock().sent;
            all.push(sent);
            all.len() - 1
        };
        let outcome = self.commit(transaction).await;
        let sent = &mut self.history.lock().sent[at];
        self.network.line(format_args!("{} {:?}: {outcome:?}", sent.name, sent.work));
        sent.outcome = outcome;
    }

    /// Without a session it is sent once, and only recovery can end it after a crash.
    async fn commit(&mut self, transaction: Transaction) -> Outcome {
        for _ in 0..if transaction.session.is_some() { ATTEMPTS } else { 1 } {
            let transaction = transaction.clone();
            let commit = move |node: Node| async move {
                match node.driver.commit(Caller::Trusted, transaction).await {
                    Err(CommitError::Write(SubmitError::Refused(Refusal::Locked { .. }))) => None,
                    Err(CommitError::Write(error)) if !matches!(error, SubmitError::Refused(_)) => None,
                    result => Some(result),
                }
            };
            match self.ask("commit", commit).await {
                Some(Ok(_)) => return Outcome::Committed(self.network.now()),
                Some(Err(CommitError::Write(SubmitError::Refused(refusal)))) => {
                    return Outcome::Refused(refusal);
                }
                Some(Err(error)) => return Outcome::Unexpected(error),
                None => {}
            }
        }
        Outcome::Unknown
    }

    /// Without a result, it pauses and turns to another machine.
    async fn ask<T, F>(&mut self, what: &str, question: impl FnOnce(Node) -> F + Send + 'static) -> Option<T>
    where
        T: Debug + Send + 'static,
        F: Future<Output = Option<T>> + Send + 'static,
    {
        let asked = self.network.ask_machine(self.place, what, |running| question(Node::of(running)));
        let result = timeout(PATIENCE, asked).await.ok().flatten().flatten();
        if result.is_none() {
            self.place = self.random.index(MACHINES);
            sleep(Duration::from_millis(self.random.of(5..120))).await;
        }
        result
    }
}

async fn begin_and_read(node: Node, keys: Vec<String>) -> Option<(Cut, Vec<Version>)> {
    let (begin, mut read) = (node.driver.begin().await.ok()?, Vec::new());
    for key in keys {
        read.push(Version::decode(node.shards.read(&key).await.ok()?.as_deref()));
    }
    Some((begin, read))
}
