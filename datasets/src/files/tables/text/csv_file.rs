//! `.csv`, `.tsv` and `.txt`: streams the records of a file into rows.

use super::cell::{Notation, push_number, push_vector};
use super::csv_layout::{Layout, Record, ends_in_vector, notation, score, word_count};
use super::records::Records;
use super::shape::{Shape, detect_quoting};
use super::text_record::TextRecord;
use super::{SAMPLE_BYTES, SAMPLE_ROWS, delimiter};
use crate::files::columns::{Choice, choose};
use crate::files::error::Fault;
use crate::files::rows::matrix::Matrix;
use crate::files::source::Source;
use crate::files::tables::encoding::Encoding;
use crate::files::{Context, memory};

pub(crate) fn read(source: Source, context: &mut Context<'_>) -> Result<(), Fault> {
    read_table(source, None, context)
}

pub(crate) fn read_tsv(source: Source, context: &mut Context<'_>) -> Result<(), Fault> {
    read_table(source, Some(b'\t'), context)
}

fn read_table(mut source: Source, expected: Option<u8>, context: &mut Context<'_>) -> Result<(), Fault> {
    // The last of equals wins: a comma is the likeliest to stand inside cells.
    let delimiter =
        delimiter::find(&source, b" ,|;\t", |delimiter, records| Fit::of(delimiter, records, expected));
    detect_quoting(&mut source, delimiter, &mut context.warnings)?;
    let sample = sample(&source, delimiter, SAMPLE_BYTES)?;
    let declared_rows = word_count(&sample).filter(|_| delimiter == b' ');
    let top = usize::from(declared_rows.is_some());
    let layout = Layout::find(&sample[top..], source.sheet.is_some(), context)?;
    let choice = choose(&layout.columns, context)?;
    if layout.header.is_none() {
        context.columns.clear();
    }
    let notation =
        notation(&sample[top + layout.skip..], &choice.components, delimiter, &mut context.warnings)?;
    drop(sample);

    let mut matrix = context.take_matrix(choice.labels(&layout.columns));
    let shape = Shape {
        delimiter,
        skip: top + layout.skip,
        width: layout.width,
        has_header: layout.header.is_some(),
        names: layout
            .header
            .unwrap_or_else(|| layout.columns.into_iter().map(|column| column.name).collect()),
        has_comments: true,
        has_empty_rows: context.options.skip_missing,
    };
    let (mut warnings, before) = (Vec::new(), matrix.position());
    shape.for_each_row(&source, &mut warnings, |record, line| {
        let pushed = record.map_or(Ok(()), |record| push_row(record, &shape, &choice, notation, &mut matrix));
        pushed.and_then(|()| matrix.end_row()).map_err(|fault| fault.at(format_args!("line {line}")))?;
        let cell = |at: usize| record.map_or("", |record| record.cell(at));
        let in_sheet = |at: usize| source.sheet.as_ref().map(|sheet| sheet.cell(line - 1, at));
        if let Some(at) = choice.id {
            let id = cell(at).trim().to_owned();
            let id = context.respelling.choose_for(&shape.names[at], id, in_sheet(at).as_ref());
            context.push_id(id)?;
        }
        if let Some(at) = choice.value {
            let value = cell(at).to_owned();
            let value = context.respelling.choose_for(&shape.names[at], value, in_sheet(at).as_ref());
            context.push_value(value.into_bytes())?;
        }
        Ok(())
    })?;
    let rows = matrix.position() - before;
    warnings.extend(
        declared_rows
            .filter(|&count| count != rows)
            .map(|count| format!("line 1 announces {count} rows, but the file has {rows}")),
    );
    context.warnings.append(&mut warnings);
    "text".clone_into(&mut context.element_type);
    context.add_part(source, Encoding::Csv(shape), matrix);
    Ok(())
}

fn push_row(
    record: &TextRecord,
    shape: &Shape,
    choice: &Choice,
    notation: Notation,
    matrix: &mut Matrix,
) -> Result<(), Fault> {
    if shape.is_too_wide(record) || record.len() < shape.width {
        return Err(Fault::content(format!(
            "row {} has {} cells, but the table has {} columns; correct the row, and quote cells that contain the \
             delimiter",
            matrix.position(),
            record.len(),
            shape.names.len()
        )));
    }
    for &at in &choice.components {
        let cell = record.cell(at);
        if choice.is_vector {
            push_vector(matrix, cell.trim())?;
        } else {
            push_number(matrix, cell, notation)?;
        }
    }
    Ok(())
}

/// How well a delimiter splits the start of a file of numbers, the worst first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Fit {
    Spaces,
    /// One column of vectors, whose spaces are no delimiters.
    OneVector,
    /// So many records have the common width.
    Even(usize),
    WordVectors,
    /// The extension implies the delimiter, and it splits the file at all.
    Expected,
}

impl Fit {
    fn of(delimiter: u8, records: &[Record], expected: Option<u8>) -> Option<Self> {
        match (delimiter, score(records)) {
            (_, 1..) if expected == Some(delimiter) => Some(Self::Expected),
            (b' ', _) if word_count(records).is_some() => Some(Self::WordVectors),
            (b' ', 1..) => Some(Self::Spaces),
            (_, even @ 1..) => Some(Self::Even(even)),
            (b',', 0) if ends_in_vector(records) => Some(Self::OneVector),
            _ => None,
        }
    }
}

pub(super) fn sample(source: &Source, delimiter: u8, max_bytes: usize) -> Result<Vec<Record>, Fault> {
    let (mut records, mut sample, mut bytes) = (Records::open(source, delimiter)?, Vec::new(), 0);
    // A header and a few rows are needed however wide they are.
    while sample.len() < SAMPLE_ROWS && (bytes < max_bytes || sample.len() < 4) && records.advance()? {
        let record = &records.record;
        bytes += record.joined().len() + record.len();
        memory::check(record.len() as u64 * 256 + record.joined().len() as u64 * 3)?;
        sample.push(Record::new(records.line(), record.iter().map(|cell| cell.trim().to_owned()).collect()));
    }
    Ok(sample)
}
