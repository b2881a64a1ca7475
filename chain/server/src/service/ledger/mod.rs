//! Reads of the whole ledger, with or without shards, as plain functions below the handlers. Their counterpart for
//! writes is `Service::commit_transaction`.

pub(crate) mod blocks;
pub(crate) mod calls;
pub(crate) mod documents;
pub(crate) mod keys;
pub(crate) mod search;
pub(crate) mod sql_calls;
pub(crate) mod store;

mod merge;

use serde::Deserialize;
use tensor_chain::Height;
use tensor_client::at::At;
use tensor_client::wire;
use tensor_shards::cut::Cut;
use tensor_shards::map::{ROOT, ShardId};

pub(crate) use self::merge::{Row, rows_here};
use super::refusal::{Refusal, invalid};
use super::shards::needs_shard;
use super::{Consistency, Service};
use crate::upstream::Sharding;

/// An earlier state, as `at` names it.
#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "String")]
pub(crate) enum Past {
    /// A height or a time of one chain.
    At(At),
    /// A token of `/v1/begin`.
    Token(Cut),
}

impl TryFrom<String> for Past {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse().map(Self::At).or_else(|expected| {
            text.parse().map(Self::Token).map_err(|_| format!("{expected}, or a token of /v1/begin"))
        })
    }
}

/// Which state a read is to see. The default is the latest state of all shards.
#[derive(Debug, Clone, Default)]
pub(crate) struct View {
    /// Read this shard alone.
    pub(crate) shard: Option<ShardId>,
    pub(crate) at: Option<Past>,
    /// A read of all shards is always linearizable.
    pub(crate) consistency: Consistency,
}

impl View {
    /// The point in one shard's chain.
    fn at_in(&self, service: &Service, shard: ShardId) -> Result<Option<At>, Refusal> {
        match &self.at {
            None => Ok(None),
            Some(Past::At(At::Height(_))) if self.shard.is_none() && service.sharded().is_some() => {
                Err(needs_shard("a height in `at`", Some("pass the token of /v1/begin")))
            }
            Some(Past::At(at)) => Ok(Some(*at)),
            Some(Past::Token(cut)) => Ok(Some(At::Height(height_in(service, "at", cut, shard)?.0))),
        }
    }

    /// The height of every shard. The shards' clocks differ, so a time names no consistent state.
    async fn cut(&self, service: &Service, sharding: &Sharding) -> Result<Cut, Refusal> {
        match &self.at {
            None => Ok(sharding.driver.cut().await?),
            Some(Past::At(_)) => Err(invalid(
                "shard",
                "each shard has its own chain and clock, so a height or time in `at` names no state of the whole ledger: \
                 pass the token of /v1/begin or of an earlier answer. With shard=N (--shard N), only that shard's part is read",
            )),
            Some(Past::Token(cut)) => height_in(service, "at", cut, ROOT).map(|_| cut.clone()),
        }
    }
}

/// The latest state of all shards.
pub(crate) async fn latest(service: &Service) -> Result<Cut, Refusal> {
    Ok(match service.sharded() {
        Some(sharding) => Box::pin(sharding.driver.cut()).await?,
        None => Cut::new(vec![service.read_point(Consistency::Linearizable).await?.height]),
    })
}

/// A shard's height in a token, if the token fits this cluster. `what` names the field that held it.
pub(crate) fn height_in(service: &Service, what: &str, cut: &Cut, shard: ShardId) -> Result<Height, Refusal> {
    let (heights, count) = (cut.heights(), usize::from(service.shard_count()));
    let height = heights.get(usize::from(shard)).filter(|_| heights.len() == count);
    height.copied().ok_or_else(|| {
        invalid(
            what,
            format!("the token is from a cluster of {} shards; this one has {count}", heights.len()),
        )
    })
}

/// Each shard with its height.
fn shards_of(cut: &Cut) -> Vec<(ShardId, Height)> {
    (0..).zip(cut.heights().iter().copied()).collect()
}

/// Trains on the service's own chain, and installs nothing.
pub(crate) async fn train_here(
    service: &Service,
    query: &wire::TrainQuery,
) -> Result<wire::Trained, Refusal> {
    service.read_point(Consistency::Linearizable).await?;
    let (scope, options) = (query.scope(), query.options());
    Ok(wire::Trained::from(&service.search(move |chain| chain.train_codebook(&scope, &options)).await?))
}
