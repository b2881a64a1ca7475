//! The rows of `documents`. Conditions on the metadata and the id become a filter for the index.
//!
//! That filter only has to pass every row that the conditions do, since those are applied afterwards in any case.

use std::collections::BTreeSet;

use futures_util::stream::{self, StreamExt, TryStreamExt};
use serde_json::{Value as Json, json};
use tensor_chain::document::Filter;

use super::Pages;
use super::access::allowed_values;
use super::keys::State;
use crate::database::DocumentScan;
use crate::error::{Error, Result};
use crate::expr::{Comparison, Expr, Operator};
use crate::value::{Type, Value, json};

const COLLECTION: Expr = Expr::Column(0);
const ID: Expr = Expr::Column(1);
const METADATA: usize = 3;
pub(super) const EMBEDDING: usize = 4;

/// The rows of the first page, and the most of any.
const PAGE: (usize, usize) = (16, 1_000);

/// Some documents.
#[derive(Debug, Clone)]
pub(super) struct Documents {
    /// `None` for all collections.
    pub(super) collections: Option<BTreeSet<String>>,
    /// Null for none.
    pub(super) filter: Json,
    pub(super) with_vectors: bool,
}

impl Documents {
    pub(super) fn allowed_by(condition: &Expr) -> Self {
        let names = condition.conjuncts().into_iter().find_map(|part| allowed_values(part, &COLLECTION));
        let filter = filter_of(condition).filter(|filter| Filter::new(filter).is_ok());
        Self {
            collections: names.map(|names| texts(&names).map(str::to_owned).collect()),
            filter: filter.unwrap_or_default(),
            with_vectors: true,
        }
    }

    /// A read of each of its collections that exists.
    pub(super) async fn scans(&self, state: &State) -> Result<Vec<DocumentScan>> {
        let mut names = state.database.collections(&state.view).await?;
        names.retain(|name| self.collections.as_ref().is_none_or(|wanted| wanted.contains(name)));
        let scan = |collection| DocumentScan {
            collection,
            filter: self.filter.clone(),
            limit: PAGE.0,
            with_vectors: self.with_vectors,
            nearest: None,
            after: None,
        };
        Ok(names.into_iter().map(scan).collect())
    }

    pub(super) fn scan(self, state: State) -> Pages {
        let pages = async move {
            let scans = self.scans(&state).await?;
            Ok::<_, Error>(stream::iter(scans).flat_map(move |scan| pages(state.clone(), scan)))
        };
        stream::once(pages).try_flatten().boxed()
    }
}

fn pages(state: State, scan: DocumentScan) -> Pages {
    let next = |(state, scan): (State, Option<DocumentScan>)| async move {
        let Some(scan) = scan else { return Ok(None) };
        let page = state.database.documents(&scan, &state.view).await?;
        let rest = page.next.map(|after| DocumentScan {
            after: Some(after),
            limit: (4 * scan.limit).min(PAGE.1),
            ..scan
        });
        Ok(Some((page.rows, (state, rest))))
    };
    stream::try_unfold((state, Some(scan)), next).boxed()
}

fn texts<'v>(values: &[&'v Value]) -> impl Iterator<Item = &'v str> {
    values.iter().filter_map(|value| if let Value::Text(text) = value { Some(text.as_str()) } else { None })
}

fn filter_of(condition: &Expr) -> Option<Json> {
    match condition {
        Expr::And(parts) => all(parts.iter().filter_map(filter_of).collect()),
        Expr::Or(options) => {
            Some(json!({ "$or": options.iter().map(filter_of).collect::<Option<Vec<_>>>()? }))
        }
        Expr::Call(Operator::Contains, operands) => {
            let [whole, Expr::Constant(Value::Text(part))] = operands.as_slice() else { return None };
            let mut leaves = Vec::new();
            add_leaves(&path_of(whole)?, &json::parse(part).ok()?, &mut leaves);
            all(leaves)
        }
        Expr::Among(tested, _) => equality(condition, tested),
        Expr::Call(Operator::Compare(_), operands) => operands
            .iter()
            .find_map(|tested| equality(condition, tested).or_else(|| range(condition, tested))),
        _ => None,
    }
}

fn all(mut parts: Vec<Json>) -> Option<Json> {
    if parts.len() > 1 { Some(json!({ "$and": parts })) } else { parts.pop() }
}

/// The names that `metadata -> 'a' -> 'b'` follows.
fn path_of(expr: &Expr) -> Option<Vec<&str>> {
    match expr {
        Expr::Column(METADATA) => Some(Vec::new()),
        Expr::Call(Operator::Json, operands) => path_of(operands.first()?),
        Expr::Call(Operator::Member, operands) => member_of(operands),
        _ => None,
    }
}

fn member_of(operands: &[Expr]) -> Option<Vec<&str>> {
    let [whole, Expr::Constant(Value::Text(name))] = operands else { return None };
    Some([path_of(whole)?, vec![name]].concat())
}

/// The field whose text an expression is, as a filter names it.
fn field_of(expr: &Expr) -> Option<String> {
    let Expr::Call(Operator::MemberText, operands) = expr else { return None };
    name_of(&member_of(operands)?)
}

/// A filter would take a name that starts with `$` for an operator.
fn name_of(path: &[&str]) -> Option<String> {
    path.first().filter(|first| !first.starts_with('$')).map(|_| path.join("."))
}

fn add_leaves(path: &[&str], part: &Json, leaves: &mut Vec<Json>) {
    match part {
        Json::Object(fields) => fields
            .iter()
            .for_each(|(name, part)| add_leaves(&[path, &[name.as_str()]].concat(), part, leaves)),
        Json::Array(items) => items.iter().for_each(|item| add_leaves(path, item, leaves)),
        scalar => leaves.extend(name_of(path).map(|name| json!({ name: scalar }))),
    }
}

/// A text may be that of a string, a number or a truth value.
fn equality(condition: &Expr, tested: &Expr) -> Option<Json> {
    let values = allowed_values(condition, tested)?;
    // So an array, an object and a string with a zero byte are shown.
    if texts(&values).any(|text| text.starts_with(['[', '{', '\\'])) {
        return None;
    }
    if *tested == ID {
        return Some(json!({ "$id": { "$in": texts(&values).collect::<Vec<_>>() } }));
    }
    let scalars = texts(&values).flat_map(|text| [Some(text.into()), json::parse(text).ok()]);
    Some(json!({ field_of(tested)?: { "$in": scalars.flatten().collect::<Vec<Json>>() } }))
}

/// A cast also makes a number of a string. Its rounding keeps the order, but may make a near number equal.
fn range(condition: &Expr, tested: &Expr) -> Option<Json> {
    let Expr::Call(Operator::Cast(Type::Int2 | Type::Int4 | Type::Int8 | Type::Float8), operands) = tested
    else {
        return None;
    };
    let (comparison, bound) = match condition.comparison_of(tested)? {
        (comparison, &Value::Int(number)) => (comparison, number as f64),
        (comparison, &Value::Float(number)) => (comparison, number),
        _ => return None,
    };
    let (low, high) = (bound.next_down(), bound.next_up());
    let numbers = match comparison {
        Comparison::Less | Comparison::AtMost => json!({ "$lte": high }),
        Comparison::Greater | Comparison::AtLeast => json!({ "$gte": low }),
        Comparison::Equal => json!({ "$gte": low, "$lte": high }),
        Comparison::NotEqual => return None,
    };
    Some(json!({ field_of(operands.first()?)?: { "$or": [numbers, { "$gte": "" }] } }))
}
