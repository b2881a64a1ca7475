//! Texts from CSV and from plain lines. No cell shows where the header ends, so it must be the first row.

use std::borrow::Cow;
use std::path::Path;

use super::csv_file::{Records, skipped_rows};
use super::decode::text;
use super::jsonl::each_raw_line;
use crate::files::error::Fault;
use crate::files::{NO_ROWS, TextOptions, Texts};

const RECODED: &str = "the file is not UTF-8 and is read as Windows-1252";

/// Blank lines are rows too, so that row numbers follow line numbers.
pub(in crate::files) fn read_lines(path: &Path) -> Result<Texts, Fault> {
    let (mut found, mut recoded) = (Texts::default(), false);
    each_raw_line(path, "put one text on each line", |line| {
        found.push(decode(line, &mut recoded), None).map(|()| true)
    })?;
    found.warnings.extend(recoded.then(|| RECODED.to_owned()));
    Ok(found)
}

/// Takes the one of `delimiters` that splits the header into the most names; of equals, the last.
pub(in crate::files) fn read_csv(
    path: &Path,
    delimiters: &[u8],
    options: &TextOptions,
) -> Result<Texts, Fault> {
    // Under a wrong delimiter a quote may open that never closes, so only the chosen one may fail.
    let width = |&delimiter: &u8| at_header(path, delimiter).map_or(0, |records| records.record.len());
    let mut records = at_header(path, delimiters.iter().copied().max_by_key(width).unwrap_or(b','))?;
    let (mut found, mut recoded) = (Texts::default(), false);
    let names: Vec<String> = records.record.iter().map(|name| decode(name, &mut recoded)).collect();
    let (column, id) = options.choose(&names.iter().map(String::as_str).collect::<Vec<_>>(), &mut found)?;
    records.empty_rows = None;
    let mut empty_rows = None;
    while records.advance()? {
        let record = &records.record;
        let has_extra = record.iter().skip(names.len()).any(|cell| !cell.trim_ascii().is_empty());
        if has_extra || record.len() <= column.max(id.unwrap_or(0)) {
            return Err(Fault::content(format!(
                "line {}: the row has {} cells, but the header has {}; correct the row, and quote cells that \
                 contain the delimiter",
                records.line(),
                record.len(),
                names.len()
            )));
        }
        found.push(decode(&record[column], &mut recoded), id.map(|id| decode(&record[id], &mut recoded)))?;
        empty_rows = records.empty_rows;
    }
    found.warnings.extend(empty_rows.map(skipped_rows));
    found.warnings.extend(recoded.then(|| RECODED.to_owned()));
    Ok(found)
}

/// The records of a file, with the header as the current one. Excel may put a line `sep=;` before it.
fn at_header(path: &Path, delimiter: u8) -> Result<Records, Fault> {
    let mut records = Records::open(path, delimiter)?;
    while records.advance()? {
        if !records.record[0].starts_with(b"sep=") {
            return Ok(records);
        }
    }
    Err(Fault::content(NO_ROWS))
}

fn decode(cell: &[u8], recoded: &mut bool) -> String {
    let cell = text(cell);
    *recoded |= matches!(cell, Cow::Owned(_));
    cell.trim().to_owned()
}
