//! Parquet output: buffers one row group at a time.

use std::fs::File;
use std::io;
use std::sync::Arc;

use ::parquet::basic::Compression;
use ::parquet::data_type::{ByteArray, ByteArrayType, DoubleType, FloatType, Int64Type};
use ::parquet::errors::ParquetError;
use ::parquet::file::metadata::KeyValue;
use ::parquet::file::properties::WriterProperties;
use ::parquet::file::writer::{SerializedColumnWriter, SerializedFileWriter};
use ::parquet::schema::parser::parse_message_type;
use ::parquet::schema::types::Type as Schema;

use super::parquet_fields;
use super::record::{Cell, Column, ColumnType};
use crate::files::cells::field::{Heading, Type};
use crate::memory::check_memory;

/// The most that the library allocates to write a column, beside its pages.
const BYTES_PER_COLUMN: u64 = 4 << 10;
/// A row group is written once this many bytes are buffered.
const ROW_GROUP_BYTES: usize = 16 << 20;

pub(super) struct ParquetTable {
    writer: SerializedFileWriter<File>,
    buffers: Vec<Buffer>,
    buffered_bytes: usize,
}

/// The values of one column in the current row group.
enum Buffer {
    Integer(Vec<i64>),
    Float(Vec<f64>),
    Text(Vec<ByteArray>),
    Vector { values: Vec<f32>, dim: usize },
    Fields(Type, Vec<Option<String>>),
}

impl ParquetTable {
    pub(super) fn new(file: File, columns: &[Column], headings: &[Heading]) -> io::Result<Self> {
        check_memory(headings.len() as u64 * BYTES_PER_COLUMN + ROW_GROUP_BYTES as u64)?;
        let fields: String = columns.iter().map(schema_field).collect();
        let schema = parse_message_type(&format!("message schema {{ {fields} }}")).map_err(io_error)?;
        let all =
            schema.get_fields().iter().cloned().map(Ok).chain(headings.iter().map(parquet_fields::schema));
        let all = all.collect::<Result<_, _>>().map_err(io_error)?;
        let schema = Schema::group_type_builder("schema").with_fields(all).build().map_err(io_error)?;
        let properties = WriterProperties::builder().set_compression(Compression::SNAPPY).build();
        let writer =
            SerializedFileWriter::new(file, Arc::new(schema), Arc::new(properties)).map_err(io_error)?;
        let others = headings.iter().map(|heading| Buffer::Fields(heading.kind, Vec::new()));
        let buffers = columns.iter().map(|column| Buffer::new(column.kind)).chain(others).collect();
        Ok(Self { writer, buffers, buffered_bytes: 0 })
    }

    pub(super) fn set_property(&mut self, name: &str, value: &str) {
        self.writer.append_key_value_metadata(KeyValue::new(name.to_owned(), value.to_owned()));
    }

    pub(super) fn row(&mut self, cells: &[Cell<'_>], fields: &[Option<&str>]) -> io::Result<()> {
        for (buffer, cell) in self.buffers.iter_mut().zip(cells) {
            self.buffered_bytes += buffer.push(*cell);
        }
        for (buffer, field) in self.buffers[cells.len()..].iter_mut().zip(fields) {
            if let Buffer::Fields(_, values) = buffer {
                self.buffered_bytes += size_of::<String>() + field.map_or(0, str::len);
                values.push(field.map(str::to_owned));
            }
        }
        if self.buffered_bytes >= ROW_GROUP_BYTES {
            self.write_row_group().map_err(io_error)?;
        }
        Ok(())
    }

    pub(super) fn finish(mut self) -> io::Result<()> {
        if self.buffered_bytes > 0 {
            self.write_row_group().map_err(io_error)?;
        }
        self.writer.close().map(drop).map_err(io_error)
    }

    fn write_row_group(&mut self) -> Result<(), ParquetError> {
        let mut group = self.writer.next_row_group()?;
        for buffer in &mut self.buffers {
            let missing = || ParquetError::General("the schema has too few columns".to_owned());
            let mut column = group.next_column()?.ok_or_else(missing)?;
            buffer.drain_into(&mut column)?;
            column.close()?;
        }
        self.buffered_bytes = 0;
        group.close().map(drop)
    }
}

impl Buffer {
    const fn new(kind: ColumnType) -> Self {
        match kind {
            ColumnType::Integer => Self::Integer(Vec::new()),
            ColumnType::Float => Self::Float(Vec::new()),
            ColumnType::Text => Self::Text(Vec::new()),
            ColumnType::Vector(dim) => Self::Vector { values: Vec::new(), dim },
        }
    }

    /// Appends a cell and returns the memory that it takes.
    fn push(&mut self, cell: Cell<'_>) -> usize {
        match (self, cell) {
            (Self::Integer(values), Cell::Integer(value)) => values.push(value),
            (Self::Float(values), Cell::Float(value)) => values.push(value),
            (Self::Text(values), Cell::Text(text)) => values.push(text.into()),
            (Self::Vector { values, .. }, Cell::Vector(vector)) => values.extend_from_slice(vector),
            // `TableWriter::row` has checked the types.
            _ => {}
        }
        match cell {
            Cell::Integer(_) | Cell::Float(_) => size_of::<f64>(),
            Cell::Text(text) => size_of::<ByteArray>() + text.len(),
            Cell::Vector(vector) => size_of_val(vector),
        }
    }

    fn drain_into(&mut self, column: &mut SerializedColumnWriter<'_>) -> Result<usize, ParquetError> {
        use std::mem::take;
        match self {
            Self::Integer(values) => column.typed::<Int64Type>().write_batch(&take(values), None, None),
            Self::Float(values) => column.typed::<DoubleType>().write_batch(&take(values), None, None),
            Self::Text(values) => column.typed::<ByteArrayType>().write_batch(&take(values), None, None),
            Self::Fields(kind, cells) => parquet_fields::write(*kind, &take(cells), column),
            Self::Vector { values, dim } => {
                // Definition level 1 means that the element exists. Repetition level 0 starts a new list.
                let definition = vec![1; values.len()];
                let repetition: Vec<i16> =
                    (0..values.len()).map(|position| (!position.is_multiple_of(*dim)).into()).collect();
                column.typed::<FloatType>().write_batch(&take(values), Some(&definition), Some(&repetition))
            }
        }
    }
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
