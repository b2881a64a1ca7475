//! A segment of an index: immutable rows sorted by id, and a mask of those that are live.

use std::fmt;
use std::sync::OnceLock;

use crate::api::Kernels;
use crate::corpus::Corpus;
use crate::platform::aligned::AlignedBuf;
use crate::run::Run;
use crate::types::{DenseView, KernelError, MappedRows, Neighbor, RowMask, SearchOptions, SearchRows};

/// Smaller segments are searched unpacked: they fit in cache and are soon merged.
const MIN_PACKED_ROWS: usize = 1_024;

enum Storage {
    Memory { values: AlignedBuf<f32>, dim: usize },
    Mapped(MappedRows),
}

impl Storage {
    fn view(&self) -> DenseView<'_> {
        match self {
            Self::Memory { values, dim } => DenseView::from_checked(values, values.len() / dim, *dim),
            Self::Mapped(rows) => rows.view(),
        }
    }
}

type LazyCorpus<'a> = OnceLock<Corpus<'a>>;

self_cell::self_cell!(
    /// Rows together with the corpus that borrows them.
    struct Rows {
        owner: Storage,
        #[not_covariant]
        dependent: LazyCorpus,
    }
);

/// Rows in ascending order of id, so that a search's tie order (lower row) is the index's (lower id).
pub(super) struct Segment {
    ids: Vec<u64>,
    rows: Rows,
    live: RowMask,
    live_rows: usize,
}

impl Segment {
    /// Copies rows of `dim` finite values with distinct ids.
    pub(super) fn copy(dim: usize, mut entries: Vec<(u64, &[f32])>) -> Self {
        // The stable sort merges the sorted runs that segments are.
        entries.sort_by_key(|entry| entry.0);
        let mut values = AlignedBuf::<f32>::zeroed(entries.len() * dim);
        for (target, (_, row)) in values.chunks_exact_mut(dim).zip(&entries) {
            target.copy_from_slice(row);
        }
        Self::new(entries.iter().map(|entry| entry.0).collect(), Storage::Memory { values, dim })
    }

    /// Uses the rows of a file in place; `ids` are strictly ascending, one for each row.
    pub(super) fn mapped(ids: Vec<u64>, rows: MappedRows) -> Self {
        Self::new(ids, Storage::Mapped(rows))
    }

    fn new(ids: Vec<u64>, storage: Storage) -> Self {
        let rows = Rows::new(storage, |_| OnceLock::new());
        Self { live: RowMask::from_fn(ids.len(), |_| true), live_rows: ids.len(), ids, rows }
    }

    /// All stored rows, including removed ones.
    pub(super) fn view(&self) -> DenseView<'_> {
        self.rows.borrow_owner().view()
    }

    pub(super) fn stored_rows(&self) -> usize {
        self.ids.len()
    }

    pub(super) const fn live_rows(&self) -> usize {
        self.live_rows
    }

    pub(super) fn id(&self, row: usize) -> u64 {
        self.ids[row]
    }

    /// The live row with this id.
    pub(super) fn find(&self, id: u64) -> Option<usize> {
        self.ids.binary_search(&id).ok().filter(|&row| self.live.allows(row))
    }

    /// Marks the row with this id as removed and returns whether it was live.
    pub(super) fn remove(&mut self, id: u64) -> bool {
        let Some(row) = self.find(id) else { return false };
        self.live.forbid(row);
        self.live_rows -= 1;
        true
    }

    /// The live rows in ascending order of id.
    pub(super) fn entries(&self) -> impl Iterator<Item = (u64, &[f32])> {
        let view = self.view();
        let live = (0..self.ids.len()).filter(|&row| self.live.allows(row));
        live.map(move |row| (self.ids[row], view.row(row)))
    }

    /// The live rows whose ids pass `filter`.
    pub(super) fn mask(&self, mut filter: impl FnMut(u64) -> bool) -> RowMask {
        RowMask::from_fn(self.ids.len(), |row| self.live.allows(row) && filter(self.ids[row]))
    }

    /// Searches the rows of `options.only`, which must be live, or else all live rows.
    pub(super) fn search(
        &self,
        kernels: &Kernels,
        queries: SearchRows<'_>,
        options: SearchOptions<'_>,
    ) -> Result<Run<Vec<Vec<Neighbor>>>, KernelError> {
        let live = (self.live_rows < self.ids.len()).then_some(&self.live);
        let options = SearchOptions { only: options.only.or(live), ..options };
        if self.ids.len() < MIN_PACKED_ROWS {
            return kernels.search_corpus(&Corpus::unpacked(self.view()), queries, &options);
        }
        self.rows.with_dependent(|storage, slot| {
            let corpus = match slot.get() {
                Some(corpus) => corpus,
                None => {
                    // Packed outside the lock: a pool thread that waits for packing may run another search of this segment.
                    let packed = kernels.try_corpus(storage.view())?.value;
                    slot.get_or_init(|| packed)
                }
            };
            kernels.search_corpus(corpus, queries, &options)
        })
    }
}

impl fmt::Debug for Segment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Segment({} of {} rows live)", self.live_rows, self.ids.len())
    }
}
