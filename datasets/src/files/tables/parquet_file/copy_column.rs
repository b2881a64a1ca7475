//! Copies the kept ones of some consecutive rows of a column chunk, a few at a time.

use std::any::Any;

use ::parquet::basic::Type;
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
use super::seek::{Start, reader_at};

/// The least memory that a decoded value is taken to need, with its levels.
const BYTES_PER_VALUE: i64 = 16;
/// The pages of a smaller chunk may all stay in memory.
const SMALL_CHUNK_BYTES: i64 = 4 << 20;

/// Returns where the rows end.
pub(super) fn copy_column(
    group: &dyn RowGroupReader,
    source: &ColumnSource,
    start: Start,
    kept: &[bool],
    to: &mut SerializedColumnWriter<'_>,
) -> Result<Start> {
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
    copy(group, source, start, kept, to)
}

fn copy_typed<T: DataType>(
    group: &dyn RowGroupReader,
    source: &ColumnSource,
    mut position: Start,
    mut kept: &[bool],
    to: &mut SerializedColumnWriter<'_>,
) -> Result<Start> {
    let chunk = group.metadata().column(source.column);
    let most_rows = batch_rows(chunk, group.metadata().num_rows() as usize);
    let is_measured = shares_prefixes(chunk);
    let mut batch_rows = if is_measured { most_rows.min(MIN_BATCH_ROWS) } else { most_rows };
    let mut from = reader_at::<T>(chunk, group.get_column_page_reader(source.column)?, &mut position)?;

    let mut values = Vec::new();
    let mut levels = Levels::default();
    while !kept.is_empty() {
        values.clear();
        levels.definition.clear();
        levels.repetition.clear();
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

        levels.retain(&mut values, entries, &kept[..rows], &source.definition_levels);
        kept = &kept[rows..];
        position = position.after(rows, entries as u64);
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
    Ok(position)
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

#[derive(Default)]
struct Cursor {
    entry: usize,
    value: usize,
}

fn count(levels: &[i16], wanted: i16) -> usize {
    let of_block =
        |block: &[i16]| block.iter().map(|&level| u16::from(level == wanted)).fold(0, u16::wrapping_add);
    levels.chunks(u16::MAX.into()).map(|block| usize::from(of_block(block))).sum()
}

/// How many of the entries belong to the first `rows` rows.
fn entries_of_rows(repetition: &[i16], mut rows: usize) -> usize {
    const BLOCK: usize = 64;

    let mut passed = 0;
    for block in repetition.as_chunks::<BLOCK>().0 {
        let Some(later_rows) = rows.checked_sub(count(block, 0)) else { break };
        rows = later_rows;
        passed += BLOCK;
    }
    (passed..repetition.len()).filter(|&entry| repetition[entry] == 0).nth(rows).unwrap_or(repetition.len())
}

impl Levels {
    /// Keeps the entries and the values of the kept rows, and gives those their new definition levels.
    fn retain<T>(&mut self, values: &mut Vec<T>, entries: usize, kept: &[bool], definition_levels: &[i16]) {
        // The reader gives no levels of a kind that the column cannot have.
        self.definition.resize(entries, 0);
        self.repetition.resize(entries, 0);
        let highest = (definition_levels.len() as u16).cast_signed() - 1;

        // Each run of rows moves as a whole.
        let mut read = Cursor::default();
        let mut retained = Cursor::default();
        for run in kept.chunk_by(|a, b| a == b) {
            let end = read.entry + entries_of_rows(&self.repetition[read.entry..], run.len());
            let run_values = count(&self.definition[read.entry..end], highest);
            if run[0] {
                if retained.entry < read.entry {
                    self.definition.copy_within(read.entry..end, retained.entry);
                    self.repetition.copy_within(read.entry..end, retained.entry);
                    (0..run_values).for_each(|at| values.swap(retained.value + at, read.value + at));
                }
                retained.entry += end - read.entry;
                retained.value += run_values;
            }
            read = Cursor { entry: end, value: read.value + run_values };
        }
        self.definition.truncate(retained.entry);
        self.repetition.truncate(retained.entry);
        values.truncate(retained.value);

        if !definition_levels.iter().copied().eq(0..=highest) {
            self.definition
                .iter_mut()
                .for_each(|level| *level = definition_levels[level.cast_unsigned() as usize]);
        }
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
