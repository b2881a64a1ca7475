//! The names of a Parquet file's columns, and the Arrow types that they are decoded into.

use std::collections::HashMap;
use std::sync::Arc;

use ::parquet::arrow::arrow_reader::{ArrowReaderMetadata, ArrowReaderOptions};
use ::parquet::arrow::parquet_to_arrow_schema;
use ::parquet::basic::{ConvertedType, LogicalType, Repetition, Type as Physical};
use ::parquet::errors::Result;
use ::parquet::file::metadata::{FileMetaData, ParquetMetaData};
use ::parquet::schema::types::{ColumnDescriptor, SchemaDescriptor, Type, TypePtr};
use arrow_schema::extension::EXTENSION_TYPE_NAME_KEY;
use arrow_schema::{DataType, Field, FieldRef, Fields, Schema, TimeUnit};

use super::offsets::without_absent_dictionaries;
use crate::files::tables::columnar::{Leaf, Split, extension};

/// The metadata for the library's Arrow reader. With its own choice of types, that would refuse text that is not UTF-8,
/// drop the months of an interval, and overflow on INT96 timestamps after the year 2262.
pub(super) fn for_arrow(stored: &ParquetMetaData) -> Result<ArrowReaderMetadata> {
    let (schema, properties) =
        (stored.file_metadata().schema_descr(), stored.file_metadata().key_value_metadata());
    // Only the writer's Arrow schema tells a duration from an integer.
    let declared = parquet_to_arrow_schema(schema, properties)
        .map(|schema| Leaf::all(&schema, Split::All))
        .unwrap_or_default();
    let plain = Arc::new(SchemaDescriptor::new(with_plain_bytes(&schema.root_schema_ptr())?));
    let mut position = 0;
    let mut retype = |field: &Field| {
        position += 1;
        decoded_field(field, &schema.column(position - 1), declared.get(position - 1))
    };
    let fields: Fields = parquet_to_arrow_schema(&plain, None)?
        .fields()
        .iter()
        .map(|field| map_leaves(field, &mut retype))
        .collect();
    let properties: HashMap<_, _> = properties
        .into_iter()
        .flatten()
        .filter_map(|entry| Some((entry.key.clone(), entry.value.clone()?)))
        .collect();
    let rows = stored.row_groups().iter().map(|group| group.num_rows()).fold(0, i64::saturating_add);
    let file = FileMetaData::new(stored.file_metadata().version(), rows, None, None, plain, None);
    ArrowReaderMetadata::try_new(
        Arc::new(ParquetMetaData::new(file, without_absent_dictionaries(stored.row_groups())?)),
        ArrowReaderOptions::new().with_schema(Arc::new(Schema::new_with_metadata(fields, properties))),
    )
}

/// The same schema, with texts and intervals as mere bytes.
fn with_plain_bytes(node: &TypePtr) -> Result<TypePtr> {
    use ConvertedType::{INTERVAL, JSON, UTF8};
    Ok(match &**node {
        Type::GroupType { basic_info, fields } => {
            let fields = fields.iter().map(with_plain_bytes).collect::<Result<_>>()?;
            Arc::new(Type::GroupType { basic_info: basic_info.clone(), fields })
        }
        Type::PrimitiveType { basic_info, physical_type, type_length, .. }
            if matches!(basic_info.converted_type(), UTF8 | JSON | INTERVAL) =>
        {
            let plain = Type::primitive_type_builder(node.name(), *physical_type).with_length(*type_length);
            Arc::new(plain.with_repetition(basic_info.repetition()).build()?)
        }
        Type::PrimitiveType { .. } => node.clone(),
    })
}

fn map_leaves(field: &Field, change: &mut impl FnMut(&Field) -> Field) -> FieldRef {
    let data_type = match field.data_type() {
        DataType::Struct(fields) => {
            DataType::Struct(fields.iter().map(|field| map_leaves(field, change)).collect())
        }
        DataType::List(item) => DataType::List(map_leaves(item, change)),
        DataType::Map(entries, is_sorted) => DataType::Map(map_leaves(entries, change), *is_sorted),
        _ => return Arc::new(change(field)),
    };
    Arc::new(field.clone().with_data_type(data_type))
}

fn decoded_field(default: &Field, stored: &ColumnDescriptor, declared: Option<&Leaf>) -> Field {
    let data_type = match (default.data_type(), declared.map(Leaf::value_type)) {
        // Views share one copy of a long text that a dictionary repeats in every row.
        (DataType::Binary, _) => DataType::BinaryView,
        (DataType::Timestamp(..), _) if stored.physical_type() == Physical::INT96 => {
            DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into()))
        }
        (DataType::Int32 | DataType::Int64, Some(time)) if time.is_temporal() => time.clone(),
        (other, _) => other.clone(),
    };
    let name = match (stored.logical_type_ref(), stored.converted_type()) {
        (_, ConvertedType::UTF8 | ConvertedType::ENUM) => Some(extension::TEXT),
        (_, ConvertedType::JSON) => Some(extension::JSON),
        (_, ConvertedType::INTERVAL) => Some(extension::INTERVAL),
        (Some(LogicalType::Uuid), _) => Some(extension::UUID),
        (None, _) if matches!(data_type, DataType::Timestamp(..)) => Some(extension::LEGACY_TIMESTAMP),
        _ => declared.and_then(|leaf| leaf.field.extension_type_name()),
    };
    let metadata = HashMap::from_iter(name.map(|name| (EXTENSION_TYPE_NAME_KEY.to_owned(), name.to_owned())));
    default.clone().with_data_type(data_type).with_metadata(metadata)
}

/// One entry for each stored column, named by its path in the file.
pub(super) fn leaves(metadata: &ArrowReaderMetadata) -> Vec<Leaf> {
    let mut leaves = Leaf::all(metadata.schema(), Split::All);
    for (leaf, stored) in leaves.iter_mut().zip(metadata.parquet_schema().columns()) {
        leaf.name = match leaf.has_siblings {
            true => stored
                .path()
                .string()
                .trim_end_matches(".list.element")
                .trim_end_matches(".list.item")
                .to_owned(),
            false => metadata.schema().field(leaf.root).name().clone(),
        };
    }
    leaves
}

/// The names of the structs around a leaf, and its own. `None` within a map or a list of structs.
pub(super) fn path(leaf: &ColumnDescriptor) -> Option<Vec<String>> {
    let is_repeated = leaf.self_type().get_basic_info().repetition() == Repetition::REPEATED;
    let path = match leaf.path().parts() {
        path if leaf.max_rep_level() == 0 => path,
        [path @ .., list, _] if list == "list" && !path.is_empty() => path,
        // Older writers have one level less, or none.
        [path @ .., item] if is_repeated && item == "array" && !path.is_empty() => path,
        path if is_repeated => path,
        _ => return None,
    };
    Some(path.to_vec())
}
