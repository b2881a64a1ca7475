//! The documents of a collection, page by page.

use tensor_client::Ledger;
use tensor_client::wire::{self, When};
use tensor_datasets::files::write::{Cell, Column, ColumnType, FileFormat, TableWriter};
use tensor_kernels::Metric;
use tensor_tools::commands::files::Destination;
use tensor_tools::progress::Progress;

use super::ExportArgs;
use super::rows::check_cell;
use crate::commands::documents::{METRIC_COLUMN, METRIC_PROPERTY, when_of};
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
    let lacks_lists = matches!(destination.format(), FileFormat::Csv | FileFormat::Tsv | FileFormat::Excel);
    let vectors = if lacks_lists { text("vector") } else { Column::new("vector", ColumnType::Vector(dim)) };
    // Only Parquet has a place for the metric outside the rows, and cosine needs none.
    let has_metric_column = metric != Metric::Cosine && destination.format() != FileFormat::Parquet;
    let (metric, width) = (metric.to_string(), if has_metric_column { 5 } else { 4 });
    let columns = [text("id"), text("text"), text("metadata"), vectors, text(METRIC_COLUMN)];
    let mut table =
        destination.write(|file| TableWriter::new(file, destination.format(), &columns[..width]))?;
    table.set_property(METRIC_PROPERTY, &metric);

    let progress = Progress::new(&config.local(), "exporting", count as usize);
    (selection.at, selection.with_vectors) = (Some(at.clone()), true);
    loop {
        let page = ledger.list_documents(name, &selection)?;
        progress.advance(page.documents.len());
        for wire::Document { id, text, metadata, vector, .. } in page.documents {
            check_cell(destination, "the id", &id)?;
            check_cell(destination, "the text", &text)?;
            let (metadata, vector) =
                (serde_json::Value::from(metadata).to_string(), vector.unwrap_or_default());
            let listed = lacks_lists.then(|| format!("{vector:?}"));
            let vector = listed.as_deref().map_or(Cell::Vector(&vector), Cell::Text);
            let row =
                [Cell::Text(&id), Cell::Text(&text), Cell::Text(&metadata), vector, Cell::Text(&metric)];
            table.row(&row[..width]).map_err(|error| destination.failure(error))?;
        }
        selection.after = page.next;
        if selection.after.is_none() {
            break;
        }
    }
    table.finish().map_err(|error| destination.failure(error))?;
    Ok((count, at))
}
