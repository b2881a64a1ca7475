//! Parquet output: buffers one row group at a time, or one on each thread.

use std::fs::File;
use std::io::{self, Write};
use std::sync::Arc;

use ::parquet::arrow::{add_encoded_arrow_schema_to_metadata, parquet_to_arrow_schema};
use ::parquet::basic::Compression;
use ::parquet::data_type::{DoubleType, FloatType, Int64Type};
use ::parquet::errors::ParquetError;
use ::parquet::file::metadata::KeyValue;
use ::parquet::file::properties::WriterProperties;
use ::parquet::file::writer::{SerializedColumnWriter, SerializedRowGroupWriter};
use ::parquet::schema::parser::parse_message_type;
use ::parquet::schema::types::{SchemaDescriptor, TypePtr};
use arrow_schema::Schema;

use super::parquet_arrays::{ArrayColumn, ArrayType, plain_embeddings, root_type};
use super::parquet_fields;
use super::parquet_group::{FileWriter, GroupEncoder};
use super::record::{Cell, Column, ColumnType};
use super::table::FillPiece;
use super::text_buffer::TextBuffer;
use crate::files::cells::field::{Heading, Type};
use crate::memory::check_memory;
use crate::workers::Workers;

/// The most that the library allocates to write a column, beside its pages.
const BYTES_PER_COLUMN: u64 = 4 << 10;
/// A row group is written once this many bytes are buffered.
pub(super) const ROW_GROUP_BYTES: usize = 16 << 20;
/// A column of numbers is written plainly once its dictionary has this size. Ranks and labels fit. Row numbers and scores
/// outgrow the library's limit too, and filling that dictionary first doubles the time of writing them.
const NUMBER_DICTIONARY_BYTES: usize = 64 << 10;

/// The position of a column of row numbers, and the input's column that those refer to.
pub(crate) type KeptArrays = (usize, Arc<ArrayColumn>);

pub(super) struct ParquetTable {
    writer: FileWriter,
    encoder: GroupEncoder,
    group: RowGroup,
}

/// Rows that are not encoded yet.
struct RowGroup {
    columns: Vec<Values>,
    bytes: usize,
}

/// Where the values of a column come from.
#[derive(Clone)]
enum Values {
    Buffer(Buffer),
    /// They are taken from the input when the row group is written.
    Arrays {
        kind: ArrayType,
        numbers: usize,
        input: Arc<ArrayColumn>,
    },
}

/// The values of one column in the current row group.
#[derive(Clone)]
enum Buffer {
    Integer(Vec<i64>),
    Float(Vec<f64>),
    Text(TextBuffer),
    Vector { values: Vec<f32>, dim: usize },
    Fields(Type, TextBuffer),
}

impl ParquetTable {
    /// `arrays` has an entry for each heading, or is empty.
    pub(super) fn new(
        file: File,
        columns: &[Column],
        headings: &[Heading],
        arrays: &[Option<KeptArrays>],
    ) -> io::Result<Self> {
        check_memory(headings.len() as u64 * BYTES_PER_COLUMN + ROW_GROUP_BYTES as u64)?;
        Self::start(file, columns, headings, arrays).map_err(io_error)
    }

    fn start(
        file: File,
        own: &[Column],
        headings: &[Heading],
        arrays: &[Option<KeptArrays>],
    ) -> Result<Self, ParquetError> {
        let fields: String = own.iter().map(schema_field).collect();
        let mut fields = parse_message_type(&format!("message schema {{ {fields} }}"))?.get_fields().to_vec();
        let mut columns: Vec<Values> =
            own.iter().map(|column| Values::Buffer(Buffer::new(column.kind))).collect();
        for (at, heading) in headings.iter().enumerate() {
            if let Some(Some((numbers, input))) = arrays.get(at) {
                let kind = input.kind.renamed(&heading.name)?;
                fields.push(kind.stored.clone());
                columns.push(Values::Arrays { kind, numbers: *numbers, input: Arc::clone(input) });
            } else {
                fields.push(parquet_fields::schema(heading)?);
                columns.push(Values::Buffer(Buffer::Fields(heading.kind, TextBuffer::default())));
            }
        }

        let root = root_type(fields)?;
        let mut properties = properties(own, &root);
        if arrays.iter().any(Option::is_some) {
            add_encoded_arrow_schema_to_metadata(&declared_schema(&root, &columns)?, &mut properties);
        }
        let encoder = GroupEncoder::new(root, Arc::new(properties));
        Ok(Self { writer: encoder.start_file(file)?, encoder, group: RowGroup { columns, bytes: 0 } })
    }

    pub(super) fn set_property(&mut self, name: &str, value: &str) {
        self.writer.append_key_value_metadata(KeyValue::new(name.to_owned(), value.to_owned()));
    }

    pub(super) fn row(&mut self, cells: &[Cell<'_>], fields: &[Option<&str>]) -> io::Result<()> {
        self.group.push(cells, fields);
        if self.group.bytes >= ROW_GROUP_BYTES {
            self.end_row_group().map_err(io_error)?;
        }
        Ok(())
    }

    /// Each piece becomes a row group.
    pub(super) fn pieces(&mut self, workers: &Workers, count: usize, fill: &FillPiece<'_>) -> io::Result<()> {
        self.end_row_group().map_err(io_error)?;
        let Self { writer, encoder, group: empty } = self;
        let encode = |piece| {
            let mut group = RowGroup { columns: empty.columns.clone(), bytes: 0 };
            fill(piece, &mut |cells, fields| {
                group.push(cells, fields);
                Ok(())
            })?;
            encoder.encode(|out| group.write(out)).map_err(io_error)
        };
        workers.map_in_order(0..count, encode, |encoded| encoded?.append_to(writer).map_err(io_error))
    }

    pub(super) fn finish(mut self) -> io::Result<()> {
        self.end_row_group().map_err(io_error)?;
        self.writer.close().map(drop).map_err(io_error)
    }

    fn end_row_group(&mut self) -> Result<(), ParquetError> {
        if self.group.bytes > 0 {
            let mut out = self.writer.next_row_group()?;
            self.group.write(&mut out)?;
            out.close()?;
            self.group.clear();
        }
        Ok(())
    }
}

impl RowGroup {
    fn push(&mut self, cells: &[Cell<'_>], fields: &[Option<&str>]) {
        for (column, cell) in self.columns.iter_mut().zip(cells) {
            if let Values::Buffer(buffer) = column {
                self.bytes += buffer.push(*cell);
            }
        }
        for (column, field) in self.columns[cells.len()..].iter_mut().zip(fields) {
            self.bytes += match column {
                Values::Buffer(Buffer::Fields(_, values)) => values.push(*field),
                Values::Buffer(_) => 0,
                Values::Arrays { input, .. } => input.average_row_bytes(),
            };
        }
    }

    fn write(&self, group: &mut SerializedRowGroupWriter<'_, impl Write + Send>) -> Result<(), ParquetError> {
        let mismatch = || ParquetError::General("the columns do not match the schema".to_owned());
        for column in &self.columns {
            match column {
                Values::Buffer(buffer) => {
                    let mut column = group.next_column()?.ok_or_else(mismatch)?;
                    buffer.write(&mut column)?;
                    column.close()?;
                }
                Values::Arrays { kind, numbers, input } => {
                    let Some(Values::Buffer(Buffer::Integer(rows))) = self.columns.get(*numbers) else {
                        return Err(mismatch());
                    };
                    kind.write(&input.take(rows)?, Compression::SNAPPY, group)?;
                }
            }
        }
        Ok(())
    }

    fn clear(&mut self) {
        for column in &mut self.columns {
            if let Values::Buffer(buffer) = column {
                buffer.clear();
            }
        }
        self.bytes = 0;
    }
}

/// The Arrow schema by which a reader restores the types of the input's columns.
fn declared_schema(root: &TypePtr, columns: &[Values]) -> Result<Schema, ParquetError> {
    let mut fields = parquet_to_arrow_schema(&SchemaDescriptor::new(root.clone()), None)?.fields().to_vec();
    for (field, column) in fields.iter_mut().zip(columns) {
        if let Values::Arrays { kind, .. } = column {
            *field = kind.declared.clone();
        }
    }
    Ok(Schema::new(fields))
}

impl Buffer {
    fn new(kind: ColumnType) -> Self {
        match kind {
            ColumnType::Integer => Self::Integer(Vec::new()),
            ColumnType::Float => Self::Float(Vec::new()),
            ColumnType::Text => Self::Text(TextBuffer::default()),
            ColumnType::Vector(dim) => Self::Vector { values: Vec::new(), dim },
        }
    }

    /// Appends a cell and returns the memory that it takes.
    fn push(&mut self, cell: Cell<'_>) -> usize {
        match (self, cell) {
            (Self::Integer(values), Cell::Integer(value)) => {
                values.push(value);
                size_of_val(&value)
            }
            (Self::Float(values), Cell::Float(value)) => {
                values.push(value);
                size_of_val(&value)
            }
            (Self::Text(cells), Cell::Text(text)) => cells.push(Some(text)),
            (Self::Vector { values, .. }, Cell::Vector(vector)) => {
                values.extend_from_slice(vector);
                size_of_val(vector)
            }
            // `TableWriter::row` has checked the types.
            _ => 0,
        }
    }

    fn write(&self, column: &mut SerializedColumnWriter<'_>) -> Result<(), ParquetError> {
        match self {
            Self::Integer(values) => column.typed::<Int64Type>().write_batch(values, None, None).map(drop),
            Self::Float(values) => column.typed::<DoubleType>().write_batch(values, None, None).map(drop),
            Self::Text(cells) => parquet_fields::write_texts(cells, column),
            Self::Fields(kind, cells) => parquet_fields::write(*kind, cells, column),
            Self::Vector { values, dim } => {
                // Definition level 1 means that the element exists. Repetition level 0 starts a new list.
                let definition = vec![1; values.len()];
                let repetition: Vec<i16> =
                    (0..values.len()).map(|position| (!position.is_multiple_of(*dim)).into()).collect();
                column
                    .typed::<FloatType>()
                    .write_batch(values, Some(&definition), Some(&repetition))
                    .map(drop)
            }
        }
    }

    /// Numbers keep their memory for the next row group. Texts do not, since another column may have the long ones there.
    fn clear(&mut self) {
        match self {
            Self::Integer(values) => values.clear(),
            Self::Float(values) => values.clear(),
            Self::Vector { values, .. } => values.clear(),
            Self::Text(cells) | Self::Fields(_, cells) => *cells = TextBuffer::default(),
        }
    }
}

fn properties(columns: &[Column], root: &TypePtr) -> WriterProperties {
    let builder = WriterProperties::builder().set_compression(Compression::SNAPPY);
    let mut builder = plain_embeddings(builder, &SchemaDescriptor::new(root.clone()));
    for column in columns {
        if matches!(column.kind, ColumnType::Integer | ColumnType::Float) {
            builder =
                builder.set_column_dictionary_page_size_limit(column.name.into(), NUMBER_DICTIONARY_BYTES);
        }
    }
    builder.build()
}

fn schema_field(Column { name, kind }: &Column) -> String {
    match kind {
        ColumnType::Integer => format!("required int64 {name};"),
        ColumnType::Float => format!("required double {name};"),
        ColumnType::Text => format!("required binary {name} (STRING);"),
        ColumnType::Vector(_) => {
            format!("required group {name} (LIST) {{ repeated group list {{ required float element; }} }}")
        }
    }
}

/// Unwraps an I/O error, by whose kind callers recognise a full disk.
pub(crate) fn io_error(error: ParquetError) -> io::Error {
    match error {
        ParquetError::External(cause) => cause.downcast().map_or_else(io::Error::other, |cause| *cause),
        other => io::Error::other(other),
    }
}

#[cfg(test)]
mod tests {
    use ::parquet::file::reader::{FileReader, SerializedFileReader};
    use ::parquet::record::RowAccessor;

    use super::*;

    const COLUMNS: [Column; 2] =
        [Column::new("rank", ColumnType::Integer), Column::new("score", ColumnType::Float)];
    const RANKS: u32 = 15;

    /// Ranks repeat, and all scores differ.
    fn written(rows: u32) -> SerializedFileReader<File> {
        let file = tempfile::tempfile().unwrap();
        let mut table = ParquetTable::new(file.try_clone().unwrap(), &COLUMNS, &[], &[]).unwrap();
        for row in 0..rows {
            table.row(&[Cell::Integer((row % RANKS).into()), Cell::Float(row.into())], &[]).unwrap();
        }
        table.finish().unwrap();
        SerializedFileReader::new(file).unwrap()
    }

    #[test]
    fn distinct_numbers_leave_their_dictionary_early() {
        let reader = written(100_000);
        let group = reader.get_row_group(0).unwrap();
        let entries = |column| {
            let first_page = group.get_column_page_reader(column).unwrap().next().unwrap().unwrap();
            assert!(first_page.is_dictionary_page());
            first_page.num_values()
        };
        assert_eq!(entries(0), RANKS);
        assert!(entries(1) < 10_000, "{} scores are in the dictionary", entries(1));
    }

    #[test]
    fn ids_and_kept_texts_survive_row_groups_with_their_nulls() {
        let columns = [Column::new("id", ColumnType::Text)];
        let heading = Heading::new("note");
        let file = tempfile::tempfile().unwrap();
        let mut table = ParquetTable::new(file.try_clone().unwrap(), &columns, &[heading], &[]).unwrap();
        let id = |row: usize| format!("größe {row}");
        let note = |row: usize| (!row.is_multiple_of(3)).then(|| "é".repeat(row % 5 * 2000));
        let rows = 5000;
        for row in 0..rows {
            table.row(&[Cell::Text(&id(row))], &[note(row).as_deref()]).unwrap();
        }
        table.finish().unwrap();

        let reader = SerializedFileReader::new(file).unwrap();
        assert!(reader.num_row_groups() > 1);
        let read = reader
            .into_iter()
            .map(Result::unwrap)
            .map(|row| (row.get_string(0).unwrap().clone(), row.get_string(1).ok().cloned()));
        assert!(read.eq((0..rows).map(|row| (id(row), note(row)))));
    }

    #[test]
    fn a_row_group_holds_no_values_of_the_one_before() {
        let rows_per_group = (ROW_GROUP_BYTES / (COLUMNS.len() * size_of::<f64>())) as u32;
        let reader = written(rows_per_group + 2);
        let group = reader.get_row_group(1).unwrap();
        let scores: Vec<f64> =
            group.get_row_iter(None).unwrap().map(|row| row.unwrap().get_double(1).unwrap()).collect();
        assert_eq!(scores, [f64::from(rows_per_group), f64::from(rows_per_group + 1)]);
    }
}
