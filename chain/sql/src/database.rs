//! What statements need from a chain or a cluster: the calls of the HTTP API.

use std::ops::RangeInclusive;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};
use serde_json::Map;
use tensor_chain::{Changeset, Operation};
use tensor_kernels::Metric;

use crate::error::{Error, Result, SqlState};
use crate::value::{Row, Value, json};

/// An embedded chain or a cluster, as one user sees it. An implementation checks that user's role in every call.
///
/// A future may be dropped at any time, except that of [`commit`](Self::commit).
#[async_trait]
pub trait Database: Send + Sync {
    /// The dimension of the chain's vectors.
    async fn dimension(&self) -> Result<usize>;

    /// The latest state. It includes every commit that was acknowledged before the call.
    async fn snapshot(&self) -> Result<Snapshot>;

    /// The number of shards; 1 without shards.
    fn shard_count(&self) -> u16;

    /// The shard that holds a key; 0 without shards.
    fn shard_of(&self, key: &str) -> u16;

    /// Reads keys, at most [`MAX_KEYS`], and returns one result for each. With [`View::Latest`] each key may be read
    /// at its own time.
    async fn get(&self, keys: &[String], view: &View) -> Result<Vec<Option<Entry>>>;

    /// Like [`get`](Self::get), but it may stop after any key but the first, so that it returns not much more than
    /// 1 MiB.
    #[doc(hidden)]
    async fn get_page(&self, keys: &[String], view: &View) -> Result<Vec<Option<Entry>>> {
        self.get(keys, view).await
    }

    /// Lists one page of keys, ascending.
    async fn list(&self, range: &KeyRange, view: &View) -> Result<KeyPage>;

    /// Like [`list`](Self::list), but it may leave out the keys of documents.
    #[doc(hidden)]
    async fn list_skipping_documents(&self, range: &KeyRange, view: &View) -> Result<KeyPage> {
        self.list(range, view).await
    }

    /// The exact nearest keys, nearest first and ties by key.
    async fn nearest(&self, search: &Search, view: &View) -> Result<Vec<Neighbor>>;

    /// The names of the collections, ascending.
    #[doc(hidden)]
    async fn collections(&self, _view: &View) -> Result<Vec<String>> {
        Ok(Vec::new())
    }

    /// Rows of `documents` from one of those collections.
    #[doc(hidden)]
    async fn documents(&self, _scan: &DocumentScan, _view: &View) -> Result<DocumentRows> {
        Ok(DocumentRows { rows: Vec::new(), next: None })
    }

    /// Names the kernel and the device that would run a search, for `EXPLAIN`.
    async fn explain_search(&self, search: &Search) -> Result<SearchMethod>;

    /// One page of a key's changes from a height on, oldest first. The heights are those of the key's shard.
    async fn history(&self, key: &str, from: u64) -> Result<HistoryPage>;

    /// The first blocks of a range, ascending: at least one, and not much more than 1 MiB. The range is not empty and
    /// ends at or below the shard's tip. Without `with_changes`, [`BlockSummary::changes`] may be left empty.
    async fn blocks(
        &self,
        shard: u16,
        heights: RangeInclusive<u64>,
        with_changes: bool,
    ) -> Result<Vec<BlockSummary>>;

    /// Commits a changeset atomically. With shards, `begin` takes the place of its begin height, which is that of
    /// shard 0.
    ///
    /// SQLSTATE 40001 must mean that nothing was written.
    async fn commit(&self, changeset: Changeset, begin: &Snapshot) -> Result<Receipt>;

    /// [Answers](Report::answer) a report on a shard's chain, with every commit that was acknowledged before the call.
    async fn report(&self, shard: u16, report: Report) -> Result<Vec<Row>>;

    /// A shard's [`compensation`](crate::local::compensation), which it does not commit. It needs the admin role.
    async fn compensation(&self, shard: u16, to: u64, from: u64) -> Result<Option<Changeset>>;

    /// The members of the cluster, sorted by node id. With shards, roles and heights are those of shard 0.
    async fn members(&self) -> Result<Vec<Member>>;
}

/// Most keys in one call of [`Database::get`].
pub const MAX_KEYS: usize = 128;

/// A consistent state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Snapshot {
    /// The height of each shard. Without shards there is one.
    pub heights: Vec<u64>,
}

/// The state that a read sees. No height in it is above its shard's tip.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum View {
    /// The latest state.
    Latest,
    /// A state of all shards.
    At(Snapshot),
    /// One shard of several, at a height. [`Database::get`] is asked only for keys of that shard.
    Shard {
        /// The shard.
        shard: u16,
        /// Its height.
        height: u64,
    },
}

/// A key's value.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Entry {
    /// The height of the block that wrote it.
    pub height: u64,
    /// The value.
    pub content: Content,
}

/// What a key holds.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Content {
    /// Any bytes.
    Bytes(Vec<u8>),
    /// A vector, as it is stored.
    Vector(Vec<f32>),
}

impl Content {
    /// The bytes that it takes in memory.
    #[must_use]
    pub fn size(&self) -> usize {
        match self {
            Self::Bytes(bytes) => bytes.len(),
            Self::Vector(components) => size_of_val(components.as_slice()),
        }
    }

    /// What an operation leaves in its key; `None` for a deletion.
    #[must_use]
    pub fn written_by(operation: &Operation) -> Option<Self> {
        match operation {
            Operation::Embed { vector, .. } => Some(Self::Vector(vector.to_sparse().to_dense())),
            other => other.written().map(|bytes| Self::Bytes(bytes.into_owned())),
        }
    }
}

/// Which keys to list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyRange {
    /// Only keys with this prefix.
    pub prefix: String,
    /// Only keys after this one.
    pub after: Option<String>,
    /// At most this many, from 1 to 1,000.
    pub limit: usize,
}

/// One page of keys.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyPage {
    /// The keys, ascending.
    pub keys: Vec<String>,
    /// Whether there may be more. The page is not empty then.
    pub more: bool,
}

/// A search for the keys with the nearest vectors.
#[derive(Debug, Clone, PartialEq)]
pub struct Search {
    /// The query, with the chain's dimension.
    pub vector: Vec<f32>,
    /// The metric.
    pub metric: Metric,
    /// The number of keys, from 1 to [`MAX_NEAREST`](tensor_chain::MAX_NEAREST).
    pub k: usize,
    /// Only keys with this prefix.
    pub prefix: String,
}

/// Which documents to read.
#[doc(hidden)]
#[derive(Debug, Clone)]
pub struct DocumentScan {
    pub collection: String,
    pub filter: serde_json::Value,
    pub limit: usize,
    /// Whether the statement reads the vectors. They are most of a row.
    pub with_vectors: bool,
    /// The nearest to this vector, or else those after an id.
    pub nearest: Option<(Vec<f32>, Metric)>,
    pub after: Option<String>,
}

impl DocumentScan {
    #[must_use]
    pub fn row(
        &self,
        (id, text, metadata): (String, String, &Map<String, serde_json::Value>),
        vector: Vec<f32>,
        height: u64,
    ) -> Row {
        let [id, text] = [id, text].map(|text| Value::text_of(text.into_bytes()));
        vec![
            self.collection.as_str().into(),
            id,
            text,
            json::object_text(metadata).into(),
            Value::Vector(vector),
            height.into(),
        ]
    }
}

#[doc(hidden)]
#[derive(Debug)]
pub struct DocumentRows {
    pub rows: Vec<Row>,
    /// The id after which more follow.
    pub next: Option<String>,
}

/// One result of a search.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Neighbor {
    /// The key.
    pub key: String,
    /// Cosine similarity, dot product or Euclidean distance.
    pub score: f64,
    /// The height of the block that wrote its vector.
    pub height: u64,
}

/// How a search runs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SearchMethod {
    /// The kernel.
    pub kernel: String,
    /// The device.
    pub device: String,
}

/// One operation on a key.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Change {
    /// The key.
    pub key: String,
    /// The height of its block.
    pub height: u64,
    /// The time of its block, in milliseconds since 1970-01-01 UTC.
    pub timestamp_ms: u64,
    /// The operation's [name](Operation::name), or `add`.
    pub operation: String,
    /// What the key held afterwards; `None` after a deletion.
    pub content: Option<Content>,
}

/// One page of a key's history.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct HistoryPage {
    /// The changes, oldest first.
    pub changes: Vec<Change>,
    /// The height at which the next page starts.
    pub next: Option<u64>,
}

/// A block, as the tables `blocks` and `history` show it. Hashes are in hex.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct BlockSummary {
    /// Its height.
    pub height: u64,
    /// Its hash.
    pub hash: String,
    /// The hash of the block before.
    pub previous_hash: String,
    /// Its time, in milliseconds since 1970-01-01 UTC.
    pub timestamp_ms: u64,
    /// The node that proposed it.
    pub proposer: String,
    /// The number of its changesets.
    pub transactions: u64,
    /// The number of their operations.
    pub operations: u64,
    /// The root of the state after it.
    pub state_root: String,
    /// Its operations, in order.
    pub changes: Vec<Change>,
}

/// Where a commit went.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Receipt {
    /// The height of its block.
    pub height: u64,
    /// The hash of that block, in hex.
    pub hash: String,
    /// The shard of that block, which is the lowest that it wrote to. `None` without shards.
    pub shard: Option<u16>,
}

/// A member of a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// Its node id.
    pub node: String,
    /// The address of its HTTP API.
    pub address: String,
    /// Whether it votes.
    pub is_voter: bool,
    /// Its Raft role, such as `leader`. `None` if it did not respond.
    pub role: Option<String>,
    /// `healthy`, `warning`, `critical` or `unreachable`.
    pub health: String,
    /// Its height. `None` if it did not respond.
    pub height: Option<u64>,
}

pub(crate) fn block_row(block: BlockSummary) -> Row {
    vec![
        block.height.into(),
        block.hash.into(),
        block.previous_hash.into(),
        Value::from_unix_ms(block.timestamp_ms),
        block.proposer.into(),
        block.transactions.into(),
        block.operations.into(),
        block.state_root.into(),
    ]
}

/// A notice for whoever reads a shard's history from its start, if that has been pruned. A user who may not read whole
/// blocks learns it from the history of `key`.
pub(crate) async fn pruning_notice(database: &dyn Database, shard: u16, key: Option<&str>) -> Option<String> {
    let mut refusal = database.blocks(shard, 0..=0, false).await.err()?;
    if refusal.state == SqlState::INSUFFICIENT_PRIVILEGE {
        refusal = database.history(key?, 1).await.err()?;
    }
    (refusal.state == SqlState::INVALID_PARAMETER_VALUE)
        .then(|| format!("older rows are missing, because {refusal}"))
}

/// The shard of `ON SHARD`, which a statement about heights needs where there are several.
pub(crate) fn choose_shard(named: Option<u64>, count: u16) -> Result<u16> {
    let refuse = |message: String| {
        let hint = match count {
            0 | 1 => "There are no shards here. Leave out ON SHARD.".to_owned(),
            _ => format!("End the statement with ON SHARD n, where n is from 0 to {}.", count - 1),
        };
        Error::new(SqlState::INVALID_PARAMETER_VALUE, message).with_hint(hint)
    };
    match named {
        None if count > 1 => {
            Err(refuse("each shard has its own chain, so this statement needs one".to_owned()))
        }
        None => Ok(0),
        Some(named) => (u16::try_from(named).ok().filter(|&shard| shard < count))
            .ok_or_else(|| refuse(format!("there is no shard {named}"))),
    }
}

/// A question to one chain. It can be sent to the node that hosts a shard.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Report(pub(crate) Question);

/// A statement with its arguments. A range without a bound reaches that end of the chain.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum Question {
    Height,
    Tip,
    Block { height: u64 },
    Verify,
    SimilarBlocks { vector: Vec<f32>, k: u64 },
    SimilarTransactions { vector: Vec<f32>, k: u64 },
    Drift { from: Option<u64>, to: Option<u64> },
    GlobalCodebook,
    LocalCodebook { domain: String },
    Transitions { from: Option<u64>, to: Option<u64> },
}

impl Report {
    /// Whether it reads a range of blocks. A node limits how many of those run at once.
    #[must_use]
    pub const fn is_scan(&self) -> bool {
        use Question::{Drift, LocalCodebook, Transitions, Verify};
        matches!(self.0, Verify | Drift { .. } | LocalCodebook { .. } | Transitions { .. })
    }

    /// Whether it searches the vector index.
    #[must_use]
    pub const fn uses_index(&self) -> bool {
        matches!(self.0, Question::SimilarBlocks { .. } | Question::SimilarTransactions { .. })
    }
}
