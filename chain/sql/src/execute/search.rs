//! `ORDER BY embedding <=> query LIMIT k` on the vector index.
//!
//! The index knows only a key prefix, or a filter on documents. Any other condition is checked on its results, and the
//! search is repeated with a larger `k` until enough rows pass. Beyond the index's largest `k`, the table is scanned.
//! The result is always exact.

use std::collections::BTreeSet;

use futures_util::TryStreamExt;
use tensor_chain::MAX_NEAREST;
use tensor_kernels::Metric;

use super::access::{Access, Bounds, Keys};
use super::documents::{Documents, EMBEDDING};
use super::keys::{State, hold_rows};
use super::select::filtered;
use super::sort::Sorter;
use crate::budget::{hold, keep, step};
use crate::database::Search;
use crate::error::Result;
use crate::expr::{Comparison, Expr, Operator, distance};
use crate::plan::SortKey;
use crate::table::{CONTENT, Table};
use crate::value::{Value, size_of_row, size_of_rows};

/// The factor by which `k` grows.
const GROWTH: usize = 4;
/// The greatest `k` for documents, whose results come whole and at once.
pub(super) const MAX_DOCUMENTS: usize = 1_024;

/// A query that the index can answer.
#[derive(Debug)]
pub(super) struct IndexSearch {
    /// With the first `k`.
    pub(super) search: Search,
    among: Among,
    /// The number of rows to find.
    wanted: usize,
    /// Whether further sort keys decide among equal distances, so that all of those are needed.
    needs_ties: bool,
    /// The filter refuses rows that are farther away.
    max_distance: f64,
}

#[derive(Debug)]
enum Among {
    Vectors(Bounds),
    Documents(Documents),
}

impl IndexSearch {
    /// `filter` and `order` are folded. `wanted` is the limit plus the offset.
    pub(super) fn plan(access: &Access, filter: &Expr, order: &[SortKey], wanted: usize) -> Option<Self> {
        let (among, prefix, embedding) = match access {
            Access::Keys(Table::Vectors, Keys::Range(bounds)) => {
                (Among::Vectors(bounds.clone()), bounds.prefix.clone(), CONTENT)
            }
            Access::Documents(documents) => (Among::Documents(documents.clone()), String::new(), EMBEDDING),
            _ => return None,
        };
        let first =
            order.first().filter(|first| !first.is_descending && (1..=MAX_NEAREST).contains(&wanted))?;
        let Expr::Call(Operator::Distance(metric), operands) = &first.expr else { return None };
        let vector = match operands.as_slice() {
            [Expr::Column(column), Expr::Constant(Value::Vector(vector))]
            | [Expr::Constant(Value::Vector(vector)), Expr::Column(column)]
                if *column == embedding =>
            {
                vector
            }
            _ => return None,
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
        let search = Search { vector: vector.clone(), metric: *metric, k, prefix };
        Some(Self { search, among, wanted, needs_ties, max_distance: limits.fold(f64::INFINITY, f64::min) })
    }

    /// Gives the sorter at least the `wanted` first rows that pass the filter.
    pub(super) async fn run(mut self, state: &State, filter: &Expr, sorter: &mut Sorter) -> Result<()> {
        let bounds = match &self.among {
            Among::Vectors(bounds) => bounds.clone(),
            Among::Documents(documents) => return self.run_on(documents, state, filter, sorter).await,
        };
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
                    let Some(distance) = self.distance(&row[CONTENT]) else { continue };
                    // The index gives a zero vector the cosine 0. Here it has none, and so sorts last.
                    farthest = farthest.max(distance);
                    if filter.holds(&row)? {
                        accepted.push(distance);
                        sorter.push(&row)?;
                    }
                }
            }
            if is_exhausted || self.is_settled(&accepted, farthest) {
                return Ok(());
            }
            if self.search.k == MAX_NEAREST {
                sorter.clear();
                return self.offer_all(state, Keys::Range(bounds), filter, sorter).await;
            }
            self.search.k = (self.search.k * GROWTH).min(MAX_NEAREST);
        }
    }

    /// Whether no row beyond the distance `farthest` can be wanted, given the distances of those that passed.
    fn is_settled(&self, accepted: &[f64], farthest: f64) -> bool {
        let is_sure =
            |distance: &&f64| if self.needs_ties { **distance < farthest } else { !distance.is_nan() };
        farthest > self.max_distance || accepted.iter().filter(is_sure).count() >= self.wanted
    }

    /// Each collection gives its own first rows. If one has too few that pass, all are scanned.
    async fn run_on(
        &self,
        documents: &Documents,
        state: &State,
        filter: &Expr,
        sorter: &mut Sorter,
    ) -> Result<()> {
        'collections: for mut scan in documents.scans(state).await? {
            (scan.limit, scan.nearest) =
                (self.search.k, Some((self.search.vector.clone(), self.search.metric)));
            while scan.limit <= MAX_DOCUMENTS {
                let rows = state.database.documents(&scan, &state.view).await?.rows;
                let _held = hold(size_of_rows(&rows))?;
                let (mut passed, mut accepted, mut farthest) = (Vec::new(), Vec::new(), f64::NEG_INFINITY);
                for row in &rows {
                    step(size_of_row(row))?;
                    let distance = self.distance(&row[EMBEDDING]).unwrap_or(f64::NAN);
                    farthest = farthest.max(distance);
                    if filter.holds(row)? {
                        passed.push(row);
                        accepted.push(distance);
                    }
                }
                if rows.len() < scan.limit || self.is_settled(&accepted, farthest) {
                    passed.into_iter().try_for_each(|row| sorter.push(row))?;
                    continue 'collections;
                }
                scan.limit *= GROWTH;
            }
            sorter.clear();
            let mut pages = filtered(documents.clone().scan(state.clone()), filter.clone())?;
            while let Some(rows) = pages.try_next().await? {
                rows.iter().try_for_each(|row| sorter.push(row))?;
            }
            break;
        }
        Ok(())
    }

    async fn offer_all(&self, state: &State, keys: Keys, filter: &Expr, sorter: &mut Sorter) -> Result<()> {
        let mut pages = state.scan(Table::Vectors, keys)?;
        while let Some(rows) = pages.try_next().await? {
            let _held = hold(size_of_rows(&rows))?;
            for row in rows {
                step(size_of_row(&row))?;
                if self.distance(&row[CONTENT]).is_some() && filter.holds(&row)? {
                    sorter.push(&row)?;
                }
            }
        }
        Ok(())
    }

    /// `None` for a vector of another dimension, which the index leaves out too.
    fn distance(&self, embedding: &Value) -> Option<f64> {
        let Value::Vector(stored) = embedding else { return None };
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
