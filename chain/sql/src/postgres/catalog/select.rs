//! Evaluates a `SELECT` on the catalogue's tables with nested loops.

use std::cell::Cell;
use std::cmp::Ordering;

use sqlparser::ast::{
    Expr, FunctionArg, FunctionArgExpr, FunctionArguments, GroupByExpr, JoinConstraint, JoinOperator,
    LimitClause, OrderByExpr, OrderByKind, OrderBySort, Query, Select, SelectItem, SetExpr, SetOperator,
    SetQuantifier, TableFactor,
};

use super::super::settings::Settings;
use super::super::types::{Field, TEXT};
use super::expression::{compare, field};
use super::{function, qualified, tables, unsupported};
use crate::budget::{keep, step};
use crate::error::{Error, Result, SqlState};
use crate::syntax::Name;
use crate::value::{Row, Value};

/// Most work of one query, in expressions, values and bytes of text.
const MAX_STEPS: usize = 500_000;
/// What one of those costs in the steps of a budget.
const STEP_COST: usize = 16;

#[derive(Default)]
pub(super) struct Relation {
    pub(super) name: String,
    /// A table that never has rows has no fields either, and any column of it is NULL.
    pub(super) fields: Vec<Field>,
    pub(super) rows: Vec<Row>,
}

/// The current row of each relation that an expression can name, the innermost last. An outer join can have none.
pub(super) type Scope<'r> = [(&'r Relation, Option<&'r Row>)];

/// A relation of the `FROM` clause, and how it joins those before it.
struct Source<'q> {
    relation: Relation,
    condition: Option<&'q Expr>,
    is_outer: bool,
}

pub(super) struct Evaluator<'a> {
    /// Without them, only the columns of the result are found.
    pub(super) parameters: Option<&'a [Value]>,
    pub(super) settings: &'a Settings,
    pub(super) depth: Cell<usize>,
    steps: Cell<usize>,
}

impl<'a> Evaluator<'a> {
    pub(super) fn new(parameters: Option<&'a [Value]>, settings: &'a Settings) -> Self {
        Self { parameters, settings, depth: Cell::new(0), steps: Cell::new(0) }
    }

    pub(super) fn spend(&self, steps: usize) -> Result<()> {
        self.steps.set(self.steps.get().saturating_add(steps));
        if self.steps.get() > MAX_STEPS {
            return Err(Error::new(SqlState::STATEMENT_TOO_COMPLEX, "the catalogue query is too complex"));
        }
        keep(steps * STEP_COST).and_then(|()| step(steps * STEP_COST))
    }

    pub(super) fn query(&self, query: &Query, outer: &Scope<'_>) -> Result<Relation> {
        if query.with.is_some() || query.fetch.is_some() {
            return Err(unsupported("WITH or FETCH"));
        }
        let order = match query.order_by.as_ref().map(|order| &order.kind) {
            Some(OrderByKind::Expressions(order)) => &order[..],
            _ => &[],
        };
        let mut result = self.body(&query.body, order, outer)?;
        match &query.limit_clause {
            None => {}
            Some(LimitClause::LimitOffset { limit: Some(limit), offset: None, .. }) => {
                if let Ok(limit) = self.value(limit, outer)?.to_string().parse() {
                    result.rows.truncate(limit);
                }
            }
            Some(_) => return Err(unsupported("OFFSET")),
        }
        Ok(result)
    }

    fn body(&self, body: &SetExpr, order: &[OrderByExpr], outer: &Scope<'_>) -> Result<Relation> {
        match body {
            SetExpr::Select(select) => self.select(select, order, outer),
            // psql asks this way for things that do not exist here.
            SetExpr::SetOperation {
                left,
                op: SetOperator::Union,
                right,
                set_quantifier: SetQuantifier::None,
            } => {
                let (left, right) = (self.body(left, &[], outer)?, self.body(right, &[], outer)?);
                if left.rows.is_empty() && right.rows.is_empty() {
                    Ok(left)
                } else {
                    Err(unsupported("UNION"))
                }
            }
            _ => Err(unsupported("this kind of query")),
        }
    }

    fn select(&self, select: &Select, order: &[OrderByExpr], outer: &Scope<'_>) -> Result<Relation> {
        let GroupByExpr::Expressions(group_keys, _) = &select.group_by else {
            return Err(unsupported("GROUP BY ALL"));
        };
        if select.having.is_some() || select.distinct.is_some() || select.into.is_some() {
            return Err(unsupported("HAVING, DISTINCT or INTO"));
        }
        let sources = self.sources(select, outer)?;
        let mut fields = Vec::new();
        let header: Vec<_> = sources.iter().map(|source| (&source.relation, None)).collect();
        for item in &select.projection {
            match item {
                SelectItem::UnnamedExpr(expr) => fields.push(field(expr, &header)?),
                SelectItem::ExprWithAlias { expr, alias } => {
                    fields.push(Field { name: Name::from(alias).text, ..field(expr, &header)? });
                }
                SelectItem::Wildcard(_) => {
                    fields.extend(header.iter().flat_map(|(from, _)| from.fields.clone()))
                }
                _ => return Err(unsupported(item)),
            }
            self.spend(fields.len())?;
        }
        let has_aggregate = select.projection.iter().any(|item| aggregate(item).is_some());
        let is_grouped = has_aggregate || !group_keys.is_empty();
        let mut groups: Vec<(Vec<Value>, Vec<Box<Scope<'_>>>)> = Vec::new();
        if has_aggregate && group_keys.is_empty() && self.parameters.is_some() {
            groups.push(Default::default());
        }
        for scope in self.join(&sources, select.selection.as_ref(), outer)? {
            if self.holds(select.selection.as_ref(), &scope)? {
                let key = group_keys.iter().map(|key| self.value(key, &scope)).collect::<Result<Vec<_>>>()?;
                self.spend(fields.len() + if is_grouped { groups.len() } else { 0 })?;
                match groups.iter_mut().take_while(|_| is_grouped).find(|(other, _)| *other == key) {
                    Some((_, group)) => group.push(scope),
                    None => groups.push((key, vec![scope])),
                }
            }
        }
        let mut sorted = Vec::new();
        for (_, group) in groups {
            let scope = group.first().cloned().unwrap_or_else(|| outer.into());
            sorted.push((self.project(select, &scope, &group, outer.len())?, scope));
        }
        let rows = self.sort(sorted, order, &fields)?;
        Ok(Relation { name: String::new(), fields, rows })
    }

    fn sources<'q>(&self, select: &'q Select, outer: &Scope<'_>) -> Result<Vec<Source<'q>>> {
        let mut sources = Vec::new();
        for from in &select.from {
            sources.push(Source {
                relation: self.relation(&from.relation, outer)?,
                condition: None,
                is_outer: false,
            });
            for join in &from.joins {
                use JoinOperator::{Inner, Join, Left, LeftOuter};
                let (condition, is_outer) = match &join.join_operator {
                    Join(JoinConstraint::On(condition)) | Inner(JoinConstraint::On(condition)) => {
                        (condition, false)
                    }
                    Left(JoinConstraint::On(condition)) | LeftOuter(JoinConstraint::On(condition)) => {
                        (condition, true)
                    }
                    _ => return Err(unsupported("this kind of join")),
                };
                let relation = self.relation(&join.relation, outer)?;
                sources.push(Source { relation, condition: Some(condition), is_outer });
            }
        }
        Ok(sources)
    }

    fn relation(&self, factor: &TableFactor, outer: &Scope<'_>) -> Result<Relation> {
        let (relation, alias) = match factor {
            TableFactor::Table { name, alias, .. } => {
                let name = qualified(name);
                let table = tables::named(&name, self.settings)
                    .ok_or_else(|| unsupported(format!("the table {name}")))?;
                self.spend(table.rows.len() * table.fields.len())?;
                (Relation { name: name.rsplit('.').next().unwrap_or_default().into(), ..table }, alias)
            }
            // JDBC joins the search path to choose between types of the same name. Here each name has one type.
            TableFactor::Derived { alias: alias @ Some(named), .. } if named.name.value == "sp" => {
                (Relation::default(), alias)
            }
            TableFactor::UNNEST { alias, array_exprs, .. } if array_exprs.len() == 1 => {
                let Value::Array(list) = self.value(&array_exprs[0], outer)? else {
                    return Err(unsupported("this unnest"));
                };
                let rows = list.into_iter().map(|value| vec![value]).collect();
                (Relation { name: String::new(), fields: vec![Field::new("unnest", TEXT)], rows }, alias)
            }
            TableFactor::Derived { subquery, alias, .. } => (self.query(subquery, outer)?, alias),
            _ => return Err(unsupported("this kind of table")),
        };
        Ok(Relation {
            name: alias.as_ref().map_or(relation.name, |alias| Name::from(&alias.name).text),
            ..relation
        })
    }

    fn join<'r>(
        &self,
        sources: &'r [Source<'_>],
        filter: Option<&Expr>,
        outer: &Scope<'r>,
    ) -> Result<Vec<Box<Scope<'r>>>> {
        let mut scopes: Vec<Box<Scope<'r>>> = self.parameters.map(|_| outer.into()).into_iter().collect();
        for Source { relation, condition, is_outer } in sources {
            for left in std::mem::take(&mut scopes) {
                self.spend((relation.rows.len() + 1) * (left.len() + 1))?;
                let with = |row| [&left[..], &[(relation, row)]].concat().into_boxed_slice();
                let before = scopes.len();
                for scope in relation.rows.iter().map(Some).map(with) {
                    // The condition need not be understood for a row that WHERE drops anyway.
                    let dropped =
                        |error| if self.holds(filter, &scope) == Ok(false) { Ok(false) } else { Err(error) };
                    if self.holds(*condition, &scope).or_else(dropped)? {
                        scopes.push(scope);
                    }
                }
                if *is_outer && scopes.len() == before {
                    scopes.push(with(None));
                }
            }
        }
        Ok(scopes)
    }

    fn holds(&self, condition: Option<&Expr>, scope: &Scope<'_>) -> Result<bool> {
        condition.map_or(Ok(true), |condition| Ok(self.value(condition, scope)? == Value::Bool(true)))
    }

    /// The first `outer` relations of the scope belong to enclosing queries.
    fn project(
        &self,
        select: &Select,
        scope: &Scope<'_>,
        group: &[Box<Scope<'_>>],
        outer: usize,
    ) -> Result<Row> {
        let mut row = Vec::new();
        for item in &select.projection {
            if let Some(call) = aggregate(item) {
                row.push(self.aggregate(call, group)?);
                continue;
            }
            if let SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } = item {
                row.push(self.value(expr, scope)?);
                continue;
            }
            for (relation, values) in &scope[outer..] {
                for index in 0..relation.fields.len() {
                    row.push(self.counted(values.map_or(Value::Null, |values| values[index].clone()))?);
                }
            }
        }
        Ok(row)
    }

    fn aggregate(&self, call: &sqlparser::ast::Function, group: &[Box<Scope<'_>>]) -> Result<Value> {
        let name = qualified(&call.name);
        let list = match &call.args {
            // An order within a group is understood only where it changes nothing.
            FunctionArguments::List(list)
                if call.filter.is_none()
                    && call.over.is_none()
                    && list.duplicate_treatment.is_none()
                    && (list.clauses.is_empty() || group.len() < 2) =>
            {
                &list.args[..]
            }
            _ => &[],
        };
        let mut values = match list {
            [FunctionArg::Unnamed(FunctionArgExpr::Wildcard)] if name == "count" => {
                return Ok(group.len().into());
            }
            [FunctionArg::Unnamed(FunctionArgExpr::Expr(expr))] => {
                group.iter().map(|scope| self.value(expr, scope)).collect::<Result<Vec<_>>>()?
            }
            _ => return Err(unsupported(format!("this use of {name}"))),
        };
        if name == "array_agg" {
            return Ok((!values.is_empty()).then_some(Value::Array(values)).into());
        }
        values.retain(|value| *value != Value::Null);
        Ok(match name.as_str() {
            "count" => values.len().into(),
            // False is less than true, so this is `bool_and` too.
            _ => values
                .into_iter()
                .min_by(|left, right| compare(left, right).unwrap_or(Ordering::Equal))
                .into(),
        })
    }

    /// A key is the number or the name of an output column, or else an expression.
    fn sort(
        &self,
        rows: Vec<(Row, Box<Scope<'_>>)>,
        order: &[OrderByExpr],
        fields: &[Field],
    ) -> Result<Vec<Row>> {
        let mut keyed = Vec::new();
        for (row, scope) in rows {
            let key = |OrderByExpr { expr, .. }: &OrderByExpr| {
                let column = match expr {
                    Expr::Value(number) => {
                        number.to_string().parse::<usize>().ok().and_then(|n| n.checked_sub(1))
                    }
                    Expr::Identifier(name) => {
                        fields.iter().position(|field| field.name == Name::from(name).text)
                    }
                    _ => None,
                };
                match column.and_then(|column| row.get(column)) {
                    Some(value) => self.counted(value.clone()),
                    None => self.value(expr, &scope),
                }
            };
            keyed.push((order.iter().map(key).collect::<Result<Vec<_>>>()?, row));
        }
        keyed.sort_by(|(left, _), (right, _)| {
            let by_key = left.iter().zip(right).zip(order).map(|((left, right), key)| {
                // By kind first, so that the order is total. NULL comes last.
                let kind = |value: &Value| (*value == Value::Null, matches!(value, Value::Int(_)));
                let ordering =
                    kind(left).cmp(&kind(right)).then(compare(left, right).unwrap_or(Ordering::Equal));
                if matches!(key.options.sort, Some(OrderBySort::Desc)) {
                    ordering.reverse()
                } else {
                    ordering
                }
            });
            by_key.fold(Ordering::Equal, Ordering::then)
        });
        Ok(keyed.into_iter().map(|(_, row)| row).collect())
    }
}

fn aggregate(item: &SelectItem) -> Option<&sqlparser::ast::Function> {
    let (SelectItem::UnnamedExpr(Expr::Function(call))
    | SelectItem::ExprWithAlias { expr: Expr::Function(call), .. }) = item
    else {
        return None;
    };
    function::AGGREGATES.contains(&qualified(&call.name).as_str()).then_some(call)
}
