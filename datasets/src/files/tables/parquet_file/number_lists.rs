//! Reads lists of numbers of one length without Arrow, which cannot begin in the middle of a row group, and whose list
//! arrays take longer to assemble than the pages to decode.

use std::ops::Range;
use std::sync::Arc;

use ::parquet::basic::Type as Physical;
use ::parquet::column::reader::ColumnReaderImpl;
use ::parquet::data_type::{DataType, FixedLenByteArray, FixedLenByteArrayType, FloatType, Int32Type};
use ::parquet::file::serialized_reader::SerializedPageReader;

use super::seek::{Start, reader_at};
use super::{BATCH_BYTES, ParquetFile};
use crate::files::error::Fault;
use crate::files::tables::columnar::StoredType;

/// A stored column whose rows should each be a list of `dim` finite numbers.
pub(super) struct NumberLists<'a> {
    file: &'a ParquetFile,
    column: usize,
    element: StoredType,
    dim: usize,
}

/// A type in which Parquet stores the numbers.
trait Stored: DataType {
    /// The most values of a batch.
    const BATCH_VALUES: usize = usize::MAX;

    /// The bytes of the values in their own type, unless one is not finite.
    fn bytes<'v>(values: &'v [Self::T], buffer: &'v mut Vec<u8>) -> Option<&'v [u8]>;
}

impl Stored for FloatType {
    fn bytes<'v>(values: &'v [f32], _: &'v mut Vec<u8>) -> Option<&'v [u8]> {
        // Without a branch, so that the loop is vectorised.
        values.iter().fold(true, |all, value| all & value.is_finite()).then(|| bytemuck::cast_slice(values))
    }
}

/// For float16.
impl Stored for FixedLenByteArrayType {
    /// Each value is a handle of 32 bytes.
    const BATCH_VALUES: usize = 1 << 13;

    fn bytes<'v>(values: &'v [FixedLenByteArray], buffer: &'v mut Vec<u8>) -> Option<&'v [u8]> {
        buffer.clear();
        for value in values {
            let value = half::f16::from_le_bytes(value.data().try_into().ok()?);
            buffer.extend_from_slice(&value.is_finite().then_some(value)?.to_ne_bytes());
        }
        Some(buffer)
    }
}

/// For int8 and uint8.
impl Stored for Int32Type {
    fn bytes<'v>(values: &'v [i32], buffer: &'v mut Vec<u8>) -> Option<&'v [u8]> {
        buffer.clear();
        buffer.extend(values.iter().map(|&value| value as u8));
        Some(buffer)
    }
}

/// Some rows as Parquet stores them. An empty list or a null has levels, but no value.
#[derive(Default)]
struct Batch<V> {
    values: Vec<V>,
    definition_levels: Vec<i16>,
    /// Zero at the start of each row.
    repetition_levels: Vec<i16>,
}

impl<'a> NumberLists<'a> {
    /// `None` for a column of another type.
    pub(super) fn of(file: &'a ParquetFile, column: usize, element: StoredType, dim: usize) -> Option<Self> {
        let stored = file.metadata.parquet_schema().columns().get(column)?;
        let expected = match element {
            StoredType::F32 => Physical::FLOAT,
            StoredType::F16 => Physical::FIXED_LEN_BYTE_ARRAY,
            StoredType::I8 | StoredType::U8 => Physical::INT32,
        };
        let is_list = stored.physical_type() == expected && stored.max_rep_level() == 1;
        is_list.then_some(Self { file, column, element, dim })
    }

    /// Calls `take` with the bytes of one batch of rows after the other. Returns `false` at what only the Arrow
    /// reader can handle or describe: a bad row, a damaged page, or a page without values.
    ///
    /// With `only`, it reads those rows of a row group. They are the right ones if all earlier rows can be read too.
    pub(super) fn read(
        &self,
        only: Option<Range<usize>>,
        take: &mut dyn FnMut(&[u8]) -> Result<(), Fault>,
    ) -> Result<bool, Fault> {
        match self.element {
            StoredType::F32 => self.read_as::<FloatType>(only, take),
            // Arrow is faster for all rows.
            StoredType::F16 if only.is_none() => Ok(false),
            StoredType::F16 => self.read_as::<FixedLenByteArrayType>(only, take),
            StoredType::I8 | StoredType::U8 => self.read_as::<Int32Type>(only, take),
        }
    }

    fn read_as<S: Stored>(
        &self,
        only: Option<Range<usize>>,
        take: &mut dyn FnMut(&[u8]) -> Result<(), Fault>,
    ) -> Result<bool, Fault> {
        let mut buffer = Vec::new();
        let source = Arc::new(self.file.file.try_clone()?);
        let mut batch = Batch::default();
        for (_, group) in self.file.row_groups() {
            let batch_rows = ParquetFile::batch_rows(group, &[self.column], BATCH_BYTES)?;
            let batch_rows = batch_rows.min(S::BATCH_VALUES.div_ceil(self.dim));
            let group_rows = group.num_rows() as usize;
            let chunk = group.column(self.column);
            let Ok(pages) = SerializedPageReader::new(source.clone(), chunk, group_rows, None) else {
                return Ok(false);
            };

            let Range { start: mut row, end } = only.clone().unwrap_or(0..group_rows);
            let Ok(mut reader) =
                reader_at::<S>(chunk, Box::new(pages), &mut Start::Entry((row * self.dim) as u64))
            else {
                return Ok(false);
            };
            while row < end {
                match batch.refill(&mut reader, batch_rows.min(end - row)) {
                    Some(rows @ 1..) if batch.is_matrix(rows, self.dim) => row += rows,
                    _ => return Ok(false),
                }
                let Some(bytes) = S::bytes(&batch.values, &mut buffer) else { return Ok(false) };
                take(bytes)?;
            }
            if end == group_rows && batch.refill(&mut reader, 1) != Some(0) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

impl<V> Batch<V> {
    /// Reads the next rows, and returns their number; `None` for a damaged page.
    fn refill<S: DataType<T = V>>(
        &mut self,
        reader: &mut ColumnReaderImpl<S>,
        max_rows: usize,
    ) -> Option<usize> {
        let Self { values, definition_levels, repetition_levels } = self;
        values.clear();
        definition_levels.clear();
        repetition_levels.clear();
        let (rows, _, _) =
            reader.read_records(max_rows, Some(definition_levels), Some(repetition_levels), values).ok()?;
        Some(rows)
    }

    fn is_matrix(&self, rows: usize, dim: usize) -> bool {
        let levels = &self.repetition_levels;
        let is_full = rows.checked_mul(dim) == Some(self.values.len()) && levels.len() == self.values.len();
        // There are as many zeros as rows, so no row can start elsewhere.
        let are_equally_long = levels.iter().step_by(dim).all(|&level| level == 0);
        is_full && are_equally_long
    }
}

#[cfg(test)]
mod tests {
    use ::parquet::arrow::ArrowWriter;
    use ::parquet::file::properties::{WriterProperties, WriterVersion};
    use arrow_array::cast::AsArray;
    use arrow_array::types::Float32Type;
    use arrow_array::{ArrayRef, ListArray, RecordBatch, StringArray};
    use arrow_schema::DataType as ArrowType;
    use tensor_kernels::Threads;

    use super::*;
    use crate::files::{LoadError, Loaded, ReadOptions, Reading, Rows, load, load_with};

    type Row = Option<Vec<Option<f32>>>;

    const ROWS: usize = 100;

    fn good_rows(dim: usize) -> Vec<Row> {
        (0..ROWS).map(|row| Some((0..dim).map(|at| Some((row * dim + at) as f32)).collect())).collect()
    }

    /// A file with several row groups of small pages.
    fn written(table: &RecordBatch, version: WriterVersion) -> tempfile::NamedTempFile {
        let properties = WriterProperties::builder()
            .set_writer_version(version)
            .set_max_row_group_row_count(Some(60))
            .set_data_page_row_count_limit(7)
            .set_write_batch_size(7);

        let file = tempfile::Builder::new().suffix(".parquet").tempfile().unwrap();
        let mut writer =
            ArrowWriter::try_new(file.as_file(), table.schema(), Some(properties.build())).unwrap();
        writer.write(table).unwrap();
        writer.close().unwrap();
        file
    }

    /// The results of this reader and of the one that reads number by number.
    fn both_readings(rows: Vec<Row>, version: WriterVersion) -> [Result<Loaded, LoadError>; 2] {
        let ids: ArrayRef = Arc::new(StringArray::from_iter_values((0..ROWS).map(|row| format!("id{row}"))));
        let vectors: ArrayRef = Arc::new(ListArray::from_iter_primitive::<Float32Type, _, _>(rows));
        let table = RecordBatch::try_from_iter([("id", ids), ("vector", vectors)]).unwrap();
        let file = written(&table, version);
        let options = ReadOptions { id_column: Some("id".to_owned()), ..ReadOptions::default() };
        [load_with(file.path(), &options, &Reading::new(Threads::from_count(2))), load(file.path(), &options)]
    }

    #[test]
    fn rows_and_ids_are_those_of_the_file() {
        for version in [WriterVersion::PARQUET_1_0, WriterVersion::PARQUET_2_0] {
            for dim in [1, 3, 5000] {
                let [fast, plain] = both_readings(good_rows(dim), version).map(Result::unwrap);
                let values: Vec<f32> = fast.rows.dense().unwrap().iter().flatten().copied().collect();
                assert!(values.into_iter().eq((0..ROWS * dim).map(|value| value as f32)), "{dim} columns");
                assert_eq!(fast.ids, plain.ids);
            }
        }
    }

    #[test]
    fn threads_share_a_row_group_of_narrow_numbers() {
        let rows = (0..ROWS).map(|row| Some((0..50).map(move |at| Some(((row * 7 + at) % 120) as f32))));
        let vectors = ListArray::from_iter_primitive::<Float32Type, _, _>(rows);
        let expected = vectors.values().as_primitive::<Float32Type>().values();

        for element in [ArrowType::Float16, ArrowType::Int8, ArrowType::UInt8] {
            let narrow = arrow_cast::cast(&vectors, &ArrowType::new_list(element.clone(), true)).unwrap();
            let file = written(
                &RecordBatch::try_from_iter([("vector", narrow)]).unwrap(),
                WriterVersion::PARQUET_1_0,
            );
            let options = ReadOptions { narrow: true, ..ReadOptions::default() };
            for threads in [1, 5] {
                let loaded =
                    load_with(file.path(), &options, &Reading::new(Threads::from_count(threads))).unwrap();
                let Rows::Narrow(rows) = loaded.rows else { panic!("{element} was widened") };
                let values = (0..ROWS * 50).map(|at| rows.view().value(at / 50, at % 50));
                assert!(values.eq(expected.iter().copied()), "{element} on {threads} threads");
            }
        }
    }

    /// Each fault leaves the number of levels as it was, so the footer does not give it away.
    #[test]
    fn a_bad_row_is_named_as_by_the_plain_reader() {
        let ones = |count| Some(vec![Some(1.0); count]);
        let faults: [(usize, [Row; 2]); 7] = [
            (3, [ones(2), ones(4)]),
            (3, [ones(4), ones(2)]),
            (2, [Some(vec![Some(1.0), None]), ones(2)]),
            (2, [Some(vec![Some(1.0), Some(f32::NAN)]), ones(2)]),
            (1, [Some(vec![Some(f32::INFINITY)]), ones(1)]),
            (1, [None, ones(1)]),
            (1, [ones(0), ones(1)]),
        ];
        for (dim, bad_rows) in faults {
            let mut rows = good_rows(dim);
            rows[57..59].clone_from_slice(&bad_rows);
            let [fast, plain] =
                both_readings(rows, WriterVersion::PARQUET_1_0).map(|read| read.unwrap_err().to_string());
            assert!(fast.contains("row 57"), "{bad_rows:?}: {fast}");
            assert_eq!(fast, plain);
        }
    }
}
