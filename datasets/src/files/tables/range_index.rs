//! pandas stores an index of evenly spaced numbers as a range in a file's metadata. A range is wrong for any other
//! rows, so a copy stores the index as a column.

use arrow_schema::Metadata;
use serde_json::{Value, json};

/// The key of pandas' metadata.
pub(crate) const PANDAS: &str = "pandas";
/// The column in which pandas stores an index whose name is missing or taken.
pub(crate) const UNNAMED: &str = "__index_level_0__";

#[derive(Debug, Clone)]
pub(crate) struct RangeIndex {
    pub(crate) name: Option<String>,
    pub(crate) start: i64,
    pub(crate) step: i64,
    stop: i64,
}

impl RangeIndex {
    pub(crate) fn of(metadata: &Metadata) -> Option<Self> {
        Self::of_json(&serde_json::from_str(metadata.get(PANDAS)?).ok()?)
    }

    fn of_json(pandas: &Value) -> Option<Self> {
        let range = Some(&pandas["index_columns"][0]).filter(|index| index["kind"] == "range")?;
        let name = match &range["name"] {
            Value::Null => None,
            Value::String(name) => Some(name.clone()),
            other => Some(other.to_string()),
        };
        let [start, stop, step] = ["start", "stop", "step"].map(|key| range[key].as_i64());
        Some(Self { name, start: start?, step: step.filter(|&step| step != 0)?, stop: stop? })
    }

    /// Whether it is the index that pandas gives any table.
    pub(crate) const fn only_numbers_rows(&self) -> bool {
        self.name.is_none() && self.start == 0 && self.step == 1
    }

    /// PyArrow passes the metadata on when it filters a table, and ignores a range of another length.
    pub(crate) fn fits(&self, rows: usize) -> bool {
        let span = (i128::from(self.stop) - i128::from(self.start)) * i128::from(self.step.signum());
        span.max(0).cast_unsigned().div_ceil(self.step.unsigned_abs().into()) == rows as u128
    }
}

/// pandas' metadata for a copy that has the index in `column`, or has none. `None` if it stays as it is.
pub(crate) fn metadata_of_copy(pandas: &str, column: Option<&str>) -> Option<String> {
    let mut pandas: Value = serde_json::from_str(pandas).ok()?;
    let range = RangeIndex::of_json(&pandas)?;
    if column.is_none() && range.only_numbers_rows() {
        return None;
    }

    pandas["index_columns"] = column.into_iter().collect();
    if let Some(column) = column {
        pandas["columns"].as_array_mut()?.push(json!({
            "name": range.name,
            "field_name": column,
            "pandas_type": "int64",
            "numpy_type": "int64",
            "metadata": null,
        }));
    }
    Some(pandas.to_string())
}
