//! Decodes one leaf column of a row group, a batch at a time.

use ::parquet::basic::{ConvertedType, LogicalType, TimeUnit};
use ::parquet::column::reader::{ColumnReader, ColumnReaderImpl};
use ::parquet::data_type::DataType;
use ::parquet::errors::ParquetError;
use ::parquet::file::reader::RowGroupReader;
use ::parquet::record::Field;
use ::parquet::schema::types::{ColumnDescPtr, ColumnDescriptor};
use half::f16;

use super::BATCH;
use super::schema::{Meaning, meaning};
use crate::files::error::Fault;
use crate::files::memory;
use crate::files::rounding::Number;

/// A physical value.
#[derive(Clone, Copy)]
enum Raw<'a> {
    Number(Number),
    Bytes(&'a [u8]),
}

pub(super) struct Leaf {
    name: String,
    reader: ColumnReader,
    column: ColumnDescPtr,
    defined: Vec<i16>,
    /// The repetition levels of the batch; empty if the column holds no lists.
    pub(super) repeated: Vec<i16>,
    /// The numbers of the batch up to its first null.
    numbers: Vec<Number>,
}

impl Leaf {
    pub(super) fn new(group: &dyn RowGroupReader, position: usize, name: &str) -> Result<Self, Fault> {
        let (reader, column) =
            (group.get_column_reader(position)?, group.metadata().schema_descr().column(position));
        Ok(Self { name: name.to_owned(), reader, column, defined: vec![], repeated: vec![], numbers: vec![] })
    }

    /// Reads the next `rows` rows as numbers, and returns how many values and nulls they hold.
    pub(super) fn read(&mut self, rows: usize) -> Result<usize, Fault> {
        let mut numbers = std::mem::take(&mut self.numbers);
        numbers.clear();
        let unit = (meaning(&self.column) == Meaning::Decimal)
            .then(|| libm::pow(10.0, self.column.type_scale().into()));
        let levels = self.batch(rows, |raw| {
            numbers.push(match (raw, unit) {
                (Raw::Number(number), None) => number,
                (Raw::Number(number), Some(unit)) => Number::Double(number.to_f64() / unit),
                (Raw::Bytes(bytes), Some(unit)) => {
                    Number::Double(unscaled(bytes).map_or(f64::NAN, |n| n as f64) / unit)
                }
                (Raw::Bytes(&[low, high]), None) => Number::Single(f16::from_le_bytes([low, high]).to_f32()),
                (Raw::Bytes(_), None) => Number::Single(f32::NAN),
            });
        })?;
        // Nulls have a level but no value. A null is an error, so what follows it is never needed.
        let present = self.column.max_def_level();
        if numbers.len() < levels {
            numbers.truncate(self.defined.iter().position(|&level| level != present).unwrap_or(0));
        }
        self.numbers = numbers;
        Ok(levels)
    }

    /// The number at a position of the batch; `None` from the first null on.
    #[inline]
    pub(super) fn number(&self, position: usize) -> Option<Number> {
        self.numbers.get(position).copied()
    }

    /// Appends all values as text; a null becomes an empty text.
    pub(super) fn texts(self, ids: &mut Vec<String>) -> Result<(), Fault> {
        self.cells("--id-column", "ids", ids, text)
    }

    /// As [`texts`](Self::texts), for the column that `--text` names.
    pub(super) fn texts_to_match(self, texts: &mut Vec<String>) -> Result<(), Fault> {
        self.cells("--text", "texts", texts, text)
    }

    /// Appends all values as bytes: text and binary as they are, anything else as text.
    pub(super) fn values(self, values: &mut Vec<Vec<u8>>) -> Result<(), Fault> {
        self.cells("--value-column", "values", values, |raw, column| match raw {
            Raw::Bytes(bytes)
                if !matches!(meaning(column), Meaning::Decimal | Meaning::Float)
                    && column.logical_type_ref() != Some(&LogicalType::Uuid) =>
            {
                bytes.to_vec()
            }
            _ => text(raw, column).into_bytes(),
        })
    }

    /// Appends one cell for each row, the default for a null.
    fn cells<T: Default>(
        mut self,
        flag: &str,
        noun: &str,
        cells: &mut Vec<T>,
        convert: impl Fn(Raw<'_>, &ColumnDescriptor) -> T,
    ) -> Result<(), Fault> {
        let column = self.column.clone();
        if column.max_rep_level() > 0 {
            return Err(Fault::usage(format!("{flag}: column `{}` holds lists, not {noun}", self.name)));
        }
        loop {
            let mut texts = Vec::new();
            let levels = self.batch(BATCH, |raw| texts.push(convert(raw, &column)))?;
            if levels == 0 {
                return Ok(());
            }
            let mut texts = texts.into_iter();
            for position in 0..levels {
                let is_null =
                    self.defined.get(position).is_some_and(|&level| level != column.max_def_level());
                memory::push(cells, if is_null { T::default() } else { texts.next().unwrap_or_default() })?;
            }
        }
    }

    /// Calls `take` with each value of the next `rows` rows, and returns the number of levels.
    fn batch(&mut self, rows: usize, mut take: impl FnMut(Raw<'_>)) -> Result<usize, Fault> {
        use Number::{Double, Int, Single, UInt};
        let unsigned = meaning(&self.column) == Meaning::Unsigned;
        let levels = (&mut self.defined, &mut self.repeated);
        let mut number = |number| take(Raw::Number(number));
        let read = match &mut self.reader {
            ColumnReader::FloatColumnReader(from) => {
                records(from, rows, levels, |&value| number(Single(value)))
            }
            ColumnReader::DoubleColumnReader(from) => {
                records(from, rows, levels, |&value| number(Double(value)))
            }
            ColumnReader::BoolColumnReader(from) => {
                records(from, rows, levels, |&value| number(Int(value.into())))
            }
            ColumnReader::Int32ColumnReader(from) => records(from, rows, levels, |&value| {
                number(Int(if unsigned { value.cast_unsigned().into() } else { value.into() }));
            }),
            ColumnReader::Int64ColumnReader(from) => records(from, rows, levels, |&value| {
                number(if unsigned { UInt(value.cast_unsigned()) } else { Int(value) });
            }),
            ColumnReader::Int96ColumnReader(from) => {
                records(from, rows, levels, |value| number(Int(value.to_micros())))
            }
            ColumnReader::ByteArrayColumnReader(from) => {
                records(from, rows, levels, |value| take(Raw::Bytes(value.data())))
            }
            ColumnReader::FixedLenByteArrayColumnReader(from) => {
                records(from, rows, levels, |value| take(Raw::Bytes(value.data())))
            }
        };
        read.map_err(|error| Fault::from(error).at(format_args!("column `{}`", self.name)))
    }
}

fn records<T: DataType>(
    reader: &mut ColumnReaderImpl<T>,
    rows: usize,
    (defined, repeated): (&mut Vec<i16>, &mut Vec<i16>),
    take: impl FnMut(&T::T),
) -> Result<usize, ParquetError> {
    defined.clear();
    repeated.clear();
    let mut values = Vec::new();
    let (_, _, levels) = reader.read_records(rows, Some(defined), Some(repeated), &mut values)?;
    values.iter().for_each(take);
    Ok(levels)
}

/// A decimal's digits, from big-endian two's complement.
fn unscaled(bytes: &[u8]) -> Option<i128> {
    let (first, rest) = bytes.split_first()?;
    rest.iter().try_fold(i128::from(first.cast_signed()), |sum, &byte| {
        sum.checked_mul(256)?.checked_add(byte.into())
    })
}

/// A value as an id.
fn text(raw: Raw<'_>, column: &ColumnDescriptor) -> String {
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().concat();
    let decimal = |digits: i128| match column.type_scale() {
        0 => digits.to_string(),
        scale => format!("{digits}e-{scale}"),
    };
    match (raw, meaning(column)) {
        (Raw::Number(Number::Int(value)), Meaning::Time) => {
            time(value, column).unwrap_or_else(|| value.to_string())
        }
        (Raw::Number(Number::Int(digits)), Meaning::Decimal) => decimal(digits.into()),
        (Raw::Number(number), _) => number.to_string(),
        (Raw::Bytes(bytes), Meaning::Decimal) => unscaled(bytes).map_or_else(|| hex(bytes), decimal),
        (Raw::Bytes(&[low, high]), Meaning::Float) => f16::from_le_bytes([low, high]).to_string(),
        (Raw::Bytes(bytes), _)
            if bytes.len() == 16 && column.logical_type_ref() == Some(&LogicalType::Uuid) =>
        {
            [0..4, 4..6, 6..8, 8..10, 10..16].map(|group| hex(&bytes[group])).join("-")
        }
        (Raw::Bytes(bytes), _) => str::from_utf8(bytes).map_or_else(|_| hex(bytes), str::to_owned),
    }
}

/// A date or a timestamp in ISO form; `None` where that would lose digits.
fn time(value: i64, column: &ColumnDescriptor) -> Option<String> {
    let field = match (column.logical_type_ref(), column.converted_type()) {
        (_, ConvertedType::DATE) => Field::Date(value.try_into().ok()?),
        (Some(LogicalType::Timestamp(stamp)), _) => match stamp.unit {
            TimeUnit::MILLIS => Field::TimestampMillis(value),
            TimeUnit::MICROS => Field::TimestampMicros(value),
            TimeUnit::NANOS => Field::TimestampMicros((value % 1_000 == 0).then_some(value / 1_000)?),
        },
        _ => return None,
    };
    Some(field.to_string())
}
