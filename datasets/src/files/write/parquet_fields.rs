//! Parquet columns for the cells of an input table, which arrive as text and may be null.

use std::sync::Arc;

use ::parquet::basic::{LogicalType, Repetition, TimeUnit, Type as Physical};
use ::parquet::data_type::{
    BoolType, ByteArray, ByteArrayType, DataType, DoubleType, FloatType, Int32Type, Int64Type,
};
use ::parquet::errors::ParquetError;
use ::parquet::file::writer::SerializedColumnWriter;
use ::parquet::schema::types::{Type as Schema, TypePtr};

use super::text_buffer::TextBuffer;
use crate::files::cells::field::{Field, Heading, Scalar, Type, items, parse_time};

/// Strings are encoded so many at a time, while they are in the cache.
const BATCH_CELLS: usize = 1024;

pub(super) fn schema(Heading { name, kind, .. }: &Heading) -> Result<TypePtr, ParquetError> {
    let timestamp = |is_utc| Some(LogicalType::timestamp(is_utc, TimeUnit::MICROS));
    let (physical, logical) = match kind.scalar {
        Scalar::Boolean => (Physical::BOOLEAN, None),
        Scalar::Integer => (Physical::INT64, None),
        Scalar::Single => (Physical::FLOAT, None),
        Scalar::Double => (Physical::DOUBLE, None),
        Scalar::Date => (Physical::INT32, Some(LogicalType::Date)),
        Scalar::Timestamp => (Physical::INT64, timestamp(false)),
        Scalar::UtcTimestamp => (Physical::INT64, timestamp(true)),
        Scalar::Null | Scalar::Json | Scalar::Text => (Physical::BYTE_ARRAY, Some(LogicalType::String)),
    };
    let value = Schema::primitive_type_builder(if kind.is_list { "element" } else { name }, physical);
    let value = Arc::new(value.with_repetition(Repetition::OPTIONAL).with_logical_type(logical).build()?);
    if !kind.is_list {
        return Ok(value);
    }
    let items =
        Schema::group_type_builder("list").with_repetition(Repetition::REPEATED).with_fields(vec![value]);
    let list = Schema::group_type_builder(name).with_repetition(Repetition::OPTIONAL);
    Ok(Arc::new(
        list.with_logical_type(Some(LogicalType::List))
            .with_fields(vec![Arc::new(items.build()?)])
            .build()?,
    ))
}

/// Writes one column of a row group.
pub(super) fn write(
    kind: Type,
    cells: &TextBuffer,
    to: &mut SerializedColumnWriter<'_>,
) -> Result<(), ParquetError> {
    let time = |text: &str| Some(parse_time(text)?.1.and_utc());
    let column = (kind.is_list, cells);
    match kind.scalar {
        Scalar::Boolean => typed::<BoolType>(column, to, &|text| text.to_ascii_lowercase().parse().ok()),
        Scalar::Integer => typed::<Int64Type>(column, to, &|text| text.parse().ok()),
        Scalar::Single => typed::<FloatType>(column, to, &|text| text.parse().ok()),
        Scalar::Double => typed::<DoubleType>(column, to, &|text| text.parse().ok()),
        Scalar::Date => {
            typed::<Int32Type>(column, to, &|text| (time(text)?.timestamp() / 86_400).try_into().ok())
        }
        Scalar::Timestamp | Scalar::UtcTimestamp => {
            typed::<Int64Type>(column, to, &|text| Some(time(text)?.timestamp_micros()))
        }
        Scalar::Null | Scalar::Json | Scalar::Text if kind.is_list => {
            typed::<ByteArrayType>(column, to, &|text| Some(ByteArray::from(text)))
        }
        Scalar::Null | Scalar::Json | Scalar::Text => write_texts(cells, to),
    }
}

/// Writes one column of strings, whose values share an allocation. A required column ignores the definition levels.
pub(super) fn write_texts(
    cells: &TextBuffer,
    to: &mut SerializedColumnWriter<'_>,
) -> Result<(), ParquetError> {
    let text = ByteArray::from(cells.text());
    for batch in cells.cells().chunks(BATCH_CELLS) {
        let values: Vec<_> = batch.iter().flatten().map(|cell| text.slice(cell.start, cell.len())).collect();
        let defined: Vec<i16> = batch.iter().map(|cell| cell.is_some().into()).collect();
        to.typed::<ByteArrayType>().write_batch(&values, Some(&defined), None)?;
    }
    Ok(())
}

fn typed<T: DataType>(
    (is_list, cells): (bool, &TextBuffer),
    to: &mut SerializedColumnWriter<'_>,
    parse: &dyn Fn(&str) -> Option<T::T>,
) -> Result<(), ParquetError> {
    let (mut values, mut defined, mut repeated) = (Vec::new(), Vec::new(), Vec::new());
    // In a list, the definition levels are: 0 for no list, 1 for an empty one, 2 for a null item, 3 for a value.
    let mut push = |text: Option<&str>, if_null: i16, repeats: bool| {
        let value = text.and_then(parse);
        defined.push(if_null + i16::from(value.is_some()));
        repeated.push(repeats.into());
        values.extend(value);
    };
    for cell in cells.iter() {
        match cell.filter(|_| is_list).map(items) {
            None => push(cell, 0, false),
            Some(items) if items.is_empty() => push(None, 1, false),
            Some(items) => {
                for (at, item) in items.into_iter().enumerate() {
                    push(Field::of_json(item).text.as_deref(), 2, at > 0);
                }
            }
        }
    }
    to.typed::<T>().write_batch(&values, Some(&defined), is_list.then_some(&repeated)).map(drop)
}
