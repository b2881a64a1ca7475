//! The vector index: derived from the block log, outside `apply`, by whoever searches.
//!
//! There is one [`Track`] for each [`Kind`] of row, and one for each collection. It is a list of parts, each holding
//! the rows of a run of blocks. New blocks make a small part on the heap. Small parts are merged, and once they are
//! large enough they are sealed: saved and memory-mapped. A replaced row gets an end height, and is dropped once its
//! part has many such. A search of an earlier height restores the dropped rows that it needs from the log.

mod batch;
mod columns;
mod compact;
mod documents;
mod feed;
mod files;
pub(crate) mod label;
mod mask;
pub(crate) mod part;
pub(crate) mod rank;
mod restored;
mod scrub;

use std::collections::BTreeSet;
use std::iter::Peekable;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};

use tensor_kernels::KernelError;

use self::batch::{Batch, end_vector};
pub(crate) use self::documents::Documents;
use self::feed::Feed;
use self::files::Files;
use self::label::{Kind, Label};
use self::part::{Filter, Part, Span};
use self::rank::{Query, Values};
use self::restored::Restored;
use crate::error::ChainError;
use crate::ledger::store::TensorStore;
use crate::ledger::{Ledger, read_limits};
use crate::primitives::ids::Height;
use crate::primitives::kernels::kernel_span;
use crate::storage::error::StoreError;

/// The unsealed parts are sealed at this weight: 8 MiB of f32.
const SEAL_WEIGHT: usize = 1 << 21;
/// Blocks are read until their rows have this weight.
const BATCH_WEIGHT: usize = 4 * SEAL_WEIGHT;
/// Sealed parts are not merged beyond this weight, since a merge holds two copies on the heap.
const MAX_WEIGHT: usize = 6 * SEAL_WEIGHT;
/// Parts are also sealed once they cover this many bytes of the log, which bounds what the next process reads.
const SEAL_BYTES: usize = 64 << 20;
/// The same for the first update after opening: a short-lived process makes no second one.
const FIRST_SEAL_BYTES: usize = 1 << 20;
/// What reading a block costs besides its changesets, in bytes.
const BLOCK_BYTES: usize = 2 << 10;
/// Components that a search copies to rank them, unless its k needs more. Ties can make every row a candidate.
const RANKED_AT_ONCE: usize = 1 << 20;

/// The indexes of one chain. Creating it reads nothing.
#[derive(Debug)]
pub(crate) struct VectorIndex {
    tracks: [Track; 3],
    collections: Mutex<documents::Tracks>,
    feed: Arc<Feed>,
    /// The collections that had been written to before the last update.
    last_changed: Mutex<BTreeSet<String>>,
    /// Where the files are, and whether they may be written.
    dir: Option<(PathBuf, bool)>,
    scrubbed: Mutex<scrub::Progress>,
}

impl VectorIndex {
    pub(crate) fn new(store: &TensorStore) -> Self {
        let dir = store.vectors_dir();
        let track = |kind: Kind| {
            Track::new(kind, None, dir.clone().map(|(dir, is_writable)| (dir.join(kind.name()), is_writable)))
        };
        Self {
            tracks: [Kind::Keys, Kind::Deltas, Kind::Blocks].map(track),
            collections: Mutex::default(),
            feed: Arc::default(),
            last_changed: Mutex::default(),
            dir,
            scrubbed: Mutex::default(),
        }
    }

    /// Brings the index of keys up to the tip, and the others if they have ever been searched. Idle collections are
    /// left alone.
    pub(crate) fn update(&self, ledger: &Ledger) -> Result<(), ChainError> {
        self.update_where(ledger, self.changed_collections(ledger), |track| {
            track.kind == Kind::Keys || track.is_used()
        })
    }

    /// Brings those that have ever been searched up to the tip. Their files then hold nothing below the horizon.
    pub(crate) fn update_used(&self, ledger: &Ledger) -> Result<(), ChainError> {
        self.update_where(ledger, None, Track::is_used)
    }

    fn update_where(
        &self,
        ledger: &Ledger,
        names: Option<BTreeSet<String>>,
        is_wanted: impl Fn(&Track) -> bool,
    ) -> Result<(), ChainError> {
        // Deltas need the blocks that a new node is still fetching.
        let has_history = ledger.store().start_at(Height::GENESIS).is_ok();
        let collections = self.used_collections(ledger, names)?;
        let wanted =
            self.tracks.iter().filter(|track| is_wanted(track) && (has_history || track.kind == Kind::Keys));
        for track in wanted.chain(collections.iter().map(Arc::as_ref)) {
            track.forget_restored();
            track.advance(ledger, &mut track.lock_updates(), ledger.tip().height)?;
        }
        Ok(())
    }

    /// Frees their memory and their files.
    pub(crate) fn clear(&self) {
        self.tracks.iter().for_each(Track::clear);
        self.clear_collections();
    }

    /// The nearest rows that pass the filter, nearest first, ties by label. The filter must end at or below the tip.
    pub(crate) fn search(
        &self,
        ledger: &Ledger,
        kind: Kind,
        query: &Query<'_>,
        filter: &Filter<'_>,
    ) -> Result<Vec<(Label, f64)>, ChainError> {
        Ok(self.tracks[kind as usize].search(ledger, &[*query], filter)?.pop().unwrap_or_default())
    }
}

/// Sorts rows by label and ranks them. Rounded scores could not order rows of different parts that nearly tie.
fn rank(query: &Query<'_>, rows: &mut [(&Label, Values<'_>)]) -> Result<Vec<(usize, f64)>, KernelError> {
    rows.sort_by(|a, b| a.0.cmp(b.0));
    query.rank(&rows.iter().map(|row| row.1).collect::<Vec<_>>())
}

/// Parts that cover the blocks from genesis on without a gap; the sealed ones first.
type Parts = Arc<Vec<Arc<Part>>>;

/// The index of one kind of row.
#[derive(Debug)]
struct Track {
    kind: Kind,
    /// The collection whose documents are its keys.
    documents: Option<Documents>,
    /// Finds the blocks of that collection.
    feed: Option<Arc<Feed>>,
    files: Option<Files>,
    /// Locked only to copy or replace the pointer.
    parts: RwLock<Parts>,
    /// Bytes of the log that no sealed part covers. Locked for the whole of an update.
    unsealed_bytes: Mutex<usize>,
    restored: Mutex<Option<Restored>>,
}

impl Track {
    fn new(kind: Kind, collection: Option<(Documents, Arc<Feed>)>, dir: Option<(PathBuf, bool)>) -> Self {
        let (documents, feed) = collection.unzip();
        let files = dir.map(|(dir, is_writable)| Files { kind, dir, is_writable });
        Self {
            kind,
            documents,
            feed,
            files,
            parts: RwLock::default(),
            unsealed_bytes: Mutex::default(),
            restored: Mutex::default(),
        }
    }

    fn dim(&self, ledger: &Ledger) -> usize {
        self.documents.as_ref().map_or_else(|| ledger.embedding_dim(), |documents| documents.collection.dim())
            as usize
    }

    fn batch<'a>(&'a self, ledger: &Ledger, earlier: &'a [Arc<Part>]) -> Batch<'a> {
        Batch::new((self.kind, self.documents.as_ref()), self.dim(ledger), earlier)
    }

    fn clear(&self) {
        let _no_update = self.lock_updates();
        *self.parts.write().unwrap_or_else(PoisonError::into_inner) = Parts::default();
        self.files.iter().for_each(Files::remove_all);
    }

    /// Parts with every row that a height has.
    fn parts_at(&self, ledger: &Ledger, height: Height) -> Result<Vec<Arc<Part>>, ChainError> {
        let parts = self.up_to(ledger, height)?;
        let dropped = self.dropped_at(ledger, &parts, height)?;
        Ok([&parts[..], &dropped[..]].concat())
    }

    /// The results of each query. They differ only in their vectors.
    fn search(
        &self,
        ledger: &Ledger,
        queries: &[Query<'_>],
        filter: &Filter<'_>,
    ) -> Result<Vec<Vec<(Label, f64)>>, ChainError> {
        let Some(first) = queries.first().filter(|first| first.k > 0 && !filter.heights.is_empty()) else {
            return Ok(vec![Vec::new(); queries.len()]);
        };
        let parts = self.parts_at(ledger, *filter.heights.end())?;
        let _span = kernel_span("search", parts.iter().map(|part| part.labels.len()).sum());
        let at_once = (RANKED_AT_ONCE / first.vector.len()).max(first.k.saturating_mul(2));
        let mut all = vec![Vec::new(); queries.len()];
        for part in &parts {
            read_limits::check()?;
            for ((query, found), rows) in queries.iter().zip(&mut all).zip(part.candidates(queries, filter)?)
            {
                for row in rows {
                    found.extend(part.values(row).map(|values| (&part.labels[row], values)));
                    if found.len() > at_once {
                        read_limits::check()?;
                        *found = rank(query, found)?.into_iter().map(|(at, _)| found[at]).collect();
                    }
                }
            }
        }
        let results = |(query, mut found): (&Query<'_>, Vec<(&Label, Values<'_>)>)| {
            let ranked = rank(query, &mut found)?;
            read_limits::charge(|| ranked.iter().map(|&(at, _)| found[at].0.result_bytes()).sum())?;
            Ok(ranked.into_iter().map(|(at, score)| (found[at].0.clone(), score)).collect())
        };
        queries.iter().zip(all).map(results).collect()
    }

    fn published(&self) -> Parts {
        Arc::clone(&self.parts.read().unwrap_or_else(PoisonError::into_inner))
    }

    fn is_used(&self) -> bool {
        !self.published().is_empty() || self.files.as_ref().is_some_and(|files| files.dir.exists())
    }

    fn lock_updates(&self) -> MutexGuard<'_, usize> {
        self.unsealed_bytes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Parts that cover `height`, which is at most the tip. It waits for an update only if they are behind.
    fn up_to(&self, ledger: &Ledger, height: Height) -> Result<Parts, ChainError> {
        let current =
            || Some(self.published()).filter(|parts| next_height(parts) > height && is_intact(parts));
        current().map_or_else(
            || {
                let mut unsealed_bytes = self.lock_updates();
                current().map_or_else(|| self.advance(ledger, &mut unsealed_bytes, height), Ok)
            },
            Ok,
        )
    }

    /// Adds the blocks up to the tip, and drops no row that `height` has.
    fn advance(
        &self,
        ledger: &Ledger,
        unsealed_bytes: &mut usize,
        height: Height,
    ) -> Result<Parts, ChainError> {
        let (store, tip) = (ledger.store(), ledger.tip().height);
        let (mut parts, mut seal_bytes) = (self.published().to_vec(), SEAL_BYTES);
        let is_first = parts.is_empty() || !is_intact(&parts);
        if is_first {
            (parts, seal_bytes, *unsealed_bytes) = (self.load(ledger)?, FIRST_SEAL_BYTES, 0);
        }
        let before = self.documents.as_ref().and_then(|documents| documents.created.previous());
        if let Some(last) = before.filter(|_| parts.is_empty()) {
            let span = Span { first: Height::GENESIS, last, hash: store.hash(last)? };
            parts.push(Arc::new(self.batch(ledger, &[]).finish(span)?));
        }
        if let Some(base) = store.base().filter(|base| next_height(&parts) < base.height()) {
            store.require(tip)?;
            (parts, *unsealed_bytes) = (self.parts_of_base(ledger, &base)?, 0);
        }
        let first = next_height(&parts);
        let heights: Box<dyn Iterator<Item = Height>> = match self.documents.as_ref().zip(self.feed.as_ref())
        {
            Some((documents, feed)) => {
                let rows = parts.iter().map(|part| part.labels.len()).sum();
                Box::new(feed.blocks_of(ledger, documents, first..=tip, rows)?.into_iter())
            }
            None => Box::new((first.0..=tip.0).map(Height)),
        };
        let (mut heights, mut settled) = (heights.peekable(), tip);
        while next_height(&parts) <= tip {
            // Searches that have just begun ask for the heights of the last step.
            settled = Height(next_height(&parts).0.saturating_sub(1));
            let (part, bytes) = self.read_blocks(ledger, &parts, &mut heights, tip)?;
            *unsealed_bytes += bytes;
            if self.append(&mut parts, part, *unsealed_bytes >= seal_bytes)? {
                *unsealed_bytes = 0;
            }
            if next_height(&parts) <= tip {
                self.compact(store, &mut parts, settled.min(height))?;
            }
        }
        self.compact(store, &mut parts, if is_first { height } else { settled.min(height) })?;
        let parts = Arc::new(parts);
        *self.parts.write().unwrap_or_else(PoisonError::into_inner) = Arc::clone(&parts);
        Ok(parts)
    }

    /// The saved parts up to the first that is missing, damaged or from other blocks than the chain's.
    fn load(&self, ledger: &Ledger) -> Result<Vec<Arc<Part>>, ChainError> {
        let mut parts = Vec::new();
        let Some(files) = &self.files else { return Ok(parts) };
        for (first, last) in files.list() {
            if first != next_height(&parts) || last < first || last > ledger.tip().height {
                continue;
            }
            let span = Span { first, last, hash: ledger.store().hash(last)? };
            let is_ours = |(height, hash)| {
                height == Height::GENESIS
                    || height <= ledger.tip().height && ledger.store().hash(height).ok() == Some(hash)
            };
            let part = files.load(span, self.dim(ledger));
            match part.and_then(|part| {
                if is_ours(part.dropped_to) {
                    Ok(part)
                } else {
                    Err("other blocks have ended its rows".into())
                }
            }) {
                Ok(part) => {
                    let part = Arc::new(part);
                    parts.push(Arc::clone(&part));
                    for end in &part.ends {
                        end_vector(&parts, &end.key, end.height);
                    }
                }
                Err(error) => {
                    tracing::warn!(dir = %files.dir.display(), %error, "rebuilding the vector index from height {first}");
                }
            }
        }
        files.remove_others(parts.iter().map(|part| part.span));
        Ok(parts)
    }

    /// A part of the next blocks, of which only `heights` may have rows, and the bytes that count towards sealing it.
    fn read_blocks(
        &self,
        ledger: &Ledger,
        parts: &[Arc<Part>],
        heights: &mut Peekable<impl Iterator<Item = Height>>,
        tip: Height,
    ) -> Result<(Part, usize), ChainError> {
        let mut batch = self.batch(ledger, parts);
        let first = next_height(parts);
        let (store, mut last, mut bytes) = (ledger.store(), tip, 0);
        while let Some(height) = heights.next_if(|_| batch.weight < BATCH_WEIGHT) {
            let block = store.block(height)?.ok_or(StoreError::Misplaced { height })?;
            batch.add(&block)?;
            bytes += BLOCK_BYTES + block.changeset_bytes();
            last = if heights.peek().is_some() { height } else { tip };
        }
        // The files of a large collection keep up with the log, since they are of no use once a pruning has passed
        // them.
        if self.documents.is_some()
            && first < last
            && parts.iter().map(|part| part.weight).sum::<usize>() >= SEAL_WEIGHT
        {
            bytes = bytes.max(store.end_of(last)?.saturating_sub(store.end_of(first)?) as usize);
        }
        Ok((batch.finish(Span { first, last, hash: store.hash(last)? })?, bytes))
    }

    /// Adds a part, merged with the last ones unless they are much larger. Returns whether all are now sealed.
    fn append(
        &self,
        parts: &mut Vec<Arc<Part>>,
        mut part: Part,
        must_seal: bool,
    ) -> Result<bool, ChainError> {
        let sealed = parts.partition_point(|part| part.is_sealed);
        let unsealed_weight = part.weight + parts[sealed..].iter().map(|part| part.weight).sum::<usize>();
        let seals = must_seal || unsealed_weight >= SEAL_WEIGHT;
        let (floor, mut first, mut weight) =
            if seals { (0, sealed, unsealed_weight) } else { (sealed, parts.len(), part.weight) };
        while first > floor && parts[first - 1].weight <= (2 * weight).min(MAX_WEIGHT.saturating_sub(weight))
        {
            first -= 1;
            weight += parts[first].weight;
        }
        if let Some(oldest) = parts.get(first) {
            let span = Span { first: oldest.span.first, ..part.span };
            let merged: Vec<&Part> = parts[first..].iter().map(|part| &**part).chain([&part]).collect();
            let rows = Part::rows_of(merged.iter().copied())?;
            let ends = merged.iter().flat_map(|part| part.ends.iter().cloned()).collect();
            let dropped_to = merged.iter().map(|part| part.dropped_to).max().unwrap_or_default();
            part = Part::build(part.dense.dim(), span, rows, ends)?;
            part.dropped_to = dropped_to;
            parts.truncate(first);
        }
        part.is_sealed = seals;
        self.save(&mut part, parts, &[]);
        parts.push(Arc::new(part));
        Ok(seals)
    }

    /// Saves a sealed part in place of the files for its blocks.
    fn save(&self, part: &mut Part, before: &[Arc<Part>], after: &[Arc<Part>]) {
        let Some(files) = self.files.as_ref().filter(|files| part.is_sealed && files.is_writable) else {
            return;
        };
        let before = before.iter().map(|part| part.span);
        match files.save(part) {
            Ok(()) => {
                files.remove_others(before.chain([part.span]).chain(after.iter().map(|part| part.span)))
            }
            Err(error) => {
                tracing::warn!(dir = %files.dir.display(), %error, "vector index not saved: keeping it in memory");
                // Later parts may lose the ends of rows that the old files still have.
                files.remove_others(before);
            }
        }
    }
}

fn is_intact(parts: &[Arc<Part>]) -> bool {
    parts.iter().all(|part| part.is_intact())
}

/// The first height that `parts` do not cover.
fn next_height(parts: &[Arc<Part>]) -> Height {
    parts.last().map_or(Height::GENESIS, |part| Height(part.span.last.0.saturating_add(1)))
}
