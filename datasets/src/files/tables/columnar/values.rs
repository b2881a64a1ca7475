//! The values of Arrow arrays as numbers and as cells.

use std::fmt::{self, Write};
use std::ops::Range;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{
    ArrowPrimitiveType, Decimal32Type, Decimal64Type, Decimal128Type, Decimal256Type, Float16Type,
    Float32Type, Float64Type, Int8Type, Int16Type, Int32Type, Int64Type, IntervalDayTimeType,
    IntervalMonthDayNanoType, IntervalYearMonthType, UInt8Type, UInt16Type, UInt32Type, UInt64Type,
};
use arrow_array::{Array, ArrayRef, downcast_run_array};
use arrow_schema::{DataType, FieldRef, IntervalUnit, TimeUnit};
use serde_json::value::RawValue;

use crate::files::cells::field::{Field, Scalar, Type, hex};
use crate::files::cells::marks::Mark;
use crate::files::rows::rounding::Number;

/// The names of extension types. Ours describe Parquet columns that no Arrow type holds whole.
pub(crate) mod extension {
    pub(crate) const UUID: &str = "arrow.uuid";
    pub(crate) const JSON: &str = "arrow.json";
    pub(crate) const PERIOD: &str = "pandas.period";
    /// Text that is not checked to be UTF-8.
    pub(crate) const TEXT: &str = "tensorchain.text";
    /// Months, days and milliseconds in twelve bytes.
    pub(crate) const INTERVAL: &str = "tensorchain.interval";
    /// A timestamp without a logical type, such as Spark's INT96.
    pub(crate) const LEGACY_TIMESTAMP: &str = "tensorchain.legacy_timestamp";
}

/// One value that is not null.
#[derive(Clone, Copy)]
pub(super) struct Value<'a> {
    pub(super) array: &'a dyn Array,
    pub(super) at: usize,
    field: &'a FieldRef,
    /// For a list, the fields to take from its items.
    pub(super) path: &'a [usize],
}

impl<'a> Value<'a> {
    /// Follows dictionaries, runs, unions and the fields in `path`, as far as the first list. `None` for a null on the way.
    pub(super) fn find(
        array: &'a dyn Array,
        at: usize,
        field: &'a FieldRef,
        path: &'a [usize],
    ) -> Option<Self> {
        match (array.data_type(), path) {
            _ if array.is_null(at) => None,
            (DataType::Null, _) => None,
            (DataType::Struct(fields), [child, rest @ ..]) => {
                Self::find(&**array.as_struct().column(*child), at, &fields[*child], rest)
            }
            (DataType::Dictionary(..), _) => {
                let dictionary = array.as_any_dictionary();
                let key = Self { array: dictionary.keys(), at, field, path }.number()?;
                Self::find(&**dictionary.values(), key.to_f64() as usize, field, path)
            }
            (DataType::Union(fields, _), _) => {
                let union = array.as_union();
                let (id, field) = fields.iter().find(|&(id, _)| id == union.type_id(at))?;
                Self::find(&**union.child(id), union.value_offset(at), field, path)
            }
            _ => downcast_run_array!(
                array => Self::find(&**array.values(), array.get_physical_index(at), field, path),
                _ => Some(Self { array, at, field, path })
            ),
        }
    }

    pub(super) fn is(self, name: &str) -> bool {
        self.field.extension_type_name() == Some(name)
    }

    pub(super) fn items(self) -> Option<ArrayRef> {
        let Self { array, at, .. } = self;
        match array.data_type() {
            DataType::List(_) => Some(array.as_list::<i32>().value(at)),
            DataType::LargeList(_) => Some(array.as_list::<i64>().value(at)),
            DataType::ListView(_) => Some(array.as_list_view::<i32>().value(at)),
            DataType::LargeListView(_) => Some(array.as_list_view::<i64>().value(at)),
            DataType::FixedSizeList(..) => Some(array.as_fixed_size_list().value(at)),
            DataType::Map(..) => Some(Arc::new(array.as_map().value(at))),
            _ => None,
        }
    }

    pub(super) fn binary(self) -> Option<&'a [u8]> {
        let Self { array, at, .. } = self;
        match array.data_type() {
            DataType::Binary => Some(array.as_binary::<i32>().value(at)),
            DataType::LargeBinary => Some(array.as_binary::<i64>().value(at)),
            DataType::BinaryView => Some(array.as_binary_view().value(at)),
            DataType::FixedSizeBinary(_) => Some(array.as_fixed_size_binary().value(at)),
            _ => None,
        }
    }

    pub(super) fn number(self) -> Option<Number> {
        let mut number = Vec::new();
        numbers(self.array, self.at..self.at + 1, &mut number);
        number.pop()?
    }

    /// The digits of a decimal with their sign, and its scale.
    pub(super) fn decimal(self) -> Option<(String, i8)> {
        let Self { array, at, .. } = self;
        Some(match *array.data_type() {
            DataType::Decimal32(_, scale) => {
                (array.as_primitive::<Decimal32Type>().value(at).to_string(), scale)
            }
            DataType::Decimal64(_, scale) => {
                (array.as_primitive::<Decimal64Type>().value(at).to_string(), scale)
            }
            DataType::Decimal128(_, scale) => {
                (array.as_primitive::<Decimal128Type>().value(at).to_string(), scale)
            }
            DataType::Decimal256(_, scale) => {
                (array.as_primitive::<Decimal256Type>().value(at).to_string(), scale)
            }
            _ => return None,
        })
    }

    /// The stored integer of a date, a time or a duration. They have many types, but only two layouts.
    pub(super) fn ticks(self) -> i64 {
        match self.array.data_type() {
            DataType::Date32 | DataType::Time32(_) => self.array.to_data().buffer::<i32>(0)[self.at].into(),
            _ => self.array.to_data().buffer::<i64>(0)[self.at],
        }
    }

    /// `None` for a type that is not read.
    pub(super) fn cell(self) -> Option<Field> {
        self.cell_with(|inner| inner.cell())
    }

    /// As [`cell`](Self::cell), but a value of the type JSON is what it denotes, as it is in JSON Lines.
    pub(super) fn compared(self) -> Option<Field> {
        if is_variant(self.array.data_type()) {
            return None;
        }
        let cell = self.cell_with(|inner| inner.compared())?;
        Some(match &cell.text {
            Some(json) if self.is(extension::JSON) && serde_json::from_str::<&RawValue>(json).is_ok() => {
                Field::of_json(json.trim_ascii())
            }
            _ => cell,
        })
    }

    /// `of_inner` makes the cells of a list's items and of a struct's fields.
    fn cell_with(self, of_inner: fn(Value<'_>) -> Option<Field>) -> Option<Field> {
        let Self { array, at, path, .. } = self;
        let inner = |value: Option<Value<'_>>| value.map_or(Some(Field::default()), of_inner);
        let cell = match array.data_type() {
            DataType::Boolean => Field::new(Scalar::Boolean, array.as_boolean().value(at).to_string()),
            DataType::Utf8 => Field::new(Scalar::Text, array.as_string::<i32>().value(at)),
            DataType::LargeUtf8 => Field::new(Scalar::Text, array.as_string::<i64>().value(at)),
            DataType::Utf8View => Field::new(Scalar::Text, array.as_string_view().value(at)),
            DataType::Date32 => Field::of_time(self.ticks(), 1, Scalar::Date),
            DataType::Date64 => Field::of_time(self.ticks(), per_day(TimeUnit::Millisecond), Scalar::Date),
            DataType::Timestamp(unit, zone) => {
                let scalar = if zone.is_some() { Scalar::UtcTimestamp } else { Scalar::Timestamp };
                return Some(
                    Field::of_time(self.ticks(), per_day(*unit), scalar)
                        .marked_if(zone.is_some(), Mark::Zoned),
                );
            }
            DataType::Time32(unit) | DataType::Time64(unit) => Field::of_clock(self.ticks(), per_day(*unit)),
            DataType::Duration(unit) => Field::of_duration(0, 0, self.ticks(), per_day(*unit)),
            DataType::Interval(unit) => self.cell_of_interval(*unit),
            DataType::Struct(fields) => {
                let members = fields.iter().zip(array.as_struct().columns());
                let members = members.map(|(field, child)| {
                    Some((&**field.name(), inner(Value::find(&**child, at, field, &[]))?))
                });
                Field::of_object(members.collect::<Option<_>>()?)
            }
            other if let Some((field, items)) = item_field(other).zip(self.items()) => {
                let list = list_of_floats(field, &items).or_else(|| {
                    let items = (0..items.len()).map(|at| inner(Value::find(&*items, at, field, path)));
                    Some(Field::of_list(items.collect::<Option<_>>()?))
                });
                list?.marked_if(matches!(other, DataType::Map(..)) && path.is_empty(), Mark::Map)
            }
            _ if let Some(bytes) = self.binary() => return Some(self.cell_of_bytes(bytes)),
            _ if let Some((digits, scale)) = self.decimal() => Field::of_decimal(&digits, scale.into()),
            _ => Field::of_number(self.number()?),
        };
        Some(cell.marked_if(self.field.extension_type_name().is_some(), Mark::Stored))
    }

    fn cell_of_interval(self, unit: IntervalUnit) -> Field {
        let Self { array, at, .. } = self;
        let (months, days, nanoseconds) = match unit {
            IntervalUnit::YearMonth => (array.as_primitive::<IntervalYearMonthType>().value(at), 0, 0),
            IntervalUnit::DayTime => {
                let value = array.as_primitive::<IntervalDayTimeType>().value(at);
                (0, value.days, i64::from(value.milliseconds) * 1_000_000)
            }
            IntervalUnit::MonthDayNano => {
                let value = array.as_primitive::<IntervalMonthDayNanoType>().value(at);
                (value.months, value.days, value.nanoseconds)
            }
        };
        Field::of_duration(months.into(), days.into(), nanoseconds, per_day(TimeUnit::Nanosecond))
    }

    fn cell_of_bytes(self, bytes: &[u8]) -> Field {
        match (self.field.extension_type_name(), bytes.as_chunks()) {
            (Some(extension::TEXT | extension::JSON), _) if let Ok(text) = str::from_utf8(bytes) => {
                Field::new(Scalar::Text, text)
            }
            (Some(extension::UUID), _) if bytes.len() == 16 => {
                let groups = [0..4, 4..6, 6..8, 8..10, 10..16].map(|group| hex(&bytes[group]));
                Field::new(Scalar::Text, groups.join("-")).marked(Mark::Uuid)
            }
            (Some(extension::INTERVAL), (&[months, days, millis], _)) => {
                let [months, days, millis] =
                    [months, days, millis].map(|part| u32::from_le_bytes(part).into());
                Field::of_duration(months, days, millis, per_day(TimeUnit::Millisecond))
            }
            _ => Field::of_bytes(bytes),
        }
    }
}

/// The cell of an embedding, without one for each component. `None` for any other list.
fn list_of_floats(field: &FieldRef, items: &ArrayRef) -> Option<Field> {
    fn of_values<T: Copy + fmt::Debug + Into<f64>>(values: &[T], scalar: Scalar) -> Option<Field> {
        let mut text = String::new();
        for &value in values {
            let separator = if text.is_empty() { '[' } else { ',' };
            write!(text, "{separator}{value:?}").ok().filter(|()| value.into().is_finite())?;
        }
        let kind = Type { scalar, is_list: true };
        Some(Field { kind, ..Field::new(scalar, text + "]") }.marked(Mark::Nested))
    }

    match items.data_type() {
        _ if items.is_empty() || items.null_count() > 0 || field.extension_type_name().is_some() => None,
        DataType::Float32 => of_values(items.as_primitive::<Float32Type>().values(), Scalar::Single),
        DataType::Float64 => of_values(items.as_primitive::<Float64Type>().values(), Scalar::Double),
        _ => None,
    }
}

const fn per_day(unit: TimeUnit) -> i64 {
    match unit {
        TimeUnit::Second => 86_400,
        TimeUnit::Millisecond => 86_400_000,
        TimeUnit::Microsecond => 86_400_000_000,
        TimeUnit::Nanosecond => 86_400_000_000_000,
    }
}

/// Whether a struct is how Parquet and Arrow store the type VARIANT. Its fields are an encoding, and not the content.
pub(super) fn is_variant(data_type: &DataType) -> bool {
    let DataType::Struct(fields) = data_type else { return false };
    let is_binary = |name| fields.find(name).is_some_and(|(_, field)| field.data_type().is_binary());
    is_binary("metadata") && (is_binary("value") || fields.find("typed_value").is_some())
}

/// The type without a dictionary or runs around it.
pub(super) fn value_type(data_type: &DataType) -> &DataType {
    match data_type {
        DataType::Dictionary(_, values) => value_type(values),
        DataType::RunEndEncoded(_, values) => value_type(values.data_type()),
        other => other,
    }
}

/// The items of a list, or the entries of a map.
pub(super) const fn item_field(data_type: &DataType) -> Option<&FieldRef> {
    use DataType::{FixedSizeList, LargeList, LargeListView, List, ListView, Map};
    match data_type {
        List(item)
        | LargeList(item)
        | ListView(item)
        | LargeListView(item)
        | FixedSizeList(item, _)
        | Map(item, _) => Some(item),
        _ => None,
    }
}

/// Appends nothing if the array does not hold numbers.
pub(super) fn numbers(array: &dyn Array, range: Range<usize>, out: &mut Vec<Option<Number>>) {
    fn each<T: ArrowPrimitiveType>(
        array: &dyn Array,
        range: Range<usize>,
        out: &mut Vec<Option<Number>>,
        convert: impl Fn(T::Native) -> Number,
    ) {
        let (values, nulls) = (&array.as_primitive::<T>().values()[..], array.nulls());
        out.extend(range.map(|at| nulls.is_none_or(|nulls| nulls.is_valid(at)).then(|| convert(values[at]))));
    }
    fn decimals<T: ArrowPrimitiveType>(
        array: &dyn Array,
        range: Range<usize>,
        out: &mut Vec<Option<Number>>,
        scale: i8,
        convert: impl Fn(T::Native) -> f64,
    ) {
        let unit = libm::pow(10.0, scale.into());
        each::<T>(array, range, out, |digits| Double(convert(digits) / unit));
    }
    use Number::{Double, Int, Single, UInt};
    match *array.data_type() {
        DataType::Float16 => each::<Float16Type>(array, range, out, |value| Single(value.to_f32())),
        DataType::Float32 => each::<Float32Type>(array, range, out, Single),
        DataType::Float64 => each::<Float64Type>(array, range, out, Double),
        DataType::Int8 => each::<Int8Type>(array, range, out, |value| Int(value.into())),
        DataType::Int16 => each::<Int16Type>(array, range, out, |value| Int(value.into())),
        DataType::Int32 => each::<Int32Type>(array, range, out, |value| Int(value.into())),
        DataType::Int64 => each::<Int64Type>(array, range, out, Int),
        DataType::UInt8 => each::<UInt8Type>(array, range, out, |value| Int(value.into())),
        DataType::UInt16 => each::<UInt16Type>(array, range, out, |value| Int(value.into())),
        DataType::UInt32 => each::<UInt32Type>(array, range, out, |value| Int(value.into())),
        DataType::UInt64 => each::<UInt64Type>(array, range, out, UInt),
        DataType::Decimal32(_, scale) => decimals::<Decimal32Type>(array, range, out, scale, f64::from),
        DataType::Decimal64(_, scale) => {
            decimals::<Decimal64Type>(array, range, out, scale, |digits| digits as f64)
        }
        DataType::Decimal128(_, scale) => {
            decimals::<Decimal128Type>(array, range, out, scale, |digits| digits as f64)
        }
        DataType::Decimal256(_, scale) => decimals::<Decimal256Type>(array, range, out, scale, |digits| {
            let (low, high) = digits.to_parts();
            digits
                .to_i128()
                .map_or_else(|| libm::scalbn(high as f64, 128) + low as f64, |digits| digits as f64)
        }),
        DataType::Boolean => {
            out.extend(range.map(|at| array.is_valid(at).then(|| Int(array.as_boolean().value(at).into()))))
        }
        _ => {}
    }
}
