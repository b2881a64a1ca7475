//! The demo's analysis for any chain. Memory use does not grow with the chain's length.

use tensor_chain::{Block, ChainError, Height, Parameters, TensorChain, Tip};
use tensor_kernels::{DeltaVector, SparseVec};

use super::answer::Codebook;
use super::{LARGEST, SIMILAR, WINDOW, analysis};
use crate::classes::{self, Classes};

/// Maximum points of a curve over the chain. A point of a longer chain stands for several blocks.
const MAX_POINTS: u64 = 1_000;
/// Maximum points of the stacked conflict classes.
const MAX_SPANS: usize = 256;
/// Maximum components, and maximum deltas, that the codebook is trained on.
const MAX_SAMPLE: (usize, usize) = (1 << 21, 8_192);
/// For how many of the largest moves similar blocks are listed.
const EVENTS: usize = 2;
/// Keys that are shown of a block.
const KEYS: usize = 3;

/// What the page of a chain shows.
pub struct Survey {
    pub tip: Tip,
    pub(crate) parameters: Parameters,
    pub(crate) transactions: u64,
    pub(crate) writes: u64,
    /// Transactions with a supplied delta.
    pub(crate) supplied: u64,
    /// For each run of blocks, the height and the norm of its largest delta.
    pub(crate) norms: Vec<(u64, f64)>,
    /// The blocks with the largest deltas, by descending norm.
    pub(crate) largest: Vec<Shown>,
    /// The conflict classes of consecutive windows of supplied deltas, with the height at which they end.
    pub(crate) spans: Vec<(u64, Classes)>,
    /// A block, followed by the blocks that are most similar to it.
    pub(crate) alike: Vec<Vec<Shown>>,
    /// The codebook of a sample of the blocks' deltas, and how many of them each entry stands for.
    pub(crate) codebook: Option<(Codebook, Vec<u64>)>,
}

/// A block in a table.
pub(crate) struct Shown {
    pub(crate) height: u64,
    pub(crate) timestamp_ms: u64,
    /// The keys of its first writes.
    pub(crate) keys: Vec<String>,
    pub(crate) writes: usize,
    pub(crate) delta: SparseVec,
    /// A norm or a cosine.
    pub(crate) figure: f64,
}

impl Shown {
    fn of(block: &Block, figure: f64) -> Result<Self, ChainError> {
        let writes = || block.changesets.iter().flat_map(|changeset| changeset.transactions());
        Ok(Self {
            height: block.header.height.0,
            timestamp_ms: block.header.timestamp_ms,
            keys: writes().take(KEYS).map(|write| write.key().to_owned()).collect(),
            writes: writes().count(),
            delta: block.header.delta.to_sparse()?,
            figure,
        })
    }
}

impl Survey {
    /// Reads the whole chain, and calls `step` for each block after genesis.
    pub fn of(chain: &TensorChain, step: impl Fn()) -> Result<Self, ChainError> {
        let (params, kernels, tip) = (chain.params()?, chain.kernels()?, chain.tip());
        let mut survey = Self {
            tip,
            parameters: params.into(),
            transactions: 0,
            writes: 0,
            supplied: 0,
            norms: Vec::new(),
            largest: Vec::new(),
            spans: Vec::new(),
            alike: Vec::new(),
            codebook: None,
        };
        let sample_size = (MAX_SAMPLE.0 / params.embedding_dim.get() as usize).min(MAX_SAMPLE.1);
        let sample_every = survey.tip.height.0.div_ceil(sample_size as u64).max(1);
        let (mut sample, mut window, mut spans) = (Vec::new(), Vec::<DeltaVector>::new(), Spans::new());
        let classify = |window: &[DeltaVector]| {
            classes::by_window(kernels, window, WINDOW, &params.thresholds).map(|all| classes::total(&all))
        };
        for block in chain.iter().skip(1) {
            let block = block?;
            let (height, delta) = (block.header.height.0, block.header.delta.to_sparse()?);
            survey.note_move(&block, &delta)?;
            if height.is_multiple_of(sample_every) && !delta.indices().is_empty() {
                sample.extend(delta.to_dense());
            }
            for changeset in &block.changesets {
                survey.transactions += 1;
                survey.writes += changeset.transactions().len() as u64;
                survey.supplied += u64::from(changeset.supplied_delta().is_some());
                window.extend(changeset.supplied_delta().cloned());
                if window.len() == WINDOW {
                    spans.push(height, classify(&window)?);
                    window.clear();
                }
            }
            step();
        }
        if window.len() > 1 {
            spans.push(survey.tip.height.0, classify(&window)?);
        }
        survey.spans = spans.spans;
        let events = survey.largest.iter().take(EVENTS);
        survey.alike = events.map(|event| alike(chain, event)).collect::<Result<_, _>>()?;
        let dim = params.embedding_dim.get() as usize;
        // With fewer than four deltas an entry, a codebook would only repeat them.
        let entries = (sample.len() / dim / 4).min(analysis::ENTRIES);
        if entries > 1 {
            survey.codebook = Some(analysis::codebook_of_rows(kernels, &sample, dim, entries)?);
        }
        Ok(survey)
    }

    fn note_move(&mut self, block: &Block, delta: &SparseVec) -> Result<(), ChainError> {
        let height = block.header.height.0;
        let norm = delta.values().iter().map(|&value| f64::from(value).powi(2)).sum::<f64>().sqrt();
        let run = self.tip.height.0.div_ceil(MAX_POINTS).max(1);
        match self.norms.last_mut() {
            Some(last) if last.0 / run == height / run => {
                if norm > last.1 {
                    *last = (height, norm);
                }
            }
            _ => self.norms.push((height, norm)),
        }
        let rank = self.largest.partition_point(|other| other.figure >= norm);
        if rank < LARGEST && norm > 0.0 {
            self.largest.insert(rank, Shown::of(block, norm)?);
            self.largest.truncate(LARGEST);
        }
        Ok(())
    }
}

/// The block itself and its nearest neighbours.
fn alike(chain: &TensorChain, event: &Shown) -> Result<Vec<Shown>, ChainError> {
    let similar = chain.similar(&event.delta, SIMILAR + 2)?;
    let others = similar.iter().filter(|other| ![0, event.height].contains(&other.height.0)).take(SIMILAR);
    std::iter::once((Height(event.height), 1.0))
        .chain(others.map(|other| (other.height, other.score)))
        .map(|(height, score)| {
            Shown::of(&chain.get_block(height)?.ok_or(ChainError::BlockNotFound(height))?, score)
        })
        .collect()
}

/// Sums of consecutive windows. Whenever there are too many, neighbours are merged.
struct Spans {
    spans: Vec<(u64, Classes)>,
    windows: usize,
    windows_per_span: usize,
}

impl Spans {
    const fn new() -> Self {
        Self { spans: Vec::new(), windows: 0, windows_per_span: 1 }
    }

    fn push(&mut self, height: u64, window: Classes) {
        let merge =
            |left: (u64, Classes), right: (u64, Classes)| (right.0, classes::total(&[left.1, right.1]));
        if self.windows == MAX_SPANS * self.windows_per_span {
            self.spans = self.spans.as_chunks().0.iter().map(|&[left, right]| merge(left, right)).collect();
            self.windows_per_span *= 2;
        }
        match self.spans.last_mut() {
            Some(last) if !self.windows.is_multiple_of(self.windows_per_span) => {
                *last = merge(*last, (height, window));
            }
            _ => self.spans.push((height, window)),
        }
        self.windows += 1;
    }
}
