//! The type in which Parquet output holds a column of some Parquet or Arrow parts.

use std::sync::Arc;

use ::parquet::arrow::parquet_to_arrow_schema;
use ::parquet::basic::{ConvertedType, LogicalType};
use ::parquet::errors::ParquetError;
use ::parquet::file::reader::FileReader;
use ::parquet::schema::types::{Type, TypePtr};
use arrow_array::ArrayRef;
use arrow_array::cast::AsArray;
use arrow_schema::{DataType, Field, FieldRef, IntervalUnit, Schema, TimeUnit};

use super::{categories, open, schema};
use crate::files::error::{Fault, without_panic};
use crate::files::source::Source;
use crate::files::tables::columnar::{Columnar, Leaf, Split, extension};
use crate::files::write::{ArrayType, rebuilt_type};

/// A top-level column of one part, or of several.
#[derive(Debug, Clone)]
pub(crate) struct PartColumn {
    /// What the readers here decode it into.
    decoded: FieldRef,
    /// What its writer had.
    declared: FieldRef,
    /// Its Parquet type, if all parts have the same.
    stored: Option<TypePtr>,
    /// The order of its texts in the first part, if they are ordered categories.
    categories: Option<Vec<Vec<u8>>>,
}

impl PartColumn {
    pub(crate) fn of_arrow(mut file: impl Columnar) -> Vec<Self> {
        let schema = file.schema();
        let column = |(root, field): (usize, &FieldRef)| {
            let head = (field.dict_is_ordered() == Some(true)).then(|| file.head(root)).flatten();
            let categories = head.as_ref().and_then(texts_in_dictionary);
            Self { decoded: field.clone(), declared: field.clone(), stored: None, categories }
        };
        schema.fields().iter().enumerate().map(column).collect()
    }

    pub(crate) fn of_parquet(source: &Source) -> Result<Vec<Self>, Fault> {
        without_panic(|| {
            let reader = open(source)?;
            let file = reader.metadata().file_metadata();
            let decoded = schema::for_arrow(reader.metadata())?;
            let declared = parquet_to_arrow_schema(file.schema_descr(), file.key_value_metadata())
                .or_else(|_| parquet_to_arrow_schema(file.schema_descr(), None))?;

            let fields = decoded.schema().fields().iter().zip(declared.fields());
            let columns = fields.zip(file.schema().get_fields()).map(|((decoded, declared), stored)| Self {
                decoded: decoded.clone(),
                declared: declared.clone(),
                stored: Some(stored.clone()),
                categories: None,
            });
            let mut columns: Vec<Self> = columns.collect();

            let first_group = reader.metadata().row_groups().iter().position(|group| group.num_rows() != 0);
            for (at, stored) in file.schema_descr().columns().iter().enumerate() {
                let column = &mut columns[file.schema_descr().get_column_root_idx(at)];
                if let Some(group) = first_group.filter(|_| categories::are_ordered(stored, &column.declared))
                {
                    column.categories = Some(categories::dictionary(&*reader.get_row_group(group)?, at)?);
                }
            }
            Ok(columns)
        })
    }

    /// A column that Parquet can store, and that holds the values of both. `None` if there is none.
    pub(crate) fn merge(&self, other: &Self) -> Option<Self> {
        Some(Self {
            decoded: common_field(&self.decoded, &other.decoded, false)?,
            declared: common_field(&self.declared, &other.declared, true)?,
            stored: self.stored.clone().filter(|_| self.stored == other.stored),
            categories: self.categories.clone().or_else(|| other.categories.clone()),
        })
    }

    /// For a [merged](Self::merge) column. `None` if the library cannot write it.
    pub(crate) fn array_type(&self) -> Option<ArrayType> {
        let plain = ArrayType::of(Field::clone(&self.decoded)).ok()?;
        let stored = match &self.stored {
            // The library chooses its own layout for decimals, and writes no INT96.
            Some(stored) => {
                let mut written = leaves(&plain.stored).into_iter();
                map_leaves(stored, &mut |leaf| {
                    let written = written.next().filter(|written| layout(written) != layout(leaf));
                    rebuilt_type(
                        written.unwrap_or(leaf),
                        leaf.name(),
                        leaf.get_basic_info().repetition(),
                        &[],
                    )
                })
            }
            None => {
                let mut fields = Leaf::all(&Schema::new([self.decoded.clone()]), Split::All).into_iter();
                map_leaves(&plain.stored, &mut |leaf| {
                    annotated(
                        leaf,
                        fields.next().as_ref().and_then(|field| field.field.extension_type_name()),
                    )
                })
            }
        };
        Some(ArrayType {
            declared: self.declared.clone(),
            stored: stored.ok()?,
            categories: self.categories.clone(),
            ..plain
        })
    }
}

fn texts_in_dictionary(array: &ArrayRef) -> Option<Vec<Vec<u8>>> {
    let values = array.as_any_dictionary_opt()?.values();
    let is_text = values.data_type().is_string()
        || matches!(values.data_type(), DataType::Binary | DataType::LargeBinary);
    let texts = arrow_cast::cast(values, &DataType::BinaryView).ok().filter(|_| is_text)?;
    Some(texts.as_binary_view().iter().flatten().map(<[u8]>::to_vec).collect())
}

fn layout(leaf: &Type) -> Option<(::parquet::basic::Type, i32)> {
    match *leaf {
        Type::PrimitiveType { physical_type, type_length, .. } => Some((physical_type, type_length.max(0))),
        Type::GroupType { .. } => None,
    }
}

fn leaves(node: &TypePtr) -> Vec<&TypePtr> {
    if node.is_group() { node.get_fields().iter().flat_map(leaves).collect() } else { vec![node] }
}

fn map_leaves(
    node: &TypePtr,
    change: &mut impl FnMut(&TypePtr) -> Result<TypePtr, ParquetError>,
) -> Result<TypePtr, ParquetError> {
    if !node.is_group() {
        return change(node);
    }
    let fields = node.get_fields().iter().map(|field| map_leaves(field, change));
    let fields = fields.collect::<Result<Vec<_>, _>>()?;
    rebuilt_type(node, node.name(), node.get_basic_info().repetition(), &fields)
}

/// A leaf with the annotation that its extension type stands for.
fn annotated(leaf: &TypePtr, extension: Option<&str>) -> Result<TypePtr, ParquetError> {
    let Type::PrimitiveType { physical_type, type_length, .. } = **leaf else { return Ok(leaf.clone()) };
    let plain = Type::primitive_type_builder(leaf.name(), physical_type)
        .with_length(type_length)
        .with_repetition(leaf.get_basic_info().repetition());
    let annotated = match extension {
        Some(extension::TEXT) => plain.with_logical_type(Some(LogicalType::String)),
        Some(extension::UUID) => plain.with_logical_type(Some(LogicalType::Uuid)),
        Some(extension::JSON) => plain.with_logical_type(Some(LogicalType::Json)),
        Some(extension::INTERVAL) => plain.with_converted_type(ConvertedType::INTERVAL),
        _ => return Ok(leaf.clone()),
    };
    annotated.build().map(Arc::new)
}

/// A field that holds the values of both. Only a schema `keeps_dictionaries`: those of arrays differ between batches.
fn common_field(first: &FieldRef, second: &FieldRef, keeps_dictionaries: bool) -> Option<FieldRef> {
    let is_nullable = first.is_nullable() || second.is_nullable();
    let (first, second) = match (first.data_type(), second.data_type()) {
        (DataType::Null, _) => (second, second),
        (_, DataType::Null) => (first, first),
        _ if first.extension_type_name() != second.extension_type_name() => return None,
        _ => (first, second),
    };
    let data_type = common_type(first.data_type(), second.data_type(), keeps_dictionaries)?;
    Some(Arc::new(Field::clone(first).with_data_type(data_type).with_nullable(is_nullable)))
}

fn common_type(first: &DataType, second: &DataType, keeps_dictionaries: bool) -> Option<DataType> {
    use DataType::*;
    let field = |first, second| common_field(first, second, keeps_dictionaries);
    let values = |first, second| common_type(first, second, keeps_dictionaries);
    Some(match (first, second) {
        (Dictionary(keys, first), Dictionary(other_keys, second))
            if keeps_dictionaries && !first.is_nested() =>
        {
            Dictionary(
                Box::new(if keys == other_keys { DataType::clone(keys) } else { Int32 }),
                Box::new(values(first, second)?),
            )
        }
        (Dictionary(_, inner), other) | (other, Dictionary(_, inner)) => values(inner, other)?,
        (RunEndEncoded(_, inner), other) | (other, RunEndEncoded(_, inner)) => {
            values(inner.data_type(), other)?
        }

        (List(first) | ListView(first), List(second) | ListView(second)) => List(field(first, second)?),
        (FixedSizeList(first, length @ 1..), FixedSizeList(second, other_length))
            if length == other_length =>
        {
            FixedSizeList(field(first, second)?, *length)
        }
        (
            List(first) | ListView(first) | LargeList(first) | LargeListView(first) | FixedSizeList(first, _),
            List(second)
            | ListView(second)
            | LargeList(second)
            | LargeListView(second)
            | FixedSizeList(second, _),
        ) => LargeList(field(first, second)?),
        (Map(first, is_sorted), Map(second, is_other_sorted)) => {
            Map(field(first, second)?, is_sorted & is_other_sorted)
        }
        (Struct(first), Struct(second))
            if !first.is_empty()
                && first.iter().map(|own| own.name()).eq(second.iter().map(|own| own.name())) =>
        {
            Struct(
                first
                    .iter()
                    .zip(second)
                    .map(|(first, second)| field(first, second))
                    .collect::<Option<_>>()?,
            )
        }

        (Utf8 | LargeUtf8 | Utf8View, Utf8 | LargeUtf8 | Utf8View) if first != second => LargeUtf8,
        _ if first != second => return None,
        (Struct(_) | Union(..) | Interval(IntervalUnit::MonthDayNano) | FixedSizeBinary(0), _) => {
            return None;
        }
        // Parquet has no such units, and would hold mere integers.
        (Timestamp(TimeUnit::Second, zone), _) => Timestamp(TimeUnit::Millisecond, zone.clone()),
        (Time32(TimeUnit::Second), _) => Time32(TimeUnit::Millisecond),
        (Date64, _) => Date32,
        _ => first.clone(),
    })
}
