//! Rereads the files of the parts that are in use. They are verified when they are loaded, but a search reads them
//! again, and a disk that fails changes neither their length nor their modification time.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, PoisonError};

use super::files::Files;
use super::part::Part;
use super::{Track, VectorIndex};

/// How far the scrub has come.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// The next part, counted across all tracks.
    next: usize,
    /// Bytes that earlier steps were allowed to read and did not. A part is read as a whole.
    unspent: u64,
}

impl VectorIndex {
    /// Takes one step of a scrub. A damaged part is rebuilt by the next search or update. `budget` gives the average
    /// bytes of a step, from the bytes of all parts.
    pub(crate) fn scrub(&self, budget: impl FnOnce(u64) -> u64) {
        let collections = self.open_collections();
        let tracks = self.tracks.iter().chain(collections.iter().map(Arc::as_ref));
        let parts: Vec<_> = tracks.flat_map(Track::sealed_parts).collect();

        let mut progress = self.scrubbed.lock().unwrap_or_else(PoisonError::into_inner);
        progress.unspent += budget(parts.iter().map(|(_, part)| bytes_of(part)).sum());
        while let Some((files, part)) = parts.get(progress.next) {
            let Some(unspent) = progress.unspent.checked_sub(bytes_of(part)) else { return };
            *progress = Progress { next: progress.next + 1, unspent };

            if let Err(error) = files.check(part.span) {
                tracing::error!(dir = %files.dir.display(), %error, "the vector index is damaged; rebuilding it");
                part.is_damaged.store(true, Relaxed);
            }
        }
        *progress = Progress::default();
    }
}

impl Track {
    /// The parts that have files and no known damage.
    fn sealed_parts(&self) -> Vec<(&Files, Arc<Part>)> {
        let Some(files) = &self.files else { return Vec::new() };
        let parts = self.published();
        let sealed = parts.iter().filter(|part| part.is_sealed && part.is_intact());
        sealed.map(|part| (files, Arc::clone(part))).collect()
    }
}

/// Roughly the size of a part's files.
const fn bytes_of(part: &Part) -> u64 {
    (part.weight * size_of::<f32>()) as u64
}
