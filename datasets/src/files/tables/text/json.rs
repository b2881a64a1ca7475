//! `.json`: finds the rows in a document, and writes them as JSON Lines.

use std::io::{Read, Write};

use serde_json::value::RawValue;

use super::decode::open;
use super::jsonl::{Key, fields};
use crate::files::cells::non_finite::Masked;
use crate::files::error::Fault;
use crate::files::memory;
use crate::files::source::Source;

/// The most memory that a byte of JSON takes once its items are listed: `0,` becomes a slice in a list that doubles.
const BYTES_PER_BYTE: u64 = 16;

/// Whether the text begins as a JSON object, or as an array of arrays or objects.
pub(crate) fn is_json(source: &Source) -> Result<bool, Fault> {
    let mut start = Vec::new();
    open(source)?.take(512).read_to_end(&mut start)?;
    let mut marks = start.into_iter().filter(|byte| !byte.is_ascii_whitespace());
    let (first, second) = (marks.next(), marks.next());
    let is_list = || marks.take_while(|&byte| byte != b']').any(|byte| byte == b',');
    Ok(match (first, second) {
        (Some(b'{'), Some(b'"')) | (Some(b'['), Some(b'[' | b'{' | b'"')) => true,
        (Some(b'['), Some(b'-' | b'0'..=b'9')) => is_list(),
        _ => false,
    })
}

/// The document is one array of rows, one object that holds a table, or rows one after another.
pub(crate) fn write_lines(source: &Source, out: &mut dyn Write) -> Result<(), Fault> {
    let (mut reader, mut bytes) = (open(source)?, Vec::new());
    loop {
        let more = bytes.len().max(1 << 16);
        memory::check((bytes.len() + more) as u64)?;
        bytes.reserve_exact(more);
        if reader.by_ref().take(more as u64).read_to_end(&mut bytes)? < more {
            break;
        }
    }
    let text = str::from_utf8(&bytes).map_err(|error| {
        let line = 1 + memchr::memchr_iter(b'\n', &bytes[..error.valid_up_to()]).count();
        Fault::content(super::NOT_UTF_8).at(format_args!("line {line}"))
    })?;
    let masked = Masked::new(text)?;
    let values = serde_json::Deserializer::from_str(masked.valid()).into_iter::<&RawValue>();
    let mut values =
        values.map(|value| value.map(|value| masked.original(value.get())).map_err(invalid)).peekable();
    let Some(first) = values.next().transpose()? else { return Ok(()) };
    if values.peek().is_none() {
        return write_document(first, out);
    }
    write_row(first, out)?;
    values.try_for_each(|value| write_row(value?, out))
}

fn write_document(document: &str, out: &mut dyn Write) -> Result<(), Fault> {
    if !document.starts_with('{') {
        let rows = items(document)?;
        return match rows.first().map_or(Some(b'['), |row| row.bytes().next()) {
            Some(b'[' | b'{') => rows.iter().try_for_each(|row| write_row(row, out)),
            // Texts.
            Some(b'"') => rows.iter().try_for_each(|text| write_object([("\"text\"", *text)], out)),
            _ => write_row(document, out),
        };
    }
    memory::check(document.matches(':').count() as u64 * 6 * BYTES_PER_BYTE)?;
    let members = fields(document)?;
    let member = |name: &str| members.iter().find(|(Key(key), _)| key == name).map(|&(_, value)| value);
    let holds_rows =
        |value: &&str| value.strip_prefix('[').is_some_and(|rest| rest.trim_start().starts_with(['[', '{']));
    let mut tables = members.iter().map(|&(_, value)| value).filter(holds_rows);
    match (member("columns"), member("data"), tables.next(), tables.next()) {
        // pandas' orient="split".
        (Some(names), Some(rows), ..) => {
            let names: Vec<String> = items(names)?.into_iter().map(as_key).collect();
            // Labels that are numbers would become a component.
            let labels = member("index").map(items).transpose()?.unwrap_or_default();
            let mut labels =
                labels.into_iter().filter(|label| label.starts_with('"')).map(|label| ("\"index\"", label));
            items(rows)?.into_iter().try_for_each(|row| {
                write_object(
                    labels.next().into_iter().chain(names.iter().map(String::as_str).zip(items(row)?)),
                    out,
                )
            })
        }
        // An API's response, or pandas' orient="table".
        (_, _, Some(rows), None) => write_document(rows, out),
        _ if !members.is_empty() && members.iter().all(|(_, value)| value.starts_with('{')) => {
            write_columns(&members, out)
        }
        _ => write_row(document, out),
    }
}

/// pandas' default: for each column, an object from the rows' labels to its values.
fn write_columns(members: &[(Key<'_>, &str)], out: &mut dyn Write) -> Result<(), Fault> {
    let names: Vec<String> =
        members.iter().map(|(Key(name), _)| serde_json::json!(name).to_string()).collect();
    let columns = members.iter().map(|(_, column)| fields(column)).collect::<Result<Vec<_>, _>>()?;
    let has_same_labels = |column: &Vec<(Key<'_>, &str)>| {
        column.iter().map(|(Key(label), _)| label).eq(columns[0].iter().map(|(Key(label), _)| label))
    };
    // With orient="index" the rows' labels are outside, and the file looks the same.
    let counts = |keys: &[(Key<'_>, &str)]| keys.iter().all(|(Key(key), _)| key.parse::<i64>().is_ok());
    if !columns.iter().all(has_same_labels) || !counts(&columns[0]) {
        return Err(Fault::content(
            "cannot tell the rows from the columns in an object of objects; save an array of rows, as pandas \
             does with orient=\"records\"",
        ));
    }
    (0..columns[0].len()).try_for_each(|row| {
        write_object(names.iter().zip(&columns).map(|(name, column)| (&**name, column[row].1)), out)
    })
}

fn items(array: &str) -> Result<Vec<&str>, Fault> {
    let (mut items, masked) = (Vec::new(), Masked::new(array)?);
    let Some(mut rest) = masked.valid().strip_prefix('[') else {
        return Err(Fault::content("expected an array of rows"));
    };
    // Item by item, so that memory is checked as the list grows.
    while !rest.trim_start().starts_with(']') {
        let mut parser = serde_json::Deserializer::from_str(rest).into_iter::<&RawValue>();
        let Some(item) = parser.next().transpose().map_err(invalid)? else { break };
        memory::push(&mut items, masked.original(item.get()))?;
        rest = rest[parser.byte_offset()..].trim_start().trim_start_matches(',');
    }
    Ok(items)
}

/// A column's name, which may be a number, as a JSON string.
fn as_key(name: &str) -> String {
    if name.starts_with('"') { name.to_owned() } else { serde_json::json!(name).to_string() }
}

fn write_object<'a>(
    members: impl IntoIterator<Item = (&'a str, &'a str)>,
    out: &mut dyn Write,
) -> Result<(), Fault> {
    let members: Vec<String> = members.into_iter().map(|(key, value)| format!("{key}:{value}")).collect();
    write_row(&format!("{{{}}}", members.join(",")), out)
}

/// A line break in JSON is always between tokens.
fn write_row(row: &str, out: &mut dyn Write) -> Result<(), Fault> {
    row.lines().try_for_each(|line| out.write_all(line.trim_ascii().as_bytes()))?;
    Ok(out.write_all(b"\n")?)
}

fn invalid(error: serde_json::Error) -> Fault {
    Fault::content(format!("invalid JSON ({error})"))
}
