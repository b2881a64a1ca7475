//! JSON Lines: on each line an object, whose keys are the columns, or an array of numbers.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};
use std::fmt;
use std::io::{BufRead, Read};

use serde::Deserialize;
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

use super::cell::{Cell, Notation, kind, push_number, push_vector, usable_kind};
use super::decode::open_lines;
use super::{MAX_ROW_BYTES, NOT_UTF_8, SAMPLE_BYTES, SAMPLE_ROWS};
use crate::files::columns::{Column, choose};
use crate::files::encoding::{Encoding, Visit};
use crate::files::error::Fault;
use crate::files::field::Field;
use crate::files::matrix::Labels;
use crate::files::non_finite::{Masked, may_have_non_finite};
use crate::files::source::Source;
use crate::files::{Context, NO_ROWS, ReadOptions, memory};

/// The name of the only column of a file of arrays.
const ARRAYS: &str = "values";
/// Objects within objects are searched for columns to this depth.
const MAX_DEPTH: usize = 8;

pub(in crate::files) fn read(source: Source, context: &mut Context<'_>) -> Result<(), Fault> {
    "text".clone_into(&mut context.element_type);
    match holds_arrays(&source)? {
        Some(true) => read_arrays(source, context),
        Some(false) => read_objects(source, context),
        None => Err(Fault::content(NO_ROWS)),
    }
}

fn holds_arrays(source: &Source) -> Result<Option<bool>, Fault> {
    let mut arrays = None;
    each_line(source, |line| {
        arrays = Some(line.starts_with('['));
        Ok(false)
    })?;
    Ok(arrays)
}

fn read_arrays(source: Source, context: &mut Context<'_>) -> Result<(), Fault> {
    context.refuse_options(true)?;
    let mut matrix = context.take_matrix(Labels::Positions);
    each_line(&source, |line| {
        let is_flat = |rest: &str| !rest.is_empty() && !rest.contains('{') && rest.matches('[').count() <= 1;
        if !line.strip_prefix('[').is_some_and(is_flat) {
            return Err(Fault::content(format!("expected an array of numbers; {ONE_A_LINE}")));
        }
        push_vector(&mut matrix, line)?;
        matrix.end_row().map(|()| true)
    })?;
    context.add_part(source, Encoding::JsonLines, matrix);
    Ok(())
}

fn read_objects(source: Source, context: &mut Context<'_>) -> Result<(), Fault> {
    let columns = sample(&source, context.options)?;
    let choice = choose(&columns, context)?;
    let mut matrix = context.take_matrix(choice.labels(&columns));
    let wanted = choice.components.iter().chain(&choice.id).chain(&choice.value);
    let wanted: Vec<&str> = wanted.map(|&at| &*columns[at].name).collect();
    each_row(&source, &wanted, |values| {
        let (components, mut others) =
            (&values[..choice.components.len()], values[choice.components.len()..].iter());
        for cell in components.iter().map(|value| unquoted(value).trim()) {
            let pushed = if choice.is_vector {
                push_vector(&mut matrix, cell)
            } else {
                push_number(&mut matrix, cell, Notation::PLAIN)
            };
            pushed.map_err(|fault| match may_have_non_finite(cell) {
                true => fault.remedy("NaN and Infinity can only be in columns that are not compared"),
                false => fault,
            })?;
        }
        let mut next = || others.next().and_then(|value| Field::of_json(value).text).unwrap_or_default();
        choice.id.map_or(Ok(()), |_| context.push_id(next()))?;
        choice.value.map_or(Ok(()), |_| context.push_value(next().into_bytes()))?;
        matrix.end_row()
    })?;
    context.add_part(source, Encoding::JsonLines, matrix);
    Ok(())
}

/// With `all`, the keys of the whole file. Without, those of its first lines, and the keys of objects within them.
pub(in crate::files) fn names(source: &Source, all: bool) -> Result<Vec<String>, Fault> {
    if holds_arrays(source)? == Some(true) {
        return Ok(vec![ARRAYS.to_owned()]);
    }
    if !all {
        return Ok(sample(source, &ReadOptions::default())?.into_iter().map(|column| column.name).collect());
    }
    let (mut seen, mut names, mut meter) = (HashSet::new(), Vec::new(), memory::Meter::default());
    each_line(source, |line| {
        for (Key(key), _) in fields(line)?.into_iter().filter(|(Key(key), _)| seen.insert(key.to_string())) {
            meter.push(&mut names, 2 * key.len() + 128, key.into_owned())?;
        }
        Ok(true)
    })?;
    Ok(names)
}

pub(in crate::files) fn scan(source: &Source, wanted: &[&str], visit: &mut Visit<'_>) -> Result<(), Fault> {
    if holds_arrays(source)? == Some(true) {
        return each_line(source, |line| visit(&mut vec![Field::of_json(line); wanted.len()]).map(|()| true));
    }
    each_row(source, wanted, |values| {
        visit(&mut values.iter().map(|value| Field::of_json(value)).collect::<Vec<_>>())
    })
}

/// Calls `take` with the JSON of each row's `wanted` values; one that is missing is empty.
fn each_row(
    source: &Source,
    wanted: &[&str],
    mut take: impl FnMut(&[&str]) -> Result<(), Fault>,
) -> Result<(), Fault> {
    let positions: foldhash::HashMap<&str, usize> = wanted.iter().copied().zip(0..).collect();
    let slots: Vec<usize> = wanted.iter().map(|name| positions[name]).collect();
    let depth = if wanted.iter().any(|name| name.contains('.')) { MAX_DEPTH } else { 0 };
    each_line(source, |line| {
        let mut values = vec![""; wanted.len()];
        each_member(line, "", depth, &mut |key, value, _| match positions.get(key) {
            Some(&at) if !std::mem::replace(&mut values[at], value).is_empty() => {
                Err(Fault::content(format!("the key `{key}` appears twice; remove one")))
            }
            _ => Ok(()),
        })?;
        take(&slots.iter().map(|&at| values[at]).collect::<Vec<_>>()).map(|()| true)
    })
}

/// Calls `take` with the key and the value of each member, and whether it is nested: then the key is `parent.field`.
fn each_member<'a>(
    object: &'a str,
    parent: &str,
    depth: usize,
    take: &mut dyn FnMut(&str, &'a str, bool) -> Result<(), Fault>,
) -> Result<(), Fault> {
    for (Key(key), value) in fields(object)? {
        let key = if parent.is_empty() { key } else { format!("{parent}.{key}").into() };
        take(&key, value, !parent.is_empty())?;
        if depth > 0 && value.starts_with('{') {
            each_member(value, &key, depth - 1, take)?;
        }
    }
    Ok(())
}

/// The keys of the first lines, in the order in which they appear.
fn sample(source: &Source, options: &ReadOptions) -> Result<Vec<Column>, Fault> {
    let (mut positions, mut columns) = (HashMap::new(), Vec::<(Column, Vec<Cell>)>::new());
    let (mut rows, mut bytes, mut meter) = (0, 0, memory::Meter::default());
    each_line(source, |line| {
        each_member(line, "", MAX_DEPTH, &mut |key, value, is_nested| {
            let cell = match Cell::of(unquoted(value)) {
                _ if value == "null" => Cell::Empty,
                // Digits in a string are a code, such as a postcode, unless --columns names them.
                Cell::Number { .. }
                    if value.starts_with('"') && !options.columns.iter().any(|name| name == key) =>
                {
                    Cell::Text
                }
                Cell::Missing => Cell::Empty,
                cell => cell,
            };
            let at = *positions.entry(key.to_owned()).or_insert(columns.len());
            if at == columns.len() {
                let column =
                    Column { on_request: is_nested, ..Column::new(key.to_owned(), kind([].into_iter())) };
                meter.push(&mut columns, 2 * key.len() + 256, (column, Vec::new()))?;
            }
            columns[at].0.is_text |= value.starts_with("\"(");
            columns[at].1.push(cell);
            Ok(())
        })?;
        (rows, bytes) = (rows + 1, bytes + line.len());
        Ok(rows < SAMPLE_ROWS && bytes < SAMPLE_BYTES)
    })?;
    Ok(columns
        .into_iter()
        .map(|(column, cells)| Column { kind: usable_kind(cells.iter().copied(), options), ..column })
        .collect())
}

const ONE_A_LINE: &str = "JSON Lines has one row on each line, as `jq -c '.[]'` writes an array";

/// Calls `take` with each line that is not blank, until it returns `false`.
fn each_line(source: &Source, mut take: impl FnMut(&str) -> Result<bool, Fault>) -> Result<(), Fault> {
    each_raw_line(source, ONE_A_LINE, |line| {
        let line = str::from_utf8(line).map_err(|_| Fault::content(NOT_UTF_8))?;
        if line.trim().is_empty() { Ok(true) } else { take(line.trim()) }
    })
}

/// Calls `take` with the bytes of each line, until it returns `false`. `remedy` is for a line that is too long.
pub(super) fn each_raw_line(
    source: &Source,
    remedy: &str,
    mut take: impl FnMut(&[u8]) -> Result<bool, Fault>,
) -> Result<(), Fault> {
    let ((mut reader, line_end), mut bytes) = (open_lines(source)?, Vec::new());
    for number in 1_u64.. {
        let mut next = || -> Result<bool, Fault> {
            bytes.clear();
            // In pieces, to check that memory holds the line and the lists that it is parsed into.
            while reader.by_ref().take(1 << 20).read_until(line_end, &mut bytes)? == 1 << 20
                && bytes.len() <= MAX_ROW_BYTES
                && !bytes.ends_with(&[line_end])
            {
                memory::check(bytes.len() as u64 * 16)?;
            }
            match bytes.len() {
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

fn unquoted(value: &str) -> &str {
    value.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).unwrap_or(value)
}

#[derive(Deserialize)]
pub(super) struct Key<'a>(#[serde(borrow)] pub(super) Cow<'a, str>);

type Fields<'a> = Vec<(Key<'a>, &'a str)>;

/// The keys of an object in their order, with values that are checked but not converted.
pub(super) fn fields(line: &str) -> Result<Fields<'_>, Fault> {
    strict_fields(line).or_else(|_| {
        let masked = Masked::new(line)?;
        Ok(strict_fields(masked.valid())?
            .into_iter()
            .map(|(Key(key), value)| (Key(key.into_owned().into()), masked.original(value)))
            .collect())
    })
}

fn strict_fields(line: &str) -> Result<Fields<'_>, Fault> {
    struct InOrder;
    impl<'a> Visitor<'a> for InOrder {
        type Value = Fields<'a>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("an object")
        }

        fn visit_map<M: MapAccess<'a>>(self, mut map: M) -> Result<Self::Value, M::Error> {
            let entries = std::iter::from_fn(|| map.next_entry::<_, &RawValue>().transpose());
            entries.map(|entry| entry.map(|(key, value)| (key, value.get()))).collect()
        }
    }
    let mut parser = serde_json::Deserializer::from_str(line);
    let parsed = parser.deserialize_map(InOrder).and_then(|fields| parser.end().map(|()| fields));
    parsed.map_err(|error| {
        let text = error.to_string();
        let problem = text.split(" at line ").next().unwrap_or_default();
        Fault::content(format!("character {}: invalid JSON ({problem}); {ONE_A_LINE}", error.column()))
    })
}
