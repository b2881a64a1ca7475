//! What other programs read as columns although no file stores it as one: the values in the names of folders
//! (`year=2024`), and an index that pandas stored as a range. A copy has them after its other columns,
//! and new columns in the same way.

use std::path::Path;
use std::sync::Arc;

use arrow_array::{ArrayRef, Int64Array, StringArray};
use arrow_schema::{DataType, Schema};
use percent_encoding::percent_decode_str;

use super::new_columns::{NewColumn, NewValues};
use super::range_index::{self, PANDAS, RangeIndex};
use crate::files::cells::field::{Field, Scalar};
use crate::files::rows::rounding::Number;

/// The folder for the rows without a value.
const NULL_PARTITION: &str = "__HIVE_DEFAULT_PARTITION__";

#[derive(Debug, Clone)]
pub(crate) struct AddedColumn {
    pub(crate) name: String,
    is_index: bool,
    values: Values,
}

/// One entry for each part of the table.
#[derive(Debug, Clone)]
enum Values {
    /// The value of the part's first row, and the step from one row to the next.
    Integers(Vec<Option<(i64, i64)>>),
    Texts(Vec<Option<String>>),
    /// For a table of one part, with the position of its first row among the values.
    New(NewValues, usize),
}

impl AddedColumn {
    /// The columns in the names of the folders between a table and its parts. `table` may be a pattern, or one of
    /// several paths.
    pub(crate) fn partitions(table: &Path, parts: &[&Path]) -> Vec<Self> {
        let holds_all = |folder: &&Path| parts.iter().all(|part| part.starts_with(folder));
        let root = table.ancestors().find(holds_all).unwrap_or(Path::new(""));

        let mut columns: Vec<(String, Vec<Option<String>>)> = Vec::new();
        for (part, path) in parts.iter().enumerate() {
            let folders = path.trim_prefix(root).parent().into_iter().flatten();
            for (name, value) in folders.filter_map(|folder| partition(folder.to_str()?)) {
                let at = columns.iter().position(|(known, _)| *known == name).unwrap_or(columns.len());
                if at == columns.len() {
                    columns.push((name, vec![None; parts.len()]));
                }
                columns[at].1[part] = value;
            }
        }

        let column = |(name, texts)| Self { name, is_index: false, values: Values::of_partitions(texts) };
        columns.into_iter().map(column).collect()
    }

    /// The index of a table with these `names`, from the ranges of its parts. The first part says whether it has one.
    pub(crate) fn index(
        first: &RangeIndex,
        ranges: impl Iterator<Item = Option<RangeIndex>>,
        names: &[String],
    ) -> Option<Self> {
        let mut candidates = first.name.as_deref().into_iter().chain([range_index::UNNAMED]);
        let name = candidates.find(|name| !names.iter().any(|taken| taken == name));
        let name = name.filter(|_| !first.only_numbers_rows())?.to_owned();

        let ranges = ranges.map(|range| range.filter(|range| range.name == first.name));
        let values =
            Values::Integers(ranges.map(|range| range.map(|range| (range.start, range.step))).collect());
        Some(Self { name, is_index: true, values })
    }

    /// A new column of one shard, which begins with this row of the corpus.
    pub(crate) fn of_shard(column: &NewColumn, first_row: usize) -> Self {
        Self {
            name: column.name.clone(),
            is_index: false,
            values: Values::New(column.values.clone(), first_row),
        }
    }

    /// The cell of a row, which is counted within its part.
    pub(crate) fn cell(&self, part: usize, row: usize) -> Field {
        let cell = match &self.values {
            Values::Integers(parts) => {
                integer(parts[part], row).map(|value| Field::of_number(Number::Int(value)))
            }
            Values::Texts(parts) => parts[part].as_deref().map(|text| Field::new(Scalar::Text, text)),
            Values::New(values, start) => values.cell(start + row),
        };
        cell.unwrap_or_default()
    }

    /// The cells of those rows from `first_row` on that are `kept`.
    pub(crate) fn array(&self, part: usize, first_row: usize, kept: &[bool]) -> ArrayRef {
        let rows = (first_row..).zip(kept).filter_map(|(row, is_kept)| is_kept.then_some(row));
        match &self.values {
            Values::Integers(parts) => {
                Arc::new(Int64Array::from_iter(rows.map(|row| integer(parts[part], row))))
            }
            Values::Texts(parts) => Arc::new(StringArray::from_iter(rows.map(|_| parts[part].as_deref()))),
            Values::New(values, start) => values.array(rows.map(|row| start + row)),
        }
    }

    pub(crate) fn field(&self) -> arrow_schema::Field {
        let data_type = match &self.values {
            Values::New(values, _) => values.data_type(),
            Values::Integers(_) => DataType::Int64,
            Values::Texts(_) => DataType::Utf8,
        };
        arrow_schema::Field::new(&self.name, data_type, true)
    }

    /// The schema of a copy with the `added` columns.
    pub(crate) fn append_to(schema: &Schema, added: &[Self]) -> Schema {
        let mut fields = schema.fields().to_vec();
        fields.extend(added.iter().map(|column| Arc::new(column.field())));

        let mut metadata = schema.metadata().clone();
        if let Some(pandas) = metadata.get(PANDAS).and_then(|pandas| Self::pandas_metadata(pandas, added)) {
            metadata.insert(PANDAS.to_owned(), pandas);
        }
        Schema::new_with_metadata(fields, metadata)
    }

    /// pandas' metadata for such a copy; `None` if it stays as it is.
    pub(crate) fn pandas_metadata(pandas: &str, added: &[Self]) -> Option<String> {
        let index = added.iter().find(|column| column.is_index);
        range_index::metadata_of_copy(pandas, index.map(|column| &*column.name))
    }
}

impl Values {
    /// Integers only if each is written as one, so `month=01` stays a text.
    fn of_partitions(texts: Vec<Option<String>>) -> Self {
        let parse = |text: &String| text.parse().ok().filter(|value: &i64| value.to_string() == *text);
        if !texts.iter().flatten().all(|text| parse(text).is_some()) {
            return Self::Texts(texts);
        }
        Self::Integers(texts.iter().map(|text| Some((parse(text.as_ref()?)?, 0))).collect())
    }
}

fn integer(sequence: Option<(i64, i64)>, row: usize) -> Option<i64> {
    let (start, step) = sequence?;
    (i128::from(start) + i128::from(step) * row as i128).try_into().ok()
}

/// The name and the value in a folder's name. Writers escape both as in a URL.
fn partition(folder: &str) -> Option<(String, Option<String>)> {
    let unescape =
        |text: &str| percent_decode_str(text).decode_utf8().map_or_else(|_| text.to_owned(), String::from);
    let (name, value) = folder.split_once('=').filter(|(name, _)| !name.is_empty())?;
    Some((unescape(name), (value != NULL_PARTITION).then(|| unescape(value))))
}
