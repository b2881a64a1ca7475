//! JSON Lines: on each line an object, whose keys are the columns, or an array of numbers.

use std::borrow::Cow;
use std::collections::HashMap;
use std::fmt;
use std::io::{BufRead, Read};
use std::path::Path;

use serde::Deserialize;
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

use super::cell::{Cell, Notation, kind, push_number, push_vector};
use super::decode::open;
use super::{MAX_ROW_BYTES, SAMPLE_BYTES, SAMPLE_ROWS};
use crate::files::columns::{Column, choose};
use crate::files::error::Fault;
use crate::files::matrix::{Labels, Matrix};
use crate::files::{Context, NO_ROWS, ReadOptions, Rows, TextOptions, Texts, memory};

pub(in crate::files) fn read(path: &Path, context: &mut Context<'_>) -> Result<Rows, Fault> {
    "text".clone_into(&mut context.element_type);
    let mut arrays = None;
    each_line(path, |line| {
        arrays = Some(line.starts_with('['));
        Ok(false)
    })?;
    match arrays {
        Some(true) => read_arrays(path, context),
        Some(false) => read_objects(path, context),
        None => Err(Fault::content(NO_ROWS)),
    }
}

fn read_arrays(path: &Path, context: &mut Context<'_>) -> Result<Rows, Fault> {
    context.refuse_options(true)?;
    let mut matrix = Matrix::new(Labels::Positions, context);
    each_line(path, |line| {
        if line
            .strip_prefix('[')
            .is_none_or(|rest| rest.is_empty() || rest.trim_start().starts_with(['[', '{']))
        {
            return Err(Fault::content(format!("expected an array of numbers; {ONE_A_LINE}")));
        }
        push_vector(&mut matrix, line)?;
        matrix.end_row().map(|()| true)
    })?;
    matrix.finish(context)
}

fn read_objects(path: &Path, context: &mut Context<'_>) -> Result<Rows, Fault> {
    let columns = sample(path, context.options)?;
    let positions: HashMap<&str, usize> =
        columns.iter().enumerate().map(|(at, column)| (&*column.name, at)).collect();
    let choice = choose(&columns, context)?;
    let (mut matrix, mut ids) = (Matrix::new(choice.labels(&columns), context), Vec::new());
    let mut row_values = Vec::new();
    each_line(path, |line| {
        let mut values = vec![None; columns.len()];
        for (guess, (Key(key), value)) in fields(line)?.into_iter().enumerate() {
            let in_order = columns.get(guess).is_some_and(|column| column.name == key);
            let Some(at) = (if in_order { Some(guess) } else { positions.get(&*key).copied() }) else {
                continue;
            };
            if values[at].replace(value.get()).is_some() {
                return Err(Fault::content(format!("the key `{key}` appears twice; remove one")));
            }
        }
        for &at in &choice.components {
            let cell = unquoted(values[at].unwrap_or_default()).trim();
            if choice.is_vector {
                push_vector(&mut matrix, cell)?;
            } else {
                push_number(&mut matrix, cell, Notation::PLAIN)?;
            }
        }
        if let Some(at) = choice.id {
            memory::push(&mut ids, as_text(values[at]))?;
        }
        if let Some(at) = choice.value {
            memory::push(&mut row_values, as_text(values[at]).into_bytes())?;
        }
        matrix.end_row().map(|()| true)
    })?;
    context.ids = choice.id.map(|_| ids);
    context.values = choice.value.map(|_| row_values);
    matrix.finish(context)
}

pub(in crate::files) fn read_texts(path: &Path, options: &TextOptions) -> Result<Texts, Fault> {
    let (columns, mut found) = (sample(path, &ReadOptions::default())?, Texts::default());
    let names: Vec<&str> = columns.iter().map(|column| &*column.name).collect();
    if names.is_empty() {
        return Err(Fault::content(NO_ROWS));
    }
    let (column, id) = options.choose(&names, &mut found)?;
    each_line(path, |line| {
        let fields = fields(line)?;
        let cell = |at: usize| {
            let mut values =
                fields.iter().filter(|(Key(key), _)| key == names[at]).map(|(_, value)| value.get());
            match (values.next(), values.next()) {
                (value, None) => Ok(as_text(value)),
                _ => Err(Fault::content(format!("the key `{}` appears twice; remove one", names[at]))),
            }
        };
        found.push(cell(column)?, id.map(cell).transpose()?).map(|()| true)
    })?;
    Ok(found)
}

/// The keys of the first lines, in the order in which they appear.
fn sample(path: &Path, options: &ReadOptions) -> Result<Vec<Column>, Fault> {
    let (mut positions, mut columns) = (HashMap::new(), Vec::<(String, Vec<Cell>)>::new());
    let (mut rows, mut bytes) = (0, 0);
    each_line(path, |line| {
        for (Key(key), value) in fields(line)? {
            let value = value.get();
            let cell = match Cell::of(unquoted(value)) {
                _ if value == "null" => Cell::Empty,
                // Digits in a string are a code, such as a postcode, unless --columns names them.
                Cell::Number { .. }
                    if value.starts_with('"') && !options.columns.iter().any(|name| *name == key) =>
                {
                    Cell::Text
                }
                Cell::Missing => Cell::Empty,
                cell => cell,
            };
            let at = *positions.entry(key.to_string()).or_insert(columns.len());
            if at == columns.len() {
                columns.push((key.into_owned(), Vec::new()));
            }
            columns[at].1.push(cell);
        }
        (rows, bytes) = (rows + 1, bytes + line.len());
        Ok(rows < SAMPLE_ROWS && bytes < SAMPLE_BYTES)
    })?;
    let column = |(name, cells): (String, Vec<Cell>)| Column {
        name,
        kind: kind(cells.into_iter()),
        on_request: false,
    };
    Ok(columns.into_iter().map(column).collect())
}

const ONE_A_LINE: &str = "JSON Lines has one row on each line, as `jq -c '.[]'` writes an array";

/// Calls `take` with each line that is not blank, until it returns `false`.
fn each_line(path: &Path, mut take: impl FnMut(&str) -> Result<bool, Fault>) -> Result<(), Fault> {
    each_raw_line(path, ONE_A_LINE, |line| {
        let line =
            str::from_utf8(line).map_err(|_| Fault::content("invalid UTF-8; save the file as UTF-8"))?;
        if line.trim().is_empty() { Ok(true) } else { take(line.trim()) }
    })
}

/// Calls `take` with the bytes of each line, until it returns `false`. `remedy` is for a line that is too long.
pub(super) fn each_raw_line(
    path: &Path,
    remedy: &str,
    mut take: impl FnMut(&[u8]) -> Result<bool, Fault>,
) -> Result<(), Fault> {
    let (mut reader, mut bytes) = (open(path)?, Vec::new());
    for number in 1_u64.. {
        let mut next = || -> Result<bool, Fault> {
            bytes.clear();
            match reader.by_ref().take(MAX_ROW_BYTES as u64 + 1).read_until(b'\n', &mut bytes)? {
                0 => return Ok(false),
                1..=MAX_ROW_BYTES => {}
                _ => {
                    return Err(Fault::content(format!("longer than {} MiB; {remedy}", MAX_ROW_BYTES >> 20)));
                }
            }
            take(&bytes)
        };
        if !next().map_err(|fault| fault.at(format_args!("line {number}")))? {
            break;
        }
    }
    Ok(())
}

/// The content of a string, nothing for a null or a missing field, and the JSON of anything else.
fn as_text(value: Option<&str>) -> String {
    let value = value.filter(|&value| value != "null").unwrap_or_default();
    let text = value.starts_with('"').then(|| serde_json::from_str(value).ok()).flatten();
    text.unwrap_or_else(|| value.to_owned())
}

fn unquoted(value: &str) -> &str {
    value.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).unwrap_or(value)
}

#[derive(Deserialize)]
struct Key<'a>(#[serde(borrow)] Cow<'a, str>);

type Fields<'a> = Vec<(Key<'a>, &'a RawValue)>;

/// The keys of an object in their order, with values that are checked but not converted.
fn fields(line: &str) -> Result<Fields<'_>, Fault> {
    struct InOrder;
    impl<'a> Visitor<'a> for InOrder {
        type Value = Fields<'a>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("an object")
        }

        fn visit_map<M: MapAccess<'a>>(self, mut map: M) -> Result<Self::Value, M::Error> {
            std::iter::from_fn(|| map.next_entry().transpose()).collect()
        }
    }
    let mut parser = serde_json::Deserializer::from_str(line);
    let parsed = parser.deserialize_map(InOrder).and_then(|fields| parser.end().map(|()| fields));
    parsed.map_err(|error| {
        let rest = line.get(error.column().saturating_sub(1)..).unwrap_or_default();
        let (problem, remedy) = if rest.starts_with("NaN") || rest.starts_with("Infinity") {
            ("NaN and Infinity are not finite numbers".to_owned(), "drop the row or fill in the value")
        } else {
            let text = error.to_string();
            (format!("invalid JSON ({})", text.split(" at line ").next().unwrap_or_default()), ONE_A_LINE)
        };
        Fault::content(format!("character {}: {problem}; {remedy}", error.column()))
    })
}
