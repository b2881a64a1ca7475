//! Compaction: rewrites parts without their replaced and deleted rows.

use std::collections::HashSet;
use std::ops::Range;
use std::sync::Arc;

use super::label::{Kind, Label};
use super::part::{End, NEVER, Part, ROW_WEIGHT, Row, Span};
use super::{MAX_WEIGHT, SEAL_WEIGHT, Track};
use crate::error::ChainError;
use crate::ledger::store::TensorStore;
use crate::primitives::ids::Height;

/// A part is rewritten once one part in this many of its weight is of no use. Each byte that a write replaces then
/// costs at most four more on disk, and memory and searches at most a quarter more.
const GARBAGE_ONE_IN: usize = 5;
/// Less garbage is not worth new files.
const LEAST_GARBAGE: usize = if cfg!(test) { 1 } else { SEAL_WEIGHT / 64 };
/// A lighter part is merged into a neighbour that is rewritten anyway.
const LIGHT: usize = SEAL_WEIGHT / 2;

impl Track {
    /// Rewrites the parts with many rows that ended at or below `settled`, and those with any row below the horizon.
    pub(super) fn compact(
        &self,
        store: &TensorStore,
        parts: &mut Vec<Arc<Part>>,
        settled: Height,
    ) -> Result<(), ChainError> {
        let horizon = store.horizon();
        let settled = settled.max(horizon);
        let is_much =
            |part: &Part, garbage: usize| garbage >= LEAST_GARBAGE.max(part.weight / GARBAGE_ONE_IN);
        let weight_of = |part: &Part, rows: usize| {
            (part.weight - ROW_WEIGHT * part.ends.len()) / part.labels.len().max(1) * rows
        };
        let live_weight = |part: &Part| part.weight - weight_of(part, part.ended_by(settled));
        let (mut first, mut has_rewritten) = (0, false);
        while let Some(part) = parts.get(first) {
            let is_pruned = match self.kind {
                Kind::Keys => part.ended_by(horizon) > 0,
                Kind::Deltas | Kind::Blocks => {
                    part.labels.first().is_some_and(|label| label.height() < horizon)
                }
            };
            let has_ended = is_much(part, weight_of(part, part.ended()))
                && is_much(part, weight_of(part, part.ended_by(settled)));
            let useless_ends = || part.ends.iter().filter(|end| !ends_a_row(&parts[..=first], end)).count();
            let has_ends = has_rewritten
                && is_much(part, ROW_WEIGHT * part.ends.len())
                && is_much(part, ROW_WEIGHT * useless_ends());
            // A copy on the heap would take more memory than the mapped file with its garbage.
            let is_read_only =
                part.saved.is_some() && self.files.as_ref().is_some_and(|files| !files.is_writable);
            if !is_read_only && (is_pruned || has_ended || has_ends) {
                let (mut run, mut weight) = (first..first + 1, live_weight(part));
                let mut takes = |other: Option<&Arc<Part>>| {
                    let other = other
                        .filter(|other| other.is_sealed == part.is_sealed)
                        .map(|other| live_weight(other));
                    let other = other.filter(|other| *other < LIGHT && weight + other <= MAX_WEIGHT);
                    other.inspect(|other| weight += other).is_some()
                };
                while takes(parts[..run.start].last()) {
                    run.start -= 1;
                }
                while takes(parts.get(run.end)) {
                    run.end += 1;
                }
                (first, has_rewritten) = (run.start, true);
                self.rewrite(store, parts, run, settled)?;
            }
            first += 1;
        }
        Ok(())
    }

    /// Replaces adjacent parts by one.
    fn rewrite(
        &self,
        store: &TensorStore,
        parts: &mut Vec<Arc<Part>>,
        run: Range<usize>,
        settled: Height,
    ) -> Result<(), ChainError> {
        let (earlier, old) = (&parts[..run.start], &parts[run.clone()]);
        let lowest = if self.kind == Kind::Keys { Height::GENESIS } else { store.horizon() };
        let (rows, dropped): (Vec<Row<'_>>, Vec<Row<'_>>) = Part::rows_of(old.iter().map(Arc::as_ref))?
            .into_iter()
            .partition(|row| row.ended_at > settled.0 && row.label.height() >= lowest);
        let ends = dropped.iter().filter(|row| row.ended_at != NEVER).map(|row| Height(row.ended_at));
        let dropped_to = old.iter().map(|part| part.dropped_to.0).chain(ends).max().unwrap_or_default();
        // An end stays as long as its row, or a restart would revive that.
        let ended = rows.iter().filter(|row| row.ended_at != NEVER).filter_map(|row| match &row.label {
            Label::Key { key, .. } => Some((&**key, Height(row.ended_at))),
            _ => None,
        });
        let ended: HashSet<(&str, Height)> = ended.collect();
        let is_needed = |end: &&End| ended.contains(&(&*end.key, end.height)) || ends_a_row(earlier, end);
        let ends = old.iter().flat_map(|part| &part.ends).filter(is_needed).cloned().collect();
        let span = Span { first: old[0].span.first, ..old[old.len() - 1].span };
        let mut part = Part::build(old[0].dense.dim(), span, rows, ends)?;
        (part.is_sealed, part.dropped_to) = (old[0].is_sealed, (dropped_to, store.hash(dropped_to)?));
        self.save(&mut part, earlier, &parts[run.end..]);
        parts.splice(run, [Arc::new(part)]);
        Ok(())
    }
}

fn ends_a_row(parts: &[Arc<Part>], end: &End) -> bool {
    parts.iter().any(|part| {
        part.last_row_of(&end.key, end.height).is_some_and(|row| part.lasts_until(row, end.height))
    })
}
