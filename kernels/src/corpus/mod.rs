//! A corpus packed for repeated search.

pub(crate) mod batching;

use self::batching::SearchBatcher;
use crate::platform::isa::Level;
use crate::shared::kd_tree::KeptTree;
use crate::simd::search::CorpusView;
use crate::simd::search::coded::CodedPanels;
use crate::simd::search::picks::Picks;
use crate::simd::tile::DIM_LIMIT;
#[cfg(feature = "gpu")]
use crate::types::Residence;
use crate::types::{SearchRows, Watch};

/// Rows to be searched: as they are ([`Corpus::unpacked`]), or packed by [`Kernels::corpus`](crate::Kernels::corpus).
///
/// Packing adds an int8 copy of the rows, a quarter of their f32 size, which a search scans instead; only the nearest
/// rows are read in full. Results are the same either way, and any [`Kernels`](crate::Kernels) may search a corpus that
/// another one packed.
///
/// A packed row takes its dimension rounded up to a multiple of 64 bytes, plus 12, plus 14 for each metric that it is
/// searched by. If the rows have a common mean or a few large columns, up to 8 such directions are kept in f32: 4 more
/// bytes each, for each metric. The first search by a metric then reads all rows once more. In up to four
/// dimensions, many searches by distance add a k-d tree of about 4 · dim + 9 bytes a row. One call with
/// tens of thousands of queries may [prepare](crate::Index::prepare) the rows for itself, and frees that memory again.
#[derive(Debug)]
pub struct Corpus<'a> {
    rows: SearchRows<'a>,
    packed: Option<CodedPanels>,
    batcher: SearchBatcher,
    tree: KeptTree,
    /// Whether a search with very many queries may prepare the rows for itself.
    pub(crate) may_be_prepared: bool,
    #[cfg(feature = "gpu")]
    plain: Residence,
    #[cfg(feature = "gpu")]
    normalised: Residence,
}

impl<'a> Corpus<'a> {
    /// The rows as they are: nothing is read or kept. For a corpus that is searched once, or too large for memory.
    #[must_use]
    pub fn unpacked(rows: impl Into<SearchRows<'a>>) -> Self {
        Self::new(rows.into(), None)
    }

    /// Packs the rows for repeated search.
    pub(crate) fn pack(level: Level, rows: SearchRows<'a>, watch: &Watch) -> Self {
        watch.begin(rows.rows() as u64);
        let packed = (rows.dim() < DIM_LIMIT)
            .then(|| CodedPanels::pack(level, rows, Picks::all(rows.rows()), None, watch));
        Self::new(rows, packed)
    }

    const fn new(rows: SearchRows<'a>, packed: Option<CodedPanels>) -> Self {
        Self {
            rows,
            packed,
            batcher: SearchBatcher::new(),
            tree: KeptTree::new(),
            may_be_prepared: true,
            #[cfg(feature = "gpu")]
            plain: Residence::new(),
            #[cfg(feature = "gpu")]
            normalised: Residence::new(),
        }
    }

    /// For an owner that decides itself when to prepare.
    pub(crate) fn never_prepared(self) -> Self {
        Self { may_be_prepared: false, ..self }
    }

    /// The original rows.
    #[must_use]
    pub const fn rows(&self) -> SearchRows<'a> {
        self.rows
    }

    /// Bytes that packing, and searching since, have added.
    #[must_use]
    pub fn packed_bytes(&self) -> usize {
        self.packed.as_ref().map_or(0, CodedPanels::bytes) + self.tree.bytes()
    }

    pub(crate) const fn is_packed(&self) -> bool {
        self.packed.is_some()
    }

    /// What the SIMD search reads.
    pub(crate) const fn view(&self) -> CorpusView<'_> {
        CorpusView { rows: self.rows, coded: self.packed.as_ref() }
    }

    /// Where a k-d tree of the rows is kept, unless nothing is.
    pub(crate) fn tree(&self) -> Option<&KeptTree> {
        self.is_packed().then_some(&self.tree)
    }

    /// The searches that are in flight.
    pub(crate) const fn batcher(&self) -> &SearchBatcher {
        &self.batcher
    }

    /// The device copy of the rows, normalised or plain, cached from the first search there on.
    #[cfg(feature = "gpu")]
    pub(crate) const fn residence(&self, is_normalised: bool) -> &Residence {
        if is_normalised { &self.normalised } else { &self.plain }
    }
}
