//! Columns of texts from a table, or the lines of a file.

use std::path::Path;

use super::changes::Mark;
use super::columns::{find, list};
use super::encoding::{Encoding, Purpose};
use super::error::Fault;
use super::format::for_each_part;
use super::gaps::Gaps;
use super::memory::{self, Meter};
use super::source::{Dialect, Source};
use super::table::{Part, Table};
use super::{LoadError, NO_ROWS, text};

/// Stands between the cells of a text that has several columns. It is no part of a word.
const SEPARATOR: &str = " | ";

/// What programs write for a missing value, but what can also be a name. [`Gaps`] knows the others.
const PLACEHOLDERS: [&str; 2] = ["NA", "None"];

/// Which columns [`load_texts`] reads.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TextOptions {
    /// The column of texts (`--text`), or several with commas between them, whose cells are joined. Without it, a
    /// table must have only one column beside the ids.
    pub column: Option<String>,
    /// The column that holds an id for each row (`--id-column`).
    pub id_column: Option<String>,
    /// What the file does not say about itself.
    pub dialect: Dialect,
}

impl TextOptions {
    /// The positions among `names` of the texts and of the ids.
    pub(super) fn choose(&self, names: &[String]) -> Result<(Vec<usize>, Option<usize>), Fault> {
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let id =
            self.id_column.as_deref().map(|name| find(&names, name, "--id-column", "column")).transpose()?;
        let others: Vec<usize> = (0..names.len()).filter(|&at| Some(at) != id).collect();
        let column = |name: &str| find(&names, name, "--text", "column");
        match &self.column {
            Some(name) => {
                let several = |_| name.split(',').map(column).collect::<Result<_, _>>();
                Ok((column(name).map(|only| vec![only]).or_else(several)?, id))
            }
            None if others.len() == 1 => Ok((others, id)),
            None => {
                let names = list(names.iter().copied());
                Err(Fault::usage(format!("--text: name the column of texts; the file has {names}")))
            }
        }
    }

    pub(super) const fn names_a_column(&self) -> bool {
        self.column.is_some() || self.id_column.is_some()
    }
}

/// Texts, and what [`load_texts`] found out while it read them.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Texts {
    /// One text for each row, and at least one. A null is empty.
    pub texts: Vec<String>,
    /// An id for each row, if [`TextOptions::id_column`] asked for them.
    pub ids: Option<Vec<String>>,
    /// The format, such as `csv` or `parquet`, or `lines`.
    pub format: &'static str,
    /// The column that the texts came from, or several with commas; `None` for lines.
    pub column: Option<String>,
    /// The column that the ids came from.
    pub id_column: Option<String>,
    /// What the user should be told, such as rows that were skipped.
    pub warnings: Vec<String>,
    /// The whole table.
    pub table: Option<Table>,
    /// The rows with cells that are missing or unknown.
    #[doc(hidden)]
    pub gaps: Gaps,
    /// The length of each cell, row by row, if a text has several.
    cell_lengths: Vec<u32>,
}

impl Texts {
    /// The number of columns that each text is made of.
    #[must_use]
    pub fn width(&self) -> usize {
        (self.cell_lengths.len() / self.texts.len().max(1)).max(1)
    }

    /// The cells of all texts, row by row, for [`TermOptions::weights`](crate::TermOptions::weights).
    pub fn cells(&self) -> impl Iterator<Item = &str> {
        let width = self.width();
        self.texts.iter().enumerate().flat_map(move |(row, text)| {
            (row * width..).take(width).scan(&**text, |rest, at| {
                let length = self.cell_lengths.get(at).map_or(rest.len(), |&length| length as usize);
                let (cell, after) = rest.split_at_checked(length)?;
                *rest =
                    if cell.is_empty() { after } else { after.get(SEPARATOR.len()..).unwrap_or_default() };
                Some(cell)
            })
        })
    }
}

/// Reads a column of texts from any table with a header, for [`tfidf`](crate::tfidf()).
///
/// A `.txt` has one text on each line, unless the options name a column: then it is CSV.
///
/// # Errors
/// A file that is damaged, has no rows or is no table; a wrong or missing column ([`LoadError::is_usage`]).
pub fn load_texts(path: &Path, options: &TextOptions) -> Result<Texts, LoadError> {
    read(path, options).map_err(|fault| LoadError { path: path.to_owned(), fault })
}

fn read(path: &Path, options: &TextOptions) -> Result<Texts, Fault> {
    let (mut found, mut parts, mut options) = (Texts::default(), Vec::new(), options.clone());
    let (dialect, mut warnings, mut meter) = (options.dialect.clone(), Vec::new(), Meter::default());
    for_each_part(path, &dialect, &mut warnings, &mut |source, _| {
        let (format, part) = open(source, &options, &mut found.warnings)?;
        found.format = part.source.converted_from.unwrap_or(format);
        append(&part, &options, &mut meter, &mut found)?;
        // Every part must have the columns of the first.
        options.column = found.column.clone().or(options.column.take());
        parts.push(part);
        Ok(found.texts.len())
    })?;
    if found.texts.is_empty() {
        return Err(Fault::content(NO_ROWS));
    }
    warnings.append(&mut found.warnings);
    warnings.dedup();
    let mut placeholders = found.texts.iter().filter(|text| PLACEHOLDERS.contains(&text.as_str()));
    if let (Some(first), more @ 1..) = (placeholders.next(), placeholders.count()) {
        let count = more + 1;
        warnings.push(format!(
            "{count} cells such as `{first}` are compared as texts; empty them if they mean a missing value"
        ));
    }
    Ok(Texts { table: Table::new(path, parts, found.texts.len()), warnings, ..found })
}

fn open(
    mut source: Source,
    options: &TextOptions,
    warnings: &mut Vec<String>,
) -> Result<(&'static str, Part), Fault> {
    let (format, encoding) = match &*source.extension.clone() {
        "txt" if !options.names_a_column() && source.given_delimiter.is_none() => ("lines", Encoding::Lines),
        "csv" | "txt" => ("csv", Encoding::Csv(text::find_header(&mut source, b"|;\t,", options, warnings)?)),
        "tsv" | "tab" => ("tsv", Encoding::Csv(text::find_header(&mut source, b"\t", options, warnings)?)),
        "jsonl" | "ndjson" => ("jsonl", Encoding::JsonLines),
        #[cfg(feature = "parquet")]
        "parquet" | "parq" | "pq" => ("parquet", Encoding::Parquet),
        "arrow" | "arrows" | "feather" | "ipc" => ("arrow", Encoding::Arrow),
        _ => {
            return Err(Fault::usage(
                "--text reads .csv, .tsv, .json, .jsonl, .parquet, .arrow, .xlsx and .txt files",
            ));
        }
    };
    Ok((format, Part { source, encoding }))
}

fn append(part: &Part, options: &TextOptions, meter: &mut Meter, found: &mut Texts) -> Result<(), Fault> {
    let names = part.names(false)?;
    if names.is_empty() {
        return Err(Fault::content(NO_ROWS));
    }
    let (columns, id) = options.choose(&names)?;
    let is_plain = matches!(part.encoding, Encoding::Lines | Encoding::Csv(_));
    if !matches!(part.encoding, Encoding::Lines) {
        found.column = Some(columns.iter().map(|&at| &*names[at]).collect::<Vec<_>>().join(","));
    }
    found.id_column = id.map(|id| names[id].clone());
    let wanted: Vec<usize> = columns.iter().copied().chain(id).collect();
    let Texts { texts, ids, warnings, gaps, cell_lengths, .. } = found;
    let mut cells = Vec::new();
    part.scan(&names, &wanted, Purpose::Texts(columns.len()), warnings, &mut |fields| {
        let mut is_unknown = false;
        for field in &mut fields[..columns.len()] {
            is_unknown |= field.is_unknown();
            // pandas keeps a missing text as NaN.
            field.text.take_if(|text| {
                field.marks.has(Mark::Error) || (text == "NaN" && field.marks.has(Mark::NotFinite))
            });
        }
        cells.extend(fields.iter_mut().map(|field| match field.text.take().unwrap_or_default() {
            text if is_plain && text.trim().len() < text.len() => text.trim().to_owned(),
            text => text,
        }));
        if let Some(id) = id.and_then(|_| cells.pop()) {
            meter.push(ids.get_or_insert_default(), id.len(), id)?;
        }
        gaps.add_row(texts.len(), &cells, is_unknown)?;
        if cells.len() > 1 {
            cells.iter().try_for_each(|cell| memory::push(cell_lengths, cell.len() as u32))?;
        }
        let filled = cells.drain(..).filter(|cell| !cell.is_empty());
        let text = filled.reduce(|text, cell| text + SEPARATOR + &cell).unwrap_or_default();
        meter.push(texts, text.len(), text)
    })
}
