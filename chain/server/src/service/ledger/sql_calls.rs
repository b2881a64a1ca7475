//! The reads of SQL that concern one chain. With shards they run on a node that hosts it.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};
use tensor_chain::encoding::Encode;
use tensor_chain::{ChainError, TensorChain};
use tensor_client::wire::SqlError;
use tensor_sql::database::{BlockSummary, HistoryPage, Report};
use tensor_sql::{Error, Result, Row, SqlState, local};

use super::calls::{self, Question};
use crate::service::refusal::Refusal;
use crate::service::{Consistency, Service};

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum ShardCall {
    History { key: String, from: u64 },
    Blocks { heights: RangeInclusive<u64>, with_changes: bool },
    Report(Report),
    Compensation { to: u64, from: u64 },
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum ShardReply {
    History(HistoryPage),
    Blocks(Vec<BlockSummary>),
    Rows(Vec<Row>),
    /// In its canonical encoding.
    Changeset(Option<Vec<u8>>),
    Failed(SqlError),
}

impl ShardCall {
    /// Whether it may read the whole chain.
    pub(crate) const fn is_scan(&self) -> bool {
        match self {
            Self::Report(report) => report.is_scan() || report.uses_index(),
            other => matches!(other, Self::Compensation { .. }),
        }
    }

    /// Runs on the service's own chain, which has every commit that the call must see.
    pub(crate) async fn answer_here(self, service: &Service) -> Result<ShardReply, Refusal> {
        let (uses_index, is_scan) =
            (matches!(&self, Self::Report(report) if report.uses_index()), self.is_scan());
        let finalized = service.upstream.status().finalized.map(|checkpoint| checkpoint.height.0);
        let answer = move |chain: &TensorChain| {
            let reply = self.answer(chain, finalized);
            Ok::<_, ChainError>(reply.unwrap_or_else(|error| ShardReply::Failed(to_wire(error))))
        };
        match (uses_index, is_scan) {
            (true, _) => service.search_index(answer).await,
            (false, true) => service.search(answer).await,
            (false, false) => service.look_up(answer).await,
        }
    }

    fn answer(self, chain: &TensorChain, finalized: Option<u64>) -> Result<ShardReply> {
        Ok(match self {
            Self::History { key, from } => ShardReply::History(local::history(chain, &key, from)?),
            Self::Blocks { heights, with_changes } => {
                ShardReply::Blocks(local::blocks(chain, heights, with_changes)?)
            }
            Self::Report(report) => ShardReply::Rows(report.answer(chain, finalized)?),
            Self::Compensation { to, from } => ShardReply::Changeset(
                local::compensation(chain, to, from)?.map(|changeset| changeset.to_bytes()),
            ),
        })
    }
}

/// Runs a call on a shard, after every commit that was acknowledged before.
pub(crate) async fn call(service: &Service, shard: u16, call: ShardCall) -> Result<ShardReply> {
    let reply = match service.sharded() {
        Some(sharding) => calls::ask(sharding, shard, &Question::Sql(call)).await?,
        None => {
            service.read_point(Consistency::Linearizable).await?;
            call.answer_here(service).await?
        }
    };
    let ShardReply::Failed(SqlError { code, message, hint, .. }) = reply else { return Ok(reply) };
    let error = Error::new(SqlState::known(&code).unwrap_or(SqlState::INTERNAL_ERROR), message);
    Err(hint.into_iter().fold(error, Error::with_hint))
}

/// An error as the HTTP API sends it.
pub(crate) fn to_wire(error: Error) -> SqlError {
    let mut sent = SqlError::new(error.state.0, error.message);
    (sent.hint, sent.position) = (error.hint, error.position);
    sent
}
