//! The reports on a sample and on outliers: some figures, and tables of rows with a number and another row each.

use std::cmp::Reverse;

use super::page::{facts, page, section, table};
use crate::tasks::outliers::Outliers;
use crate::tasks::recall::RecallReport;
use crate::tasks::sample::Sample;

/// Lines of the main table, and of each further one.
const MAIN_LINES: usize = 100;
const FURTHER_LINES: usize = 20;

/// A report that still lacks the labels of its rows.
#[derive(Debug)]
pub struct ExamplesReport {
    figures: Vec<(&'static str, String)>,
    headings: [&'static str; 3],
    sections: Vec<Section>,
}

#[derive(Debug)]
struct Section {
    title: &'static str,
    note: &'static str,
    lines: Vec<(String, [u32; 2])>,
}

impl ExamplesReport {
    /// The rows that the page shows.
    pub fn rows(&self) -> impl Iterator<Item = usize> {
        let lines = self.sections.iter().flat_map(|section| &section.lines);
        lines.flat_map(|(_, rows)| rows.map(|row| row as usize))
    }

    /// An HTML page. `label` describes one of the [`rows`](Self::rows).
    #[must_use]
    pub fn to_page(&self, title: &str, label: &dyn Fn(usize) -> String) -> String {
        let line = |(number, [row, other]): &(String, [u32; 2])| {
            [number.clone(), label(*row as usize), label(*other as usize)]
        };
        let mut body = facts(&self.figures);
        for Section { title, note, lines } in self.sections.iter().filter(|section| !section.lines.is_empty())
        {
            body += &section(title, note, &table(self.headings, lines.iter().map(line)));
        }
        page(title, &body)
    }
}

impl Sample {
    /// For a table of so many `rows`.
    #[must_use]
    pub fn report(&self, rows: usize) -> ExamplesReport {
        let mut by_size = self.rows.clone();
        by_size.sort_by_key(|sampled| Reverse(sampled.cluster_size));
        let lines =
            by_size.iter().map(|sampled| (sampled.cluster_size.to_string(), [sampled.row, sampled.farthest]));

        let largest = Section {
            title: "Largest clusters",
            note: "If the farthest row is about something else, a larger sample would tell the two apart.",
            lines: lines.clone().take(MAIN_LINES).collect(),
        };
        let smallest = Section {
            title: "Smallest clusters",
            note: "A random sample would seldom have these rows.",
            lines: lines.skip(MAIN_LINES.max(by_size.len().saturating_sub(FURTHER_LINES))).collect(),
        };
        ExamplesReport {
            figures: vec![("Rows", rows.to_string()), ("Sampled", self.rows.len().to_string())],
            headings: ["stands for", "sampled row", "the farthest of those"],
            sections: vec![largest, smallest],
        }
    }
}

impl Outliers {
    /// So many first rows of the [`ranking`](Self::ranking) are `dropped`.
    #[must_use]
    pub fn report(&self, ranking: &[u32], dropped: usize) -> ExamplesReport {
        let line =
            |&row: &u32| (format!("{:.4}", self.scores[row as usize]), [row, self.nearest[row as usize]]);
        let lines = |first: usize, count: usize| ranking.iter().skip(first).take(count).map(line).collect();
        let near_cut = dropped.min(FURTHER_LINES);

        let mut figures = vec![("Rows", ranking.len().to_string())];
        figures.extend((dropped > 0).then(|| ("Dropped", dropped.to_string())));
        figures.extend(self.outcome.recall.map(RecallReport::fact));
        let sections = vec![
            Section {
                title: "Strangest rows",
                note: "The score is the mean distance from the nearest rows.",
                lines: lines(0, MAIN_LINES),
            },
            Section {
                title: "Last rows that are dropped",
                note: "If these are worth keeping, drop a smaller share.",
                lines: lines(dropped - near_cut, near_cut),
            },
            Section {
                title: "First rows that stay",
                note: "If these are junk, drop a larger share.",
                lines: lines(dropped, near_cut),
            },
            Section {
                title: "Ordinary rows",
                note: "Half of all rows have a higher score.",
                lines: lines(ranking.len() / 2, FURTHER_LINES),
            },
        ];
        ExamplesReport { figures, headings: ["score", "row", "its nearest row"], sections }
    }
}
