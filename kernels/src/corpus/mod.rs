//! A corpus packed for repeated search.

pub(crate) mod batching;

use self::batching::SearchBatcher;
use crate::platform::isa::Level;
use crate::simd::search::CorpusView;
use crate::simd::search::coded::CodedPanels;
use crate::simd::tile::DIM_LIMIT;
#[cfg(feature = "gpu")]
use crate::types::Residence;
use crate::types::SearchRows;

/// Rows to be searched: as they lie ([`Corpus::unpacked`]), or packed by [`Kernels::corpus`](crate::Kernels::corpus).
///
/// Packed, the rows are there a second time as signed bytes, a quarter of f32's size, which a search
/// reads instead; the rows themselves only settle which of the nearest are nearest. Answers are the same either way,
/// and whichever [`Kernels`](crate::Kernels) packed it, any may search it. A packed row takes whole blocks of 64 bytes, 12
/// more, and another 10 for each metric that it is searched by: below some 32 components that is no less than f32 takes, and no faster.
#[derive(Debug)]
pub struct Corpus<'a> {
    rows: SearchRows<'a>,
    packed: Option<CodedPanels>,
    batcher: SearchBatcher,
    #[cfg(feature = "gpu")]
    plain: Residence,
    #[cfg(feature = "gpu")]
    normalised: Residence,
}

impl<'a> Corpus<'a> {
    /// Rows as they lie: nothing is read or kept. For a corpus that is searched once, or too large for memory.
    #[must_use]
    pub fn unpacked(rows: impl Into<SearchRows<'a>>) -> Self {
        Self::new(rows.into(), None)
    }

    /// Packs the rows for repeated search.
    pub(crate) fn pack(level: Level, rows: SearchRows<'a>) -> Self {
        let packed = (rows.dim() < DIM_LIMIT).then(|| CodedPanels::pack(level, rows, 0..rows.rows()));
        Self::new(rows, packed)
    }

    const fn new(rows: SearchRows<'a>, packed: Option<CodedPanels>) -> Self {
        Self {
            rows,
            packed,
            batcher: SearchBatcher::new(),
            #[cfg(feature = "gpu")]
            plain: Residence::new(),
            #[cfg(feature = "gpu")]
            normalised: Residence::new(),
        }
    }

    /// The rows as they lie.
    #[must_use]
    pub const fn rows(&self) -> SearchRows<'a> {
        self.rows
    }

    /// Bytes that packing, and searching since, have added.
    #[must_use]
    pub fn packed_bytes(&self) -> usize {
        self.packed.as_ref().map_or(0, CodedPanels::bytes)
    }

    pub(crate) const fn is_packed(&self) -> bool {
        self.packed.is_some()
    }

    /// What the SIMD search reads.
    pub(crate) const fn view(&self) -> CorpusView<'_> {
        CorpusView { rows: self.rows, coded: self.packed.as_ref() }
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
