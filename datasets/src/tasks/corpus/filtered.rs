//! The rows of a corpus that are dropped, as a list and as a report. Nothing is written until it is asked for.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use tensor_kernels::Control;

use super::scanned::ScannedCorpus;
use super::{CorpusError, DroppedRow, DroppedRows, Row, Summary};
use crate::files::tables::shards::TextRow;
use crate::tasks::report::{Criterion, DuplicatesReport, item_label, label, older_label};
use crate::text::containment::TestItems;

/// The share of the corpus itself in reading it and an older one again.
const OWN_SHARE: f64 = 0.5;

/// A corpus with the rows that it loses: duplicates, or documents that contain a test item.
#[derive(Debug)]
pub struct FilteredCorpus<'a> {
    pub(super) own: ScannedCorpus<'a>,
    pub(super) others: Others<'a>,
    pub(super) criterion: Criterion,
    pub(super) summary: Summary,
    pub(super) dropped: DroppedRows,
}

/// What rows are dropped for, beside the corpus's own.
#[derive(Debug)]
pub(super) enum Others<'a> {
    None,
    Older(Box<(ScannedCorpus<'a>, Summary)>),
    /// With their texts and their ids.
    Items(&'a TestItems, &'a [String], Option<&'a [String]>),
}

/// A dropped row, the row or the test item that it is dropped for, and their score.
#[derive(Debug, Clone, PartialEq)]
pub struct Duplicate<'a> {
    pub dropped: Row<'a>,
    pub kept: Row<'a>,
    /// Whether that is a test item or a row of the older corpus, and numbered among those.
    pub is_kept_elsewhere: bool,
    pub score: f64,
}

impl<'a> FilteredCorpus<'a> {
    #[must_use]
    pub const fn summary(&self) -> &Summary {
        &self.summary
    }

    /// That of the older corpus, if there is one.
    #[must_use]
    pub fn older_summary(&self) -> Option<&Summary> {
        if let Others::Older(older) = &self.others { Some(&older.1) } else { None }
    }

    #[must_use]
    pub const fn dropped(&self) -> &DroppedRows {
        &self.dropped
    }

    fn older(&self) -> Option<&ScannedCorpus<'a>> {
        if let Others::Older(older) = &self.others { Some(&older.0) } else { None }
    }

    fn own_part(&self, control: &Control) -> Control {
        control.part(if self.older().is_some() { OWN_SHARE } else { 1.0 })
    }

    /// The dropped rows in order. Write the output first: that collects most labels, and saves a pass here.
    pub fn dropped_rows<'s>(
        &'s self,
        control: &Control,
    ) -> Result<impl Iterator<Item = Result<Duplicate<'s>, CorpusError>> + use<'s, 'a>, CorpusError> {
        self.own.collect_remaining_labels(&self.own_part(control))?;
        self.older().map_or(Ok(()), |older| older.collect_remaining_labels(control))?;

        let mut of_dropped = self.own.labels.reader();
        let mut of_kept = self.own.labels.reader();
        let mut of_older = self.older().map(|older| (older, older.labels.reader()));
        let mut describe = move |DroppedRow { row, kept, score }| {
            let mut dropped = self.own.numbered.row(row);
            let has_label = of_dropped.label(&mut dropped)?;
            let elsewhere = kept.checked_sub(self.summary.rows);
            let (mut kept, reader) = match (elsewhere, &mut of_older) {
                (None, _) => (self.own.numbered.row(kept), Some(&mut of_kept)),
                (Some(row), Some((older, reader))) => (older.numbered.row(row), Some(reader)),
                (Some(item), None) => (self.item(item), None),
            };
            if let Some(reader) = reader.filter(|_| has_label) {
                reader.label(&mut kept)?;
            }
            Ok(Duplicate { dropped, kept, is_kept_elsewhere: elsewhere.is_some(), score })
        };
        let corpus = self.own.numbered.corpus;
        Ok(self
            .dropped
            .iter()
            .map(move |row| row.and_then(&mut describe).map_err(|error| corpus.scratch_error(error))))
    }

    fn item(&self, number: usize) -> Row<'a> {
        let (texts, ids) =
            if let Others::Items(_, texts, ids) = self.others { (Some(texts), ids) } else { (None, None) };
        Row {
            number,
            shard: Path::new(""),
            number_in_shard: number,
            id: ids.map(|ids| ids[number].clone()),
            text: texts.map(|texts| texts[number].clone()),
        }
    }

    /// An HTML page with the scores of the dropped rows and examples of them, as for rows in memory.
    pub fn report(&self, title: &str, control: &Control) -> Result<String, CorpusError> {
        let rows = self.summary.rows;
        let mut report = DuplicatesReport::new(self.criterion, rows, None);
        for dropped in self.dropped.iter() {
            let dropped = dropped.map_err(|error| self.own.numbered.corpus.scratch_error(error))?;
            report.add(dropped.kept, dropped.row, dropped.score);
        }

        let kept_for = BTreeMap::from_iter(report.examples().into_iter().map(|[kept, row]| (row, kept)));
        let mut own_rows = BTreeSet::from_iter(report.examples().into_iter().flatten());
        let other_rows =
            BTreeSet::from_iter(own_rows.split_off(&rows).into_iter().map(|number| number - rows));
        let describe = |number: usize, row: &mut TextRow| {
            let text = row.take_shown_text();
            match self.others {
                Others::Items(items, ..) => {
                    label(number, row.id.as_deref(), &items.excerpt(&text, kept_for[&number] - rows))
                }
                _ => label(number, row.id.as_deref(), &text),
            }
        };

        let own = self.own.describe(&own_rows, &self.own_part(control), &describe)?;
        let older = self.older().map(|older| older.describe(&other_rows, control, &describe)).transpose()?;
        let label = |number: usize| match (number.checked_sub(rows), &older) {
            (None, _) => own[&number].clone(),
            (Some(row), Some(older)) => older_label(&older[&row]),
            (Some(item), None) => {
                let Row { id, text, .. } = self.item(item);
                item_label(item, id.as_deref(), &text.unwrap_or_default())
            }
        };
        Ok(report.to_page(title, &label))
    }
}
