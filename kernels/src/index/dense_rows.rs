//! The rows of a segment of an [`Index`](super::Index): in memory or mapped, and packed by the first search.

use std::sync::OnceLock;

use super::segment::Rows;
use crate::api::Kernels;
use crate::corpus::Corpus;
use crate::platform::aligned::AlignedBuf;
use crate::run::Run;
use crate::types::{DenseView, KernelError, MappedRows, Neighbor, SearchRows, SearchSpec};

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

/// What searches compute from the rows, once.
#[derive(Default)]
struct Derived<'a> {
    corpus: OnceLock<Corpus<'a>>,
    greatest_magnitude: OnceLock<f32>,
}

self_cell::self_cell!(
    /// Rows together with the corpus that borrows them.
    pub(super) struct Dense {
        owner: Storage,
        #[not_covariant]
        dependent: Derived,
    }
);

impl Rows for Dense {
    type Row<'a> = &'a [f32];

    fn copy<'a>(dim: usize, rows: impl ExactSizeIterator<Item = Self::Row<'a>>) -> Self {
        let mut values = AlignedBuf::<f32>::zeroed(rows.len() * dim);
        for (target, row) in values.chunks_exact_mut(dim).zip(rows) {
            target.copy_from_slice(row);
        }
        Self::new(Storage::Memory { values, dim }, |_| Derived::default())
    }

    fn row(&self, row: usize) -> &[f32] {
        self.borrow_owner().view().row(row)
    }

    fn shorten<'short, 'long: 'short>(row: Self::Row<'long>) -> Self::Row<'short> {
        row
    }
}

impl Dense {
    /// Uses the rows of a file in place.
    pub(super) fn mapped(rows: MappedRows) -> Self {
        Self::new(Storage::Mapped(rows), |_| Derived::default())
    }

    /// The greatest magnitude of any component.
    pub(super) fn greatest_magnitude(&self) -> f32 {
        self.with_dependent(|storage, derived| {
            *derived.greatest_magnitude.get_or_init(|| SearchRows::from(storage.view()).greatest_magnitude())
        })
    }

    pub(super) fn search(
        &self,
        kernels: &Kernels,
        queries: SearchRows<'_>,
        spec: SearchSpec<'_>,
    ) -> Result<Run<Vec<Vec<Neighbor>>>, KernelError> {
        self.with_dependent(|storage, Derived { corpus: slot, .. }| match slot.get() {
            Some(corpus) => kernels.search_to_spec(corpus, queries, spec),
            None if storage.view().rows() < MIN_PACKED_ROWS => {
                kernels.search_to_spec(&Corpus::unpacked(storage.view()), queries, spec)
            }
            None => {
                // Packed outside the lock: a pool thread that waits for packing may run another search of this segment.
                let packed = kernels.try_corpus(storage.view())?.value;
                kernels.search_to_spec(slot.get_or_init(|| packed), queries, spec)
            }
        })
    }
}
