//! Clients that run transactions across shards, and the checks of what they leave behind.
//!
//! * A transfer changes two balances and adds a debit and a credit entry, which shows whether and how often it
//!   happened.
//! * An audit reads one state: the balances must add up, and every entry must have its counterpart.
//! * A count reads two counters in different shards and sets one to their maximum plus one. Write skew would give two
//!   counts the same number.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use tensor_client::text::Data;
use tensor_client::wire::{Problem, Receipt, Refused};
use tensor_client::{Client, ClientError, Session, Workspace, blocking};
use tensor_shards::map::shard_of;

use super::SHARDS;
use crate::process::{Cluster, await_that, client};

const CLIENTS: usize = 3;
const ACCOUNTS: usize = 12;
const OPENING_BALANCE: i64 = 100;

pub struct Bank {
    shared: Arc<Shared>,
    clients: Vec<JoinHandle<()>>,
}

struct Shared {
    counters: [String; 2],
    stop: AtomicBool,
    /// Acknowledged transfers between accounts in different shards.
    across_shards: AtomicUsize,
    audits: AtomicUsize,
    transfers: Mutex<Vec<(Transfer, Outcome)>>,
    counts: Mutex<Vec<i64>>,
}

#[derive(Debug)]
struct Transfer {
    id: String,
    from: usize,
    to: usize,
    amount: i64,
}

/// What a client was told.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Committed,
    NotApplied,
    Unknown,
}

impl Bank {
    /// Opens the accounts and starts the clients.
    pub fn open(cluster: &Cluster, random: &mut ChaCha8Rng) -> Self {
        // Not in shard 0, so that the decider varies.
        let counter =
            |shard| (0..).map(|n| format!("counter-{n}")).find(|key| shard_of(key, SHARDS) == shard);
        let shared = Arc::new(Shared {
            counters: [1, 2].map(|shard| counter(shard).unwrap()),
            stop: false.into(),
            across_shards: 0.into(),
            audits: 0.into(),
            transfers: Mutex::default(),
            counts: Mutex::default(),
        });
        let node = client(&cluster.endpoints());
        node.wait(shared.reset(node.client())).unwrap();
        let start = |n| {
            let mut endpoints = cluster.endpoints();
            endpoints.rotate_left(n % cluster.nodes.len());
            let (shared, random) = (Arc::clone(&shared), ChaCha8Rng::seed_from_u64(random.next_u64()));
            thread::spawn(move || {
                let node = client(&endpoints);
                node.wait(shared.work(node.client(), n, random));
            })
        };
        Self { clients: (0..CLIENTS).map(start).collect(), shared }
    }

    /// Waits until this many more transfers across shards are acknowledged.
    pub fn await_transfers(&self, count: usize) {
        let before = self.shared.across_shards.load(Relaxed);
        self.await_that("transfers commit", || self.shared.across_shards.load(Relaxed) >= before + count);
    }

    fn await_that(&self, what: &str, holds: impl Fn() -> bool) {
        await_that(what, || {
            assert!(!self.clients.iter().any(JoinHandle::is_finished), "a client has failed");
            holds()
        });
    }

    /// Stops the clients, and checks the cluster against what they were told.
    pub fn close(mut self, cluster: &Cluster) {
        let shared = Arc::clone(&self.shared);
        self.await_that("an audit and a count have succeeded", || {
            shared.audits.load(Relaxed) > 0 && !shared.counts.lock().unwrap().is_empty()
        });
        shared.stop.store(true, Relaxed);
        self.clients.drain(..).for_each(|client| client.join().unwrap());
        let endpoints: Vec<_> = cluster.running().into_iter().map(|node| cluster.endpoint(node)).collect();
        let node = client(&endpoints);
        await_no_locks(&node);
        let is_whole = node.wait(node.client().on_shard(0).usage()).unwrap().horizon == 0;
        node.wait(shared.check_transfers(node.client(), is_whole));
        node.wait(shared.check_counts(node.client(), is_whole));
        // It needs every lock, including any that the list might have left out.
        node.wait(shared.reset(node.client())).unwrap();
    }
}

/// The clients also stop when a test fails.
impl Drop for Bank {
    fn drop(&mut self) {
        self.shared.stop.store(true, Relaxed);
    }
}

impl Shared {
    /// Gives every account and counter its first value, in one transaction.
    async fn reset(&self, client: &Client) -> Result<Receipt, ClientError> {
        let mut tx = client.begin().await?;
        (0..ACCOUNTS).for_each(|n| tx.put(account(n), OPENING_BALANCE.to_string()));
        self.counters.iter().for_each(|counter| tx.put(counter, "0"));
        tx.commit().await
    }

    async fn work(&self, client: &Client, name: usize, mut random: ChaCha8Rng) {
        let mut session = None;
        for turn in (0..).take_while(|_| !self.stop.load(Relaxed)) {
            let mut below = |limit: usize| random.next_u32() as usize % limit;
            let done = match (&session, below(10)) {
                (None, _) => client.session().await.map(|opened| session = Some(opened)),
                (Some(_), 0) => audit(client).await.map(|()| _ = self.audits.fetch_add(1, Relaxed)),
                (Some(session), 1..4) => self.count(session, below(2)).await,
                (Some(session), _) => {
                    let from = below(ACCOUNTS);
                    let (to, amount) =
                        ((from + 1 + below(ACCOUNTS - 1)) % ACCOUNTS, i64::from(1 + below(20) as u8));
                    self.transfer(session, Transfer { id: format!("{name}-{turn}"), from, to, amount }).await
                }
            };
            // Fails on any error that faults and contention do not explain.
            outcome(done);
        }
    }

    async fn transfer(&self, session: &Session, transfer: Transfer) -> Result<(), ClientError> {
        let mut tx = session.client().begin().await?;
        let (from, to) = (account(transfer.from), account(transfer.to));
        for (key, change) in [(&from, -transfer.amount), (&to, transfer.amount)] {
            let balance = number(&mut tx, key).await?;
            tx.put(key, (balance + change).to_string());
        }
        transfer.entries().into_iter().for_each(|entry| tx.put(entry, ""));
        let outcome = outcome(tx.commit_in(session).await);
        let crosses = shard_of(&from, SHARDS) != shard_of(&to, SHARDS);
        self.across_shards.fetch_add((crosses && outcome == Outcome::Committed).into(), Relaxed);
        self.transfers.lock().unwrap().push((transfer, outcome));
        Ok(())
    }

    async fn count(&self, session: &Session, counter: usize) -> Result<(), ClientError> {
        let mut tx = session.client().begin().await?;
        let next =
            1 + number(&mut tx, &self.counters[0]).await?.max(number(&mut tx, &self.counters[1]).await?);
        tx.put(&self.counters[counter], next.to_string());
        tx.commit_in(session).await?;
        self.counts.lock().unwrap().push(next);
        Ok(())
    }

    /// Each transfer happened as its client was told, whole and once, and the balances are the result of those that
    /// did.
    async fn check_transfers(&self, client: &Client, is_whole: bool) {
        let entries: BTreeSet<_> = client.list_all("entry-", None).await.unwrap().keys.into_iter().collect();
        let (mut expected, mut changes) = (vec![OPENING_BALANCE; ACCOUNTS], [1; ACCOUNTS]);
        for (transfer, outcome) in self.transfers.lock().unwrap().iter() {
            let [debited, credited] = transfer.entries().map(|entry| entries.contains(&entry));
            assert_eq!(
                debited, credited,
                "half of {transfer:?} was applied; the client was told {outcome:?}"
            );
            let excluded = if debited { Outcome::NotApplied } else { Outcome::Committed };
            assert_ne!(*outcome, excluded, "{transfer:?} was applied: {debited}");
            if debited {
                expected[transfer.from] -= transfer.amount;
                expected[transfer.to] += transfer.amount;
                changes[transfer.from] += 1;
                changes[transfer.to] += 1;
            }
        }
        assert_eq!(balances(client).await.unwrap(), expected);
        for (n, changes) in changes.into_iter().enumerate().filter(|_| is_whole) {
            assert_eq!(history(client, &account(n)).await.len(), changes, "writes to account {n}");
        }
    }

    /// The counters have held each number once, and the acknowledged ones are among them.
    async fn check_counts(&self, client: &Client, is_whole: bool) {
        let counts = self.counts.lock().unwrap().clone();
        assert_eq!(
            counts.iter().collect::<BTreeSet<_>>().len(),
            counts.len(),
            "acknowledged twice: {counts:?}"
        );
        if !is_whole {
            return;
        }
        let mut numbers = Vec::new();
        for counter in &self.counters {
            numbers.extend(history(client, counter).await.into_iter().skip(1));
        }
        numbers.sort_unstable();
        assert_eq!(numbers, (1..).take(numbers.len()).collect::<Vec<_>>(), "write skew");
        assert!(counts.iter().all(|count| numbers.contains(count)), "lost: {counts:?}, {numbers:?}");
    }
}

impl Transfer {
    /// The keys of its debit and its credit. Their tags put each in the shard of its account.
    fn entries(&self) -> [String; 2] {
        [self.from, self.to].map(|n| format!("entry-{}{{{}}}", self.id, account(n)))
    }
}

/// Checks that no reader sees half of a transfer.
async fn audit(client: &Client) -> Result<(), ClientError> {
    let balances = balances(client).await?;
    assert_eq!(balances.iter().sum::<i64>(), [OPENING_BALANCE; ACCOUNTS].iter().sum::<i64>(), "{balances:?}");
    let mut entries = BTreeMap::<String, u32>::new();
    for entry in client.list_all("entry-", None).await?.keys {
        *entries.entry(entry.split_once('{').unwrap().0.to_owned()).or_default() += 1;
    }
    let halves: Vec<_> = entries.iter().filter(|(_, count)| **count != 2).collect();
    assert!(halves.is_empty(), "a list shows half of a transfer: {halves:?}");
    Ok(())
}

fn await_no_locks(node: &blocking::Node) {
    await_that("no transaction holds or waits for a lock", || {
        let pending = node.wait(node.client().pending_transactions()).unwrap();
        pending.transactions.is_empty() && pending.unreachable.is_empty()
    });
}

/// Every value that a key has had.
async fn history(client: &Client, key: &str) -> Vec<i64> {
    let shard = client.on_shard(shard_of(key, SHARDS));
    let (mut values, mut from) = (Vec::new(), Some(0));
    while let Some(height) = from {
        let page = shard.history(key, height, None).await.unwrap();
        values.extend(page.changes.into_iter().map(|change| match change.value {
            Some(Data::Text(text)) => text.parse::<i64>().unwrap(),
            other => panic!("{key}: {other:?}"),
        }));
        from = page.next;
    }
    values
}

fn account(n: usize) -> String {
    format!("account-{n}")
}

/// All balances in one state.
async fn balances(client: &Client) -> Result<Vec<i64>, ClientError> {
    let (mut tx, mut balances) = (client.begin().await?, Vec::new());
    for n in 0..ACCOUNTS {
        balances.push(number(&mut tx, &account(n)).await?);
    }
    Ok(balances)
}

async fn number(tx: &mut Workspace, key: &str) -> Result<i64, ClientError> {
    let value = tx.get(key).await?.unwrap_or_else(|| panic!("{key} is missing"));
    Ok(String::from_utf8(value).unwrap().parse().unwrap())
}

fn outcome<T>(result: Result<T, ClientError>) -> Outcome {
    match result {
        Ok(_) => Outcome::Committed,
        Err(ClientError::Unknown { .. }) => Outcome::Unknown,
        Err(
            ClientError::Unavailable { .. }
            | ClientError::Refused { problem: Problem::KeyConflict { .. }, .. },
        ) => Outcome::NotApplied,
        // It began below a new horizon.
        Err(ClientError::Refused { problem: Problem::BeginOutOfRange { begin, tip }, .. }) if begin < tip => {
            Outcome::NotApplied
        }
        Err(error) if matches!(error.refused(), Some(Refused::Aborted { .. } | Refused::Pruned { .. })) => {
            Outcome::NotApplied
        }
        Err(error) => panic!("{error:?}"),
    }
}
