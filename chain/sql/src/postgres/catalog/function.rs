//! The functions and casts of catalogue queries.

use sqlparser::ast::{self, Expr, FunctionArg, FunctionArgExpr, FunctionArguments};

use super::super::settings::SERVER_VERSION;
use super::super::types::{self, BOOL, Field, INT8, TEXT, TEXT_ARRAY, WireType};
use super::select::{Evaluator, Scope};
use super::{qualified, tables, unsupported};
use crate::error::{Error, Result, SqlState};
use crate::value::{Type, Value};

/// A `SELECT` without a table is answered here if it has one of these.
pub(super) const ABOUT_SERVER: &[&str] = &[
    "version",
    "current_schema",
    "current_schemas",
    "current_database",
    "current_catalog",
    "current_user",
    "session_user",
    "current_setting",
    "set_config",
    "to_regtype",
    "to_regclass",
    "pg_is_in_recovery",
    "pg_advisory_unlock_all",
];

pub(super) const WITHOUT_PARENTHESES: &[&str] =
    &["current_schema", "current_catalog", "current_user", "session_user"];

/// The aggregates. Their argument is evaluated for each row of a group.
pub(super) const AGGREGATES: &[&str] = &["count", "min", "bool_and", "array_agg"];

/// These are about comments, defaults, privileges, options, files and locks. There are none, so the result is NULL.
const ABOUT_NOTHING: &str = "obj_description col_description shobj_description pg_get_expr array_to_string array_length \
    pg_table_size pg_size_pretty pg_advisory_unlock_all";

pub(super) fn field(name: String) -> Result<Field> {
    let ty = match name.as_str() {
        // Without rows these would never be evaluated, and their one row would be missing.
        "max" | "sum" | "string_agg" => {
            return Err(unsupported("an aggregate"));
        }
        "pg_table_is_visible" | "pg_type_is_visible" | "pg_is_in_recovery" | "bool_and" => BOOL,
        "row_number" | "to_regtype" | "count" | "unnest" | "generate_subscripts" => INT8,
        "array_agg" => TEXT_ARRAY,
        _ => TEXT,
    };
    Ok(Field::new(name, ty))
}

/// Only the casts to integers, and between OIDs and names, change a value.
pub(super) fn cast(value: Value, ty: &str) -> Result<Value> {
    let undefined = |state, what| Error::new(state, format!("{what} \"{value}\" does not exist"));
    Ok(match (ty.to_ascii_lowercase().trim_start_matches("pg_catalog."), &value) {
        ("regtype", Value::Int(_)) => type_name(&value),
        ("regtype", Value::Text(name)) => {
            type_oid(name).ok_or_else(|| undefined(SqlState::UNDEFINED_OBJECT, "type"))?
        }
        ("int" | "integer" | "int2" | "int4" | "int8" | "smallint" | "bigint" | "oid", Value::Text(text)) => {
            Value::parse(text, Type::Int8)?
        }
        ("regproc", Value::Text(name)) => name.trim_start_matches("pg_catalog.").into(),
        ("regclass", Value::Text(name)) if name.parse::<u32>().is_err() => {
            let table =
                tables::tables().find(|(_, table)| table.name() == name.trim_start_matches("public."));
            Value::Int(table.ok_or_else(|| undefined(SqlState::UNDEFINED_TABLE, "relation"))?.0.into())
        }
        _ => value,
    })
}

fn type_name(oid: &Value) -> Value {
    oid.to_string().parse().ok().and_then(WireType::with_oid).map(WireType::sql_name).into()
}

fn type_oid(name: &str) -> Option<Value> {
    let name = name.trim_start_matches("public.").trim_start_matches("pg_catalog.").trim_matches('"');
    types::ALL
        .iter()
        .find(|wire| [wire.name, wire.sql_name()].contains(&name))
        .map(|wire| Value::Int(wire.oid.into()))
}

impl Evaluator<'_> {
    pub(super) fn function(&self, call: &ast::Function, scope: &Scope<'_>) -> Result<Value> {
        let name = qualified(&call.name);
        if ABOUT_NOTHING.split(' ').any(|known| known == name) {
            return Ok(Value::Null);
        }
        // JDBC numbers the columns that were not dropped, and none is.
        if name == "row_number"
            && call.over.as_ref().is_some_and(|over| over.to_string().contains("a.attnum"))
        {
            return self.value(&Expr::Identifier("attnum".into()), scope);
        }
        let arguments = match &call.args {
            FunctionArguments::None => &[][..],
            FunctionArguments::List(list) => &list.args,
            FunctionArguments::Subquery(_) => return Err(unsupported(format!("the function {name}"))),
        };
        let argument = |argument: &FunctionArg| match argument {
            FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => self.value(expr, scope),
            _ => Err(unsupported(format!("this argument of {name}"))),
        };
        self.call(&name, &arguments.iter().map(argument).collect::<Result<Vec<_>>>()?)
    }

    pub(super) fn call(&self, name: &str, arguments: &[Value]) -> Result<Value> {
        Ok(match (name, arguments) {
            ("version", []) => format!("PostgreSQL {SERVER_VERSION}").into(),
            ("current_schema", []) => "public".into(),
            ("current_schemas", [Value::Bool(true)]) => {
                Value::Array(vec!["pg_catalog".into(), "public".into()])
            }
            ("current_schemas", [_]) => Value::Array(vec!["public".into()]),
            ("current_database" | "current_catalog", []) => self.settings.database.as_str().into(),
            ("current_user" | "session_user", []) | ("pg_get_userbyid", [_]) => {
                self.settings.user.as_str().into()
            }
            ("current_setting", [Value::Text(name)]) => self.settings.show(name)?.into(),
            ("set_config", [Value::Text(name), Value::Text(value), _]) => match self.settings.show(name)? {
                current if current == *value => current.into(),
                _ => return Err(Error::unsupported("changing a parameter with set_config", "Use SET.")),
            },
            // Every node takes writes.
            ("pg_is_in_recovery", []) => false.into(),
            ("pg_table_is_visible" | "pg_type_is_visible", [_]) => true.into(),
            ("pg_encoding_to_char", [_]) => "UTF8".into(),
            ("format_type", [oid, ..]) => type_name(oid),
            ("to_regtype", [name]) => type_oid(&name.to_string()).into(),
            ("to_regclass", [name]) => cast(name.clone(), "regclass").map_or(Value::Null, |_| name.clone()),
            // The only arrays in the catalogue are lists of a key's columns, and a key has one.
            ("unnest", [Value::Array(list)]) if list.len() == 1 => list[0].clone(),
            ("generate_subscripts", [Value::Array(list), _]) if list.len() == 1 => Value::Int(0),
            ("pg_get_indexdef", [oid, ..]) => tables::index_definition(oid).into(),
            ("pg_get_constraintdef", [oid, ..]) => {
                tables::index_definition(oid).map(|_| "PRIMARY KEY (key)").into()
            }
            ("nullif", [value, other]) => (value != other).then(|| value.clone()).into(),
            ("coalesce", _) => arguments.iter().find(|value| **value != Value::Null).cloned().into(),
            _ => return Err(unsupported(format!("the function {name}"))),
        })
    }
}
