//! The vector index: derived from the block log, outside `apply`, by whoever searches.
//!
//! There is one [`Track`] for each [`Kind`] of row. It is a list of parts, each holding the rows of a run of blocks.
//! New blocks make a small part on the heap. Small parts are merged, and once they are large enough they are sealed:
//! saved and memory-mapped. Rows are never removed, only given an end height, so any height can be searched.

mod batch;
mod files;
pub(crate) mod label;
pub(crate) mod part;
pub(crate) mod rank;

use std::sync::{Arc, Mutex, PoisonError, RwLock};

use tensor_kernels::KernelError;

use self::batch::{Batch, end_vector};
use self::files::{Files, Saved};
use self::label::{Kind, Label};
use self::part::{Filter, Part, Span};
use self::rank::{Query, Values};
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
}

impl VectorIndex {
    pub(crate) fn new(store: &TensorStore) -> Self {
        let track = |kind: Kind| Track {
            kind,
            files: store.vectors_dir().map(|(dir, is_writable)| Files {
                kind,
                dir: dir.join(kind.name()),
                is_writable,
            }),
            parts: RwLock::default(),
            unsealed_bytes: Mutex::default(),
        };
        Self { tracks: [Kind::Keys, Kind::Deltas, Kind::Blocks].map(track) }
    }

    /// Brings the index of keys up to the tip, and the others if they have ever been searched.
    pub(crate) fn update(&self, ledger: &Ledger) -> Result<(), ChainError> {
        for track in &self.tracks {
            let has_files = || track.files.as_ref().is_some_and(|files| files.dir.exists());
            if track.kind == Kind::Keys || !track.published().is_empty() || has_files() {
                track.up_to(ledger, ledger.tip().height)?;
            }
        }
        Ok(())
    }

    /// The nearest rows that pass the filter, nearest first, ties by label. The filter must end at or below the tip.
    pub(crate) fn search(
        &self,
        ledger: &Ledger,
        kind: Kind,
        query: &Query<'_>,
        filter: &Filter<'_>,
    ) -> Result<Vec<(Label, f64)>, ChainError> {
        if query.k == 0 || filter.heights.is_empty() {
            return Ok(Vec::new());
        }
        let parts = self.tracks[kind as usize].up_to(ledger, *filter.heights.end())?;
        let _span = kernel_span("search", parts.iter().map(|part| part.labels.len()).sum());
        let at_once = (RANKED_AT_ONCE / query.vector.len()).max(query.k.saturating_mul(2));
        let mut found = Vec::new();
        for part in parts.iter() {
            read_limits::check()?;
            for row in part.candidates(query, filter)? {
                found.extend(part.values(row).map(|values| (&part.labels[row], values)));
                if found.len() > at_once {
                    read_limits::check()?;
                    found = rank(query, &mut found)?.into_iter().map(|(at, _)| found[at]).collect();
                }
            }
        }
        let ranked = rank(query, &mut found)?;
        read_limits::charge(|| ranked.iter().map(|&(at, _)| found[at].0.result_bytes()).sum())?;
        Ok(ranked.into_iter().map(|(at, score)| (found[at].0.clone(), score)).collect())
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
    files: Option<Files>,
    /// Locked only to copy or replace the pointer.
    parts: RwLock<Parts>,
    /// Bytes of the log that no sealed part covers. Locked for the whole of an update.
    unsealed_bytes: Mutex<usize>,
}

impl Track {
    fn published(&self) -> Parts {
        Arc::clone(&self.parts.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Parts that cover `height`, which is at most the tip. It waits for an update only if they are behind.
    fn up_to(&self, ledger: &Ledger, height: Height) -> Result<Parts, ChainError> {
        let is_intact =
            |parts: &Parts| !parts.iter().any(|part| part.saved.as_ref().is_some_and(Saved::has_changed));
        let parts = self.published();
        if next_height(&parts) > height && is_intact(&parts) {
            return Ok(parts);
        }
        let mut unsealed_bytes = self.unsealed_bytes.lock().unwrap_or_else(PoisonError::into_inner);
        let published = self.published();
        let (mut parts, mut seal_bytes) = (published.to_vec(), SEAL_BYTES);
        if parts.is_empty() || !is_intact(&published) {
            (parts, seal_bytes, *unsealed_bytes) = (self.load(ledger)?, FIRST_SEAL_BYTES, 0);
        } else if next_height(&parts) > height {
            return Ok(published);
        }
        let tip = ledger.tip().height;
        while next_height(&parts) <= tip {
            let (part, bytes) = self.read_blocks(ledger, &parts, tip)?;
            *unsealed_bytes += bytes;
            if self.append(&mut parts, part, *unsealed_bytes >= seal_bytes)? {
                *unsealed_bytes = 0;
            }
        }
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
            let span = Span { first, last, hash: ledger.store().header(last)?.hash() };
            match files.load(span, ledger.embedding_dim() as usize) {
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

    /// A part of the next blocks, and how many bytes were read for it.
    fn read_blocks(
        &self,
        ledger: &Ledger,
        parts: &[Arc<Part>],
        tip: Height,
    ) -> Result<(Part, usize), ChainError> {
        let mut batch = Batch::new(self.kind, ledger.embedding_dim() as usize, parts);
        let first = next_height(parts);
        let (mut height, mut bytes) = (first, 0);
        loop {
            let block = ledger.store().block(height)?.ok_or(StoreError::Misplaced { height })?;
            batch.add(&block)?;
            bytes += BLOCK_BYTES + block.changeset_bytes();
            if height >= tip || batch.weight >= BATCH_WEIGHT {
                return Ok((batch.finish(Span { first, last: height, hash: block.hash() })?, bytes));
            }
            height = Height(height.0 + 1);
        }
    }

    /// Adds a part, merged with the last ones unless they are much larger. Returns whether all are now sealed.
    fn append(
        &self,
        parts: &mut Vec<Arc<Part>>,
        mut part: Part,
        must_seal: bool,
    ) -> Result<bool, KernelError> {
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
            let rows = merged.iter().flat_map(|part| part.rows()).collect();
            let ends = merged.iter().flat_map(|part| part.ends.iter().cloned()).collect();
            part = Part::build(part.dense.dim(), span, rows, ends)?;
            parts.truncate(first);
        }
        part.is_sealed = seals;
        if let Some(files) = self.files.as_ref().filter(|files| seals && files.is_writable) {
            match files.save(&mut part) {
                Ok(()) => files.remove_others(parts.iter().map(|part| part.span).chain([part.span])),
                Err(error) => {
                    tracing::warn!(dir = %files.dir.display(), %error, "vector index not saved: keeping it in memory");
                }
            }
        }
        parts.push(Arc::new(part));
        Ok(seals)
    }
}

/// The first height that `parts` do not cover.
fn next_height(parts: &[Arc<Part>]) -> Height {
    parts.last().map_or(Height::GENESIS, |part| Height(part.span.last.0.saturating_add(1)))
}
