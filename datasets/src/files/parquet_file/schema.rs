//! What the leaf columns of a Parquet file hold, from its schema and from pandas' metadata.

use ::parquet::basic::{ConvertedType, LogicalType, Repetition, Type};
use ::parquet::file::reader::FileReader;
use ::parquet::schema::types::ColumnDescriptor;
use serde_json::Value;

use super::Reader;
use crate::files::columns::{Column, Kind, pandas_index};

/// How the physical values of a column are to be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Meaning {
    Float,
    Signed,
    Unsigned,
    Decimal,
    Time,
    Text,
}

pub(super) fn meaning(column: &ColumnDescriptor) -> Meaning {
    use ConvertedType as C;
    match (column.logical_type_ref(), column.converted_type(), column.physical_type()) {
        (Some(LogicalType::Float16), _, Type::FIXED_LEN_BYTE_ARRAY) | (_, _, Type::FLOAT | Type::DOUBLE) => {
            Meaning::Float
        }
        (Some(LogicalType::Unknown), ..) => Meaning::Text,
        (Some(LogicalType::Decimal(_)), ..) | (_, C::DECIMAL, _) => Meaning::Decimal,
        (Some(LogicalType::Date | LogicalType::Time(_) | LogicalType::Timestamp(_)), ..)
        | (_, C::DATE | C::TIME_MILLIS | C::TIME_MICROS | C::TIMESTAMP_MILLIS | C::TIMESTAMP_MICROS, _)
        | (_, _, Type::INT96) => Meaning::Time,
        (Some(LogicalType::Integer(integer)), ..) if !integer.is_signed => Meaning::Unsigned,
        (_, C::UINT_8 | C::UINT_16 | C::UINT_32 | C::UINT_64, _) => Meaning::Unsigned,
        (_, _, Type::BOOLEAN | Type::INT32 | Type::INT64) => Meaning::Signed,
        _ => Meaning::Text,
    }
}

/// NumPy's name for the type of a numeric column.
pub(super) fn type_name(column: &ColumnDescriptor) -> String {
    let bits = match (column.logical_type_ref(), column.physical_type()) {
        (_, Type::BOOLEAN) => return "bool".to_owned(),
        (Some(LogicalType::Integer(integer)), _) => integer.bit_width,
        (_, Type::FIXED_LEN_BYTE_ARRAY) => 16,
        (_, Type::INT32 | Type::FLOAT) => 32,
        _ => 64,
    };
    match meaning(column) {
        Meaning::Float => format!("float{bits}"),
        Meaning::Unsigned => format!("uint{bits}"),
        Meaning::Decimal => "decimal".to_owned(),
        Meaning::Text => "text".to_owned(),
        _ => format!("int{bits}"),
    }
}

/// If the file holds nothing but columns of floats, the positions of all of them but a pandas index.
pub(super) fn all_floats(file: &Reader, columns: &[Column]) -> Option<Vec<usize>> {
    let leaves = file.metadata().file_metadata().schema_descr().columns();
    let are_floats = leaves.iter().all(|leaf| meaning(leaf) == Meaning::Float && leaf.max_rep_level() == 0);
    let is_index = |at: usize| columns[at].on_request && leaves[at].path().parts().len() == 1;
    let positions: Vec<usize> = (0..columns.len()).filter(|&at| !is_index(at)).collect();
    (are_floats && !positions.is_empty()).then_some(positions)
}

/// One entry for each leaf column. The length of lists is left at 0.
pub(super) fn columns(file: &Reader) -> Vec<Column> {
    let metadata = file.metadata().file_metadata();
    let schema = metadata.schema_descr();
    let pandas = pandas_metadata(file);
    let entries = |key: &str| pandas[key].as_array().into_iter().flatten();
    let index = pandas_index(&pandas);
    // Durations and periods are stored as plain integers.
    let is_time = |column: &&Value| {
        column["numpy_type"]
            .as_str()
            .is_some_and(|name| name.starts_with("timedelta") || name.starts_with("period"))
    };
    let times: Vec<&str> =
        entries("columns").filter(is_time).filter_map(|column| column["field_name"].as_str()).collect();

    let root =
        |position: usize| (position < schema.num_columns()).then(|| schema.get_column_root_idx(position));
    let column = |(position, leaf): (usize, &std::sync::Arc<ColumnDescriptor>)| {
        // A field beside others in a struct is half of something else, such as the values of a sparse vector.
        let in_struct =
            root(position + 1) == root(position) || (position > 0 && root(position - 1) == root(position));
        let name = if in_struct {
            let path = leaf.path().string();
            path.trim_end_matches(".list.element").trim_end_matches(".list.item").to_owned()
        } else {
            schema.get_column_root(position).name().to_owned()
        };
        let meaning = if times.contains(&&*name) { Meaning::Time } else { meaning(leaf) };
        let integer = matches!(meaning, Meaning::Signed | Meaning::Unsigned);
        let kind = match (meaning, leaf.max_rep_level()) {
            (Meaning::Time, _) => Kind::Other("dates"),
            (Meaning::Text, _) => Kind::Other("text"),
            (_, 0) => Kind::Number { integer },
            (_, 1) => Kind::Vector { integer, len: 0 },
            _ => Kind::Other("lists of lists"),
        };
        Column { on_request: in_struct || index.contains(&name), ..Column::new(name, kind) }
    };
    schema.columns().iter().enumerate().map(column).collect()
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

pub(super) fn pandas_metadata(file: &Reader) -> Value {
    let entries = file.metadata().file_metadata().key_value_metadata();
    let pandas = entries.into_iter().flatten().find(|entry| entry.key == "pandas");
    pandas.and_then(|entry| serde_json::from_str(entry.value.as_ref()?).ok()).unwrap_or_default()
}
