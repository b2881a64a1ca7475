//! The columns of an Arrow batch as numbers and as cells.

use std::ops::Range;

use arrow_array::cast::AsArray;
use arrow_array::types::{
    ArrowPrimitiveType, Date32Type, Date64Type, Decimal128Type, Float16Type, Float32Type, Float64Type,
    Int8Type, Int16Type, Int32Type, Int64Type, UInt8Type, UInt16Type, UInt32Type, UInt64Type,
};
use arrow_array::{Array, ArrayRef, RecordBatch};
use arrow_schema::{DataType, TimeUnit};

use crate::files::columns::{Column, Kind};
use crate::files::error::Fault;
use crate::files::field::{Field, Scalar};
use crate::files::rounding::Number;
use crate::files::text;

/// A column, or a field of a struct.
pub(super) struct Leaf {
    pub(super) name: String,
    array: ArrayRef,
    /// The structs that it is in. Where one is null, so is the field.
    parents: Vec<ArrayRef>,
    /// For a dictionary, whose values are `array`: the position of each row's value.
    keys: Option<Vec<usize>>,
}

pub(super) fn leaves(batch: &RecordBatch) -> Vec<Leaf> {
    fn add(name: String, array: &ArrayRef, parents: &[ArrayRef], leaves: &mut Vec<Leaf>) {
        let with_own = || [parents, std::slice::from_ref(array)].concat();
        if let Some(fields) = array.as_struct_opt() {
            for (field, child) in fields.column_names().into_iter().zip(fields.columns()) {
                add(format!("{name}.{field}"), child, &with_own(), leaves);
            }
        } else if let Some(dictionary) =
            array.as_any_dictionary_opt().filter(|found| !found.values().is_empty())
        {
            let keys = Some(dictionary.normalized_keys());
            leaves.push(Leaf { name, array: dictionary.values().clone(), parents: with_own(), keys });
        } else {
            leaves.push(Leaf { name, array: array.clone(), parents: parents.to_vec(), keys: None });
        }
    }
    let mut leaves = Vec::new();
    for (field, array) in batch.schema_ref().fields().iter().zip(batch.columns()) {
        add(field.name().clone(), array, &[], &mut leaves);
    }
    leaves
}

impl Leaf {
    pub(super) fn kind(&self) -> Kind {
        let of = |data_type: &DataType| match data_type {
            DataType::Boolean => Some(true),
            DataType::Decimal128(..) => Some(false),
            other => (other.is_integer() || other.is_floating()).then(|| other.is_integer()),
        };
        let data_type = self.array.data_type();
        match (item_type(data_type).map(of), of(data_type)) {
            (Some(Some(integer)), _) => {
                let first = (0..self.array.len()).find(|&at| self.array.is_valid(at));
                let len = first.and_then(|at| list(&*self.array, at)).map_or(0, |list| list.len());
                Kind::Vector { integer, len }
            }
            (Some(None), _) => Kind::Other("other lists"),
            (None, Some(integer)) => Kind::Number { integer },
            _ if data_type.is_temporal() => Kind::Other("dates"),
            _ => Kind::Other("text"),
        }
    }

    pub(super) fn column(&self) -> Column {
        let on_request = self.parents.len() > usize::from(self.keys.is_some());
        let column = Column { on_request, ..Column::new(self.name.clone(), self.kind()) };
        let rows = self.keys.as_ref().map_or(self.array.len(), Vec::len);
        match column.kind {
            Kind::Other("text") => {
                text::with_vectors(column, (0..rows.min(8)).filter_map(|row| self.field(row).text))
            }
            _ => column,
        }
    }

    /// NumPy's name for the type of the numbers.
    pub(super) fn type_name(&self) -> String {
        match item_type(self.array.data_type()).unwrap_or(self.array.data_type()) {
            DataType::Boolean => "bool".to_owned(),
            DataType::Decimal128(..) => "decimal".to_owned(),
            number if number.is_numeric() => number.to_string().to_lowercase(),
            _ => "text".to_owned(),
        }
    }

    /// Refuses a type that would be read as nulls.
    pub(super) fn check_readable(&self) -> Result<(), Fault> {
        match (0..self.array.len()).find(|&at| self.array.is_valid(at)).map(|at| field(&*self.array, at)) {
            Some(None) => Err(Fault::content(format!(
                "column `{}` has the type {}, which can only be copied to another Arrow file",
                self.name,
                self.array.data_type()
            ))),
            _ => Ok(()),
        }
    }

    /// Where the value of a row is in `array`.
    fn position(&self, row: usize) -> Option<usize> {
        let is_valid = self.parents.iter().all(|parent| parent.is_valid(row));
        is_valid
            .then(|| self.keys.as_ref().map_or(row, |keys| keys[row]))
            .filter(|&at| self.array.is_valid(at))
    }

    pub(super) fn field(&self, row: usize) -> Field {
        self.position(row).and_then(|at| field(&*self.array, at)).unwrap_or_default()
    }

    /// Binary as it is, and anything else as text.
    pub(super) fn bytes(&self, row: usize) -> Vec<u8> {
        let binary = self.position(row).and_then(|at| binary(&*self.array, at));
        binary.map_or_else(|| self.field(row).text.unwrap_or_default().into_bytes(), <[u8]>::to_vec)
    }

    /// Replaces `out` by the numbers of a row's list; a null list is empty.
    pub(super) fn list(&self, row: usize, out: &mut Vec<Option<Number>>) {
        out.clear();
        if let Some(items) = self.position(row).and_then(|at| list(&*self.array, at)) {
            numbers(&*items, 0..items.len(), out);
        }
    }

    /// Replaces `out` by the numbers of some rows.
    pub(super) fn numbers(&self, rows: Range<usize>, out: &mut Vec<Option<Number>>) {
        out.clear();
        if self.parents.is_empty() {
            return numbers(&*self.array, rows, out);
        }
        for row in rows {
            match self.position(row) {
                Some(at) => numbers(&*self.array, at..at + 1, out),
                None => out.push(None),
            }
        }
    }
}

fn item_type(data_type: &DataType) -> Option<&DataType> {
    match data_type {
        DataType::List(item) | DataType::LargeList(item) | DataType::FixedSizeList(item, _) => {
            Some(item.data_type())
        }
        _ => None,
    }
}

fn list(array: &dyn Array, at: usize) -> Option<ArrayRef> {
    match array.data_type() {
        DataType::List(_) => Some(array.as_list::<i32>().value(at)),
        DataType::LargeList(_) => Some(array.as_list::<i64>().value(at)),
        DataType::FixedSizeList(..) => Some(array.as_fixed_size_list().value(at)),
        DataType::Map(..) => Some(std::sync::Arc::new(array.as_map().value(at))),
        _ => None,
    }
}

fn binary(array: &dyn Array, at: usize) -> Option<&[u8]> {
    match array.data_type() {
        DataType::Binary => Some(array.as_binary::<i32>().value(at)),
        DataType::LargeBinary => Some(array.as_binary::<i64>().value(at)),
        DataType::BinaryView => Some(array.as_binary_view().value(at)),
        DataType::FixedSizeBinary(_) => Some(array.as_fixed_size_binary().value(at)),
        _ => None,
    }
}

/// Appends nothing if the array does not hold numbers.
fn numbers(array: &dyn Array, range: Range<usize>, out: &mut Vec<Option<Number>>) {
    fn each<T: ArrowPrimitiveType>(
        array: &dyn Array,
        range: Range<usize>,
        out: &mut Vec<Option<Number>>,
        convert: impl Fn(T::Native) -> Number,
    ) {
        let (values, nulls) = (&array.as_primitive::<T>().values()[..], array.nulls());
        out.extend(range.map(|at| nulls.is_none_or(|nulls| nulls.is_valid(at)).then(|| convert(values[at]))));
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
        DataType::Decimal128(_, scale) => {
            let unit = libm::pow(10.0, scale.into());
            each::<Decimal128Type>(array, range, out, |digits| Double(digits as f64 / unit));
        }
        DataType::Boolean => {
            out.extend(range.map(|at| array.is_valid(at).then(|| Int(array.as_boolean().value(at).into()))))
        }
        _ => {}
    }
}

/// `None` for a type that is not read.
fn field(array: &dyn Array, at: usize) -> Option<Field> {
    if array.is_null(at) {
        return Some(Field::default());
    }
    // Timestamps, times and durations have many types and two layouts.
    let wide = || array.to_data().buffer::<i64>(0)[at];
    let per_day = |unit: &TimeUnit| match unit {
        TimeUnit::Second => 86_400,
        TimeUnit::Millisecond => 86_400_000,
        TimeUnit::Microsecond => 86_400_000_000,
        TimeUnit::Nanosecond => 86_400_000_000_000,
    };
    Some(match array.data_type() {
        DataType::Null => Field::default(),
        DataType::Boolean => Field::new(Scalar::Boolean, array.as_boolean().value(at).to_string()),
        DataType::Utf8 => Field::new(Scalar::Text, array.as_string::<i32>().value(at)),
        DataType::LargeUtf8 => Field::new(Scalar::Text, array.as_string::<i64>().value(at)),
        DataType::Utf8View => Field::new(Scalar::Text, array.as_string_view().value(at)),
        DataType::Decimal128(_, scale) => {
            Field::of_decimal(array.as_primitive::<Decimal128Type>().value(at), (*scale).into())
        }
        DataType::Date32 => {
            Field::of_time(array.as_primitive::<Date32Type>().value(at).into(), 1, Scalar::Date)
        }
        DataType::Date64 => {
            Field::of_time(array.as_primitive::<Date64Type>().value(at), 86_400_000, Scalar::Date)
        }
        DataType::Timestamp(unit, None) => Field::of_time(wide(), per_day(unit), Scalar::Timestamp),
        DataType::Timestamp(unit, Some(_)) => Field::of_time(wide(), per_day(unit), Scalar::UtcTimestamp),
        DataType::Time32(unit) => Field::of_clock(array.to_data().buffer::<i32>(0)[at].into(), per_day(unit)),
        DataType::Time64(unit) => Field::of_clock(wide(), per_day(unit)),
        DataType::Duration(unit) => Field::of_duration(0, 0, wide(), per_day(unit)),
        DataType::Dictionary(..) => {
            let (dictionary, mut key) = (array.as_any_dictionary(), Vec::new());
            numbers(dictionary.keys(), at..at + 1, &mut key);
            return field(dictionary.values(), key.pop()??.to_f64() as usize);
        }
        DataType::Struct(names) => {
            let member = |(name, child): (&arrow_schema::FieldRef, &ArrayRef)| {
                Some(format!("{}:{}", serde_json::json!(name.name()), field(child, at)?.to_json()))
            };
            let members: Option<Vec<String>> =
                names.iter().zip(array.as_struct().columns()).map(member).collect();
            Field::new(Scalar::Json, format!("{{{}}}", members?.join(",")))
        }
        _ => {
            if let Some(items) = list(array, at) {
                let items: Option<Vec<Field>> = (0..items.len()).map(|at| field(&*items, at)).collect();
                return Some(Field::of_list(items?.into_iter()));
            }
            let mut number = Vec::new();
            numbers(array, at..at + 1, &mut number);
            return binary(array, at).map(Field::of_bytes).or_else(|| Some(Field::of_number(number.pop()??)));
        }
    })
}
