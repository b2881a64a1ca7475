//! Exact searches for keys, blocks and transactions.

use futures_util::future::try_join_all;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tensor_chain::document::DOCUMENT_KEY_PREFIX;
use tensor_chain::{ChainError, Height, TensorChain, VectorError};
use tensor_client::answers;
use tensor_client::at::At;
use tensor_client::wire::{self, MetricName};
use tensor_kernels::SparseVec;
use tensor_shards::cut::Cut;
use tensor_shards::map::{ROOT, ShardId};

use super::calls::{self, Question};
use super::merge::{self, Candidate, Ranking, Row, Scored};
use super::{View, shards_of};
use crate::service::refusal::{Refusal, invalid};
use crate::service::{Consistency, ReadPoint, Service, scope};
use crate::upstream::Sharding;

/// What a search looks for.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Among {
    /// The vectors of keys with a prefix.
    Keys { prefix: String, metric: MetricName },
    /// The deltas of blocks, except the one at this height of this shard.
    Blocks { except: Option<(ShardId, u64)> },
    /// The supplied deltas of the transactions between two heights that write a key with a prefix.
    Deltas { prefix: Option<String>, from: Option<u64>, to: Option<u64> },
}

/// A search of one shard. The query vector travels beside the JSON.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ShardSearch {
    among: Among,
    pub(crate) k: usize,
    #[serde(with = "calls::at")]
    pub(crate) at: Option<At>,
    pub(crate) consistency: Consistency,
}

/// A shard's candidates of any kind.
#[derive(Debug, Serialize)]
#[serde(untagged)]
pub(crate) enum Candidates {
    Keys(Vec<Candidate<wire::NearKey>>),
    Blocks(Vec<Candidate<wire::Near>>),
    Deltas(Vec<Candidate<wire::NearTransaction>>),
}

/// The results of a search, nearest first.
#[derive(Debug)]
pub(crate) struct Found<T> {
    /// The state that was searched, if it is that of one chain.
    pub(crate) point: Option<ReadPoint>,
    /// The state that was searched, if it is that of all shards.
    pub(crate) cut: Option<Cut>,
    pub(crate) results: Vec<T>,
}

/// Finds the `k` keys with a prefix whose vectors are nearest to `vector`, ties by key.
pub(crate) async fn nearest(
    service: &Service,
    vector: SparseVec,
    k: usize,
    (metric, prefix): (MetricName, String),
    view: &View,
) -> Result<Found<wire::NearKey>, Refusal> {
    let mut prefixes = scope::narrow(prefix)?;
    if prefixes.len() > 1 {
        // Documents are no results of this search.
        prefixes.retain(|prefix| !prefix.starts_with(DOCUMENT_KEY_PREFIX));
    }
    let [prefix] =
        prefixes.try_into().map_err(|_| invalid("prefix", "this token has several prefixes: name one"))?;
    if let Some(sharding) = service.sharded() {
        let among = Among::Keys { prefix, metric };
        return Box::pin(in_shards((service, sharding), vector.to_dense(), k, among, view)).await;
    }
    let at = view.at_in(service, ROOT)?;
    let point = service.read_point(view.consistency).await?;
    let search = move |chain: &TensorChain| {
        let at = at.map(|at| at.height(chain)).transpose().map_err(VectorError::Chain)?;
        answers::nearest(chain, &vector, k, metric.into(), &prefix, at)
    };
    let wire::Nearest { height, results, .. } = service.search_index(search).await?;
    Ok(Found { point: Some(ReadPoint { height: Height(height), ..point }), cut: None, results })
}

/// Finds the `k` blocks of all shards whose deltas are most similar to that of a block of one shard.
pub(crate) async fn similar_to_block(
    ledger: (&Service, &Sharding),
    (shard, height): (ShardId, u64),
    k: usize,
) -> Result<Found<wire::Near>, Refusal> {
    let delta = merge::fetch(ledger.1, shard, vec![Row::Block(height)], Height(height)).await?;
    in_shards(ledger, delta, k, Among::Blocks { except: Some((shard, height)) }, &View::default()).await
}

/// Searches the view's shard, or one consistent cut of all. `T` is the kind of result that `among` gives.
pub(crate) async fn in_shards<T: DeserializeOwned + Scored>(
    (service, sharding): (&Service, &Sharding),
    query: Vec<f32>,
    k: usize,
    among: Among,
    view: &View,
) -> Result<Found<T>, Refusal> {
    let bytes: &[u8] = &query.iter().copied().flat_map(f32::to_le_bytes).collect::<Vec<_>>();
    let ask = |shard, at, consistency| {
        let question = Question::Search(ShardSearch { among: among.clone(), k, at, consistency });
        async move {
            let answer = calls::ask_with_bytes(sharding, shard, &question, bytes).await?;
            let (point, candidates): (ReadPoint, Vec<Candidate<T>>) = answer.0;
            Ok::<_, Refusal>((shard, point, candidates))
        }
    };
    if let Some(shard) = view.shard {
        let (_, point, candidates) = ask(shard, view.at_in(service, shard)?, view.consistency).await?;
        let results = candidates.into_iter().map(|one| one.item.in_shard(shard)).collect();
        return Ok(Found { point: Some(point), cut: None, results });
    }
    let cut = view.cut(service, sharding).await?;
    let asking = shards_of(&cut)
        .into_iter()
        .map(|(shard, height)| ask(shard, Some(At::Height(height.0)), Consistency::Linearizable));
    let mut found = Vec::new();
    for (shard, _, candidates) in try_join_all(asking.collect::<Vec<_>>()).await? {
        found.extend(candidates.into_iter().map(|one| (shard, one)));
    }
    let results =
        Ranking::new(query, among.metric().into()).merge((service, sharding), &cut, found, k).await?;
    Ok(Found { point: None, cut: Some(cut), results })
}

impl Among {
    const fn metric(&self) -> MetricName {
        if let Self::Keys { metric, .. } = self { *metric } else { MetricName::Cosine }
    }
}

/// Searches the service's own chain, which is that of `shard` and has reached `point`.
pub(crate) async fn search_here(
    service: &Service,
    (shard, point): (ShardId, ReadPoint),
    ShardSearch { among, k, at, .. }: ShardSearch,
    query: &[u8],
) -> Result<(ReadPoint, Candidates), Refusal> {
    let query: Vec<f32> = query.as_chunks().0.iter().copied().map(f32::from_le_bytes).collect();
    let vector = SparseVec::from_dense(&query).map_err(|error| invalid("vector", error))?;
    let mut ranking = Ranking::new(query, among.metric().into());
    let search = move |chain: &TensorChain| -> Result<_, VectorError> {
        let height = at.map_or(Ok(point.height), |at| at.height(chain))?;
        let state = (chain, height);
        let candidates = match among {
            Among::Keys { prefix, metric } => {
                let found = answers::nearest(chain, &vector, k, metric.into(), &prefix, Some(height))?;
                let bound = |near: wire::NearKey| {
                    ranking.candidate(state, Row::Key(near.key.clone()), near.score, near)
                };
                Candidates::Keys(found.results.into_iter().map(bound).collect::<Result<_, _>>()?)
            }
            Among::Blocks { except } => {
                let is_wanted =
                    |near: &wire::Near| near.height <= height.0 && except != Some((shard, near.height));
                let found = blocks(chain, &vector, k, is_wanted)?;
                let bound =
                    |near: wire::Near| ranking.candidate(state, Row::Block(near.height), near.cosine, near);
                Candidates::Blocks(found.into_iter().map(bound).collect::<Result<_, _>>()?)
            }
            Among::Deltas { prefix, from, to } => {
                let to = Some(to.map_or(height.0, |to| to.min(height.0)));
                let found = answers::similar_transactions(chain, &vector, k, prefix.as_deref(), from, to)?;
                let bound = |near: wire::NearTransaction| {
                    let row = Row::Delta { height: near.height, position: near.position };
                    ranking.candidate(state, row, near.score, near)
                };
                Candidates::Deltas(found.transactions.into_iter().map(bound).collect::<Result<_, _>>()?)
            }
        };
        Ok((ReadPoint { height, ..point }, candidates))
    };
    service.search_index(search).await
}

/// The `k` most similar blocks that are wanted. The chain searches up to its tip, so this asks for more until the
/// others leave enough.
fn blocks(
    chain: &TensorChain,
    vector: &SparseVec,
    k: usize,
    is_wanted: impl Fn(&wire::Near) -> bool,
) -> Result<Vec<wire::Near>, ChainError> {
    let mut asked = k.saturating_add(16);
    loop {
        let found = answers::similar_to_vector(chain, vector, asked)?.blocks;
        let is_all = found.len() < asked;
        let wanted: Vec<_> = found.into_iter().filter(&is_wanted).take(k).collect();
        if is_all || wanted.len() == k {
            return Ok(wanted);
        }
        asked = asked.saturating_mul(2);
    }
}
