//! `--label`: the column of texts that stands for the vectors in a report. Only the rows that are shown are kept.

use std::collections::{BTreeMap, BTreeSet};

use tensor_datasets::tasks::report::{DuplicatesReport, ExamplesReport, LABEL_CHARS, older_label};
use tensor_datasets::tasks::why_metric_is_needed;

use super::input::Input;
use crate::exit::Failure;

/// How the rows of an input are shown.
pub(super) struct Labels<'a> {
    input: &'a Input,
    column: Option<String>,
}

impl<'a> Labels<'a> {
    /// Without a `given` column, the embeddings in a report get the column with the most text.
    pub(super) fn choose(input: &'a Input, given: Option<&str>, has_report: bool) -> Result<Self, Failure> {
        if let Some(column) = given {
            input.table_for("--label")?.check_column("--label", column)?;
            return Ok(Self { input, column: Some(column.to_owned()) });
        }

        // A few named numbers speak for themselves.
        let has_embeddings = input.texts().is_none() && why_metric_is_needed(input.columns.len()).is_none();
        let table = input.table.as_ref().filter(|_| has_report && has_embeddings);
        let column = table.and_then(|table| table.longest_text_column(input.describe().id_column.as_deref()));
        Ok(Self { input, column })
    }

    /// The same for a second input, which need not have the `given` column.
    pub(super) fn of_second(
        input: &'a Input,
        given: Option<&str>,
        has_report: bool,
    ) -> Result<Self, Failure> {
        let has_column =
            |column: &&str| input.table.iter().any(|table| table.check_column("--label", column).is_ok());
        Self::choose(input, given.filter(has_column), has_report)
    }

    pub(super) const fn has_column(&self) -> bool {
        self.column.is_some()
    }

    /// The first characters of the column in some ascending rows. Empty if there is no column.
    pub(super) fn texts(&self, rows: &[usize], chars: usize) -> Result<Vec<String>, Failure> {
        let Some((table, column)) = self.input.table.as_ref().zip(self.column.as_ref()) else {
            return Ok(Vec::new());
        };
        let numbers = Vec::from_iter(rows.iter().map(|&row| self.input.number(row)));
        Ok(table.labels(column, &numbers, chars)?)
    }

    /// The label of each of these rows.
    pub(super) fn read(
        &self,
        rows: impl IntoIterator<Item = usize>,
    ) -> Result<BTreeMap<usize, String>, Failure> {
        let rows = Vec::from_iter(BTreeSet::from_iter(rows));
        let texts = self.texts(&rows, LABEL_CHARS)?;
        let label = |(position, &row): (usize, &usize)| match texts.get(position) {
            Some(text) => (row, self.input.label_with(row, text)),
            None => (row, self.input.label(row)),
        };
        Ok(rows.iter().enumerate().map(label).collect())
    }

    /// The page of a report on this input's duplicates, some of which may be those of `older` rows.
    pub(super) fn duplicates_page(
        &self,
        report: &DuplicatesReport,
        older: Option<&Self>,
    ) -> Result<String, Failure> {
        let rows = self.input.rows();
        let shown = report.examples().into_iter().flatten();
        let mut labels = self.read(shown.clone().filter(|&row| row < rows))?;
        if let Some(older) = older {
            let of_older = older.read(shown.filter_map(|row| row.checked_sub(rows)))?;
            labels.extend(of_older.into_iter().map(|(row, label)| (rows + row, older_label(&label))));
        }
        Ok(report
            .to_page(&format!("Duplicates in {}", self.input.path.display()), &|row| labels[&row].clone()))
    }

    /// The `title` is followed by the name of the input.
    pub(super) fn examples_page(&self, report: &ExamplesReport, title: &str) -> Result<String, Failure> {
        let labels = self.read(report.rows())?;
        Ok(report.to_page(&format!("{title} {}", self.input.path.display()), &|row| labels[&row].clone()))
    }
}
