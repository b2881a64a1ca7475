//! Reads texts from CSV and from plain lines. There are no numbers to show where the header ends, so it is recognised
//! by the column names in the options.

use std::fs::File;
use std::io::{BufWriter, Write};

use super::cell::excerpt;
use super::csv_file::sample;
use super::csv_layout::{Record, has_row_names};
use super::decode::copy_byte_order_mark;
use super::delimiter;
use super::jsonl::each_decoded_line;
use super::shape::{Shape, detect_quoting};
use crate::files::cells::field::{Field, Scalar};
use crate::files::error::Fault;
use crate::files::source::Source;
use crate::files::tables::encoding::{Keep, Visit};
use crate::files::{NO_ROWS, TextOptions};

const ONE_A_LINE: &str = "put one text on each line";
/// The header is among the records of these first bytes, and among this many.
const HEADER_BYTES: usize = 64 << 10;
const HEADER_RECORDS: usize = 50;
/// Copied lines are written in pieces of this size.
const WRITE_BYTES: usize = 256 << 10;

/// Blank lines are rows too, so that row numbers follow line numbers. Each row has the text `copies` times.
pub(crate) fn scan_lines(source: &Source, copies: usize, visit: &mut Visit<'_>) -> Result<(), Fault> {
    let mut fields = vec![Field::default(); copies];
    each_decoded_line(source, ONE_A_LINE, |line| {
        fields.fill_with(|| Field::new(Scalar::Text, without_line_end(line)));
        visit(&mut fields).map(|()| true)
    })
}

/// Copies lines as UTF-8. In JSON Lines, a blank line is no row.
pub(crate) fn copy_lines(
    sources: &[&Source],
    is_json: bool,
    keep: &mut Keep<'_>,
    file: File,
) -> Result<(), Fault> {
    let mut file = BufWriter::with_capacity(WRITE_BYTES, file);
    if !is_json {
        copy_byte_order_mark(sources[0], &mut file)?;
    }
    for source in sources {
        for_each_kept_line(source, is_json, keep, &mut |line| {
            file.write_all(line.as_bytes())?;
            file.write_all(b"\n")
        })?;
    }
    Ok(file.flush()?)
}

/// Calls `write` with each kept line, without its end. In JSON Lines, a blank line is no row.
pub(crate) fn for_each_kept_line(
    source: &Source,
    is_json: bool,
    keep: &mut Keep<'_>,
    write: &mut impl FnMut(&str) -> std::io::Result<()>,
) -> Result<(), Fault> {
    each_decoded_line(source, ONE_A_LINE, |line| {
        if !(is_json && line.trim().is_empty()) && keep() {
            write(without_line_end(line))?;
        }
        Ok(true)
    })
    .map(drop)
}

#[inline]
fn without_line_end(line: &str) -> &str {
    let ending = line.bytes().rev().take_while(|byte| matches!(byte, b'\r' | b'\n')).count();
    &line[..line.len() - ending]
}

/// The header is the first record that has the columns of `options`, or else the first record. Of `delimiters`, takes
/// the one that gives it the most names; of equals, the last.
pub(crate) fn find_header(
    source: &mut Source,
    delimiters: &[u8],
    options: &TextOptions,
    warnings: &mut Vec<String>,
) -> Result<Shape, Fault> {
    let delimiter = delimiter::find(source, delimiters, |_, records| {
        header(records, options).map(|(at, has_names)| (has_names, records[at].texts.len()))
    });
    detect_quoting(source, delimiter, warnings)?;
    let records = sample(source, delimiter, HEADER_BYTES)?;
    let (at, _) = header(&records, options).ok_or_else(|| Fault::content(NO_ROWS))?;
    if let Some(title) = records[..at].iter().find(|record| !record.is_remark()) {
        warnings.push(format!(
            "skipped above the header: line {} ({})",
            title.line,
            excerpt(title.texts.join(" ").trim())
        ));
    }
    let mut names = records[at].texts.clone();
    if has_row_names(&records[at], &records[at + 1..], delimiter == b'\t') {
        names.insert(0, String::new());
    }
    let (columns, id) = options.choose(&names)?;
    let width = columns.into_iter().chain(id).max().map_or(0, |last| last + 1);
    Ok(Shape {
        delimiter,
        skip: at + 1,
        names,
        width,
        has_header: true,
        has_comments: false,
        has_empty_rows: true,
    })
}

/// The position of the header, and whether it has the names that the options ask for.
fn header(records: &[Record], options: &TextOptions) -> Option<(usize, bool)> {
    // Excel may put a line `sep=;` first.
    let first = records.iter().position(|record| !record.texts[0].starts_with("sep="))?;
    let candidates = || first..records.len().min(HEADER_RECORDS);
    if let Some(at) =
        candidates().find(|&at| options.names_a_column() && options.choose(&records[at].texts).is_ok())
    {
        return Some((at, true));
    }
    // The error is to list the columns, and not a title.
    let filled = |at: usize| records[at].texts.iter().filter(|text| !text.is_empty()).count();
    let is_table = |&at: &usize| at + 1 < records.len() && filled(at) > 1 && filled(at + 1) > 1;
    Some((candidates().find(is_table).filter(|_| options.names_a_column()).unwrap_or(first), false))
}
