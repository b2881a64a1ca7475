//! The documents of a collection, page by page.

use tensor_client::Ledger;
use tensor_client::wire::{self, When};
use tensor_datasets::files::write::{Cell, Column, ColumnType, FileFormat, TableWriter, looks_like_formula};
use tensor_kernels::Metric;
use tensor_tools::commands::files::Destination;
use tensor_tools::format::counted;
use tensor_tools::notice;
use tensor_tools::progress::Progress;

use super::ExportArgs;
use crate::commands::documents::{METRIC_PROPERTY, when_of};
use crate::config::Config;
use crate::exit::Failure;

/// Writes the table, and returns its number of rows and the state that they are from.
pub(super) fn write(
    config: &Config,
    args: &ExportArgs,
    ledger: &Ledger,
    destination: &Destination,
) -> Result<(u64, When), Failure> {
    let (name, mut selection) = (
        args.collection.as_deref().unwrap_or_default(),
        wire::DocumentSelection::new(args.filter.clone().into()),
    );
    selection.at = args.at.map(when_of);
    let wire::DocumentCount { at, count, .. } = ledger.count_documents(name, &selection)?;
    let collection = ledger.collection(name, Some(&at))?;
    let (dim, metric) = (collection.dim as usize, Metric::from(collection.metric));
    let text = |name| Column::new(name, ColumnType::Text);
    // One cell, so that `--column vector` reads every format.
    let is_csv = matches!(destination.format(), FileFormat::Csv | FileFormat::Tsv);
    let lacks_lists = is_csv || destination.format() == FileFormat::Excel;
    let vectors = if lacks_lists { text("vector") } else { Column::new("vector", ColumnType::Vector(dim)) };
    let columns = [text("id"), text("text"), text("metadata"), vectors];
    let mut table = destination.write(|file| TableWriter::new(file, destination.format(), &columns))?;
    if !table.set_property(METRIC_PROPERTY, &metric.to_string()) && metric != Metric::Cosine {
        notice::warning(
            &config.local(),
            format_args!(
                "only .parquet keeps the collection's metric: import this file with --metric {metric}"
            ),
        );
    }
    let (progress, mut altered) = (Progress::new(&config.local(), "exporting", count as usize), 0);
    (selection.at, selection.with_vectors) = (Some(at.clone()), true);
    loop {
        let page = ledger.list_documents(name, &selection)?;
        progress.advance(page.documents.len());
        for wire::Document { id, text, metadata, vector, .. } in page.documents {
            altered +=
                u64::from([&id, &text].iter().any(|cell| looks_like_formula(cell) || cell.trim() != *cell));
            let (metadata, vector) =
                (serde_json::Value::from(metadata).to_string(), vector.unwrap_or_default());
            let listed = lacks_lists.then(|| format!("{vector:?}"));
            let vector = listed.as_deref().map_or(Cell::Vector(&vector), Cell::Text);
            let row = [Cell::Text(&id), Cell::Text(&text), Cell::Text(&metadata), vector];
            table.row(&row).map_err(|error| destination.failure(error))?;
        }
        selection.after = page.next;
        if selection.after.is_none() {
            break;
        }
    }
    table.finish().map_err(|error| destination.failure(error))?;
    if altered > 0 && is_csv {
        let why = "CSV gets a ' before text that looks like a formula, and readers trim spaces; .parquet and .jsonl keep all";
        notice::warning(
            &config.local(),
            format_args!("{} will not read back unchanged: {why}", counted(altered, "document")),
        );
    }
    Ok((count, at))
}
