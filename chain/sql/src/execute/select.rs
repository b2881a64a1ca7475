//! Runs `SELECT`: finds the rows, then filters, counts or sorts, limits and projects them.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use futures_util::future::{BoxFuture, ready};
use futures_util::stream::{self, StreamExt, TryStreamExt};

use super::access::{Access, Keys};
use super::blocks::{Blocks, history_of};
use super::keys::State;
use super::search::IndexSearch;
use super::sort::Sorter;
use super::{PAGE_BYTES, Pages, Scope, one_page};
use crate::budget::{Reservation, hold};
use crate::database::{Database, Snapshot, View, choose_shard, pruning_notice};
use crate::error::{Error, Result, SqlState};
use crate::expr::{Expr, fold_all, project};
use crate::plan::{Select, SortKey};
use crate::table::{KEY, Table};
use crate::value::{Row, Value, size_of_row, size_of_rows};

/// A `SELECT` with its parameters put in, and its strategy chosen.
pub(super) struct Strategy {
    pub(super) access: Access,
    pub(super) filter: Expr,
    /// Empty if the rows arrive in the right order.
    pub(super) order: Vec<SortKey>,
    /// Whether blocks are read from the last to the first.
    pub(super) is_descending: bool,
    pub(super) search: Option<IndexSearch>,
    pub(super) offset: usize,
    /// The offset plus the limit.
    pub(super) wanted: usize,
    pub(super) height: Option<u64>,
    pub(super) shard: Option<u64>,
}

impl Strategy {
    pub(super) fn choose(select: &Select, parameters: &[Value]) -> Result<Self> {
        let number = |expr, clause, state| number(expr, parameters, clause, state);
        let height = number(&select.height, "AS OF HEIGHT", SqlState::INVALID_PARAMETER_VALUE)?;
        let shard = number(&select.shard, "ON SHARD", SqlState::INVALID_PARAMETER_VALUE)?;
        let limit = number(&select.limit, "LIMIT", SqlState::INVALID_ROW_COUNT_IN_LIMIT_CLAUSE)?;
        let offset = number(&select.offset, "OFFSET", SqlState::INVALID_ROW_COUNT_IN_RESULT_OFFSET_CLAUSE)?
            .unwrap_or(0) as usize;
        let wanted = limit.map_or(usize::MAX, |limit| offset.saturating_add(limit as usize));

        let filter = select.source.filter.fold_filter(parameters)?;
        let mut access = if select.inner.is_some() {
            Access::Subquery
        } else {
            Access::choose(select.source.table, &filter)
        };
        let order = select.order.iter().map(|key| Ok(SortKey { expr: key.expr.fold(parameters)?, ..*key }));
        let mut order = order.collect::<Result<Vec<_>>>()?;
        if let Access::Documents(documents) = &mut access {
            let mut exprs = order.iter().map(|key| &key.expr).chain(&select.output.exprs).chain([&filter]);
            documents.with_vectors = exprs.any(|expr| expr.reads(super::documents::EMBEDDING));
        }
        let natural = natural_order(&access, &order);
        if natural.is_some() {
            order.clear();
        }
        let search = IndexSearch::plan(&access, &filter, &order, wanted);
        Ok(Self {
            access,
            filter,
            order,
            is_descending: natural == Some(true),
            search,
            offset,
            wanted,
            height,
            shard,
        })
    }

    /// The state to read. One with `AS OF HEIGHT` is without the transaction's writes.
    async fn state(&self, scope: &mut Scope<'_>) -> Result<State> {
        let database = scope.database.clone();
        let is_one_key = matches!(&self.access, Access::Keys(_, Keys::Named(keys)) if keys.len() == 1);
        if matches!(self.access, Access::OneRow | Access::Subquery)
            || is_one_key && scope.is_alone && self.height.or(self.shard).is_none()
        {
            return Ok(State { database, view: View::Latest, writes: Arc::default() });
        }
        if self.height.or(self.shard).is_none() {
            return scope.state().await;
        }
        let shard = choose_shard(self.shard, database.shard_count())?;
        // No row would look as if the keys had no value.
        if let Access::Keys(_, Keys::Named(keys)) | Access::HistoryOf(keys, _) = &self.access
            && let Some(key) = keys.first()
            && keys.iter().all(|key| database.shard_of(key) != shard)
        {
            let message = format!("key {key:?} is in shard {}, not in shard {shard}", database.shard_of(key));
            return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
        }
        let (Snapshot { heights }, writes) = match self.height {
            Some(_) => (database.snapshot().await?, Arc::default()),
            None => (scope.snapshot().await?, scope.pending.writes()),
        };
        let tip = heights.get(usize::from(shard)).copied().unwrap_or(0);
        let view = match self.height.unwrap_or(tip) {
            height if height > tip => {
                let message = format!("height {height} is above the tip, which is at height {tip}");
                return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
            }
            height if heights.len() > 1 => View::Shard { shard, height },
            height => View::At(Snapshot { heights: vec![height] }),
        };
        Ok(State { database, view, writes })
    }

    /// The shards whose history it reads from the start, each with one of the keys that it names there.
    fn whole_histories(&self, database: &dyn Database) -> Result<BTreeMap<u16, Option<&str>>> {
        Ok(match &self.access {
            Access::HistoryOf(keys, heights) if heights.contains(&0) => {
                keys.iter().map(|key| (database.shard_of(key), Some(key.as_str()))).collect()
            }
            Access::Blocks(_, heights) if heights.contains(&0) => {
                [(choose_shard(self.shard, database.shard_count())?, None)].into()
            }
            _ => BTreeMap::new(),
        })
    }

    /// The rows that pass the filter. `inner` has those of the subquery.
    fn rows(&self, state: &State, inner: Option<Pages>) -> Result<Pages> {
        let database = state.database.clone();
        let visible = |heights: &RangeInclusive<u64>, shard: u16| {
            let tip = match state.view {
                View::At(ref snapshot) => snapshot.heights.get(usize::from(shard)).copied(),
                View::Shard { shard: only, height } => (only == shard).then_some(height),
                View::Latest => None,
            };
            tip.map_or(RangeInclusive::new(1, 0), |tip| *heights.start()..=tip.min(*heights.end()))
        };
        let pages = match &self.access {
            Access::OneRow | Access::Subquery => inner.unwrap_or_else(|| one_page(vec![Vec::new()])),
            Access::Keys(table, keys) => state.scan(*table, keys.clone())?,
            Access::Documents(documents) => documents.clone().scan(state.clone()),
            Access::HistoryOf(keys, heights) => {
                let keys = keys.iter().map(|key| (key.clone(), visible(heights, database.shard_of(key))));
                history_of(database.clone(), keys.filter(|(_, heights)| !heights.is_empty()).collect())
            }
            Access::Blocks(table, heights) => {
                let shard = choose_shard(self.shard, database.shard_count())?;
                let (table, heights, is_descending) = (*table, visible(heights, shard), self.is_descending);
                Blocks { database, table, shard, heights, is_descending }.scan()
            }
        };
        filtered(pages, self.filter.clone())
    }
}

/// The argument of a clause such as `LIMIT`, if it has one. `state` is that of a negative one.
pub(super) fn number(
    expr: &Option<Expr>,
    parameters: &[Value],
    clause: &str,
    state: SqlState,
) -> Result<Option<u64>> {
    match expr.as_ref().map(|expr| expr.value(parameters)).transpose()? {
        Some(Value::Int(number)) => u64::try_from(number)
            .map(Some)
            .map_err(|_| Error::new(state, format!("{clause} must not be negative"))),
        Some(_) if state == SqlState::INVALID_PARAMETER_VALUE => {
            Err(Error::new(state, format!("{clause} must not be null")))
        }
        _ => Ok(None),
    }
}

/// If the rows can be read in this order: whether that is backwards.
fn natural_order(access: &Access, order: &[SortKey]) -> Option<bool> {
    let is_by = |columns: &[usize]| {
        order.len() <= columns.len()
            && order.iter().zip(columns).all(|(key, column)| key.expr == Expr::Column(*column))
    };
    let is_ascending = order.iter().all(|key| !key.is_descending);
    let height = Table::History.height_column();
    match access {
        Access::OneRow => Some(false),
        Access::Subquery => order.is_empty().then_some(false),
        Access::Documents(documents) => {
            let is_one = documents.collections.as_ref().is_some_and(|names| names.len() == 1);
            (is_ascending && (is_by(&[0, 1]) || is_one && is_by(&[1]))).then_some(false)
        }
        Access::Keys(..) => (is_ascending && is_by(&[KEY])).then_some(false),
        Access::HistoryOf(keys, _) => {
            (is_ascending && (is_by(&[KEY, height]) || keys.len() == 1 && is_by(&[height]))).then_some(false)
        }
        Access::Blocks(table, _) => is_by(&[table.height_column()]).then_some(!is_ascending),
    }
}

/// The rows that pass a filter. Each page counts against the statement's memory until the next is taken.
pub(super) fn filtered(pages: Pages, filter: Expr) -> Result<Pages> {
    let mut held = hold(0)?;
    let mut keep = move |rows: Vec<Row>| {
        held.resize(size_of_rows(&rows))?;
        let kept = rows
            .into_iter()
            .filter_map(|row| filter.holds(&row).map(|holds| holds.then_some(row)).transpose());
        kept.collect()
    };
    Ok(pages.and_then(move |rows| ready(keep(rows))).boxed())
}

/// Boxed, since it is recursive.
fn subquery<'a>(
    inner: &'a Select,
    parameters: &'a [Value],
    scope: &'a mut Scope<'_>,
) -> BoxFuture<'a, Result<Pages>> {
    Box::pin(select(inner, parameters, scope))
}

/// Runs a `SELECT`. Counting and sorting happen in this call; other rows are read as the pages are taken.
pub(crate) async fn select(select: &Select, parameters: &[Value], scope: &mut Scope<'_>) -> Result<Pages> {
    let mut strategy = Strategy::choose(select, parameters)?;
    let mut output = fold_all(&select.output.exprs, parameters)?;
    let state = strategy.state(scope).await?;
    let (offset, wanted) = (strategy.offset, strategy.wanted);
    if let Access::Keys(_, Keys::Named(keys)) = &strategy.access
        && !scope.is_alone
        && strategy.height.is_none()
    {
        keys.iter().try_for_each(|key| scope.pending.depend_on(key))?;
    }
    let inner = match &select.inner {
        Some(inner) => Some(subquery(inner, parameters, scope).await?),
        None => None,
    };
    let mut pages = strategy.rows(&state, inner)?;
    for (shard, key) in strategy.whole_histories(&*state.database)? {
        scope.notices.extend(pruning_notice(&*state.database, shard, key).await);
    }
    if select.counts {
        let count = pages.try_fold(0, |count, rows| ready(Ok(count + rows.len()))).await?;
        return Ok(window(one_page(vec![vec![Value::from(count)]]), offset, wanted));
    }
    if strategy.order.is_empty() && !select.locks {
        return Ok(projected(window(pages, offset, wanted), output));
    }

    output.extend(select.locks.then_some(Expr::Column(KEY)));
    if strategy.order.is_empty() {
        pages = window(pages, 0, wanted);
    }
    let mut sorter = Sorter::new(strategy.order, output, wanted, scope.max_rows)?;
    match strategy.search.take() {
        Some(search) => search.run(&state, &strategy.filter, &mut sorter).await?,
        None => {
            while let Some(rows) = pages.try_next().await? {
                rows.iter().try_for_each(|row| sorter.push(row))?;
            }
        }
    }
    let (mut rows, memory) = sorter.finish()?;
    if select.locks {
        rows.iter_mut().filter_map(Vec::pop).try_for_each(|key| scope.pending.depend_on(&key.to_string()))?;
    }
    Ok(stream::iter(in_pages(rows.into_iter().skip(offset).map(Ok), memory)).boxed())
}

/// The rows from `offset` up to `end`. No page is read after those.
fn window(pages: Pages, offset: usize, end: usize) -> Pages {
    let windowed = stream::try_unfold((pages, 0), move |(mut pages, passed): (Pages, usize)| async move {
        if passed.max(offset) >= end {
            return Ok(None);
        }
        let Some(mut rows) = pages.try_next().await? else { return Ok(None) };
        rows.truncate(end - passed);
        let count = rows.len();
        rows.drain(..offset.saturating_sub(passed).min(count));
        Ok(Some((rows, (pages, passed + count))))
    });
    windowed.boxed()
}

fn projected(pages: Pages, output: Vec<Expr>) -> Pages {
    let output = Arc::new(output);
    let split = pages.map_ok(move |rows| {
        let output = output.clone();
        stream::iter(in_pages(
            rows.into_iter().map(move |row| project(&output, &row)),
            Reservation::default(),
        ))
    });
    split.try_flatten().boxed()
}

/// Collects rows into pages of about [`PAGE_BYTES`]. `memory` covers the rows, and is given back as they leave.
fn in_pages(
    mut rows: impl Iterator<Item = Result<Row>>,
    mut memory: Reservation,
) -> impl Iterator<Item = Result<Vec<Row>>> {
    let mut next_page = move || {
        let (mut page, mut bytes, mut held) = (Vec::new(), 0, hold(0)?);
        while bytes < PAGE_BYTES
            && let Some(row) = rows.next().transpose()?
        {
            bytes += size_of_row(&row);
            held.resize(bytes)?;
            page.push(row);
        }
        memory.shrink(bytes);
        Ok(Some(page).filter(|page| !page.is_empty()))
    };
    std::iter::from_fn(move || next_page().transpose())
}
