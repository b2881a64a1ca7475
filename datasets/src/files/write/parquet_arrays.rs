//! Parquet columns from Arrow arrays, which keep their types and their nesting.

use std::fs::File;
use std::io::{self, Write};
use std::sync::Arc;

use ::parquet::arrow::arrow_writer::{ArrowRowGroupWriterFactory, compute_leaves};
use ::parquet::arrow::{ArrowSchemaConverter, add_encoded_arrow_schema_to_metadata};
use ::parquet::basic::{Compression, LogicalType, Repetition, Type as Physical};
use ::parquet::errors::Result;
use ::parquet::file::metadata::KeyValue;
use ::parquet::file::properties::{EnabledStatistics, WriterProperties, WriterPropertiesBuilder};
use ::parquet::file::writer::{SerializedFileWriter, SerializedRowGroupWriter};
use ::parquet::schema::types::{ColumnDescriptor, SchemaDescriptor, Type, TypePtr};
use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef};
use arrow_cast::{CastOptions, cast, cast_with_options};
use arrow_schema::{ArrowError, DataType, Field, FieldRef, Schema};
use arrow_select::interleave::interleave;

use super::parquet_categories::Categories;
use super::parquet_table::{ROW_GROUP_BYTES, io_error};

/// An array is encoded in slices of about this size, whose levels stay in the cache.
const SLICE_BYTES: usize = 256 << 10;

/// A column as arrays, as Parquet stores it, and as a reader should restore it.
#[derive(Debug, Clone)]
pub(crate) struct ArrayType {
    pub(crate) field: FieldRef,
    /// It may have what the arrays lack, such as a dictionary, a time zone or a fixed length.
    pub(crate) declared: FieldRef,
    pub(crate) stored: TypePtr,
    /// The order of the texts, if they are ordered categories.
    pub(crate) categories: Option<Vec<Vec<u8>>>,
}

impl ArrayType {
    pub(crate) fn of(field: Field) -> Result<Self> {
        let field = Arc::new(field);
        let schema =
            ArrowSchemaConverter::new().with_coerce_types(true).convert(&Schema::new([field.clone()]))?;
        Ok(Self {
            declared: field.clone(),
            field,
            stored: schema.root_schema().get_fields()[0].clone(),
            categories: None,
        })
    }

    pub(super) fn renamed(&self, name: &str) -> Result<Self> {
        let rename = |field: &Field| Arc::new(field.clone().with_name(name));
        let fields = if self.stored.is_group() { self.stored.get_fields() } else { &[] };
        let stored = rebuilt_type(&self.stored, name, self.stored.get_basic_info().repetition(), fields)?;
        Ok(Self { field: rename(&self.field), declared: rename(&self.declared), stored, ..self.clone() })
    }

    /// Gives an array this type, or fails if a value does not fit.
    pub(crate) fn convert(&self, array: &ArrayRef) -> Result<ArrayRef, ArrowError> {
        cast_with_options(
            array,
            self.field.data_type(),
            &CastOptions { safe: false, ..CastOptions::default() },
        )
    }

    /// Appends a column that is made of these arrays to a row group.
    pub(crate) fn write(
        &self,
        arrays: &[ArrayRef],
        codec: Compression,
        group: &mut SerializedRowGroupWriter<'_, impl Write + Send>,
    ) -> Result<()> {
        let root = root_type(vec![self.stored.clone()])?;
        let columns = SchemaDescriptor::new(root.clone());
        if let Some(order) = &self.categories {
            let mut categories = Categories::new(order);
            for array in arrays {
                cast(array, &DataType::BinaryView)?
                    .as_binary_view()
                    .iter()
                    .for_each(|value| categories.push(value));
            }
            return categories.write(columns.column(0), group);
        }

        // The library makes the writers of all columns of a file at once, so it is shown a file with only this one.
        let properties = Arc::new(properties(&columns, codec));
        let file = SerializedFileWriter::new(io::sink(), root, properties)?;
        let schema = Arc::new(Schema::new([self.field.clone()]));
        let mut writers = ArrowRowGroupWriterFactory::try_new(&file, schema)?.create_column_writers(0)?;

        for array in arrays {
            let step = (array.len() * SLICE_BYTES / array_bytes(array).max(1)).max(1);
            for start in (0..array.len()).step_by(step) {
                let slice = array.slice(start, step.min(array.len() - start));
                for (writer, leaf) in writers.iter_mut().zip(compute_leaves(&self.field, &slice)?) {
                    writer.write(&leaf)?;
                }
            }
        }
        writers.into_iter().try_for_each(|writer| writer.close()?.append_to_row_group(group))
    }
}

fn properties(schema: &SchemaDescriptor, codec: Compression) -> WriterProperties {
    plain_embeddings(WriterProperties::builder().set_compression(codec), schema).build()
}

/// Neither a dictionary nor the least and the greatest component of embeddings helps a reader.
pub(super) fn plain_embeddings(
    mut properties: WriterPropertiesBuilder,
    schema: &SchemaDescriptor,
) -> WriterPropertiesBuilder {
    for column in schema.columns().iter().filter(|column| float_bytes_in_list(column).is_some()) {
        properties = properties
            .set_column_dictionary_enabled(column.path().clone(), false)
            .set_column_statistics_enabled(column.path().clone(), EnabledStatistics::None);
    }
    properties
}

/// The size of a value, if the column holds lists of floats.
pub(crate) fn float_bytes_in_list(column: &ColumnDescriptor) -> Option<i64> {
    match (column.physical_type(), column.logical_type_ref()) {
        _ if column.max_rep_level() == 0 => None,
        (Physical::FIXED_LEN_BYTE_ARRAY, Some(LogicalType::Float16)) => Some(2),
        (Physical::FLOAT, _) => Some(4),
        (Physical::DOUBLE, _) => Some(8),
        _ => None,
    }
}

pub(super) fn root_type(fields: Vec<TypePtr>) -> Result<TypePtr> {
    Type::group_type_builder("schema").with_fields(fields).build().map(Arc::new)
}

/// A type with another name, repetition and fields. The library cannot write an annotation that it does not know, so
/// that is left out. The type beneath it is the fallback, which Parquet defines for such readers.
pub(crate) fn rebuilt_type(
    stored: &Type,
    name: &str,
    repetition: Repetition,
    fields: &[TypePtr],
) -> Result<TypePtr> {
    let info = stored.get_basic_info();
    let id = info.has_id().then(|| info.id());
    let logical = info.logical_type_ref().filter(|logical| !matches!(logical, LogicalType::_Unknown { .. }));
    let built = match *stored {
        Type::PrimitiveType { physical_type, type_length, scale, precision, .. } => {
            Type::primitive_type_builder(name, physical_type)
                .with_repetition(repetition)
                .with_converted_type(info.converted_type())
                .with_logical_type(logical.cloned())
                .with_length(type_length)
                .with_scale(scale)
                .with_precision(precision)
                .with_id(id)
                .build()
        }
        Type::GroupType { .. } => Type::group_type_builder(name)
            .with_repetition(repetition)
            .with_converted_type(info.converted_type())
            .with_logical_type(logical.cloned())
            .with_fields(fields.to_vec())
            .with_id(id)
            .build(),
    };
    built.map(Arc::new)
}

/// The bytes of an array's values. Buffers that it shares with others count in part, or not at all.
pub(crate) fn array_bytes(array: &ArrayRef) -> usize {
    if let Some(views) = array.as_binary_view_opt() {
        return views.views().inner().len() + views.total_buffer_bytes_used();
    }
    if let Some(views) = array.as_string_view_opt() {
        return views.views().inner().len() + views.total_buffer_bytes_used();
    }
    if let Some(fields) = array.as_struct_opt() {
        return fields.columns().iter().map(array_bytes).sum();
    }
    if let Some(lists) = array.as_list_opt::<i32>() {
        let offsets = lists.value_offsets();
        let [start, end] = [offsets[0], offsets[lists.len()]].map(|offset| offset as usize);
        return size_of_val(offsets) + array_bytes(&lists.values().slice(start, end - start));
    }
    array.to_data().get_slice_memory_size().unwrap_or_else(|_| array.get_buffer_memory_size())
}

/// A whole column in memory, from which rows are taken by their numbers.
#[derive(Debug)]
pub(crate) struct ArrayColumn {
    pub(crate) kind: ArrayType,
    pub(crate) batches: Vec<ArrayRef>,
    /// The first row of each batch.
    starts: Vec<usize>,
    rows: usize,
    bytes: usize,
}

impl ArrayColumn {
    pub(crate) const fn new(kind: ArrayType) -> Self {
        Self { kind, batches: Vec::new(), starts: Vec::new(), rows: 0, bytes: 0 }
    }

    /// Appends rows, and returns the memory that they take.
    pub(crate) fn push(&mut self, array: ArrayRef) -> usize {
        let bytes = array_bytes(&array);
        self.starts.push(self.rows);
        self.rows += array.len();
        self.bytes += bytes;
        self.batches.push(array);
        bytes
    }

    /// The batch of a row, and its position there.
    pub(crate) fn position(&self, row: usize) -> (usize, usize) {
        let batch = self.starts.partition_point(|&start| start <= row) - 1;
        (batch, row - self.starts[batch])
    }

    pub(crate) fn average_row_bytes(&self) -> usize {
        self.bytes / self.rows.max(1)
    }

    /// The rows with these numbers. Consecutive ones are not copied.
    pub(super) fn take(&self, rows: &[i64]) -> Result<Vec<ArrayRef>> {
        if let Some(row) = rows.iter().find(|&&row| row.cast_unsigned() >= self.rows as u64) {
            return Err(ArrowError::InvalidArgumentError(format!("the input has no row {row}")).into());
        }

        let positions: Vec<(usize, usize)> = rows.iter().map(|&row| self.position(row as usize)).collect();
        if rows.windows(2).all(|pair| pair[0] + 1 == pair[1]) {
            let runs = positions.chunk_by(|first, second| first.0 == second.0);
            return Ok(runs.map(|run| self.batches[run[0].0].slice(run[0].1, run.len())).collect());
        }
        let batches: Vec<&dyn Array> = self.batches.iter().map(|batch| &**batch).collect();
        Ok(vec![interleave(&batches, &positions)?])
    }
}

/// A Parquet file that is made of arrays alone.
pub(crate) struct ArrayTable {
    writer: SerializedFileWriter<File>,
    /// With the arrays of the current row group.
    columns: Vec<(ArrayType, Vec<ArrayRef>)>,
    buffered_bytes: usize,
}

impl ArrayTable {
    /// `schema` is what a reader should restore, with the metadata of the whole table.
    pub(crate) fn new(file: File, types: Vec<ArrayType>, schema: &Schema) -> io::Result<Self> {
        let entries = schema.metadata().iter().map(|(key, value)| KeyValue::new(key.clone(), value.clone()));
        let mut entries: Vec<KeyValue> = entries.collect();
        entries.sort_by(|first, second| first.key.cmp(&second.key));
        let mut properties = WriterProperties::builder().set_key_value_metadata(Some(entries)).build();
        add_encoded_arrow_schema_to_metadata(schema, &mut properties);

        let root = root_type(types.iter().map(|kind| kind.stored.clone()).collect()).map_err(io_error)?;
        let writer = SerializedFileWriter::new(file, root, Arc::new(properties)).map_err(io_error)?;
        let columns = types.into_iter().map(|kind| (kind, Vec::new())).collect();
        Ok(Self { writer, columns, buffered_bytes: 0 })
    }

    /// Appends rows, with one array for each column.
    pub(crate) fn push(&mut self, arrays: Vec<ArrayRef>) -> io::Result<()> {
        for ((_, buffered), array) in
            self.columns.iter_mut().zip(arrays).filter(|(_, array)| !array.is_empty())
        {
            self.buffered_bytes += array_bytes(&array).max(array.len());
            buffered.push(array);
        }
        if self.buffered_bytes >= ROW_GROUP_BYTES {
            self.write_row_group().map_err(io_error)?;
        }
        Ok(())
    }

    pub(crate) fn finish(mut self) -> io::Result<()> {
        if self.buffered_bytes > 0 {
            self.write_row_group().map_err(io_error)?;
        }
        self.writer.close().map(drop).map_err(io_error)
    }

    fn write_row_group(&mut self) -> Result<()> {
        let mut group = self.writer.next_row_group()?;
        for (kind, arrays) in &mut self.columns {
            kind.write(&std::mem::take(arrays), Compression::SNAPPY, &mut group)?;
        }
        self.buffered_bytes = 0;
        group.close().map(drop)
    }
}
