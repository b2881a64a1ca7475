//! Gives the cells of data frames the spelling that the commands give those of files.

use pyo3::prelude::*;
use pyo3::pybacked::PyBackedStr;
use pyo3::types::{PyList, PyString};
use tensor_datasets::files::CellType;

/// The type of a column. Python only passes it on, and gives `None` for a column of strings.
#[pyclass(frozen)]
pub(crate) struct ColumnType(CellType);

impl ColumnType {
    /// `None` for a column of strings, or without any value.
    pub(crate) fn of(cell_type: CellType) -> Option<Self> {
        (!matches!(cell_type, CellType::Text | CellType::Missing)).then_some(Self(cell_type))
    }
}

#[pymethods]
impl ColumnType {
    /// A cell from which [`spell`] gives this type again. Pickles hold it.
    fn example(&self) -> (&'static str, String) {
        match self.0 {
            CellType::Missing => ("missing", String::new()),
            CellType::Boolean => ("boolean", "true".to_owned()),
            CellType::Number { scale: 0 } => ("number", "0".to_owned()),
            CellType::Number { scale } => ("decimal", format!("0.{}", "0".repeat(scale))),
            CellType::Time => ("time", "00:00:00".to_owned()),
            CellType::Nested => ("nested", "[]".to_owned()),
            _ => ("text", String::new()),
        }
    }
}

/// The positions of the values that are not their own spelling. Such a string is not well formed, or may hold a chat.
#[pyfunction]
pub(crate) fn unspelled(values: &Bound<'_, PyList>) -> Vec<usize> {
    let is_spelled = |value: &Bound<'_, PyAny>| {
        value.cast::<PyString>().is_ok_and(|text| text.to_str().is_ok_and(|text| !text.starts_with('[')))
    };
    values.iter().enumerate().filter(|(_, value)| !is_spelled(value)).map(|(at, _)| at).collect()
}

/// Spells a column whose cells come as the name of their type and the text that Python prints.
#[pyfunction]
pub(crate) fn spell(cells: Vec<(PyBackedStr, String)>) -> (Vec<String>, ColumnType) {
    let mut texts = Vec::with_capacity(cells.len());
    let mut column_type = CellType::Missing;
    for (name, mut text) in cells {
        let cell_type = match &*name {
            "missing" => CellType::Missing,
            "boolean" => CellType::Boolean,
            "number" => CellType::NUMBER,
            "decimal" => CellType::of_decimal(&text),
            "time" => CellType::Time,
            "nested" => CellType::Nested,
            _ => CellType::Text,
        };
        cell_type.spell(&mut text);
        column_type = column_type.join(cell_type);
        texts.push(text);
    }
    (texts, ColumnType(column_type))
}

/// Spells a column for a comparison with the `other` table's. `None` if that changes nothing.
#[pyfunction]
pub(crate) fn align(
    cells: &Bound<'_, PyAny>,
    own: Option<&ColumnType>,
    other: Option<&ColumnType>,
) -> PyResult<Option<Vec<String>>> {
    let [own, other] = [own, other].map(|given| given.map_or(CellType::Text, |given| given.0));
    if own.beside(other).is_none() {
        return Ok(None);
    }

    let mut cells: Vec<String> = cells.extract()?;
    cells.iter_mut().for_each(|cell| own.align(other, cell));
    Ok(Some(cells))
}
