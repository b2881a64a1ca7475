//! `ORDER BY embedding <=> query LIMIT k` on the vector index.
//!
//! The index knows only a key prefix. Any other condition is checked on its results, and the search is repeated with a
//! larger `k` until enough rows pass. Beyond the index's largest `k`, the table is scanned. The result is always exact.

use std::collections::BTreeSet;

use futures_util::TryStreamExt;
use tensor_chain::MAX_NEAREST;
use tensor_kernels::Metric;

use super::access::{Access, Bounds, Keys};
use super::keys::{State, hold_rows};
use super::sort::Sorter;
use crate::budget::{hold, keep, step};
use crate::database::Search;
use crate::error::Result;
use crate::expr::{Comparison, Expr, Operator, distance};
use crate::plan::SortKey;
use crate::table::{CONTENT, Table};
use crate::value::{Row, Value, size_of_row, size_of_rows};

/// The factor by which `k` grows.
const GROWTH: usize = 4;

/// A query that the index can answer.
#[derive(Debug)]
pub(super) struct IndexSearch {
    /// With the first `k`.
    pub(super) search: Search,
    bounds: Bounds,
    /// The number of rows to find.
    wanted: usize,
    /// Whether further sort keys decide among equal distances, so that all of those are needed.
    needs_ties: bool,
    /// The filter refuses rows that are farther away.
    max_distance: f64,
}

impl IndexSearch {
    /// `filter` and `order` are folded. `wanted` is the limit plus the offset.
    pub(super) fn plan(access: &Access, filter: &Expr, order: &[SortKey], wanted: usize) -> Option<Self> {
        let Access::Keys(Table::Vectors, Keys::Range(bounds)) = access else { return None };
        let first =
            order.first().filter(|first| !first.is_descending && (1..=MAX_NEAREST).contains(&wanted))?;
        let Expr::Call(Operator::Distance(metric), operands) = &first.expr else { return None };
        let ([Expr::Column(CONTENT), Expr::Constant(Value::Vector(vector))]
        | [Expr::Constant(Value::Vector(vector)), Expr::Column(CONTENT)]) = operands.as_slice()
        else {
            return None;
        };
        let limits = filter.conjuncts().into_iter().filter_map(|condition| {
            match condition.comparison_of(&first.expr)? {
                (Comparison::Less | Comparison::AtMost, Value::Float(limit)) if !limit.is_nan() => {
                    Some(*limit)
                }
                _ => None,
            }
        });
        let needs_ties = order.len() > 1;
        let k = (wanted + usize::from(needs_ties)).min(MAX_NEAREST);
        let search = Search { vector: vector.clone(), metric: *metric, k, prefix: bounds.prefix.clone() };
        Some(Self {
            search,
            bounds: bounds.clone(),
            wanted,
            needs_ties,
            max_distance: limits.fold(f64::INFINITY, f64::min),
        })
    }

    /// Gives the sorter at least the `wanted` first rows that pass the filter.
    pub(super) async fn run(mut self, state: &State, filter: &Expr, sorter: &mut Sorter) -> Result<()> {
        Value::check_dimension(&self.search.vector, state.database.dimension().await?)?;
        // The index has not seen the transaction's writes, and may return what they replace.
        let mut seen: BTreeSet<String> = state.writes.keys().cloned().collect();
        self.offer_all(state, Keys::Named(seen.clone()), filter, sorter).await?;
        let (mut accepted, mut farthest) = (Vec::new(), f64::NEG_INFINITY);
        loop {
            let found = state.database.nearest(&self.search, &state.view).await?;
            let is_exhausted = found.len() < self.search.k;
            let new: Vec<_> =
                found.into_iter().map(|near| near.key).filter(|key| seen.insert(key.clone())).collect();
            keep(new.iter().map(|key| 2 * (size_of::<String>() + key.len())).sum())?;
            let mut keys = &new[..];
            while !keys.is_empty() {
                let found = state.get(keys).await?;
                let _held = hold_rows(&found)?;
                keys = &keys[found.len()..];
                for (_, row) in found.into_iter().flatten() {
                    step(size_of_row(&row))?;
                    let Some(distance) = self.distance(&row) else { continue };
                    // The index gives a zero vector the cosine 0. Here it has none, and so sorts last.
                    farthest = farthest.max(distance);
                    if filter.holds(&row)? {
                        accepted.push(distance);
                        sorter.push(&row)?;
                    }
                }
            }
            let is_settled =
                |distance: &&f64| if self.needs_ties { **distance < farthest } else { !distance.is_nan() };
            if is_exhausted
                || farthest > self.max_distance
                || accepted.iter().filter(is_settled).count() >= self.wanted
            {
                return Ok(());
            }
            if self.search.k == MAX_NEAREST {
                sorter.clear();
                return self.offer_all(state, Keys::Range(self.bounds.clone()), filter, sorter).await;
            }
            self.search.k = (self.search.k * GROWTH).min(MAX_NEAREST);
        }
    }

    async fn offer_all(&self, state: &State, keys: Keys, filter: &Expr, sorter: &mut Sorter) -> Result<()> {
        let mut pages = state.scan(Table::Vectors, keys)?;
        while let Some(rows) = pages.try_next().await? {
            let _held = hold(size_of_rows(&rows))?;
            for row in rows {
                step(size_of_row(&row))?;
                if self.distance(&row).is_some() && filter.holds(&row)? {
                    sorter.push(&row)?;
                }
            }
        }
        Ok(())
    }

    /// `None` for a vector of another dimension, which the index leaves out too.
    fn distance(&self, row: &Row) -> Option<f64> {
        let Some(Value::Vector(stored)) = row.get(CONTENT) else { return None };
        distance(self.search.metric, stored, &self.search.vector).ok()
    }

    pub(super) const fn metric_name(&self) -> &'static str {
        match self.search.metric {
            Metric::Cosine => "cosine distance",
            Metric::Dot => "negative inner product",
            Metric::L2 => "Euclidean distance",
        }
    }
}
