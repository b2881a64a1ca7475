//! Drift: the quantization error of each block's delta, and its trend.
//!
//! For a block with delta x ≠ 0 and nearest entry c, the error is e = ‖x − s·c‖ / ‖x‖. If the codebook looks up by
//! distance, s = 1. If it looks up by cosine, only directions matter: s·c is the multiple of c nearest to x, and e is
//! the sine of the angle between them.

use std::collections::BTreeMap;

use tensor_kernels::{DeltaSum, Metric};

use crate::apply::active_codebook::{self, ActiveCodebook, CODEBOOK_KEY};
use crate::chain::TensorChain;
use crate::codebook::GlobalCodebook;
use crate::error::ChainError;
use crate::ledger::read_limits;
use crate::model::block::Block;
use crate::primitives::encoding::Decode;
use crate::primitives::ids::Height;

/// The quantization error of one block's delta.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct BlockDrift {
    /// Height of the block.
    pub height: Height,
    /// Distance from the delta to its codebook entry, relative to the norm of the delta.
    pub error: f64,
}

/// Drift over a range of blocks.
#[derive(Debug, Clone, PartialEq)]
pub struct Drift {
    /// Every block of the range that has a delta and a code, ascending.
    pub blocks: Vec<BlockDrift>,
    /// Sum of their errors.
    pub total: f64,
    /// Mean error; 0 if there are no blocks.
    pub mean: f64,
    /// Maximum error; 0 if there are no blocks.
    pub max: f64,
    /// Least-squares slope of error against height: the growth of the error per block.
    pub slope: f64,
}

impl TensorChain {
    /// Computes the drift of the blocks `start..=end` from the codes in their headers. The range is empty if `start` is
    /// above `end`. Blocks from before the first codebook have no codes and are skipped. A start at genesis stands for
    /// the horizon.
    ///
    /// # Errors
    /// [`BlockNotFound`](ChainError::BlockNotFound) if either height is above the tip, or a storage error.
    pub fn drift(&self, start: Height, end: Height) -> Result<Drift, ChainError> {
        let epoch_at = |height| {
            let block = self.get_block(height)?.ok_or(ChainError::BlockNotFound(height))?;
            Ok::<_, ChainError>(block.header.codebook_epoch)
        };
        let start = self.store().start_at(start)?;
        let wanted = epoch_at(start)?..=epoch_at(end)?;
        // A part at a time: a chain may have had many codebooks.
        let (mut epochs, mut next) = (BTreeMap::new(), Some(Height::GENESIS));
        // A pruned chain has no write of the one that was active at its horizon.
        let first = self.get_at(CODEBOOK_KEY, self.horizon())?;
        let first =
            first.and_then(|bytes| ActiveCodebook::of(&GlobalCodebook::from_bytes(&bytes).ok()?).ok());
        epochs.extend(first.map(|book| (book.epoch(), book)));
        while let Some(from) = next {
            let page = self.history_page(CODEBOOK_KEY, from)?;
            let read = |transaction| ActiveCodebook::of(&active_codebook::read(transaction)?.ok()?).ok();
            let books = page.changes.iter().filter_map(|(_, transaction)| read(transaction));
            let books = books.map(|book| (book.epoch(), book));
            epochs.extend(books.filter(|(epoch, _)| wanted.contains(epoch)));
            next = page.next;
        }
        self.drift_by(start, end, |block| {
            let code = block.header.quantized_codes.first().copied();
            Ok(epochs.get(&block.header.codebook_epoch).zip(code))
        })
    }

    /// Like [`drift`](Self::drift), but quantizes with `codebook` instead of using the codes in the headers.
    ///
    /// # Errors
    /// The codebook has the wrong dimension or no integer form. Otherwise the same as [`drift`](Self::drift).
    pub fn drift_from(
        &self,
        codebook: &GlobalCodebook,
        start: Height,
        end: Height,
    ) -> Result<Drift, ChainError> {
        let book = ActiveCodebook::of(codebook)?;
        let kernels = self.kernels()?;
        self.drift_by(start, end, |block| {
            Ok(book.quantize(kernels, &block.header.delta)?.map(|code| (&book, code)))
        })
    }

    fn drift_by<'v>(
        &self,
        start: Height,
        end: Height,
        code: impl Fn(&Block) -> Result<Option<(&'v ActiveCodebook, u16)>, ChainError>,
    ) -> Result<Drift, ChainError> {
        let tip = self.ledger()?.tip().height;
        if let Some(above) = [start, end].into_iter().find(|height| *height > tip) {
            return Err(ChainError::BlockNotFound(above));
        }
        let mut blocks = Vec::new();
        for height in (self.store().start_at(start)?.0..=end.0).map(Height) {
            let block = self.get_block(height)?.ok_or(ChainError::BlockNotFound(height))?;
            if let Some((book, code)) = code(&block)? {
                read_limits::charge(size_of::<BlockDrift>)?;
                let error = book.error(code, &block.header.delta);
                blocks.extend(error.map(|error| BlockDrift { height, error }));
            }
        }
        Ok(Drift::of(blocks))
    }
}

impl Drift {
    /// Sums in ascending height.
    #[expect(clippy::cast_precision_loss, reason = "heights and counts far below 2^53")]
    fn of(blocks: Vec<BlockDrift>) -> Self {
        let count = blocks.len().max(1) as f64;
        let total = blocks.iter().fold(0.0, |total, block| total + block.error); // `sum` of nothing is -0
        let mean = total / count;
        let max = blocks.iter().map(|block| block.error).fold(0.0, f64::max);
        let mean_height = blocks.iter().map(|block| block.height.0 as f64).sum::<f64>() / count;
        let (mut covariance, mut variance) = (0.0, 0.0);
        for block in &blocks {
            let distance = block.height.0 as f64 - mean_height;
            covariance += distance * (block.error - mean);
            variance += distance * distance;
        }
        let slope = if variance > 0.0 { covariance / variance } else { 0.0 };
        Self { blocks, total, mean, max, slope }
    }
}

impl ActiveCodebook {
    /// The quantization error of a delta, relative to its norm; `None` for a zero delta or an unknown code.
    #[expect(clippy::cast_precision_loss, reason = "rounds once, the same on every machine")]
    fn error(&self, code: u16, delta: &DeltaSum) -> Option<f64> {
        let entry = self.book.entry(usize::from(code)).filter(|_| !delta.is_zero())?;
        let scale = |exponent: i8| libm::ldexp(1.0, i32::from(exponent));
        let mut x = vec![0.0; entry.len()];
        for (&index, &component) in delta.indices().iter().zip(delta.components()) {
            *x.get_mut(index as usize)? = component as f64 * scale(delta.exponent());
        }
        let c: Vec<f64> =
            entry.iter().map(|&component| f64::from(component) * scale(self.book.exponent())).collect();
        let dot = |a: &[f64], b: &[f64]| a.iter().zip(b).map(|(a, b)| a * b).sum::<f64>();
        let s = match self.metric {
            Metric::Cosine => dot(&x, &c) / dot(&c, &c).max(f64::MIN_POSITIVE),
            Metric::Dot | Metric::L2 => 1.0,
        };
        let missed: Vec<f64> = x.iter().zip(&c).map(|(x, c)| x - s * c).collect();
        Some((dot(&missed, &missed) / dot(&x, &x)).sqrt())
    }
}
