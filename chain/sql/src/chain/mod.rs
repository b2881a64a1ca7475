//! The statements that standard SQL does not have: `CHAIN`, `SHOW CODEBOOK`, `ANALYZE CODEBOOK`, `CLUSTER` and
//! `ROLLBACK CHAIN TO`.

mod argument;
mod cluster;
mod codebooks;
mod grammar;
mod report;

use std::sync::Arc;

use futures_util::stream::{self, BoxStream, StreamExt};

pub(crate) use grammar::parse;

use self::argument::Argument;
use self::report::{Fields, block_columns, columns};
use crate::database::{Change, Content, Database, Question, Report, choose_shard, pruning_notice};
use crate::error::{Error, Result, SqlState};
use crate::table::Table;
use crate::value::{Column, Row, Type, Value};

/// The number of results of `CHAIN SIMILAR` without a `LIMIT`.
const DEFAULT_LIMIT: u64 = 10;

const ROLLBACK: Fields = &[("restored_keys", Type::Int8), ("height", Type::Int8), ("hash", Type::Text)];

/// A parsed statement.
#[derive(Debug)]
pub(crate) struct Statement {
    kind: Kind,
    /// The argument of `ON SHARD`.
    shard: Option<Argument>,
    parameters: Vec<Type>,
}

#[derive(Debug)]
enum Kind {
    Height,
    Tip,
    Block(Argument),
    Verify,
    History(Argument),
    Similar { by_transaction: bool, vector: Argument, limit: Option<Argument> },
    Drift(Range),
    GlobalCodebook,
    LocalCodebook(Argument),
    Transitions(Range),
    Rollback(Argument),
    ClusterStatus,
    ClusterNodes,
    ClusterLeader,
}

/// `FROM a TO b`. Either may be missing.
#[derive(Debug)]
struct Range {
    from: Option<Argument>,
    to: Option<Argument>,
}

impl Statement {
    /// The types of `$1`, `$2` and so on.
    pub(crate) fn parameters(&self) -> Vec<Type> {
        self.parameters.clone()
    }

    /// The columns of its result.
    pub(crate) fn columns(&self) -> Vec<Column> {
        columns(match self.kind {
            Kind::Tip => return block_columns(report::TIP),
            Kind::Block(_) => return block_columns(report::BLOCK),
            Kind::History(_) => return Table::History.columns(),
            Kind::Height => report::HEIGHT,
            Kind::Verify => report::VERIFY,
            Kind::Similar { by_transaction: false, .. } => report::SIMILAR_BLOCKS,
            Kind::Similar { by_transaction: true, .. } => report::SIMILAR_TRANSACTIONS,
            Kind::Drift(_) => codebooks::DRIFT,
            Kind::GlobalCodebook => codebooks::GLOBAL,
            Kind::LocalCodebook(_) => codebooks::LOCAL,
            Kind::Transitions(_) => codebooks::TRANSITIONS,
            Kind::Rollback(_) => ROLLBACK,
            Kind::ClusterStatus => cluster::STATUS,
            Kind::ClusterNodes => cluster::NODES,
            Kind::ClusterLeader => cluster::LEADER,
        })
    }

    /// The command tag.
    pub(crate) const fn tag(&self) -> &'static str {
        if self.writes() { "ROLLBACK CHAIN" } else { "SHOW" }
    }

    /// What its user should know about the result.
    pub(crate) async fn notice(&self, database: &dyn Database, values: &[Value]) -> Result<Option<String>> {
        Ok(match &self.kind {
            Kind::Similar { by_transaction: false, .. } => Some(
                "CHAIN SIMILAR compares the deltas of blocks, not stored vectors: a write without SET delta gets a \
                 hash of its keys and values as its delta. To search stored vectors, use ORDER BY embedding <=> query".to_owned(),
            ),
            Kind::History(key) => {
                let key = key.text(values)?;
                pruning_notice(database, database.shard_of(&key), Some(&key)).await
            }
            _ => None,
        })
    }

    /// Whether it commits a transaction of its own.
    pub(crate) const fn writes(&self) -> bool {
        matches!(self.kind, Kind::Rollback(_))
    }

    /// Runs the statement with values for its parameters, and returns its rows in pages.
    ///
    /// This call only reads, so it may be cancelled. A statement that [writes](Self::writes) commits when its stream is
    /// polled, which must then be read to its end.
    pub(crate) async fn run(
        &self,
        database: Arc<dyn Database>,
        values: &[Value],
    ) -> Result<BoxStream<'static, Result<Vec<Row>>>> {
        let number = |argument: &Option<Argument>| argument.as_ref().map(|it| it.number(values)).transpose();
        let named_shard = number(&self.shard)?;
        let shard = || choose_shard(named_shard, database.shard_count());
        let page = |rows| Ok(stream::iter([Ok(rows)]).boxed());
        let question = match &self.kind {
            Kind::Height => Question::Height,
            Kind::Tip => Question::Tip,
            Kind::Block(height) => Question::Block { height: height.number(values)? },
            Kind::Verify => Question::Verify,
            Kind::Similar { by_transaction, vector, limit } => {
                let (vector, k) = (vector.vector(values)?, number(limit)?.unwrap_or(DEFAULT_LIMIT));
                match by_transaction {
                    true => Question::SimilarTransactions { vector, k },
                    false => Question::SimilarBlocks { vector, k },
                }
            }
            Kind::Drift(Range { from, to }) => Question::Drift { from: number(from)?, to: number(to)? },
            Kind::GlobalCodebook => Question::GlobalCodebook,
            Kind::LocalCodebook(domain) => Question::LocalCodebook { domain: domain.text(values)? },
            Kind::Transitions(Range { from, to }) => {
                Question::Transitions { from: number(from)?, to: number(to)? }
            }
            Kind::History(key) => {
                let key = key.text(values)?;
                check_home(&key, named_shard, database.shard_of(&key))?;
                return Ok(history(database, key));
            }
            Kind::Rollback(to) => {
                let (shard, to) = (shard()?, to.number(values)?);
                return roll_back(database, shard, to).await;
            }
            Kind::ClusterStatus => return page(cluster::status(&database.members().await?)),
            Kind::ClusterNodes => return page(cluster::nodes(&database.members().await?)),
            Kind::ClusterLeader => return page(cluster::leader(&database.members().await?)),
        };
        // Every shard has the same global codebook.
        let is_shared = question == Question::GlobalCodebook && named_shard.is_none();
        page(database.report(if is_shared { 0 } else { shard()? }, Report(question)).await?)
    }
}

fn check_home(key: &str, named: Option<u64>, home: u16) -> Result<()> {
    named.filter(|&named| named != u64::from(home)).map_or(Ok(()), |named| {
        let message = format!("key {key:?} is in shard {home}, not in shard {named}");
        Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message).with_hint("Leave out ON SHARD."))
    })
}

fn history(database: Arc<dyn Database>, key: String) -> BoxStream<'static, Result<Vec<Row>>> {
    let pages = stream::try_unfold((database, key, Some(0)), async |(database, key, from)| {
        let Some(from) = from else { return Ok(None) };
        let page = database.history(&key, from).await?;
        Ok(Some((page.changes.into_iter().map(history_row).collect(), (database, key, page.next))))
    });
    pages.boxed()
}

fn history_row(Change { key, height, timestamp_ms, operation, content }: Change) -> Row {
    let (value, embedding) = match content {
        Some(Content::Bytes(bytes)) => (Value::text_of(bytes), Value::Null),
        Some(Content::Vector(vector)) => (Value::Null, Value::Vector(vector)),
        None => (Value::Null, Value::Null),
    };
    vec![key.into(), height.into(), Value::from_unix_ms(timestamp_ms), operation.into(), value, embedding]
}

/// Finds the transaction that restores the state at `to`, and returns the stream that commits it. If nothing differs,
/// there is no block.
async fn roll_back(
    database: Arc<dyn Database>,
    shard: u16,
    to: u64,
) -> Result<BoxStream<'static, Result<Vec<Row>>>> {
    let begin = database.snapshot().await?;
    let from = begin.heights.get(usize::from(shard)).copied();
    let from =
        from.ok_or_else(|| Error::new(SqlState::INTERNAL_ERROR, format!("shard {shard} has no height")))?;
    let changeset = database.compensation(shard, to, from).await?;
    let commit = async move {
        let Some(changeset) = changeset else {
            return Ok(vec![vec![Value::Int(0), Value::Null, Value::Null]]);
        };
        let keys = changeset.transactions().len();
        let receipt = database.commit(changeset, &begin).await?;
        Ok(vec![vec![keys.into(), receipt.height.into(), receipt.hash.into()]])
    };
    Ok(stream::once(commit).boxed())
}
