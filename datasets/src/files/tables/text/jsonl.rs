//! JSON Lines: on each line an object, whose keys are the columns, or an array of numbers.

use std::borrow::Cow;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::fmt;
use std::io::{BufRead, Read};

use serde::Deserialize;
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

use super::cell::{Cell, Notation, kind, push_number, push_vector, usable_kind};
use super::decode::{as_utf8, open_lines};
use super::json_row::RowParser;
use super::{MAX_ROW_BYTES, NOT_UTF_8, SAMPLE_BYTES, SAMPLE_ROWS, check_row_memory, list_fields};
use crate::files::cells::field::Field;
use crate::files::cells::non_finite::{Masked, may_have_non_finite};
use crate::files::columns::{Column, choose};
use crate::files::error::Fault;
use crate::files::rows::matrix::Labels;
use crate::files::source::Source;
use crate::files::tables::encoding::{Encoding, Visit};
use crate::files::{Context, NO_ROWS, ReadOptions, memory};

/// The name of the only column of a file of arrays.
const ARRAYS: &str = "values";
/// Objects within objects are searched for columns to this depth.
pub(super) const MAX_DEPTH: usize = 8;

pub(crate) fn read(source: Source, context: &mut Context<'_>) -> Result<(), Fault> {
    "text".clone_into(&mut context.element_type);
    match holds_arrays(&source)? {
        Some(true) => read_arrays(source, context),
        Some(false) => read_objects(source, context),
        None => Err(Fault::content(NO_ROWS)),
    }
}

/// `None` for a file without rows.
pub(crate) fn holds_arrays(source: &Source) -> Result<Option<bool>, Fault> {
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
    let parser = RowParser::new(&wanted);
    each_line(&source, |line| {
        let values = parser.values(line)?;
        let (components, others) = values.split_at(choice.components.len());
        let mut others = others.iter();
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
        matrix.end_row().map(|()| true)
    })?;
    context.add_part(source, Encoding::JsonLines, matrix);
    Ok(())
}

/// With `all`, the keys of the whole file. Without, those of its first lines, and the keys of objects within them.
pub(crate) fn names(source: &Source, all: bool) -> Result<Vec<String>, Fault> {
    if holds_arrays(source)? == Some(true) {
        return Ok(vec![ARRAYS.to_owned()]);
    }
    if !all {
        let columns = sample(source, &ReadOptions::default())?;
        let names = columns.into_iter().map(|column| column.name).collect();
        return if source.has_inner_columns { with_list_fields(source, names) } else { Ok(names) };
    }

    let mut seen = HashSet::new();
    let mut names = Vec::new();
    let mut meter = memory::Meter::default();
    each_line(source, |line| {
        for (Key(key), _) in fields(line)?.into_iter().filter(|(Key(key), _)| seen.insert(key.to_string())) {
            meter.push(&mut names, 2 * key.len() + 128, key.into_owned())?;
        }
        Ok(true)
    })?;
    Ok(names)
}

/// The keys of the first lines, up to any that is no object.
pub(crate) fn first_keys(source: &Source) -> BTreeSet<String> {
    let mut keys = BTreeSet::new();
    let mut rows = 0;
    let mut bytes = 0;
    // Whoever reads the file reports its errors.
    let _ = each_line(source, |line| {
        if rows == 0 && line.starts_with('[') {
            keys.insert(ARRAYS.to_owned());
        }
        keys.extend(fields(line)?.into_iter().map(|(Key(key), _)| key.into_owned()));
        rows += 1;
        bytes += line.len();
        Ok(rows < SAMPLE_ROWS && bytes < SAMPLE_BYTES)
    });
    keys
}

/// Adds the fields of the objects within lists, from the first lines.
fn with_list_fields(source: &Source, mut names: Vec<String>) -> Result<Vec<String>, Fault> {
    let mut seen: HashSet<String> = names.iter().cloned().collect();
    let mut meter = memory::Meter::default();
    let mut rows = 0;
    let mut bytes = 0;
    each_line(source, |line| {
        list_fields::for_each_name(line, &mut |name| match seen.insert(name.to_owned()) {
            true => meter.push(&mut names, 2 * name.len() + 128, name.to_owned()),
            false => Ok(()),
        })?;
        rows += 1;
        bytes += line.len();
        Ok(rows < SAMPLE_ROWS && bytes < SAMPLE_BYTES)
    })?;
    Ok(names)
}

pub(crate) fn scan(source: &Source, wanted: &[&str], visit: &mut Visit<'_>) -> Result<(), Fault> {
    if holds_arrays(source)? == Some(true) {
        return each_line(source, |line| visit(&mut vec![Field::of_json(line); wanted.len()]).map(|()| true));
    }
    let mut parser = RowParser::new(wanted);
    each_line(source, |line| visit(&mut parser.fields(line)?).map(|()| true))
}

/// The keys of a row, and those of the objects within it.
pub(crate) fn names_in_line(line: &str) -> Result<Vec<String>, Fault> {
    let mut names = Vec::new();
    let mut meter = memory::Meter::default();
    each_member(line, "", MAX_DEPTH, &mut |key, _, _| meter.push(&mut names, key.len(), key.to_owned()))?;
    Ok(names)
}

/// Whether each of the first two lines is an object. One object alone may hold a whole table.
pub(crate) fn begins_as_json_lines(source: &Source) -> bool {
    let mut objects = 0;
    let read = each_line(source, |line| {
        fields(line)?;
        objects += 1;
        Ok(objects < 2)
    });
    read.is_ok() && objects == 2
}

/// Calls `take` with the key and the value of each member, and whether it is nested: then the key is `parent.field`.
pub(super) fn each_member<'a>(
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
    let mut positions = HashMap::new();
    let mut columns = Vec::<(Column, Vec<Cell>)>::new();
    let mut rows = 0;
    let mut bytes = 0;
    let mut meter = memory::Meter::default();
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
        rows += 1;
        bytes += line.len();
        Ok(rows < SAMPLE_ROWS && bytes < SAMPLE_BYTES)
    })?;
    Ok(columns
        .into_iter()
        .map(|(column, cells)| Column { kind: usable_kind(cells.iter().copied(), options), ..column })
        .collect())
}

pub(crate) const ONE_A_LINE: &str = "JSON Lines has one row on each line, as `jq -c '.[]'` writes an array";

/// Calls `take` with each line that is not blank, until it returns `false`.
fn each_line(source: &Source, mut take: impl FnMut(&str) -> Result<bool, Fault>) -> Result<(), Fault> {
    each_decoded_line(
        source,
        ONE_A_LINE,
        |line| {
            if line.trim().is_empty() { Ok(true) } else { take(line.trim()) }
        },
    )
}

/// Calls `take` with each line, until it returns `false`. `remedy` is for a line that is too long.
pub(super) fn each_decoded_line(
    source: &Source,
    remedy: &str,
    mut take: impl FnMut(&str) -> Result<bool, Fault>,
) -> Result<(), Fault> {
    let (mut reader, line_end) = open_lines(source)?;
    let invalid = || line_fault(NOT_UTF_8.to_owned(), remedy);
    let mut number = 1_u64;
    let mut straddling = Vec::new();
    let mut take_all = || -> Result<(), Fault> {
        loop {
            // Lines that end within the buffer need no copy, and are validated together, with SIMD.
            let buffer = reader.fill_buf()?;
            let lines = &buffer[..memchr::memrchr(line_end, buffer).map_or(0, |last| last + 1)];
            let valid = as_utf8(lines);
            let mut start = 0;
            for end in memchr::memchr_iter(line_end, lines) {
                let line = match valid {
                    Some(lines) => &lines[start..=end],
                    None => as_utf8(&lines[start..=end]).ok_or_else(invalid)?,
                };
                if !take(line)? {
                    return Ok(());
                }
                start = end + 1;
                number += 1;
            }
            reader.consume(start);

            read_line(&mut reader, line_end, &mut straddling)?;
            if straddling.len() > MAX_ROW_BYTES {
                return Err(line_too_long(remedy));
            }
            if straddling.is_empty() || !take(as_utf8(&straddling).ok_or_else(invalid)?)? {
                return Ok(());
            }
            number += 1;
        }
    };
    take_all().map_err(|fault| fault.at(format_args!("line {number}")))
}

/// Reads in pieces, to check that memory holds the line and the lists that it is parsed into. It stops early in a line
/// that is too long.
fn read_line(reader: &mut impl BufRead, line_end: u8, line: &mut Vec<u8>) -> Result<(), Fault> {
    const PIECE_BYTES: usize = 1 << 20;

    line.clear();
    while reader.by_ref().take(PIECE_BYTES as u64).read_until(line_end, line)? == PIECE_BYTES
        && line.len() <= MAX_ROW_BYTES
        && !line.ends_with(&[line_end])
    {
        check_row_memory(line.len() as u64 * 16)?;
    }
    Ok(())
}

pub(crate) fn line_too_long(remedy: &str) -> Fault {
    line_fault(format!("longer than {} MiB; {remedy}", MAX_ROW_BYTES >> 20), remedy)
}

/// Only the lines of JSON Lines can be skipped.
fn line_fault(message: String, remedy: &str) -> Fault {
    if remedy == ONE_A_LINE { Fault::bad_line(message) } else { Fault::content(message) }
}

fn unquoted(value: &str) -> &str {
    value.strip_circumfix('"', '"').unwrap_or(value)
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
        Fault::bad_line(format!("character {}: invalid JSON ({problem}); {ONE_A_LINE}", error.column()))
    })
}
