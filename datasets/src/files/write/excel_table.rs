//! `.xlsx` output. Rows pass through a temporary file, and a text is never written as a formula.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, BufWriter, ErrorKind};

use rust_xlsxwriter::{Format, Formula, Workbook, Worksheet, XlsxError};

use super::record::{Cell, Column, ColumnType};
use crate::files::cells::field::{
    Field, Heading, NumberFormat, Original, Scalar, Type, parse_time, significant_digits,
};
use crate::files::cells::marks::Mark;
use crate::files::input::spool::temporary_file_error;
use crate::files::write::zip_output::write_zip;

const MAX_ROWS: usize = 1 << 20;
const MAX_COLUMNS: usize = 1 << 14;
/// The digits of a number that Excel shows.
const MAX_DIGITS: usize = 15;
/// Columns are as wide as their texts, within these bounds. Excel shows `####` for a number that does not fit.
const WIDTHS: (usize, usize) = (9, 60);
/// Excel's number for 1 January 1970.
const UNIX_EPOCH: f64 = 25_569.0;
const GENERAL: NumberFormat = NumberFormat::BuiltIn(0);
/// `General` would show an integer of twelve digits with an exponent.
const INTEGER: NumberFormat = NumberFormat::BuiltIn(1);

/// Whether Excel has a type other than text that holds this value exactly.
pub(super) fn fits_excel(kind: Type, text: &str) -> bool {
    let is_finite = || text.parse().is_ok_and(f64::is_finite);
    match kind.scalar {
        _ if kind.is_list => false,
        Scalar::Boolean => true,
        Scalar::Integer | Scalar::Single | Scalar::Double if text.contains(['.', 'e', 'E']) => true,
        Scalar::Integer | Scalar::Single | Scalar::Double => {
            text.trim_start_matches('-').len() <= MAX_DIGITS && is_finite()
        }
        Scalar::Json => match significant_digits(text).count() {
            0 => is_finite(),
            digits => digits <= MAX_DIGITS && text.parse().is_ok_and(f64::is_normal),
        },
        // Excel counts milliseconds, and takes 1900 for a leap year.
        Scalar::Date | Scalar::Timestamp => {
            text >= "1900-03-01"
                && text.split_once('.').is_none_or(|(_, digits)| digits.trim_end_matches('0').len() <= 3)
        }
        Scalar::Null | Scalar::UtcTimestamp | Scalar::Text => false,
    }
}

pub(super) fn check_rows(rows: usize) -> io::Result<()> {
    if rows >= MAX_ROWS {
        return Err(beyond_limit("a sheet holds at most 1,048,575 rows below its header"));
    }
    Ok(())
}

pub(super) struct ExcelTable {
    file: File,
    book: Workbook,
    sheet: Worksheet,
    names: Vec<String>,
    widths: Vec<usize>,
    formats: HashMap<NumberFormat, Format>,
    /// Where the next cell goes.
    row: u32,
    column: u16,
}

enum Value<'a> {
    Empty,
    Text(&'a str),
    Boolean(bool),
    Number(f64, NumberFormat),
    Formula(Formula, NumberFormat),
}

impl<'a> Value<'a> {
    /// A cell as the type of its column.
    fn of(kind: Type, text: Option<&'a str>) -> Self {
        let Some(text) = text else { return Self::Empty };
        let value = match kind.scalar {
            Scalar::Null | Scalar::Text => Some(Self::Text(text)),
            _ if text == "NA" || text.starts_with('#') => None,
            _ if !fits_excel(kind, text) => Some(Self::Text(text)),
            Scalar::Boolean => text.to_ascii_lowercase().parse().ok().map(Self::Boolean),
            Scalar::Date | Scalar::Timestamp => parse_time(text).map(|(_, time)| {
                let days = UNIX_EPOCH + time.and_utc().timestamp_millis() as f64 / 86_400_000.0;
                Self::Number(days, NumberFormat::of_time(text))
            }),
            Scalar::Integer => text.parse().ok().map(|value| Self::Number(value, INTEGER)),
            _ => text.parse().ok().map(|value| Self::Number(value, GENERAL)),
        };
        value.unwrap_or(Self::Empty)
    }

    /// A cell of another workbook, for the row with this number.
    fn of_sheet(field: &'a Field, row: u32) -> Self {
        match (field.original.as_deref(), field.text.as_deref()) {
            (Some(Original::Number(value, format)), _) => Self::Number(*value, format.clone()),
            (Some(Original::Formula(pieces, format)), _) => {
                Self::Formula(Formula::new(pieces.join(&row.to_string())), format.clone())
            }
            (Some(Original::Text(text)), _) => Self::Text(text),
            // The library writes an error only as the result of a formula, and only these errors are formulas.
            (
                None,
                Some(code @ ("#DIV/0!" | "#N/A" | "#NAME?" | "#NULL!" | "#NUM!" | "#REF!" | "#VALUE!")),
            ) if field.marks.has(Mark::Error) => Self::Formula(Formula::new(code).set_result(code), GENERAL),
            (None, Some(text))
                if field.kind.is_json()
                    && let Ok(value) = text.parse() =>
            {
                Self::Number(value, GENERAL)
            }
            (None, text) => Self::of(field.kind, text),
        }
    }
}

impl ExcelTable {
    pub(super) fn new(file: File, columns: &[Column], headings: &[Heading]) -> io::Result<Self> {
        let mut names = Vec::new();
        for Column { name, kind } in columns {
            match *kind {
                ColumnType::Vector(dim) => {
                    names.extend((0..dim.min(MAX_COLUMNS + 1)).map(|at| format!("{name}_{at}")))
                }
                _ => names.push((*name).to_owned()),
            }
        }
        names.extend(headings.iter().map(|heading| heading.name.clone()));
        if names.len() > MAX_COLUMNS {
            return Err(beyond_limit("a sheet holds at most 16,384 columns"));
        }
        let mut book = Workbook::new();
        let mut sheet = book.new_worksheet_with_constant_memory().map_err(io_error)?;
        // The default of 0 would pass for a result.
        sheet.set_formula_result_default("").set_freeze_panes(1, 0).map_err(io_error)?;

        let widths = vec![0; names.len()];
        let formats = HashMap::new();
        let mut table = Self { file, book, sheet, names: names.clone(), widths, formats, row: 0, column: 0 };
        names.iter().try_for_each(|name| table.push(Value::Text(name), name.len()))?;
        Ok(table)
    }

    pub(super) fn row(
        &mut self,
        cells: &[Cell<'_>],
        headings: &[Heading],
        fields: &[Option<&str>],
    ) -> io::Result<()> {
        self.next_row()?;
        for cell in cells {
            match *cell {
                Cell::Integer(value) => self.push_as(Scalar::Integer.into(), Some(&value.to_string()))?,
                Cell::Float(value) => self.push_as(Scalar::Double.into(), Some(&format!("{value:?}")))?,
                Cell::Text(text) => self.push_as(Scalar::Text.into(), Some(text))?,
                Cell::Vector(values) => {
                    values.iter().try_for_each(|value| {
                        self.push_as(Scalar::Single.into(), Some(&format!("{value:?}")))
                    })?;
                }
            }
        }
        headings.iter().zip(fields).try_for_each(|(heading, text)| self.push_as(heading.kind, *text))
    }

    pub(super) fn copy_row(&mut self, headings: &[Heading], fields: &[Field]) -> io::Result<()> {
        self.next_row()?;
        headings.iter().zip(fields).try_for_each(|(heading, field)| match field.marks.has(Mark::FromSheet) {
            true => {
                self.push(Value::of_sheet(field, self.row + 1), field.text.as_ref().map_or(0, String::len))
            }
            false => self.push_as(heading.kind, field.text.as_deref()),
        })
    }

    pub(super) fn keep_columns_hidden(&mut self, headings: &[Heading]) -> io::Result<()> {
        for (column, heading) in (0..).zip(headings) {
            if heading.marks.has(Mark::HiddenColumn) {
                self.sheet.set_column_hidden(column).map_err(io_error)?;
            }
        }
        Ok(())
    }

    fn next_row(&mut self) -> io::Result<()> {
        self.row += 1;
        self.column = 0;
        check_rows(self.row as usize)
    }

    fn push_as(&mut self, kind: Type, text: Option<&str>) -> io::Result<()> {
        self.push(Value::of(kind, text), text.map_or(0, str::len))
    }

    fn push(&mut self, value: Value<'_>, mut width: usize) -> io::Result<()> {
        let Self { row, column, .. } = *self;
        let sheet = &mut self.sheet;
        // A format can add a currency, separators or the name of a month.
        if matches!(&value, Value::Number(_, format) | Value::Formula(_, format) if *format != GENERAL) {
            width += 8;
        }
        let written = match value {
            Value::Empty => Ok(()),
            Value::Text(text) => sheet.write_string(row, column, text).map(drop),
            Value::Boolean(value) => sheet.write_boolean(row, column, value).map(drop),
            Value::Number(value, GENERAL) => sheet.write_number(row, column, value).map(drop),
            Value::Number(value, format) => sheet
                .write_number_with_format(
                    row,
                    column,
                    value,
                    self.formats.entry(format).or_insert_with_key(cell_format),
                )
                .map(drop),
            Value::Formula(formula, format) => sheet
                .write_formula_with_format(
                    row,
                    column,
                    formula,
                    self.formats.entry(format).or_insert_with_key(cell_format),
                )
                .map(drop),
        };
        let at = usize::from(column);
        self.widths[at] = self.widths[at].max(width);
        self.column += 1;
        written.map_err(|error| match error {
            XlsxError::MaxStringLengthExceeded => beyond_limit(&format!(
                "column `{:.60}`: a cell holds at most 32,767 characters",
                self.names[at]
            )),
            other => io_error(other),
        })
    }

    pub(super) fn finish(self) -> io::Result<()> {
        let Self { file, mut book, mut sheet, widths, .. } = self;
        for (column, width) in (0..).zip(widths) {
            sheet.set_column_width(column, (width + 2).clamp(WIDTHS.0, WIDTHS.1) as f64).map_err(io_error)?;
        }
        book.push_worksheet(sheet);
        write_zip(BufWriter::new(file), |output| book.save_to_writer(output).map_err(io_error))
    }
}

fn cell_format(format: &NumberFormat) -> Format {
    match format {
        NumberFormat::BuiltIn(index) => Format::new().set_num_format_index(*index),
        NumberFormat::Code(code) => Format::new().set_num_format(&**code),
    }
}

fn beyond_limit(limit: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidInput, format!("{limit}; write .parquet or .csv instead"))
}

/// The library sees no error of the output, so an I/O error is one of its temporary file.
fn io_error(error: XlsxError) -> io::Error {
    match error {
        XlsxError::IoError(error) | XlsxError::TempFileError(_, error) => temporary_file_error(error),
        other => io::Error::other(other),
    }
}
