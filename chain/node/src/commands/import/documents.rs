//! The metadata of documents: the columns that are not their id, text or vector.

use serde_json::{Map, Value};
use tensor_datasets::files::{Cells, Loaded, Table};

use super::ImportArgs;
use crate::exit::{Exit, Failure};

/// A column of this name that holds JSON objects, as `export documents` writes one, gives its fields.
const NESTED: &str = "metadata";

pub(super) struct Metadata(Option<Cells>);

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
        let mut names = table.names()?;
        names.retain(|name| !taken.contains(&name));
        Ok(Self((!names.is_empty()).then(|| table.read("--collection", &names)).transpose()?))
    }

    /// An empty cell gives no field.
    pub(super) fn of(&self, row: usize) -> Value {
        let mut fields = Map::new();
        for (heading, cell) in self.0.iter().flat_map(|cells| cells.headings().iter().zip(cells.row(row))) {
            let Some(cell) = cell else { continue };
            match (heading.name == NESTED).then(|| serde_json::from_str::<Map<_, _>>(cell).ok()).flatten() {
                Some(nested) => fields.extend(nested),
                None => fields.extend(
                    Some(heading.json_of(cell))
                        .filter(|value| !value.is_null())
                        .map(|value| (heading.name.clone(), value)),
                ),
            }
        }
        fields.into()
    }
}
