//! The report on the rows that are dropped.

use std::collections::BTreeMap;

use tensor_kernels::{SparseMetric, Threshold};

use super::Histogram;
use super::page::{facts, page, section, table};
use crate::tasks::metric::RowMetric;
use crate::tasks::recall::RecallReport;

/// So many sets of equal rows are shown.
const SHOWN_GROUPS: usize = 80;

/// Why rows are dropped.
#[derive(Debug, Clone, Copy)]
pub enum Criterion {
    /// They are within a threshold of a row that is kept.
    Near(RowMetric, Threshold),
    /// They equal one.
    Equal,
    /// They contain this share of a test item.
    Contains(Threshold),
}

/// Collects the scores of the dropped rows.
#[derive(Debug)]
pub struct DuplicatesReport {
    criterion: Criterion,
    rows: usize,
    recall: Option<RecallReport>,
    removed: usize,
    examples: Examples,
}

#[derive(Debug)]
enum Examples {
    ByScore(Histogram),
    /// The first kept rows that have copies, each with one of those and their number.
    Copies(BTreeMap<usize, (usize, usize)>),
}

impl DuplicatesReport {
    /// For a table of so many `rows`.
    pub(in crate::tasks) fn new(criterion: Criterion, rows: usize, recall: Option<RecallReport>) -> Self {
        let examples = match criterion {
            Criterion::Near(metric, threshold) => {
                Examples::ByScore(Histogram::new(metric, threshold.to_f64()))
            }
            // A share has the range of a Jaccard index.
            Criterion::Contains(threshold) => {
                Examples::ByScore(Histogram::new(SparseMetric::Jaccard, threshold.to_f64()))
            }
            Criterion::Equal => Examples::Copies(BTreeMap::new()),
        };
        Self { criterion, rows, recall, removed: 0, examples }
    }

    pub(in crate::tasks) fn add(&mut self, kept: usize, row: usize, score: f64) {
        self.removed += 1;
        match &mut self.examples {
            Examples::ByScore(histogram) => histogram.add(kept, row, score),
            Examples::Copies(groups) if groups.len() < SHOWN_GROUPS || groups.contains_key(&kept) => {
                groups.entry(kept).or_insert((row, 0)).1 += 1;
            }
            Examples::Copies(_) => {}
        }
    }

    /// The kept and the dropped row of each example on the page.
    #[must_use]
    pub fn examples(&self) -> Vec<[usize; 2]> {
        match &self.examples {
            Examples::ByScore(histogram) => histogram.examples().collect(),
            Examples::Copies(groups) => groups.iter().map(|(&kept, &(row, _))| [kept, row]).collect(),
        }
    }

    /// An HTML page. `label` describes a row of the [`examples`](Self::examples).
    #[must_use]
    pub fn to_page(&self, title: &str, label: &dyn Fn(usize) -> String) -> String {
        let (heading, noun, sides) = match self.criterion {
            Criterion::Contains(_) => ("Contaminated", "documents", ["test item", "document"]),
            _ => ("Duplicates", "duplicates", ["kept", "duplicate"]),
        };
        let mut figures = vec![
            ("Rows", self.rows.to_string()),
            ("Kept", (self.rows - self.removed).to_string()),
            (heading, self.removed.to_string()),
        ];
        match self.criterion {
            Criterion::Near(metric, threshold) => {
                figures.extend([("Metric", metric.to_string()), ("Threshold", threshold.to_string())]);
            }
            Criterion::Contains(threshold) => figures.push(("Least share of an item", threshold.to_string())),
            Criterion::Equal => figures.push(("Metric", "equal".to_owned())),
        }
        figures.extend(self.recall.map(RecallReport::fact));

        let examples = match &self.examples {
            Examples::ByScore(histogram) => histogram.to_html(noun, sides, &|_, row| label(row)),
            Examples::Copies(groups) => {
                let line = |(&kept, &(row, count)): (&usize, &(usize, usize))| {
                    [count.to_string(), label(kept), label(row)]
                };
                let lines = table(["copies", "kept", "one of the copies"], groups.iter().map(line));
                section("Examples", "The rows that the first copies were dropped for.", &lines)
            }
        };
        page(title, &(facts(&figures) + &examples))
    }
}
