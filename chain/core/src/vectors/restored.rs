//! Rebuilds index rows from stored values instead of by replaying blocks. This serves a base, and searches at an
//! earlier height whose rows have been compacted away.

use std::collections::BTreeSet;
use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant};

use super::label::Kind;
use super::part::{Part, Span};
use super::{BATCH_WEIGHT, Parts, Track};
use crate::error::ChainError;
use crate::ledger::store::TensorStore;
use crate::ledger::{Ledger, past, read_limits};
use crate::primitives::ids::Height;
use crate::storage::log::Base;
use crate::storage::tables::history;
use crate::storage::tables::position::OpPosition;

/// How long the rows of an earlier height stay in memory after their last search.
pub(super) const KEPT_FOR: Duration = Duration::from_secs(60);

/// The dropped rows of the height that was searched last.
#[derive(Debug)]
pub(super) struct Restored {
    height: Height,
    /// The parts that lack them, each by its span and its number of rows.
    lacking: Vec<(Span, usize)>,
    parts: Parts,
    used: Instant,
}

impl Track {
    /// Sealed parts that stand for the blocks below a base.
    pub(super) fn parts_of_base(&self, ledger: &Ledger, base: &Base) -> Result<Vec<Arc<Part>>, ChainError> {
        let (mut parts, mut keys, mut last) = (Vec::new(), Vec::new(), base.height());
        if self.kind == Kind::Keys {
            for row in base.rows_around(self.documents.as_ref().map_or("", |documents| &documents.prefix)) {
                let row = row?;
                let is_row = if self.documents.is_some() {
                    self.may_have(&row.key, row.height)
                } else {
                    row.is_vector
                };
                keys.extend(is_row.then_some((row.height, row.key)));
            }
            keys.sort_unstable();
        } else {
            // The base's own block has a delta too.
            last = last.previous().unwrap_or(last);
        }
        let mut blocks = keys.chunk_by(|a, b| a.0 == b.0).peekable();
        while super::next_height(&parts) <= last {
            let (mut batch, mut end) = (self.batch(ledger, &[]), last);
            while let Some(block) = blocks.next_if(|_| batch.weight < BATCH_WEIGHT) {
                for (_, key) in block {
                    base.get(key)?.iter().try_for_each(|row| batch.add_row(row))?;
                }
                end = if blocks.peek().is_some() { block[0].0 } else { last };
            }
            let mut part =
                batch.finish(Span { first: super::next_height(&parts), last: end, hash: base.hash(end)? })?;
            (part.is_sealed, part.dropped_to) = (true, (last, base.hash(last)?));
            self.save(&mut part, &parts, &[]);
            parts.push(Arc::new(part));
        }
        Ok(parts)
    }

    /// The rows that keys held at a height and that `parts` no longer have.
    pub(super) fn dropped_at(
        &self,
        ledger: &Ledger,
        parts: &[Arc<Part>],
        height: Height,
    ) -> Result<Parts, ChainError> {
        let is_lacking = |part: &&Arc<Part>| part.span.first <= height && height < part.dropped_to.0;
        let lacking: Vec<&Arc<Part>> = parts.iter().filter(is_lacking).collect();
        let Some(dropped_to) =
            lacking.iter().map(|part| part.dropped_to.0).max().filter(|_| self.kind == Kind::Keys)
        else {
            self.forget_restored();
            return Ok(Parts::default());
        };
        let sizes: Vec<_> = lacking.iter().map(|part| (part.span, part.labels.len())).collect();
        let mut restored = self.restored.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(restored) =
            restored.as_mut().filter(|restored| restored.height == height && restored.lacking == sizes)
        {
            restored.used = Instant::now();
            return Ok(Arc::clone(&restored.parts));
        }
        *restored = None;
        let is_dropped = |(key, place): &(String, OpPosition)| {
            let part = lacking.iter().find(|part| (part.span.first..=part.span.last).contains(&place.height));
            let has = |part: &Part| {
                part.last_row_of(key, Height(height.0 + 1))
                    .is_some_and(|row| part.labels[row].height() == place.height)
            };
            self.may_have(key, place.height) && part.is_some_and(|part| !has(part))
        };
        let (store, mut built) = (ledger.store(), Vec::new());
        let span = Span { first: Height::GENESIS, last: height, hash: Default::default() };
        let new_batch = || self.batch(ledger, &[]);
        let mut batch = new_batch();
        for writes in candidates(store, height, dropped_to)? {
            for row in past::rows(store, writes?.into_iter().filter(is_dropped).collect())? {
                batch.add_row(&row?)?;
                if batch.weight >= BATCH_WEIGHT {
                    read_limits::check()?;
                    built.push(Arc::new(std::mem::replace(&mut batch, new_batch()).finish(span)?));
                }
            }
        }
        built.push(Arc::new(batch.finish(span)?));
        let parts = Arc::new(built);
        *restored =
            Some(Restored { height, lacking: sizes, parts: Arc::clone(&parts), used: Instant::now() });
        Ok(parts)
    }

    fn may_have(&self, key: &str, written: Height) -> bool {
        self.documents
            .as_ref()
            .is_none_or(|documents| written >= documents.created && key.starts_with(&documents.prefix))
    }

    /// Frees the rows of an earlier height that nobody searches any more.
    pub(super) fn forget_restored(&self) {
        if let Ok(mut restored) = self.restored.try_lock() {
            restored.take_if(|restored| restored.used.elapsed() >= KEPT_FOR);
        }
    }
}

type Writes = Result<Vec<(String, OpPosition)>, ChainError>;

/// The last writes at a height, of at least the keys that were written again up to `until`. They are found in the
/// blocks since then if those are few, and otherwise in the history table.
fn candidates(
    store: &TensorStore,
    height: Height,
    until: Height,
) -> Result<Box<dyn Iterator<Item = Writes> + '_>, ChainError> {
    let (start, end) = (store.end_of(height)?, store.end_of(until)?);
    if end - start > end / 16 {
        return Ok(Box::new(past::last_writes(store, height).map(|page| Ok(page?.writes))));
    }
    let (mut keys, mut writes) = (BTreeSet::new(), Vec::new());
    for block in past::blocks_above(store, height, until) {
        keys.extend(block?.transactions().map(|operation| operation.key().to_owned()));
    }
    for key in keys {
        writes.extend(history::last_at(store.index(), &key, height)?.map(|place| (key, place)));
    }
    Ok(Box::new([Ok(writes)].into_iter()))
}
