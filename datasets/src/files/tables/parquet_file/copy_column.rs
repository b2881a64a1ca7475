//! Copies the kept rows of one column chunk, a few at a time.

use std::any::Any;

use ::parquet::basic::Type;
use ::parquet::column::reader::get_typed_column_reader;
use ::parquet::column::writer::ColumnWriter;
use ::parquet::data_type::{
    AsBytes, BoolType, ByteArray, ByteArrayType, DataType, DoubleType, FixedLenByteArrayType, FloatType,
    Int32Type, Int64Type, Int96Type,
};
use ::parquet::errors::{ParquetError, Result};
use ::parquet::file::metadata::ColumnChunkMetaData;
use ::parquet::file::reader::RowGroupReader;
use ::parquet::file::writer::SerializedColumnWriter;

use super::BATCH_BYTES;
use super::batches::{MAX_MEASURED_ROWS, MIN_BATCH_ROWS, measured_rows, shares_prefixes};
use super::common_schema::ColumnSource;

/// The least memory that a decoded value is taken to need, with its levels.
const BYTES_PER_VALUE: i64 = 16;
/// The pages of a smaller chunk may all stay in memory.
const SMALL_CHUNK_BYTES: i64 = 4 << 20;

pub(super) fn copy_column(
    group: &dyn RowGroupReader,
    source: &ColumnSource,
    kept: &[bool],
    to: &mut SerializedColumnWriter<'_>,
) -> Result<()> {
    let copy = match group.metadata().column(source.column).column_type() {
        Type::BOOLEAN => copy_typed::<BoolType>,
        Type::INT32 => copy_typed::<Int32Type>,
        Type::INT64 => copy_typed::<Int64Type>,
        Type::INT96 => copy_typed::<Int96Type>,
        Type::FLOAT => copy_typed::<FloatType>,
        Type::DOUBLE => copy_typed::<DoubleType>,
        Type::BYTE_ARRAY => copy_typed::<ByteArrayType>,
        Type::FIXED_LEN_BYTE_ARRAY => copy_typed::<FixedLenByteArrayType>,
    };
    copy(group, source, kept, to)
}

fn copy_typed<T: DataType>(
    group: &dyn RowGroupReader,
    source: &ColumnSource,
    mut kept: &[bool],
    to: &mut SerializedColumnWriter<'_>,
) -> Result<()> {
    let chunk = group.metadata().column(source.column);
    let most_rows = batch_rows(chunk, kept.len());
    let is_measured = shares_prefixes(chunk);
    let mut batch_rows = if is_measured { most_rows.min(MIN_BATCH_ROWS) } else { most_rows };
    let mut from = get_typed_column_reader::<T>(group.get_column_reader(source.column)?);

    while !kept.is_empty() {
        let mut values = Vec::new();
        let mut levels = Levels::default();
        let wanted = batch_rows.min(kept.len());
        let (rows, _, entries) = from.read_records(
            wanted,
            Some(&mut levels.definition),
            Some(&mut levels.repetition),
            &mut values,
        )?;
        if rows == 0 {
            return Err(ParquetError::General("a column ends early".to_owned()));
        }
        if source.is_retyped && !values.is_empty() {
            return Err(ParquetError::General(
                "a column has values, though its footer says otherwise".to_owned(),
            ));
        }
        if is_measured {
            let bytes = values.iter().map(|value| value.as_bytes().len()).sum();
            batch_rows = measured_rows(rows, bytes).min(most_rows);
        }

        let mut is_value_kept = levels.retain(entries, kept, &source.definition_levels).into_iter();
        values.retain(|_| is_value_kept.next() == Some(true));
        kept = &kept[rows..];
        if levels.definition.is_empty() {
            continue;
        }

        if source.is_retyped {
            levels.write_without_values(to.untyped())?;
            continue;
        }

        // The writer holds its pages back for as long as it has a dictionary.
        let to = to.typed::<T>();
        if to.get_total_bytes_written() == 0
            && chunk.uncompressed_size() > SMALL_CHUNK_BYTES
            && let Some(texts) = (&mut values as &mut dyn Any).downcast_mut::<Vec<ByteArray>>()
        {
            detach(texts);
        }
        to.write_batch(&values, Some(&levels.definition), Some(&levels.repetition))?;
    }
    Ok(())
}

/// Copies values out of their pages. Each is a slice of one, so a dictionary would keep a whole page for each entry.
fn detach(values: &mut [ByteArray]) {
    for value in values {
        *value = value.data().to_vec().into();
    }
}

fn batch_rows(chunk: &ColumnChunkMetaData, rows: usize) -> usize {
    let bytes = chunk.uncompressed_size().max(chunk.num_values().saturating_mul(BYTES_PER_VALUE));
    let row_bytes = bytes.cast_unsigned() / rows as u64;
    (BATCH_BYTES / row_bytes.max(1)).clamp(1, MAX_MEASURED_ROWS as u64) as usize
}

/// Where the nulls and the lists of some rows are. An entry with the repetition level 0 begins a row, and only one
/// with the highest definition level has a value.
#[derive(Default)]
struct Levels {
    definition: Vec<i16>,
    repetition: Vec<i16>,
}

impl Levels {
    /// Keeps the entries of the kept rows, with their new definition levels. Says of each value whether it stays.
    fn retain(&mut self, entries: usize, kept: &[bool], definition_levels: &[i16]) -> Vec<bool> {
        // The reader gives no levels of a kind that the column cannot have.
        self.definition.resize(entries, 0);
        self.repetition.resize(entries, 0);

        let mut is_value_kept = Vec::with_capacity(entries);
        let mut started_rows = 0;
        let mut retained = 0;
        for entry in 0..entries {
            started_rows += usize::from(self.repetition[entry] == 0);
            let is_kept = kept[started_rows - 1];
            let level = usize::from(self.definition[entry].cast_unsigned());
            if level + 1 == definition_levels.len() {
                is_value_kept.push(is_kept);
            }

            self.definition[retained] = definition_levels[level];
            self.repetition[retained] = self.repetition[entry];
            retained += usize::from(is_kept);
        }

        self.definition.truncate(retained);
        self.repetition.truncate(retained);
        is_value_kept
    }

    fn write_without_values(&self, to: &mut ColumnWriter<'_>) -> Result<usize> {
        let definition = Some(&*self.definition);
        let repetition = Some(&*self.repetition);
        match to {
            ColumnWriter::BoolColumnWriter(to) => to.write_batch(&[], definition, repetition),
            ColumnWriter::Int32ColumnWriter(to) => to.write_batch(&[], definition, repetition),
            ColumnWriter::Int64ColumnWriter(to) => to.write_batch(&[], definition, repetition),
            ColumnWriter::Int96ColumnWriter(to) => to.write_batch(&[], definition, repetition),
            ColumnWriter::FloatColumnWriter(to) => to.write_batch(&[], definition, repetition),
            ColumnWriter::DoubleColumnWriter(to) => to.write_batch(&[], definition, repetition),
            ColumnWriter::ByteArrayColumnWriter(to) => to.write_batch(&[], definition, repetition),
            ColumnWriter::FixedLenByteArrayColumnWriter(to) => to.write_batch(&[], definition, repetition),
        }
    }
}
