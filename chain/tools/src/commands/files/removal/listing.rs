//! The list of the dropped rows, and the summary after it.

use std::borrow::Cow;
use std::fmt;

use serde::Serialize;
use tensor_datasets::files::write::{Cell, Column, ColumnType};

use super::Job;
use super::outputs::Outputs;
use crate::commands::files::comparison;
use crate::commands::files::input::Description;
use crate::commands::files::results::{Results, integer};
use crate::exit::Failure;
use crate::format::{counted, grouped};

/// The names of the columns for the dropped row, the kept row and the nearest kept row.
const NUMBERS: [&str; 3] = ["row", "kept", "nearest"];
const SCORES: [Option<&str>; 3] = [None, Some("score"), Some("nearest_score")];
const IDS: [&str; 3] = ["id", "kept_id", "nearest_id"];
const TEXTS: [&str; 3] = ["text", "kept_text", "nearest_text"];
const SHARDS: [&str; 3] = ["shard", "kept_shard", "nearest_shard"];
const SHARD_ROWS: [&str; 3] = ["shard_row", "kept_shard_row", "nearest_shard_row"];

/// A row of the input, as the list shows it. Fields without a column are ignored.
#[derive(Default)]
pub(super) struct ListedRow<'a> {
    pub(super) number: usize,
    /// Its score with the dropped row; `None` for that row itself.
    pub(super) score: Option<f64>,
    pub(super) id: &'a str,
    pub(super) text: &'a str,
    pub(super) shard: Cow<'a, str>,
    pub(super) number_in_shard: usize,
}

/// Which columns the list has.
struct Layout {
    /// The rows of the input in each line.
    sides: usize,
    has_ids: bool,
    has_texts: bool,
    has_shards: bool,
}

impl Layout {
    fn columns(&self) -> Vec<Column> {
        let sides = 0..self.sides;
        let mut columns = Vec::new();
        for side in sides.clone() {
            columns.push(Column::new(NUMBERS[side], ColumnType::Integer));
            columns.extend(SCORES[side].map(|name| Column::new(name, ColumnType::Float)));
        }
        if self.has_ids {
            columns.extend(sides.clone().map(|side| Column::new(IDS[side], ColumnType::Text)));
        }
        if self.has_texts {
            columns.extend(sides.clone().map(|side| Column::new(TEXTS[side], ColumnType::Text)));
        }
        if self.has_shards {
            for side in sides {
                columns.push(Column::new(SHARDS[side], ColumnType::Text));
                columns.push(Column::new(SHARD_ROWS[side], ColumnType::Integer));
            }
        }
        columns
    }

    fn cells<'a>(&self, rows: &'a [ListedRow<'_>]) -> Vec<Cell<'a>> {
        let mut cells = Vec::new();
        for row in rows {
            cells.push(integer(row.number));
            cells.extend(row.score.map(Cell::Float));
        }
        if self.has_ids {
            cells.extend(rows.iter().map(|row| Cell::Text(row.id)));
        }
        if self.has_texts {
            cells.extend(rows.iter().map(|row| Cell::Text(row.text)));
        }
        if self.has_shards {
            cells.extend(rows.iter().flat_map(|row| [Cell::Text(&row.shard), integer(row.number_in_shard)]));
        }
        cells
    }
}

/// Streams the list to `--removed` or to stdout.
pub(super) struct Listing<'a> {
    job: &'a Job<'a>,
    layout: Layout,
    results: Results<'a>,
    out: String,
    dropped: usize,
}

impl<'a> Listing<'a> {
    /// The other `outputs` must be complete. They are committed after `--removed`.
    pub(super) fn new(job: &'a Job<'a>, outputs: Outputs, has_ids: bool) -> Result<Self, Failure> {
        let Outputs { kept, removed, report } = outputs;
        let args = job.args;
        let layout = Layout {
            sides: if args.removed_nearest { 3 } else { 2 },
            has_ids,
            has_texts: args.input.reads_words() && !args.removed_no_texts,
            has_shards: args.removed_shards,
        };

        let mut results = Results::new(job.config, removed, &layout.columns(), &[], &[])?;
        results.flag = "removed";
        if args.prints_kept_rows() {
            results.leave_the_pipe();
        }

        let out = kept.name();
        kept.commit_after(&mut results)?;
        if let Some(report) = report {
            results.commit_last(report)?;
        }
        Ok(Self { job, layout, results, out, dropped: 0 })
    }

    /// Takes a dropped row, its kept row and, with `--removed-nearest`, the nearest kept row.
    pub(super) fn push(&mut self, rows: &[ListedRow<'_>]) -> Result<(), Failure> {
        self.dropped += 1;
        self.results.push_complete(&self.layout.cells(rows))
    }

    /// Whether further rows are neither shown nor written, so that [`count_row`](Self::count_row) can stand for them.
    pub(super) const fn only_counts(&self) -> bool {
        self.results.only_counts()
    }

    pub(super) const fn count_row(&mut self) {
        self.dropped += 1;
        self.results.count_row();
    }

    /// Commits the outputs, and prints the summary.
    pub(super) fn finish(self, input: Description, comparison: comparison::Summary) -> Result<(), Failure> {
        let rows = input.rows + input.skipped.unwrap_or(0);
        let summary = Summary { comparison, rows, kept: rows - self.dropped, out: self.out };
        self.results.finish_described(self.job.config, vec![input], summary)
    }
}

#[derive(Serialize)]
struct Summary {
    #[serde(flatten)]
    comparison: comparison::Summary,
    rows: usize,
    kept: usize,
    out: String,
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { comparison, out, .. } = self;
        let rows = counted(self.rows as u64, "row");
        let kept = grouped(self.kept as u64);
        let dropped = grouped((self.rows - self.kept) as u64);
        write!(f, "{comparison}\nkept {kept} of {rows} in {out}, and dropped {dropped}")
    }
}
