//! The metadata of documents: the columns that are not their id, text or vector.

use serde_json::{Map, Value};
use tensor_datasets::files::{Cells, Loaded, Table};
use tensor_kernels::Metric;

use super::ImportArgs;
use crate::commands::documents::{METRIC_COLUMN, METRIC_PROPERTY};
use crate::exit::{Exit, Failure};

/// A column of this name that holds JSON objects, as `export documents` writes one, gives its fields.
const NESTED: &str = "metadata";

/// The cells, and the field of each column.
pub(super) struct Metadata(Option<(Cells, Vec<Vec<String>>)>);

impl Metadata {
    /// `texts` is the table of `--texts` with its column of texts, which then has the metadata too.
    pub(super) fn read(
        args: &ImportArgs,
        loaded: &Loaded,
        texts: Option<(Table, Option<String>)>,
    ) -> Result<Self, Failure> {
        let (table, taken): (_, Vec<&String>) = match &texts {
            Some((table, column)) => (Some(table), column.iter().chain(&args.key_column).collect()),
            None => {
                let named = [&loaded.id_column, &args.value_column, &args.column].into_iter().flatten();
                (loaded.table.as_ref(), named.chain(&loaded.columns).collect())
            }
        };
        let Some(table) = table else { return Ok(Self(None)) };
        if texts.is_none() && args.column.is_none() && args.columns.is_empty() {
            let message = "name the vectors with --column or --columns: all other columns become metadata";
            return Err(Failure::new(Exit::Usage, message));
        }
        let (all, mut names, mut paths) = (table.names()?, Vec::new(), Vec::new());
        // As the readers match a name that no column has exactly.
        let names_it = |given: &String, name: &String| {
            given == name || !all.contains(given) && given.trim().eq_ignore_ascii_case(name.trim())
        };
        let is_taken =
            |name: &String| name == METRIC_COLUMN || taken.iter().any(|given| names_it(given, name));
        for (name, path) in all.iter().cloned().zip(table.paths()?).filter(|(name, _)| !is_taken(name)) {
            let why = "is in a map or a list of structs, which only JSON Lines can bring as metadata";
            paths.push(path.ok_or_else(|| Failure::new(Exit::Usage, format!("the column `{name}` {why}")))?);
            names.push(name);
        }
        let cells = (!names.is_empty()).then(|| table.read("--collection", &names)).transpose()?;
        Ok(Self(cells.map(|cells| (cells, paths))))
    }

    /// An empty cell gives no field.
    pub(super) fn of(&self, row: usize) -> Value {
        let (mut fields, Some((cells, paths))) = (Map::new(), &self.0) else { return Value::Null };
        for ((heading, cell), path) in cells.headings().iter().zip(cells.row(row)).zip(paths) {
            let Some(cell) = cell else { continue };
            match path.as_slice() {
                [name]
                    if name == NESTED
                        && let Ok(nested) = serde_json::from_str::<Map<_, _>>(cell) =>
                {
                    fields.extend(nested)
                }
                [name, inner @ ..] if name == NESTED && !inner.is_empty() => {
                    insert(&mut fields, inner, heading.json_of(cell))
                }
                path => insert(&mut fields, path, heading.json_of(cell)),
            }
        }
        fields.into()
    }
}

/// The metric of the collection that a table was exported from.
pub(super) fn recorded_metric(table: &Table) -> Result<Option<Metric>, Failure> {
    let mut recorded = table.property(METRIC_PROPERTY);
    if recorded.is_none() && table.names()?.iter().any(|name| name == METRIC_COLUMN) {
        recorded = table.read("--collection", &[METRIC_COLUMN.to_owned()])?.row(0)[0].clone();
    }
    let unknown = |error| Failure::new(Exit::Failed, format!("the file's {METRIC_COLUMN}: {error}"));
    recorded.map(|name| name.parse().map_err(unknown)).transpose()
}

fn insert(fields: &mut Map<String, Value>, path: &[String], value: Value) {
    match path {
        _ if value.is_null() => {}
        [] => {}
        [name] => drop(fields.insert(name.clone(), value)),
        [name, inner @ ..] => match fields.entry(name).or_insert_with(|| Map::new().into()) {
            Value::Object(object) => insert(object, inner, value),
            // Another column has that name. Filters read a dot as nesting too.
            _ => drop(fields.insert(path.join("."), value)),
        },
    }
}
