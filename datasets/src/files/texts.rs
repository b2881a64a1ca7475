//! Columns of texts from a table, or the lines of a file.

use std::path::Path;

use tensor_kernels::Threads;

use super::cells::gaps::{Gaps, Placeholders};
use super::cells::id_spelling::Respelling;
use super::cells::row_text::{clear_if_missing, has_unknown, join, split};
use super::cells::spelling::CellType;
use super::columns::{find, list};
use super::error::Fault;
use super::format::for_each_part;
use super::memory::{self, Meter};
use super::source::{Dialect, Source};
use super::tables::encoding::{Encoding, Purpose};
use super::tables::table::{Part, Table};
use super::tables::text;
use super::{LoadError, NO_ROWS};
use crate::text::json_text;

/// Which columns [`load_texts`] reads.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TextOptions {
    /// The column of texts (`--text`), or several with commas between them, whose cells are joined. Without it, a
    /// table must have only one column beside the ids. `messages.content` is a field of an object, or that field of
    /// each object in a list.
    pub column: Option<String>,
    /// The column that holds an id for each row (`--id-column`).
    pub id_column: Option<String>,
    /// What the file does not say about itself.
    pub dialect: Dialect,
    /// Spell numbers and times as an import stores them, which depends on the format. By default they have one
    /// spelling in all formats, so that they can be compared.
    pub as_stored: bool,
    /// Keep the spaces around the cells of CSV and around lines.
    #[doc(hidden)]
    pub keeps_spaces: bool,
    /// The most threads that decode Parquet.
    #[doc(hidden)]
    pub threads: Threads,
}

impl TextOptions {
    /// The positions among `names` of the texts and of the ids.
    pub(crate) fn choose(&self, names: &[String]) -> Result<(Vec<usize>, Option<usize>), Fault> {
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

    pub(crate) const fn names_a_column(&self) -> bool {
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
    /// Describes the first id or stored text that depends on [`Dialect::id_spelling`].
    #[doc(hidden)]
    pub respelling: Option<String>,
    /// The type of each column.
    pub(crate) types: Vec<CellType>,
    /// For each column, whether some of its cells are lists or objects, and so have been unescaped.
    has_nested: Vec<bool>,
    /// The length of each cell, row by row, if a text has several.
    cell_lengths: Vec<u32>,
}

impl Texts {
    /// The number of columns that each text is made of.
    #[must_use]
    pub fn width(&self) -> usize {
        (self.cell_lengths.len() / self.texts.len().max(1)).max(1)
    }

    /// The cells of all texts, row by row, for [`TermOptions::weights`](crate::text::TermOptions::weights).
    pub fn cells(&self) -> impl Iterator<Item = &str> {
        (0..self.texts.len()).flat_map(|row| self.cells_of(row))
    }

    /// The same as a list, if that fits in memory.
    #[doc(hidden)]
    pub fn all_cells(&self) -> std::io::Result<Vec<&str>> {
        let count = self.width() * self.texts.len();
        crate::memory::check_memory((size_of::<&str>() * count) as u64)?;
        let mut cells = Vec::with_capacity(count);
        cells.extend(self.cells());
        Ok(cells)
    }

    /// The cells of one text, including the empty ones.
    #[doc(hidden)]
    pub fn cells_of(&self, row: usize) -> impl Iterator<Item = &str> {
        let width = self.width();
        split(&self.texts[row], self.cell_lengths.get(row * width..(row + 1) * width).unwrap_or_default())
    }

    /// The names of the columns that each text is made of.
    #[doc(hidden)]
    #[must_use]
    pub fn column_names(&self) -> &[String] {
        &self.gaps.columns
    }

    /// Gives two tables that will be compared one spelling where the types of their columns differ. Beside a column of
    /// floats, for example, the text `10115.0` of a CSV file becomes `10115`. Columns correspond by position.
    pub fn align_with(&mut self, other: &mut Self) {
        if self.types.len() == other.types.len() {
            self.align(&other.types);
            other.align(&self.types);
        }
    }

    /// Spells the cells for a comparison with columns of these types.
    pub(crate) fn align(&mut self, others: &[CellType]) {
        let types = self.types.clone();
        if types.iter().zip(others).all(|(own, &other)| own.beside(other).is_none()) {
            return;
        }

        for (has_nested, &other) in self.has_nested.iter_mut().zip(others) {
            *has_nested |= other == CellType::Nested;
        }
        self.rewrite_cells(|column, cell| types[column].align(others[column], cell));
    }

    /// Makes valid JSON of the lists and objects again, for a result. The texts are then no longer fit to be compared.
    #[doc(hidden)]
    pub fn escape_nested(&mut self) {
        let has_nested = std::mem::take(&mut self.has_nested);
        if has_nested.contains(&true) {
            self.rewrite_cells(|column, cell| {
                if has_nested[column]
                    && let Some(json) = json_text::escape_nested(cell)
                {
                    *cell = json;
                }
            });
        }
    }

    /// Calls `change` with the column and the text of each cell.
    fn rewrite_cells(&mut self, change: impl Fn(usize, &mut String)) {
        let width = self.width();
        if self.cell_lengths.is_empty() {
            return self.texts.iter_mut().for_each(|text| change(0, text));
        }
        let mut rows_of_lengths = self.cell_lengths.chunks_mut(width);
        let mut cells = Vec::new();
        for text in &mut self.texts {
            let lengths = rows_of_lengths.next().unwrap_or_default();
            cells.extend(split(text, lengths).map(str::to_owned));
            for (column, cell) in cells.iter_mut().enumerate() {
                change(column, cell);
            }

            for (length, cell) in lengths.iter_mut().zip(&cells) {
                *length = cell.len() as u32;
            }
            *text = join(&mut cells);
        }
    }
}

/// Reads a column of texts from any table with a header, for [`tfidf`](crate::text::tfidf()).
///
/// A `.txt` has one text on each line, unless the options name a column: then it is CSV.
///
/// # Errors
/// A file that is damaged, has no rows or is no table; a wrong or missing column ([`LoadError::is_usage`]).
pub fn load_texts(path: &Path, options: &TextOptions) -> Result<Texts, LoadError> {
    read(path, options).map_err(|fault| LoadError { path: path.to_owned(), fault })
}

fn read(path: &Path, options: &TextOptions) -> Result<Texts, Fault> {
    let dialect = &options.dialect;
    let mut options = options.clone();
    let mut found = Texts::default();
    let mut parts = Vec::new();
    let mut warnings = Vec::new();
    let mut meter = Meter::default();
    let mut respelling = Respelling::new(dialect.id_spelling);

    for_each_part(path, dialect, &mut warnings, &mut |source, _| {
        let (format, part) = open(source, &options, &mut found.warnings)?;
        found.format = part.source.converted_from.unwrap_or(format);
        append(&part, &options, &mut meter, &mut respelling, &mut found)?;
        // Every part must have the columns of the first.
        options.column = found.column.clone().or(options.column.take());
        parts.push(part);
        Ok(found.texts.len())
    })?;
    if found.texts.is_empty() {
        return Err(Fault::content(NO_ROWS));
    }

    warnings.append(&mut found.warnings);
    warnings.extend(respelling.warning());
    warnings.dedup();
    let mut placeholders = Placeholders::default();
    found.texts.iter().for_each(|text| placeholders.add(text));
    warnings.extend(placeholders.warning());
    Ok(Texts {
        table: Table::new(path, parts, found.texts.len()),
        warnings,
        respelling: respelling.difference,
        ..found
    })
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

fn append(
    part: &Part,
    options: &TextOptions,
    meter: &mut Meter,
    respelling: &mut Respelling,
    found: &mut Texts,
) -> Result<(), Fault> {
    let (part, names) = part.for_texts(options)?;
    if names.is_empty() {
        return Err(Fault::content(NO_ROWS));
    }
    let (columns, id) = options.choose(&names)?;
    let is_plain = matches!(part.encoding, Encoding::Lines | Encoding::Csv(_));
    if !matches!(part.encoding, Encoding::Lines) {
        found.column = Some(columns.iter().map(|&at| &*names[at]).collect::<Vec<_>>().join(","));
    }
    found.gaps.columns = columns.iter().map(|&at| names[at].clone()).collect();
    found.id_column = id.map(|id| names[id].clone());
    found.types.resize(columns.len(), CellType::Missing);
    found.has_nested.resize(columns.len(), false);

    // Where ids have two spellings, their column is read twice: as it is, and as ids.
    let has_two_spellings = matches!(found.format, "arrow" | "xlsx");
    let mut wanted = columns.clone();
    wanted.extend(id.filter(|_| has_two_spellings));
    let purpose = match (options.as_stored, found.format) {
        (false, _) => Purpose::Texts(wanted.len()),
        (true, "parquet") => Purpose::Stored(0),
        (true, _) => Purpose::Stored(wanted.len()),
    };
    wanted.extend(id);

    let Texts { texts, ids, warnings, gaps, types, has_nested, cell_lengths, .. } = found;
    let mut cells = Vec::new();
    part.scan_on(options.threads, (&names, &wanted), purpose, warnings, &mut |fields| {
        let (fields, id_fields) = fields.split_at_mut(columns.len());
        let is_unknown = has_unknown(fields);
        for (column, (field, &at)) in fields.iter_mut().zip(&columns).enumerate() {
            clear_if_missing(field);
            if !options.as_stored {
                let cell_type = field.spell();
                types[column] = types[column].join(cell_type);
                has_nested[column] |= cell_type == CellType::Nested;
            } else if has_two_spellings && let Some(text) = field.text.clone() {
                field.text = Some(respelling.choose_for(&names[at], text, Some(field)));
            }
            cells.push(field.take_text(is_plain && !options.keeps_spaces));
        }

        if let Some(at) = id
            && let [as_it_is @ .., as_id] = id_fields
        {
            let mut id = as_id.take_text(is_plain);
            if let [cell] = as_it_is {
                cell.text = Some(cell.take_text(is_plain));
                id = respelling.choose(&names[at], id, std::mem::take(cell).into_earlier_id());
            }
            meter.push(ids.get_or_insert_default(), id.len(), id)?;
        }

        gaps.add_row(texts.len(), &cells, is_unknown)?;
        if cells.len() > 1 {
            cells.iter().try_for_each(|cell| memory::push(cell_lengths, cell.len() as u32))?;
        }
        let text = join(&mut cells);
        meter.push(texts, text.len(), text)
    })
}
