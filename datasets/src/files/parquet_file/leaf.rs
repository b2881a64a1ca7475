//! Decodes one leaf column of a row group, a batch at a time.

use ::parquet::basic::{ConvertedType, LogicalType, TimeUnit, Type};
use ::parquet::column::reader::{ColumnReader, ColumnReaderImpl};
use ::parquet::data_type::DataType;
use ::parquet::errors::ParquetError;
use ::parquet::file::reader::RowGroupReader;
use ::parquet::record;
use ::parquet::schema::types::{ColumnDescPtr, ColumnDescriptor};
use half::f16;

use super::TEXT_BATCH;
use super::schema::{Meaning, meaning};
use crate::files::error::Fault;
use crate::files::field::{Field, Scalar, hex};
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
    /// The numbers and nulls of the batch.
    pub(super) numbers: Vec<Option<Number>>,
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
            numbers.push(Some(match (raw, unit) {
                (Raw::Number(number), None) => number,
                (Raw::Number(number), Some(unit)) => Number::Double(number.to_f64() / unit),
                (Raw::Bytes(bytes), Some(unit)) => {
                    Number::Double(unscaled(bytes).map_or(f64::NAN, |n| n as f64) / unit)
                }
                (Raw::Bytes(&[low, high]), None) => Number::Single(f16::from_le_bytes([low, high]).to_f32()),
                (Raw::Bytes(_), None) => Number::Single(f32::NAN),
            }));
        })?;
        self.numbers = self.with_nulls(numbers, levels);
        Ok(levels)
    }

    /// Nulls have a level but no value. Each becomes the default.
    fn with_nulls<T: Default>(&self, values: Vec<T>, levels: usize) -> Vec<T> {
        if values.len() == levels {
            return values;
        }
        let (mut values, present) = (values.into_iter(), self.column.max_def_level());
        let value = |at| self.defined.get(at).filter(|&&level| level == present).and_then(|_| values.next());
        (0..levels).map(value).map(Option::unwrap_or_default).collect()
    }

    /// The cells of the next `rows` rows. `as_ids` gives numbers and times the form that they have as ids.
    pub(super) fn fields(&mut self, rows: usize, as_ids: bool) -> Result<Vec<Field>, Fault> {
        let as_id = |raw: Raw<'_>, column: &ColumnDescriptor| Field::new(Scalar::Text, text(raw, column));
        let fields = match self.column.max_rep_level() {
            0 => return self.cells(rows, if as_ids { as_id } else { field }),
            1 => self.cells(rows, field)?,
            _ => {
                let remedy = "which can only be copied to another Parquet file";
                return Err(Fault::content(format!("column `{}` holds lists of lists, {remedy}", self.name)));
            }
        };
        // Below the level of an item, the list is empty, and below that it is null.
        let (mut fields, item) =
            (fields.into_iter().zip(&self.defined).peekable(), self.column.repeated_ancestor_def_level());
        let list = |row: &[i16]| {
            let is_null = fields.peek().is_some_and(|&(_, &level)| level < item - 1);
            let items = fields.by_ref().take(row.len()).filter(|&(_, &level)| level >= item);
            Some(Field::of_list(items.map(|(field, _)| field))).filter(|_| !is_null).unwrap_or_default()
        };
        Ok(self.repeated.chunk_by(|_, &next| next != 0).map(list).collect())
    }

    /// Calls `take` with each row's value as text, and returns their number. A null is empty.
    pub(super) fn for_each_id(
        &mut self,
        flag: &str,
        noun: &str,
        take: impl FnMut(String) -> Result<(), Fault>,
    ) -> Result<usize, Fault> {
        self.for_each(flag, noun, text, take)
    }

    /// The same with bytes: text and binary as they are, anything else as text.
    pub(super) fn for_each_value(
        &mut self,
        take: impl FnMut(Vec<u8>) -> Result<(), Fault>,
    ) -> Result<usize, Fault> {
        let bytes = |raw: Raw<'_>, column: &ColumnDescriptor| match raw {
            Raw::Bytes(bytes)
                if !matches!(meaning(column), Meaning::Decimal | Meaning::Float)
                    && column.logical_type_ref() != Some(&LogicalType::Uuid) =>
            {
                bytes.to_vec()
            }
            _ => text(raw, column).into_bytes(),
        };
        self.for_each("--value-column", "values", bytes, take)
    }

    fn for_each<T: Default>(
        &mut self,
        flag: &str,
        noun: &str,
        convert: fn(Raw<'_>, &ColumnDescriptor) -> T,
        mut take: impl FnMut(T) -> Result<(), Fault>,
    ) -> Result<usize, Fault> {
        if self.column.max_rep_level() > 0 {
            return Err(Fault::usage(format!("{flag}: column `{}` holds lists, not {noun}", self.name)));
        }
        let mut rows = 0;
        loop {
            let cells = self.cells(TEXT_BATCH, convert)?;
            if cells.is_empty() {
                return Ok(rows);
            }
            rows += cells.len();
            cells.into_iter().try_for_each(&mut take)?;
        }
    }

    /// One entry for each level of the next `rows` rows.
    fn cells<T: Default>(
        &mut self,
        rows: usize,
        convert: fn(Raw<'_>, &ColumnDescriptor) -> T,
    ) -> Result<Vec<T>, Fault> {
        let (column, mut cells) = (self.column.clone(), Vec::new());
        // A dictionary can repeat one long text in every row.
        let (mut meter, mut fits) = (memory::Meter::default(), Ok(()));
        let levels = self.batch(rows, |raw| {
            if fits.is_ok() {
                fits = meter.add(if let Raw::Bytes(bytes) = raw { bytes.len() + 64 } else { 64 });
                cells.push(convert(raw, &column));
            }
        })?;
        fits?;
        Ok(self.with_nulls(cells, levels))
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

/// A value with its type.
fn field(raw: Raw<'_>, column: &ColumnDescriptor) -> Field {
    let per_day = |unit: &TimeUnit| match unit {
        TimeUnit::MILLIS => 86_400_000,
        TimeUnit::MICROS => 86_400_000_000,
        TimeUnit::NANOS => 86_400_000_000_000,
    };
    if let (Raw::Bytes(bytes), ConvertedType::INTERVAL) = (raw, column.converted_type())
        && let (&[months, days, millis], _) = bytes.as_chunks()
    {
        let [months, days, millis] = [months, days, millis].map(u32::from_le_bytes);
        return Field::of_duration(months, days, millis.into(), per_day(&TimeUnit::MILLIS));
    }
    match (raw, meaning(column)) {
        (Raw::Number(Number::Int(value)), Meaning::Time) => {
            match (column.logical_type_ref(), column.converted_type()) {
                (Some(LogicalType::Timestamp(stamp)), _) => {
                    let scalar =
                        if stamp.is_adjusted_to_u_t_c { Scalar::UtcTimestamp } else { Scalar::Timestamp };
                    Field::of_time(value, per_day(&stamp.unit), scalar)
                }
                (Some(LogicalType::Time(time)), _) => Field::of_clock(value, per_day(&time.unit)),
                (_, ConvertedType::DATE) => Field::of_time(value, 1, Scalar::Date),
                (_, ConvertedType::TIME_MILLIS) => Field::of_clock(value, per_day(&TimeUnit::MILLIS)),
                (_, ConvertedType::TIME_MICROS) => Field::of_clock(value, per_day(&TimeUnit::MICROS)),
                (_, ConvertedType::TIMESTAMP_MILLIS) => {
                    Field::of_time(value, per_day(&TimeUnit::MILLIS), Scalar::UtcTimestamp)
                }
                _ => Field::of_time(value, per_day(&TimeUnit::MICROS), Scalar::UtcTimestamp),
            }
        }
        (Raw::Number(Number::Int(digits)), Meaning::Decimal) => {
            Field::of_decimal(digits.into(), column.type_scale())
        }
        (Raw::Number(Number::Int(value)), _) if column.physical_type() == Type::BOOLEAN => {
            Field::new(Scalar::Boolean, (value != 0).to_string())
        }
        (Raw::Number(number), _) => Field::of_number(number),
        (Raw::Bytes(&[low, high]), Meaning::Float) => {
            Field::of_number(Number::Single(f16::from_le_bytes([low, high]).to_f32()))
        }
        (Raw::Bytes(bytes), Meaning::Decimal) => unscaled(bytes)
            .map_or_else(|| Field::of_bytes(bytes), |digits| Field::of_decimal(digits, column.type_scale())),
        (Raw::Bytes(_), _) => Field::new(Scalar::Text, text(raw, column)),
    }
}

/// A value as an id.
fn text(raw: Raw<'_>, column: &ColumnDescriptor) -> String {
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
        (_, ConvertedType::DATE) => record::Field::Date(value.try_into().ok()?),
        (Some(LogicalType::Timestamp(stamp)), _) => match stamp.unit {
            TimeUnit::MILLIS => record::Field::TimestampMillis(value),
            TimeUnit::MICROS => record::Field::TimestampMicros(value),
            TimeUnit::NANOS => record::Field::TimestampMicros((value % 1_000 == 0).then_some(value / 1_000)?),
        },
        _ => return None,
    };
    Some(field.to_string())
}
