//! The columns of a table as users name them: top-level columns, or the fields within them.

use std::collections::{BTreeSet, HashSet};
use std::ops::Range;

use arrow_array::ArrayRef;
use arrow_array::cast::AsArray;
use arrow_array::types::Float32Type;
use arrow_schema::{DataType, FieldRef, Fields, Schema};

use super::ids::id;
use super::values::{Value, extension, is_variant, item_field, numbers, value_type};
use crate::files::cells::field::{Field, Scalar};
use crate::files::columns::{Column, Kind};
use crate::files::error::Fault;
use crate::files::rows::matrix::Matrix;
use crate::files::rows::rounding::Number;
use crate::files::tables::text;

/// The first cells of a column of strings, which show whether it holds vectors.
const SAMPLE_ROWS: usize = 8;

/// Which nested columns are split into a column for each field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Split {
    Nothing,
    Structs,
    /// Maps and lists of structs too, as Parquet stores them.
    All,
}

#[derive(Debug, Clone)]
pub(crate) struct Leaf {
    pub(crate) name: String,
    /// The position of its top-level column.
    pub(crate) root: usize,
    root_field: FieldRef,
    /// The field to take in each struct on the way to it.
    path: Vec<usize>,
    /// The field of its values, within any lists.
    pub(crate) field: FieldRef,
    /// The number of those lists.
    lists: usize,
    /// A field beside others is half of something else, such as the values of a sparse vector.
    pub(crate) has_siblings: bool,
    /// The field to take from values of the type JSON.
    json_field: Option<String>,
}

impl Leaf {
    /// The leaves of a schema, depth first.
    pub(crate) fn all(schema: &Schema, split: Split) -> Vec<Self> {
        let mut leaves = Vec::new();
        Self::roots(schema).for_each(|root| root.add_to(&mut leaves, split));
        leaves
    }

    /// Appends each column and each field within one, as a whole, unless one of the `leaves` has its name.
    pub(crate) fn add_inner_columns(schema: &Schema, leaves: &mut Vec<Self>) {
        let taken: HashSet<String> = leaves.iter().map(|leaf| leaf.name.clone()).collect();
        let mut open = Vec::from_iter(Self::roots(schema));
        while let Some(mut column) = open.pop() {
            while let Some(item) = item_field(column.value_type()).cloned() {
                column = Self { field: item, lists: column.lists + 1, ..column };
            }
            if let DataType::Struct(fields) = column.value_type() {
                open.extend((0..fields.len()).map(|at| column.member(fields, at)));
            }
            if !taken.contains(&column.name) {
                leaves.push(column);
            }
        }
    }

    /// Whether it has values of the type JSON, whose fields no schema names.
    pub(super) fn holds_json(&self) -> bool {
        self.field.extension_type_name() == Some(extension::JSON)
    }

    /// A leaf for each field that its JSON has in the first rows of its top-level column.
    pub(super) fn json_fields(&self, head: &ArrayRef) -> Result<Vec<Self>, Fault> {
        let mut names = BTreeSet::new();
        for row in 0..head.len().min(text::SAMPLE_ROWS) {
            let json = self.compared(head, row)?.text.unwrap_or_default();
            // A value that is no JSON has no fields.
            let _ = text::list_fields::for_each_name(&json, &mut |name| {
                names.insert(name.to_owned());
                Ok(())
            });
        }

        let leaf =
            |name| Self { name: format!("{}.{name}", self.name), json_field: Some(name), ..self.clone() };
        Ok(names.into_iter().map(leaf).collect())
    }

    fn roots(schema: &Schema) -> impl Iterator<Item = Self> {
        schema.fields().iter().enumerate().map(|(root, field)| Self {
            name: field.name().clone(),
            root,
            root_field: field.clone(),
            path: Vec::new(),
            field: field.clone(),
            lists: 0,
            has_siblings: false,
            json_field: None,
        })
    }

    /// One of the `fields` of its struct.
    fn member(&self, fields: &Fields, at: usize) -> Self {
        Self {
            name: format!("{}.{}", self.name, fields[at].name()),
            path: [&*self.path, &[at]].concat(),
            field: fields[at].clone(),
            has_siblings: self.has_siblings || fields.len() > 1,
            ..self.clone()
        }
    }

    fn add_to(self, leaves: &mut Vec<Self>, split: Split) {
        match value_type(self.field.data_type()) {
            DataType::Struct(fields)
                if split == Split::All || (split == Split::Structs && self.lists == 0) =>
            {
                (0..fields.len()).for_each(|at| self.member(fields, at).add_to(leaves, split));
            }
            other => match item_field(other).cloned() {
                Some(field) => Self { field, lists: self.lists + 1, ..self }.add_to(leaves, split),
                None => leaves.push(self),
            },
        }
    }

    pub(crate) fn value_type(&self) -> &DataType {
        value_type(self.field.data_type())
    }

    /// `head` gives the first rows of its top-level column.
    pub(super) fn column(&self, head: impl FnOnce() -> Option<ArrayRef>) -> Column {
        let column = |kind| Column { on_request: self.has_siblings, ..Column::new(self.name.clone(), kind) };
        let values = self.value_type();
        let integer = values.is_integer() || *values == DataType::Boolean;
        match (integer || values.is_numeric(), self.lists) {
            _ if values.is_temporal() || self.field.extension_type_name() == Some(extension::PERIOD) => {
                column(Kind::Other("dates"))
            }
            (true, 0) => column(Kind::Number { integer }),
            (true, 1) => {
                let first = |array: ArrayRef| (0..array.len()).find_map(|row| self.items(&array, row));
                column(Kind::Vector { integer, len: head().and_then(first).map_or(0, |items| items.len()) })
            }
            (true, _) => column(Kind::Other("lists of lists")),
            (false, 0) if let Some(array) = head() => {
                let cells =
                    (0..array.len().min(SAMPLE_ROWS)).filter_map(|row| self.field(&array, row).ok()?.text);
                text::with_vectors(column(Kind::Other("text")), cells)
            }
            (false, _) => column(Kind::Other("text")),
        }
    }

    /// NumPy's name for the type of the numbers.
    pub(crate) fn type_name(&self) -> String {
        match self.value_type() {
            DataType::Boolean => "bool".to_owned(),
            number if number.is_integer() || number.is_floating() => number.to_string().to_lowercase(),
            number if number.is_numeric() => "decimal".to_owned(),
            _ => "text".to_owned(),
        }
    }

    fn value<'a>(&'a self, root: &'a ArrayRef, row: usize) -> Option<Value<'a>> {
        Value::find(&**root, row, &self.root_field, &self.path)
    }

    /// Whether it is a whole top-level column.
    pub(super) const fn is_root(&self) -> bool {
        self.path.is_empty()
    }

    /// The items of a row's list, unless that is null.
    pub(super) fn items(&self, root: &ArrayRef, row: usize) -> Option<ArrayRef> {
        self.value(root, row)?.items()
    }

    /// The cell as it is stored.
    pub(super) fn field(&self, root: &ArrayRef, row: usize) -> Result<Field, Fault> {
        self.value(root, row).map_or(Some(Field::default()), Value::cell).ok_or_else(|| self.unread_type())
    }

    /// The cell as JSON Lines would hold it.
    pub(super) fn compared(&self, root: &ArrayRef, row: usize) -> Result<Field, Fault> {
        // In Parquet, the only field of a struct has the name of its column.
        let path = if self.name == *self.root_field.name() { &[] } else { &*self.path };
        let value = Value::find(&**root, row, &self.root_field, path);
        let field =
            value.map_or(Some(Field::default()), Value::compared).ok_or_else(|| self.unread_type())?;
        Ok(match (&self.json_field, &field.text) {
            (Some(name), Some(json)) => {
                Field::of_json(&text::list_fields::select(json, name).unwrap_or_default())
            }
            _ => field,
        })
    }

    #[cold]
    fn unread_type(&self) -> Fault {
        if is_variant(self.value_type()) {
            return Fault::content(format!(
                "column `{}` has the type VARIANT, which is not read; cast it to JSON",
                self.name
            ));
        }
        Fault::content(format!(
            "column `{}` has the type {}, which can only be copied to another Arrow file",
            self.name,
            self.value_type()
        ))
    }

    /// The cell, spelled as an id.
    pub(super) fn id(&self, root: &ArrayRef, row: usize) -> Result<Field, Fault> {
        match self.value(root, row).and_then(id) {
            Some(id) => Ok(Field::new(Scalar::Text, id)),
            None => self.field(root, row),
        }
    }

    /// The bytes of a cell that is a UUID.
    pub(super) fn uuid<'a>(&'a self, root: &'a ArrayRef, row: usize) -> Option<&'a [u8]> {
        self.value(root, row).filter(|value| value.is(extension::UUID))?.binary()
    }

    /// Binary as it is, and anything else as text.
    pub(super) fn bytes(&self, root: &ArrayRef, row: usize, as_id: bool) -> Result<Vec<u8>, Fault> {
        let binary = self.value(root, row).filter(|value| !value.is(extension::UUID)).and_then(Value::binary);
        if let Some(bytes) = binary {
            return Ok(bytes.to_vec());
        }
        let field = if as_id { self.id(root, row) } else { self.field(root, row) };
        Ok(field?.text.unwrap_or_default().into_bytes())
    }

    /// Pushes the numbers of a row's list. A null list is empty.
    pub(super) fn push_list(
        &self,
        root: &ArrayRef,
        row: usize,
        scratch: &mut Vec<Option<Number>>,
        matrix: &mut Matrix,
    ) -> Result<(), Fault> {
        let Some((items, path)) = self.value(root, row).and_then(|list| Some((list.items()?, list.path)))
        else {
            return Ok(());
        };
        if let Some(singles) = items.as_primitive_opt::<Float32Type>().filter(|_| items.null_count() == 0) {
            return matrix.push_singles(singles.values());
        }
        scratch.clear();
        self.push_numbers(&items, 0..items.len(), path, scratch);
        scratch.iter().try_for_each(|&number| matrix.push_or_gap(number))
    }

    /// Replaces `out` by the numbers of some rows.
    pub(super) fn numbers(&self, root: &ArrayRef, rows: Range<usize>, out: &mut Vec<Option<Number>>) {
        out.clear();
        self.push_numbers(root, rows, &self.path, out);
    }

    fn push_numbers(
        &self,
        array: &ArrayRef,
        range: Range<usize>,
        path: &[usize],
        out: &mut Vec<Option<Number>>,
    ) {
        if array.data_type() == self.value_type() {
            return numbers(&**array, range, out);
        }
        for at in range {
            match Value::find(&**array, at, &self.field, path) {
                Some(Value { array, at, .. }) => numbers(array, at..at + 1, out),
                None => out.push(None),
            }
        }
    }
}
