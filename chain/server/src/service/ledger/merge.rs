//! Merges the shards' search results into the order that one chain would give.
//!
//! Scores are rounded, so each comes with bounds on its exact value. Results whose bounds overlap are ranked again
//! from their vectors, by the kernel that ranks them in a chain.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tensor_chain::document::Document;
use tensor_chain::{ChainError, Height, TensorChain, VectorError};
use tensor_client::wire::{self, Problem};
use tensor_kernels::{DenseView, Metric, Wanted};
use tensor_shards::cut::Cut;
use tensor_shards::map::ShardId;

use super::calls::{self, Question};
use super::height_in;
use crate::service::Service;
use crate::service::refusal::Refusal;
use crate::upstream::Sharding;

/// Bounds the relative error of an f64 sum of up to 2^16 exact products, 2^-37, and of the few operations after it.
const SUM_ERROR: f64 = 1.0 / (1_u64 << 32) as f64;
/// Components of the vectors that one call fetches.
const VALUES_PER_CALL: usize = 1 << 22;
/// Vectors that one call fetches. Their keys must fit its request.
const ROWS_PER_CALL: usize = 64;

/// A vector in one shard. Ties go to the lower row, then to the lower shard.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Row {
    Key(String),
    Block(u64),
    Delta { height: u64, position: u32 },
}

impl Row {
    /// Its components, as the chain searches them.
    fn values(&self, chain: &TensorChain, at: Height) -> Result<Vec<f32>, VectorError> {
        let values = match *self {
            Self::Key(ref key) => match chain.get_vector(key, Some(at))? {
                Some(stored) => Some(stored.values),
                None => chain.get_at(key, at)?.and_then(|value| {
                    Some(Document::stored_in(key, &value)?.vector().to_sparse().to_dense())
                }),
            },
            Self::Block(height) => {
                let delta = chain.get_block(Height(height))?.map(|block| block.header.delta.to_sparse());
                delta.transpose().map_err(ChainError::from)?.map(|delta| delta.to_dense())
            }
            Self::Delta { height, position } => chain.get_block(Height(height))?.and_then(|block| {
                Some(block.changesets.get(position as usize)?.supplied_delta()?.to_sparse().to_dense())
            }),
        };
        let height =
            if let Self::Block(height) | Self::Delta { height, .. } = *self { Height(height) } else { at };
        Ok(values.ok_or(ChainError::BlockNotFound(height))?)
    }
}

/// The components of rows at a height, one after the other, as little-endian f32.
pub(crate) fn rows_here(chain: &TensorChain, rows: &[Row], at: Height) -> Result<Vec<u8>, VectorError> {
    let mut bytes = Vec::new();
    for row in rows {
        bytes.extend(row.values(chain, at)?.into_iter().flat_map(f32::to_le_bytes));
    }
    Ok(bytes)
}

/// Fetches the components of a shard's rows.
pub(super) async fn fetch(
    sharding: &Sharding,
    shard: ShardId,
    rows: Vec<Row>,
    at: Height,
) -> Result<Vec<f32>, Refusal> {
    let ((), bytes) = calls::ask_with_bytes(sharding, shard, &Question::Rows { rows, at: at.0 }, &[]).await?;
    Ok(bytes.as_chunks().0.iter().copied().map(f32::from_le_bytes).collect())
}

/// One shard's result, with bounds on a measure that grows with its exact nearness.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Candidate<T> {
    pub(super) item: T,
    row: Row,
    low: f64,
    high: f64,
}

/// The query of a search.
#[derive(Debug, Clone)]
pub(super) struct Ranking {
    query: Vec<f32>,
    norm: f64,
    metric: Metric,
    /// The greatest norm of the results so far. A score may have been clamped to that of any of them.
    longest: f64,
}

/// A result that has a score, and names its shard.
pub(crate) trait Scored {
    fn score(&mut self) -> &mut f64;

    fn in_shard(self, shard: ShardId) -> Self;
}

impl Scored for wire::NearKey {
    fn score(&mut self) -> &mut f64 {
        &mut self.score
    }

    fn in_shard(mut self, shard: ShardId) -> Self {
        self.shard = Some(shard);
        self
    }
}

impl Scored for wire::Document {
    fn score(&mut self) -> &mut f64 {
        self.score.get_or_insert_default()
    }

    fn in_shard(mut self, shard: ShardId) -> Self {
        self.shard = Some(shard);
        self
    }
}

impl Scored for wire::Near {
    fn score(&mut self) -> &mut f64 {
        &mut self.cosine
    }

    fn in_shard(mut self, shard: ShardId) -> Self {
        self.shard = Some(shard);
        self
    }
}

impl Scored for wire::NearTransaction {
    fn score(&mut self) -> &mut f64 {
        &mut self.score
    }

    fn in_shard(mut self, shard: ShardId) -> Self {
        self.shard = Some(shard);
        self
    }
}

fn norm(values: &[f32]) -> f64 {
    values.iter().map(|&value| f64::from(value).powi(2)).sum::<f64>().sqrt()
}

impl Ranking {
    pub(super) fn new(query: Vec<f32>, metric: Metric) -> Self {
        Self { norm: norm(&query), query, metric, longest: 0.0 }
    }

    /// Bounds the score of the next result of `chain` at a height.
    pub(super) fn candidate<T>(
        &mut self,
        (chain, at): (&TensorChain, Height),
        row: Row,
        score: f64,
        item: T,
    ) -> Result<Candidate<T>, VectorError> {
        let (nearness, scale) = match self.metric {
            Metric::Cosine => (score, 1.0),
            Metric::Dot => {
                self.longest = self.longest.max(norm(&row.values(chain, at)?));
                (score, self.norm * self.longest)
            }
            // The row's norm is at most the query's plus the distance.
            Metric::L2 => (-score * score, (2.0 * self.norm + score).powi(2)),
        };
        Ok(Candidate { item, row, low: nearness - SUM_ERROR * scale, high: nearness + SUM_ERROR * scale })
    }

    /// The `k` nearest of the candidates of all shards, which were searched at `cut`.
    pub(super) async fn merge<T: Scored>(
        &self,
        (service, sharding): (&Service, &Sharding),
        cut: &Cut,
        mut found: Vec<(ShardId, Candidate<T>)>,
        k: usize,
    ) -> Result<Vec<T>, Refusal> {
        found.sort_by(|(_, a), (_, b)| b.high.total_cmp(&a.high));
        let open = undecided(&found.iter().map(|(_, one)| (one.low, one.high)).collect::<Vec<_>>(), k);
        let mut order: Vec<usize> = (0..found.len().min(k)).collect();
        let mut by_shard = BTreeMap::<ShardId, Vec<Contender>>::new();
        for &place in &open {
            let (shard, Candidate { row, .. }) = &found[place];
            let contender = Contender { row: row.clone(), shard: *shard, place, values: Vec::new() };
            by_shard.entry(*shard).or_default().push(contender);
        }
        let wanted = open.partition_point(|&place| place < k);
        let (mut best, dim) = (Vec::new(), self.query.len());
        for (shard, mut contenders) in by_shard {
            let at = height_in(service, "at", cut, shard)?;
            for chunk in contenders.chunks_mut((VALUES_PER_CALL / dim).clamp(1, ROWS_PER_CALL)) {
                let values =
                    fetch(sharding, shard, chunk.iter().map(|one| one.row.clone()).collect(), at).await?;
                if values.len() != chunk.len() * dim {
                    return Err(
                        Problem::NodeFailed { reason: format!("shard {shard} sent wrong vectors") }.into()
                    );
                }
                chunk
                    .iter_mut()
                    .zip(values.chunks(dim))
                    .for_each(|(one, values)| one.values = values.to_vec());
            }
            best.append(&mut contenders);
            let ranking = self.clone();
            best = service.look_up(move |chain| ranking.nearest(chain, best, wanted)).await?;
        }
        for (&place, contender) in open.iter().zip(&best) {
            order[place] = contender.place;
        }
        let mut found: Vec<_> = found.into_iter().map(Some).collect();
        let results = order.into_iter().filter_map(|place| found[place].take());
        let mut results: Vec<_> = results.map(|(shard, one)| one.item.in_shard(shard)).collect();
        // As in one chain, no rounded score is better than the one before it.
        for at in 1..results.len() {
            let before = *results[at - 1].score();
            let score = results[at].score();
            let is_better = if self.metric == Metric::L2 { *score < before } else { *score > before };
            if is_better {
                *score = before;
            }
        }
        Ok(results)
    }

    /// The exact `k` nearest, in order.
    fn nearest(
        &self,
        chain: &TensorChain,
        mut all: Vec<Contender>,
        k: usize,
    ) -> Result<Vec<Contender>, ChainError> {
        all.sort_by(|a, b| (&a.row, a.shard).cmp(&(&b.row, b.shard)));
        let values: Vec<f32> = all.iter().flat_map(|one| &one.values).copied().collect();
        let dim = self.query.len();
        let (corpus, query) =
            (DenseView::new(&values, all.len(), dim)?, DenseView::new(&self.query, 1, dim)?);
        let found = chain.kernels()?.search(corpus, query, self.metric, Wanted::Top(k))?.value;
        let mut all: Vec<_> = all.into_iter().map(Some).collect();
        Ok(found.into_iter().flatten().filter_map(|near| all[near.row as usize].take()).collect())
    }
}

/// A candidate whose place its bounds leave open.
struct Contender {
    row: Row,
    shard: ShardId,
    place: usize,
    values: Vec<f32>,
}

/// The places of all runs of overlapping bounds that start among the first `k`. `bounds` is sorted by descending
/// upper bound, so each run is nearer than everything after it.
fn undecided(bounds: &[(f64, f64)], k: usize) -> Vec<usize> {
    let (mut open, mut start) = (Vec::new(), 0);
    while start < bounds.len().min(k) {
        let (mut end, mut low) = (start + 1, bounds[start].0);
        while let Some(next) = bounds.get(end).filter(|(_, high)| *high >= low) {
            (end, low) = (end + 1, low.min(next.0));
        }
        if end - start > 1 {
            open.extend(start..end);
        }
        start = end;
    }
    open
}

#[cfg(test)]
mod tests {
    use super::undecided;

    #[test]
    fn only_overlapping_bounds_that_can_reach_the_result_are_undecided() {
        let bounds = [(9.0, 10.0), (4.0, 8.0), (6.0, 7.0), (3.0, 4.0), (2.0, 2.0), (2.0, 2.0)];
        assert_eq!(undecided(&bounds, 1), [0_usize; 0]);
        assert_eq!(undecided(&bounds, 2), [1, 2, 3]);
        assert_eq!(undecided(&bounds, 9), [1, 2, 3, 4, 5]);
    }
}
