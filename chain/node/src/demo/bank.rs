//! `demo --nodes N --shards S`: concurrent transfers between accounts in different shards, while an auditor checks
//! that the total never changes.

use std::cell::Cell;
use std::fmt;
use std::time::Instant;

use futures_util::future::{try_join, try_join_all};
use serde::Serialize;
use tensor_client::blocking::Node;
use tensor_client::text::Data;
use tensor_client::wire::{Problem, Refused, ShardMap, Tx, WriteOperation};
use tensor_client::{Client, Session};
use tensor_tools::demo::round;
use tensor_tools::progress::Progress;

use super::nodes::in_time;
use crate::config::Config;
use crate::exit::{Exit, Failure};

/// A prime, so that every stride visits all accounts.
const ACCOUNTS: usize = 31;
const OPENING_BALANCE: i64 = 1_000;
const TOTAL: i64 = (ACCOUNTS as u64).cast_signed() * OPENING_BALANCE;
const TRANSFERS: usize = 60;
/// Clients that transfer at the same time.
const TELLERS: usize = 4;

/// What happened to the accounts.
#[derive(Debug, Serialize)]
pub(super) struct BankDemo {
    accounts: usize,
    transfers: usize,
    /// Transfers that used two-phase commit.
    across_shards: usize,
    /// Attempts that lost a conflict or a deadlock.
    retries: usize,
    /// Reads of all accounts, each of which found the same total.
    audits: usize,
    total: i64,
    transfer_s: f64,
    placement: ShardMap,
    endpoints: Vec<String>,
}

impl fmt::Display for BankDemo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { accounts, transfers, across_shards, retries, audits, total, transfer_s, .. } = self;
        writeln!(
            f,
            "transfers {transfers} between {accounts} accounts, by {TELLERS} clients  [{transfer_s:.2} s]"
        )?;
        writeln!(f, "          {across_shards} across shards by two-phase commit, {retries} retries")?;
        writeln!(f, "total     {total} in each of {audits} audits during and after them\n")?;
        writeln!(f, "{}", self.placement)?;
        let first = self.endpoints.first().map_or("", String::as_str);
        writeln!(f, "console   {first}/ui")?;
        writeln!(f, "try       tensorchain shards --endpoint {first}")?;
        writeln!(f, "          tensorchain tx create alice 70 create dave 30 --endpoint {first}")?;
        write!(f, "Ctrl-C stops the nodes and removes their data.")
    }
}

/// Runs the transfers once every shard has its voters.
pub(super) fn run(
    config: &Config,
    node: &Node,
    endpoints: Vec<String>,
    is_interrupted: &dyn Fn() -> Result<(), Failure>,
) -> Result<BankDemo, Failure> {
    let (client, began) = (node.client(), Instant::now());
    let is_placed = |map: ShardMap| {
        map.shards.iter().all(|shard| shard.is_settled() && shard.voters.len() >= endpoints.len().min(3))
    };
    while !is_placed(node.wait(client.shards())?) {
        is_interrupted()?;
        in_time(began, "the shards did not get their voters")?;
    }
    let session = node.wait(client.session())?;
    let opening = (0..ACCOUNTS).map(|account| put(account, OPENING_BALANCE)).collect();
    node.wait(session.commit_tx(&Tx::new(opening)))?;

    let (began, progress) = (Instant::now(), Progress::new(&config.local(), "transfers", TRANSFERS));
    let [done, across_shards, retries, audits] = [(); 4].map(|()| Cell::new(0));
    let teller = async |first: usize| {
        for number in (first..TRANSFERS).step_by(TELLERS) {
            let shards = loop {
                is_interrupted()?;
                match transfer(&session, number).await? {
                    Some(shards) => break shards,
                    None => retries.set(retries.get() + 1),
                }
            };
            across_shards.set(across_shards.get() + usize::from(shards > 1));
            done.set(done.get() + 1);
            progress.step();
        }
        Ok::<_, Failure>(())
    };
    let auditor = async {
        loop {
            let is_last = done.get() == TRANSFERS;
            let total = audit(client).await?;
            audits.set(audits.get() + 1);
            if is_last {
                return Ok(total);
            }
        }
    };
    let (_, total) = node.wait(try_join(try_join_all((0..TELLERS).map(teller)), auditor))?;
    Ok(BankDemo {
        accounts: ACCOUNTS,
        transfers: done.get(),
        across_shards: across_shards.get(),
        retries: retries.get(),
        audits: audits.get(),
        total,
        transfer_s: round(began.elapsed().as_secs_f64(), 1e3),
        placement: node.wait(client.shards())?,
        endpoints,
    })
}

/// Returns the number of shards that took part, or `None` if the transfer has to be retried.
async fn transfer(session: &Session, number: usize) -> Result<Option<usize>, Failure> {
    let from = number * 7 % ACCOUNTS;
    let (to, amount) = ((from + 1 + number % (ACCOUNTS - 1)) % ACCOUNTS, 1 + i64::from((number % 50) as u8));
    let token = begin(session.client()).await?;
    let balance = |account| balance(session.client(), account, &token);
    let (debited, credited) = try_join(balance(from), balance(to)).await?;
    let mut tx = Tx::new(vec![put(from, debited - amount), put(to, credited + amount)]);
    tx.begin = Some(token);
    match session.commit_tx(&tx).await {
        Ok(commit) => Ok(Some(commit.participants.len().max(1))),
        Err(error) if matches!(error.problem(), Some(Problem::KeyConflict { .. })) => Ok(None),
        Err(error) if matches!(error.refused(), Some(Refused::Aborted { .. })) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Sums all accounts in one state.
async fn audit(client: &Client) -> Result<i64, Failure> {
    let (token, mut total) = (begin(client).await?, 0);
    for account in 0..ACCOUNTS {
        total += balance(client, account, &token).await?;
    }
    match total {
        TOTAL => Ok(total),
        _ => Err(Failure::new(Exit::Mismatch, format!("the accounts total {total} instead of {TOTAL}"))),
    }
}

async fn begin(client: &Client) -> Result<String, Failure> {
    Ok(client.latest_state().await?.token)
}

async fn balance(client: &Client, account: usize, token: &str) -> Result<i64, Failure> {
    let value = client.get_at_token(&key(account), token).await?.value;
    let balance = value.and_then(|value| str::from_utf8(&value).ok()?.parse().ok());
    balance.ok_or_else(|| Failure::new(Exit::Mismatch, format!("{} holds no balance", key(account))))
}

fn put(account: usize, balance: i64) -> WriteOperation {
    WriteOperation::Put { key: key(account), value: Data::Text(balance.to_string()) }
}

fn key(account: usize) -> String {
    format!("account/{account:02}")
}
