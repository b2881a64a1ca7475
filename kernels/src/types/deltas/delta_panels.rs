//! Dense deltas side by side: the layout in which a [`DeltaWindow`](crate::types::DeltaWindow) keeps embeddings.
//!
//! A panel has 64 columns of 16 deltas, with one delta in each lane, so no sum crosses lanes. The panels of one band of
//! columns are contiguous, because most comparisons end after the first band. The codes are the deltas' own: nothing is
//! rounded, and no second copy is needed.

use std::sync::OnceLock;

use crate::types::{DeltaBatch, DeltaVector};

/// Columns of a band.
pub(crate) const BAND: usize = 64;
/// Deltas of a panel.
pub(crate) const LANES: usize = 16;
/// Stands for the norm of a zero delta or an empty lane. No product comes near any multiple of it.
const UNREACHABLE: f32 = 1e30;

/// One band of 16 deltas.
#[derive(Debug, Clone, Copy)]
#[repr(C, align(64))]
pub(crate) struct Panel {
    /// For each two columns, their codes in each lane.
    pub(crate) pairs: [[[i16; 2]; LANES]; BAND / 2],
    /// The norm of each delta's columns after this band.
    pub(crate) tails: [f32; LANES],
}

/// A delta with its zeros, in whole bands.
#[derive(Debug)]
pub(crate) struct BandedDelta {
    pub(crate) codes: Vec<[i16; BAND]>,
    /// The squared norm of each band.
    pub(crate) squares: Vec<u64>,
    /// For each band, a bit for each column that is not zero.
    pub(crate) positions: Vec<u64>,
    pub(crate) summary: Summary,
}

/// What is known of a delta besides its codes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Summary {
    pub(crate) squared_norm: u64,
    pub(crate) nnz: u32,
    exponent: i8,
}

impl BandedDelta {
    #[inline(always)]
    pub(crate) fn new(delta: &DeltaVector) -> Self {
        let dim = delta.dim() as usize;
        let bands = dim.div_ceil(BAND);
        let mut codes = vec![[0; BAND]; bands];
        let mut positions = vec![0; bands];
        if delta.nnz() == dim {
            codes.as_flattened_mut()[..dim].copy_from_slice(delta.codes());
            for (band, bits) in positions.iter_mut().enumerate() {
                *bits = u64::MAX >> (BAND * (band + 1)).saturating_sub(dim);
            }
        } else {
            for (&index, &code) in delta.indices().iter().zip(delta.codes()) {
                let band = index as usize / BAND;
                let column = index as usize % BAND;
                codes[band][column] = code;
                positions[band] |= 1 << column;
            }
        }

        let mut squares = vec![0; bands];
        for (square, band) in squares.iter_mut().zip(&codes) {
            *square = band.iter().map(|&code| u64::from(u32::from(code.unsigned_abs()).pow(2))).sum();
        }
        let squared_norm = squares.iter().sum();
        let nnz = delta.nnz() as u32; // at most `MAX_NNZ`
        Self { codes, squares, positions, summary: Summary { squared_norm, nnz, exponent: delta.exponent() } }
    }

    /// For each band, the norm of the columns after it.
    #[inline(always)]
    pub(crate) fn tails(&self) -> impl Iterator<Item = f64> {
        self.squares.iter().scan(self.summary.squared_norm, |rest, square| {
            *rest -= square;
            Some((*rest as f64).sqrt())
        })
    }
}

/// Deltas of one dimension in panels.
#[derive(Debug, Clone)]
pub(crate) struct DeltaPanels {
    dim: u32,
    /// `[band][panel]`.
    pub(crate) bands: Vec<Vec<Panel>>,
    /// `[panel][lane]`.
    pub(crate) norms: Vec<[f32; LANES]>,
    pub(crate) summaries: Vec<Summary>,
    /// `[row][band]`.
    positions: Vec<u64>,
    /// All rows as a batch, once an accelerator has asked for them. It keeps its own copy of a batch that stays.
    batch: OnceLock<DeltaBatch>,
}

impl DeltaPanels {
    pub(crate) fn new(dim: u32) -> Self {
        let bands = vec![Vec::new(); (dim as usize).div_ceil(BAND)];
        Self {
            dim,
            bands,
            norms: Vec::new(),
            summaries: Vec::new(),
            positions: Vec::new(),
            batch: OnceLock::new(),
        }
    }

    pub(crate) const fn dim(&self) -> u32 {
        self.dim
    }

    pub(crate) const fn rows(&self) -> usize {
        self.summaries.len()
    }

    /// Appends a delta of this dimension.
    pub(crate) fn push(&mut self, delta: &DeltaVector) {
        let number = self.rows() / LANES;
        let lane = self.rows() % LANES;
        let delta = BandedDelta::new(delta);
        if lane == 0 {
            let empty = Panel { pairs: [[[0; 2]; LANES]; BAND / 2], tails: [0.0; LANES] };
            for band in &mut self.bands {
                band.push(empty);
            }
            self.norms.push([UNREACHABLE; LANES]);
        }

        for ((band, codes), tail) in self.bands.iter_mut().zip(&delta.codes).zip(delta.tails()) {
            let panel = &mut band[number];
            for (lanes, &pair) in panel.pairs.iter_mut().zip(codes.as_chunks().0) {
                lanes[lane] = pair;
            }
            panel.tails[lane] = tail as f32;
        }

        if delta.summary.nnz > 0 {
            self.norms[number][lane] = (delta.summary.squared_norm as f64).sqrt() as f32;
        }
        self.summaries.push(delta.summary);
        self.positions.extend(delta.positions);
        self.batch.take();
    }

    /// The codes of a row, zeros included, up to the end of the last band.
    pub(crate) fn codes(&self, row: usize) -> impl Iterator<Item = i16> {
        let panels = self.bands.iter().map(move |band| &band[row / LANES]);
        panels.flat_map(move |panel| panel.pairs.iter().flat_map(move |lanes| lanes[row % LANES]))
    }

    /// As [`BandedDelta::positions`].
    #[inline(always)]
    pub(crate) fn positions(&self, row: usize) -> &[u64] {
        &self.positions[row * self.bands.len()..][..self.bands.len()]
    }

    /// The delta that was pushed.
    pub(crate) fn delta(&self, row: usize) -> DeltaVector {
        let Summary { nnz, exponent, .. } = self.summaries[row];
        let mut indices = Vec::with_capacity(nnz as usize);
        let mut codes = Vec::with_capacity(nnz as usize);
        self.codes(row).enumerate().filter(|&(_, code)| code != 0).for_each(|(index, code)| {
            indices.push(index as u32);
            codes.push(code);
        });
        DeltaVector::from_checked(self.dim, indices, codes, exponent)
    }

    /// The rows from `first` on as a batch.
    pub(crate) fn to_batch(&self, first: usize) -> DeltaBatch {
        let mut batch = DeltaBatch::empty(self.dim);
        for row in first..self.rows() {
            batch.push(&self.delta(row));
        }
        batch
    }

    /// All rows as a batch, which is kept until the next push.
    pub(crate) fn cached_batch(&self) -> &DeltaBatch {
        self.batch.get_or_init(|| self.to_batch(0))
    }

    /// The batch of [`cached_batch`](Self::cached_batch), if it has been made.
    pub(crate) fn batch_if_cached(&self) -> Option<&DeltaBatch> {
        self.batch.get()
    }

    /// Bytes of memory, without the cached batch.
    pub(crate) fn bytes(&self) -> usize {
        let panels = self.bands.iter().map(|band| band.capacity() * size_of::<Panel>()).sum::<usize>();
        panels
            + size_of_val(&self.norms[..])
            + size_of_val(&self.summaries[..])
            + size_of_val(&self.positions[..])
    }
}
