//! Values and keys from a second file, and values from several columns.

use std::path::Path;

use serde_json::{Map, Value};
use tensor_datasets::files::{Dialect, Loaded, Table, TextOptions, Texts, load_texts};
use tensor_tools::format::counted;

use super::ImportArgs;
use crate::exit::{Exit, Failure};

/// Gives the rows what `--texts` and `--value-columns` name. Returns the table that they are from, and their column.
pub(super) fn add(
    args: &ImportArgs,
    dialect: &Dialect,
    loaded: &mut Loaded,
    warnings: &mut Vec<String>,
) -> Result<Option<(Table, Option<String>)>, Failure> {
    if args.texts.is_none() && args.value_columns.is_empty() {
        return Ok(None);
    }

    let file = args.texts.as_deref().unwrap_or(&args.file);
    let rows = loaded.rows.rows();
    let mut read = |column: Option<&String>| {
        let mut texts = load(args, dialect, file, column)?;
        if loaded.respelling.is_none() {
            loaded.respelling = texts.respelling.take();
        }
        if texts.texts.len() == rows {
            return Ok(texts);
        }
        let texts = counted(texts.texts.len() as u64, "text");
        let rows = counted(rows as u64, "vector");
        let message = format!("{} has {texts}, but {} has {rows}", file.display(), args.file.display());
        Err(Failure::new(Exit::Failed, message))
    };

    let first = read(args.value_columns.first().or(args.value_column.as_ref()))?;
    warnings.extend(first.warnings.iter().map(|warning| format!("{}: {warning}", file.display())));
    loaded.ids = first.ids.or(loaded.ids.take());
    let mut columns = vec![first.texts];
    for name in args.value_columns.iter().skip(1) {
        columns.push(read(Some(name))?.texts);
    }

    let value = |row: usize| {
        let mut texts = columns.iter_mut().map(|texts| std::mem::take(&mut texts[row]));
        if args.value_columns.is_empty() {
            return texts.next().unwrap_or_default().into_bytes();
        }
        let mut fields: Vec<_> = args.value_columns.iter().cloned().zip(texts.map(Value::String)).collect();
        // The bytes are part of the fingerprint, so they must not depend on the kind of map.
        fields.sort_by(|(left, _), (right, _)| left.cmp(right));
        Value::Object(Map::from_iter(fields)).to_string().into_bytes()
    };
    loaded.values = Some((0..rows).map(value).collect());
    // Lines have no other column.
    Ok(first.table.filter(|_| first.column.is_some()).map(|table| (table, first.column)))
}

fn load(
    args: &ImportArgs,
    dialect: &Dialect,
    file: &Path,
    column: Option<&String>,
) -> Result<Texts, Failure> {
    let mut options = TextOptions::default();
    options.column = column.cloned();
    options.id_column = args.texts.as_ref().and(args.key_column.clone());
    options.dialect = dialect.clone();
    options.as_stored = true;

    load_texts(file, &options).map_err(|error| {
        // The reader names the flags of `search`.
        let failure = Failure::from(error);
        let message = failure.message().unwrap_or_default().replace("--id-column", "--key-column");
        let message =
            message.replace("--text reads", "texts are read from").replace("--text", "--value-column");
        Failure::new(failure.exit(), message)
    })
}
