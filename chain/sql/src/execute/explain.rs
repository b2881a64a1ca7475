//! `EXPLAIN`: the steps of a statement, from the last to the first.

use std::ops::RangeInclusive;

use tensor_chain::MAX_NEAREST;

use super::access::{Access, Bounds, Keys};
use super::search::MAX_DOCUMENTS;
use super::select::Strategy;
use crate::database::{Database, SearchMethod};
use crate::error::Result;
use crate::expr::Expr;
use crate::plan::{Action, Query, Select, Write};
use crate::table::Table;
use crate::value::{Row, Value};

/// A step, followed by its details.
type Step = Vec<String>;

pub(crate) async fn explain(
    query: &Query,
    parameters: &[Value],
    database: &dyn Database,
) -> Result<Vec<Row>> {
    let steps = match query {
        Query::Select(select) => select_steps(select, parameters, database).await?,
        Query::Write(write) => write_steps(write, parameters)?,
    };
    let lines = steps.iter().enumerate().flat_map(|(depth, step)| {
        step.iter().enumerate().map(move |(line, text)| {
            let (indent, arrow) = match (depth, line) {
                (0, 0) => (0, ""),
                (_, 0) => (6 * depth - 4, "->  "),
                _ => (6 * depth + 2, ""),
            };
            vec![Value::Text(format!("{:indent$}{arrow}{text}", ""))]
        })
    });
    Ok(lines.collect())
}

async fn select_steps(select: &Select, parameters: &[Value], database: &dyn Database) -> Result<Vec<Step>> {
    let strategy = Strategy::choose(select, parameters)?;
    let mut steps = Vec::new();
    steps.extend((strategy.wanted != usize::MAX || strategy.offset > 0).then(|| vec!["Limit".to_owned()]));
    steps.extend(select.counts.then(|| vec!["Count".to_owned()]));
    steps.extend(
        (strategy.search.is_none() && !strategy.order.is_empty()).then(|| vec!["Sort in Memory".to_owned()]),
    );
    let mut step = access_step(&strategy.access, strategy.is_descending);
    if let Some(index) = &strategy.search {
        let table =
            if matches!(strategy.access, Access::Documents(_)) { Table::Documents } else { Table::Vectors };
        if table == Table::Vectors {
            Value::check_dimension(&index.search.vector, database.dimension().await?)?;
        }
        let SearchMethod { kernel, device } = database.explain_search(&index.search).await?;
        step[0] = format!(
            "Vector Index Search on {} (exact, {}, k = {})",
            table.name(),
            index.metric_name(),
            index.search.k
        );
        step.extend([format!("Kernel: {kernel}"), format!("Device: {device}")]);
        if strategy.filter != Expr::TRUE {
            let most = if table == Table::Vectors { MAX_NEAREST } else { MAX_DOCUMENTS };
            step.push(format!(
                "Filter: while too few rows pass, k grows to {most}; then the table is scanned"
            ));
        }
    }
    step.extend(strategy.height.map(|height| format!("As of height: {height}")));
    step.extend(strategy.shard.map(|shard| format!("Shard: {shard}")));
    steps.push(step);
    if let Some(inner) = &select.inner {
        steps.extend(Box::pin(select_steps(inner, parameters, database)).await?);
    }
    Ok(steps)
}

fn write_steps(Write { table, action, .. }: &Write, parameters: &[Value]) -> Result<Vec<Step>> {
    let (verb, source) = match action {
        Action::Insert(rows, _) => {
            return Ok(vec![vec![format!("Insert on {}", table.name()), format!("Rows: {}", rows.len())]]);
        }
        Action::Update(source, _) => ("Update", source),
        Action::Delete(source, _) => ("Delete", source),
    };
    let access = Access::choose(source.table, &source.filter.fold(parameters)?);
    Ok(vec![vec![format!("{verb} on {}", table.name())], access_step(&access, false)])
}

fn access_step(access: &Access, is_descending: bool) -> Step {
    let (name, details) = match access {
        Access::Subquery => ("Subquery Scan".to_owned(), Vec::new()),
        Access::OneRow => ("Result".to_owned(), Vec::new()),
        Access::Keys(table, Keys::Named(keys)) => {
            (format!("Key Lookup on {}", table.name()), vec![Some(format!("Keys: {}", keys.len()))])
        }
        Access::Keys(table, Keys::Range(Bounds { prefix, from, to })) => {
            let bounds = [
                ("Prefix", Some(prefix).filter(|prefix| !prefix.is_empty())),
                ("From", from.as_ref()),
                ("To", to.as_ref()),
            ];
            let details =
                bounds.map(|(name, key)| key.map(|key| format!("{name}: '{}'", key.replace('\'', "''"))));
            (format!("Key Scan on {}", table.name()), details.to_vec())
        }
        Access::Documents(documents) => {
            let names = documents.collections.as_ref().map(|names| format!("Collections: {}", names.len()));
            let filter = Some(&documents.filter).filter(|filter| !filter.is_null());
            (
                "Document Scan on documents".to_owned(),
                vec![names, filter.map(|filter| format!("Index Filter: {filter}"))],
            )
        }
        Access::HistoryOf(keys, heights) => (
            "Key Lookup on history".to_owned(),
            vec![Some(format!("Keys: {}", keys.len())), heights_detail(heights)],
        ),
        Access::Blocks(table, heights) => {
            let direction = if is_descending { " Backward" } else { "" };
            (format!("Block Scan{direction} on {}", table.name()), vec![heights_detail(heights)])
        }
    };
    [name].into_iter().chain(details.into_iter().flatten()).collect()
}

fn heights_detail(heights: &RangeInclusive<u64>) -> Option<String> {
    match (*heights.start(), *heights.end() == i64::MAX.unsigned_abs()) {
        _ if heights.is_empty() => Some("Heights: none".to_owned()),
        (0, true) => None,
        (low, true) => Some(format!("Heights: {low} to the tip")),
        (low, false) => Some(format!("Heights: {low} to {}", heights.end())),
    }
}
