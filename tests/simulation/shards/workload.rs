//! The transactions of the clients, and the rule that each kind keeps if they are serializable.

use tensor_shards::map::{ShardId, shard_of};

use super::SHARDS;
use crate::random::Random;

/// Accounts in each shard. With two, some transfers stay in one shard.
const ACCOUNTS: ShardId = 2;
const ON_CALL: i64 = 0;
const OFF_CALL: i64 = 1;

/// A key's value. A key that is absent counts as 0.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Version {
    pub number: i64,
    /// The name of the transaction that wrote it.
    pub writer: Option<String>,
}

impl Version {
    pub fn encode(number: i64, writer: &str) -> Vec<u8> {
        format!("{number} {writer}").into_bytes()
    }

    pub fn decode(value: Option<&[u8]>) -> Self {
        let Some(value) = value else { return Self::default() };
        let (number, writer) = str::from_utf8(value).unwrap().split_once(' ').unwrap();
        Self { number: number.parse().unwrap(), writer: Some(writer.to_owned()) }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Moves this amount from one account to another.
    Transfer(i64),
    /// Reads all accounts and writes nothing.
    Audit,
    /// A doctor goes off call if both of a pair are on call, and otherwise on call. It writes only the doctor's own
    /// key, so two of them that miss each other leave nobody on call: write skew.
    Shift,
}

/// A transaction before it has read anything.
#[derive(Debug, Clone)]
pub struct Work {
    pub kind: Kind,
    /// In the order in which it reads them.
    pub keys: Vec<String>,
}

impl Work {
    pub fn draw(random: &mut Random) -> Self {
        match random.of(0..10) {
            0 => Self::audit(),
            1..6 => {
                let mut accounts = Self::audit().keys;
                let keys = (0..2).map(|_| accounts.remove(random.index(accounts.len()))).collect();
                Self { kind: Kind::Transfer(random.of(1..100).cast_signed()), keys }
            }
            _ => {
                let shift = Self::shift(random.of(0..SHARDS.into()) as ShardId);
                if random.percent(50) { shift.reversed() } else { shift }
            }
        }
    }

    pub fn audit() -> Self {
        let keys =
            (0..ACCOUNTS).flat_map(|n| (0..SHARDS).map(move |shard| key_in(shard, &format!("account-{n}"))));
        Self { kind: Kind::Audit, keys: keys.collect() }
    }

    /// A transfer from a shard to the next one.
    pub fn transfer(shard: ShardId) -> Self {
        Self { kind: Kind::Transfer(i64::from(shard) + 1), keys: pair(shard, "account-0") }
    }

    /// The shift of a doctor whose colleague is in the next shard.
    pub fn shift(shard: ShardId) -> Self {
        Self { kind: Kind::Shift, keys: pair(shard, &format!("doctor-{shard}")) }
    }

    /// The same for the other account or doctor.
    pub fn reversed(mut self) -> Self {
        self.keys.reverse();
        self
    }

    /// The new numbers of its first keys, given those that it has read.
    pub fn writes(&self, read: &[i64]) -> Vec<i64> {
        match self.kind {
            Kind::Transfer(amount) => vec![read[0] - amount, read[1] + amount],
            Kind::Audit => Vec::new(),
            Kind::Shift => vec![if read == [ON_CALL; 2] { OFF_CALL } else { ON_CALL }],
        }
    }

    /// Checks numbers that its keys had at one point of the serial order.
    pub fn check(&self, numbers: &[i64]) -> Result<(), String> {
        match self.kind {
            Kind::Audit if numbers.iter().sum::<i64>() != 0 => {
                Err(format!("Total: {numbers:?} do not add up to 0"))
            }
            Kind::Shift if numbers == [OFF_CALL; 2] => {
                Err(format!("WriteSkew: {:?} are both off call", self.keys))
            }
            _ => Ok(()),
        }
    }
}

fn pair(shard: ShardId, name: &str) -> Vec<String> {
    vec![key_in(shard, name), key_in((shard + 1) % SHARDS, name)]
}

fn key_in(shard: ShardId, name: &str) -> String {
    (0..).map(|tag| format!("{{{tag}}}{name}")).find(|key| shard_of(key, SHARDS) == shard).unwrap()
}
