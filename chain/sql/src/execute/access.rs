//! Chooses how to find rows, from the conditions on keys and heights.
//!
//! The bounds here only have to include every row that passes the filter, which is applied afterwards in any case.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use tensor_chain::MAX_KEY_BYTES;

use super::documents::Documents;
use crate::expr::{Comparison, Expr, Operator, like};
use crate::table::{KEY, Table};
use crate::value::Value;

/// Where the rows of a table come from.
#[derive(Debug)]
pub(super) enum Access {
    /// There is no table.
    OneRow,
    /// The rows of a subquery.
    Subquery,
    /// `kv` or `vectors`, by ascending key.
    Keys(Table, Keys),
    /// `history`, by ascending key and height.
    HistoryOf(BTreeSet<String>, RangeInclusive<u64>),
    /// `blocks` or `history`, by height in either direction.
    Blocks(Table, RangeInclusive<u64>),
    /// `documents`, by ascending collection and id.
    Documents(Documents),
}

/// Some keys.
#[derive(Debug, Clone)]
pub(super) enum Keys {
    Named(BTreeSet<String>),
    Range(Bounds),
}

/// The keys with a prefix, from one key to another. Both are included.
#[derive(Debug, Clone, Default)]
pub(super) struct Bounds {
    pub(super) prefix: String,
    pub(super) from: Option<String>,
    pub(super) to: Option<String>,
}

impl Access {
    /// `filter` is folded.
    pub(super) fn choose(table: Option<Table>, filter: &Expr) -> Self {
        let Some(table) = table else { return Self::OneRow };
        match table {
            Table::Kv | Table::Vectors => Self::Keys(table, Keys::allowed_by(filter)),
            Table::History => match Keys::allowed_by(filter) {
                Keys::Named(keys) => Self::HistoryOf(keys, heights(filter, table)),
                Keys::Range(_) => Self::Blocks(table, heights(filter, table)),
            },
            Table::Blocks => Self::Blocks(table, heights(filter, table)),
            Table::Documents => Self::Documents(Documents::allowed_by(filter)),
        }
    }
}

impl Keys {
    pub(super) fn allowed_by(filter: &Expr) -> Self {
        let (key, mut bounds) = (Expr::Column(KEY), Bounds::default());
        for condition in filter.conjuncts() {
            if let Some(values) = allowed_values(condition, &key) {
                let texts = values
                    .into_iter()
                    .filter_map(|value| if let Value::Text(text) = value { Some(text) } else { None });
                return Self::Named(texts.filter(|text| is_key(text)).cloned().collect());
            }
            if let Some((comparison, Value::Text(text))) = condition.comparison_of(&key) {
                match comparison {
                    Comparison::AtLeast | Comparison::Greater => {
                        bounds.from = bounds.from.max(Some(shortened(text)))
                    }
                    Comparison::AtMost | Comparison::Less => {
                        bounds.to = bounds.to.into_iter().chain([text.clone()]).min()
                    }
                    Comparison::Equal | Comparison::NotEqual => {}
                }
            }
            if let Expr::Call(Operator::Like, operands) = condition
                && let [Expr::Column(KEY), Expr::Constant(Value::Text(pattern))] = operands.as_slice()
            {
                bounds.prefix = bounds.prefix.max(shortened(&like::prefix(pattern)));
            }
        }
        Self::Range(bounds)
    }
}

pub(super) fn is_key(text: &str) -> bool {
    (1..=MAX_KEY_BYTES).contains(&text.len())
}

/// The start of a text, which the database takes as a bound.
fn shortened(text: &str) -> String {
    text[..text.floor_char_boundary(MAX_KEY_BYTES)].to_owned()
}

/// The values that a condition lets a column have, if it names them.
pub(super) fn allowed_values<'e>(condition: &'e Expr, column: &Expr) -> Option<Vec<&'e Value>> {
    match condition {
        Expr::Constant(Value::Null | Value::Bool(false)) => Some(Vec::new()),
        Expr::Among(tested, values) if **tested == *column => Some(values.iter().collect()),
        Expr::Or(options) => {
            let lists = options.iter().map(|option| allowed_values(option, column));
            lists.collect::<Option<Vec<_>>>().map(|lists| lists.concat())
        }
        _ => match condition.comparison_of(column)? {
            (Comparison::Equal, value) => Some(vec![value]),
            _ => None,
        },
    }
}

/// The heights that a filter allows. The range may be empty.
fn heights(filter: &Expr, table: Table) -> RangeInclusive<u64> {
    let (height, mut low, mut high) = (Expr::Column(table.height_column()), 0, i64::MAX);
    for condition in filter.conjuncts() {
        if let Some(values) = allowed_values(condition, &height) {
            let numbers = values
                .iter()
                .filter_map(|value| if let Value::Int(number) = value { Some(*number) } else { None });
            low = low.max(numbers.clone().min().unwrap_or(0));
            high = high.min(numbers.max().unwrap_or(-1));
        }
        match condition.comparison_of(&height) {
            Some((Comparison::AtLeast, &Value::Int(number))) => low = low.max(number),
            Some((Comparison::Greater, &Value::Int(number))) => low = low.max(number.saturating_add(1)),
            Some((Comparison::AtMost, &Value::Int(number))) => high = high.min(number),
            Some((Comparison::Less, &Value::Int(number))) => high = high.min(number.saturating_sub(1)),
            _ => {}
        }
    }
    u64::try_from(high).map_or(RangeInclusive::new(1, 0), |high| low.unsigned_abs()..=high)
}
