//! The list of the dropped rows, and the summary after it.

use std::borrow::Cow;
use std::fmt::{self, Display};
use std::time::Instant;

use serde::Serialize;
use tensor_datasets::files::write::{Cell, Column, ColumnType};

use super::Removal;
use super::outputs::Outputs;
use crate::commands::files::input::Description;
use crate::commands::files::results::{Results, integer};
use crate::config::Config;
use crate::exit::Failure;
use crate::format::{counted, grouped};

/// The names of the columns for one of the rows in a line.
struct Names {
    number: &'static str,
    score: Option<&'static str>,
    id: &'static str,
    text: &'static str,
    shard: Option<[&'static str; 2]>,
}

const DROPPED: Names =
    Names { number: "row", score: None, id: "id", text: "text", shard: Some(["shard", "shard_row"]) };
const KEPT: Names = Names {
    number: "kept",
    score: Some("score"),
    id: "kept_id",
    text: "kept_text",
    shard: Some(["kept_shard", "kept_shard_row"]),
};
const NEAREST: Names = Names {
    number: "nearest",
    score: Some("nearest_score"),
    id: "nearest_id",
    text: "nearest_text",
    shard: Some(["nearest_shard", "nearest_shard_row"]),
};
const ITEM: Names =
    Names { number: "item", score: Some("score"), id: "item_id", text: "item_text", shard: None };

/// What the list names beside a dropped row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::commands::files) enum Partner {
    Kept,
    KeptAndNearest,
    /// A row of the input or of the older corpus.
    KeptOrOlder,
    Item,
}

/// A row of the input, as the list shows it. Fields without a column are ignored.
#[derive(Default)]
pub(super) struct ListedRow<'a> {
    pub(super) number: usize,
    /// Its score with the dropped row; `None` for that row itself.
    pub(super) score: Option<f64>,
    /// Whether it is numbered in `--against`.
    pub(super) is_elsewhere: bool,
    pub(super) id: &'a str,
    pub(super) text: &'a str,
    pub(super) shard: Cow<'a, str>,
    pub(super) number_in_shard: usize,
}

/// Which columns the list has.
struct Layout {
    sides: &'static [Names],
    has_origin: bool,
    has_ids: bool,
    has_texts: bool,
    has_shards: bool,
}

impl Layout {
    fn columns(&self) -> Vec<Column> {
        let mut columns = Vec::new();
        for side in self.sides {
            columns.push(Column::new(side.number, ColumnType::Integer));
            columns.extend(side.score.map(|name| Column::new(name, ColumnType::Float)));
        }
        if self.has_origin {
            columns.push(Column::new("kept_in", ColumnType::Text));
        }
        if self.has_ids {
            columns.extend(self.sides.iter().map(|side| Column::new(side.id, ColumnType::Text)));
        }
        if self.has_texts {
            columns.extend(self.sides.iter().map(|side| Column::new(side.text, ColumnType::Text)));
        }
        if self.has_shards {
            for [shard, shard_row] in self.sides.iter().filter_map(|side| side.shard) {
                columns.push(Column::new(shard, ColumnType::Text));
                columns.push(Column::new(shard_row, ColumnType::Integer));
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
        if self.has_origin {
            cells.push(Cell::Text(if rows[1].is_elsewhere { "against" } else { "input" }));
        }
        if self.has_ids {
            cells.extend(rows.iter().map(|row| Cell::Text(row.id)));
        }
        if self.has_texts {
            cells.extend(rows.iter().map(|row| Cell::Text(row.text)));
        }
        if self.has_shards {
            for (row, _) in rows.iter().zip(self.sides).filter(|(_, side)| side.shard.is_some()) {
                cells.extend([Cell::Text(&row.shard), integer(row.number_in_shard)]);
            }
        }
        cells
    }
}

/// Streams the list to `--removed` or to stdout.
pub(super) struct Listing<'a> {
    config: &'a Config,
    layout: Layout,
    results: Results<'a>,
    out: Option<String>,
    dropped: usize,
}

impl<'a> Listing<'a> {
    /// The other `outputs` must be complete. They are committed after `--removed`.
    pub(super) fn new(removal: &Removal<'a>, outputs: Outputs, has_ids: bool) -> Result<Self, Failure> {
        let Outputs { kept, removed, report } = outputs;
        let &Removal { config, args, partner, .. } = removal;
        let layout = Layout {
            sides: match partner {
                Partner::Kept | Partner::KeptOrOlder => &[DROPPED, KEPT],
                Partner::KeptAndNearest => &[DROPPED, KEPT, NEAREST],
                Partner::Item => &[DROPPED, ITEM],
            },
            has_origin: partner == Partner::KeptOrOlder,
            has_ids,
            has_texts: removal.has_texts && !args.removed_no_texts,
            has_shards: args.removed_shards,
        };

        let mut results = Results::new(config, removed, &layout.columns(), &[], &[])?;
        results.flag = "removed";
        if args.prints_kept_rows() {
            results.leave_the_pipe();
        }

        let out = kept.name();
        kept.commit_after(&mut results)?;
        if let Some(report) = report {
            results.commit_last(report)?;
        }
        Ok(Self { config, layout, results, out, dropped: 0 })
    }

    /// Takes a dropped row and its [`Partner`].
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

    /// Commits the outputs, and prints the summary. The first of the `inputs` is the one that loses rows.
    pub(super) fn finish(
        self,
        inputs: Vec<Description>,
        comparison: impl Display + Serialize,
    ) -> Result<(), Failure> {
        let rows = inputs[0].rows + inputs[0].skipped.unwrap_or(0);
        let summary = Summary { comparison, rows, kept: rows - self.dropped, out: self.out };
        self.results.finish_described(self.config, inputs, summary)
    }
}

#[derive(Serialize)]
struct Summary<C> {
    #[serde(flatten)]
    comparison: C,
    rows: usize,
    kept: usize,
    out: Option<String>,
}

impl<C: Display> Display for Summary<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let comparison = &self.comparison;
        let rows = counted(self.rows as u64, "row");
        let kept = grouped(self.kept as u64);
        let dropped = grouped((self.rows - self.kept) as u64);
        match &self.out {
            Some(out) => write!(f, "{comparison}\nkept {kept} of {rows} in {out}, and dropped {dropped}"),
            None => {
                write!(f, "{comparison}\nwould keep {kept} of {rows}, and drop {dropped}; --out FILE does so")
            }
        }
    }
}

/// The summary of a comparison that needs no join.
#[derive(Serialize)]
pub(in crate::commands::files) struct PlainComparison {
    metric: &'static str,
    threshold: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    items: Option<usize>,
    seconds: f64,
}

impl PlainComparison {
    pub(in crate::commands::files) fn of_equal_rows(began: Instant) -> Self {
        Self { metric: "equal", threshold: None, items: None, seconds: began.elapsed().as_secs_f64() }
    }

    pub(in crate::commands::files) fn of_items(items: usize, threshold: f64, began: Instant) -> Self {
        Self {
            metric: "containment",
            threshold: Some(threshold),
            items: Some(items),
            ..Self::of_equal_rows(began)
        }
    }
}

impl Display for PlainComparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sought =
            self.items.map_or_else(|| "equal rows".to_owned(), |items| counted(items as u64, "test item"));
        write!(f, "looked for {sought} in {:.2} s", self.seconds)
    }
}
