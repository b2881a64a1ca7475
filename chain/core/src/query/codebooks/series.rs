//! The quantisation error of the history against one codebook, as a series over heights with its change points.

use super::change_point::{Change, lasting_change, lasting_changes};
use super::{Error, Errors, Scanned, Scope};
use crate::chain::TensorChain;
use crate::codebook::GlobalCodebook;
use crate::codebook::fit::Quantizer;
use crate::ledger::read_limits;
use crate::primitives::ids::Height;

/// Maximum points of a [`DriftSeries`].
pub const MAX_DRIFT_POINTS: usize = 10_000;

/// The error over a range of heights. Every block is compared with the same codebook, so a change in the series is a
/// change in the data.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct DriftSeries {
    /// Epoch of the codebook; 0 for one that was never installed.
    pub epoch: u64,
    /// The vectors that were compared with it.
    pub scanned: Scanned,
    /// All of them together.
    pub errors: Errors,
    /// Ascending. Each point covers about the same number of blocks with vectors.
    pub points: Vec<DriftPoint>,
    /// The first lasting change, if there is one. It does not depend on the number of points.
    pub change: Option<DriftChange>,
    /// Every lasting change, up to 32. Each is measured from the one before, and its `after` reaches to the next.
    pub changes: Vec<DriftChange>,
}

/// The errors of consecutive blocks.
#[derive(Debug, Clone, Copy, PartialEq)]
#[non_exhaustive]
pub struct DriftPoint {
    /// The first block.
    pub from: Height,
    /// The last block.
    pub to: Height,
    /// Their vectors; there is at least one.
    pub errors: Errors,
}

/// The height from which the blocks' mean error stays above, or stays below, its level at the start of the range.
///
/// A change needs 8 blocks with vectors on each side, and a shift of at least 0.01, half a standard deviation and six
/// standard errors. A burst that ends is not a change.
#[derive(Debug, Clone, Copy, PartialEq)]
#[non_exhaustive]
pub struct DriftChange {
    /// The first block at the new level.
    pub height: Height,
    /// Mean error of the blocks at the initial level.
    pub before: f64,
    /// Mean error of the blocks from `height` on.
    pub after: f64,
}

impl TensorChain {
    /// Compares the vectors of `scope` with the installed codebook, including those older than it, and returns at most
    /// `points` points.
    ///
    /// # Errors
    /// The chain has no codebook, the range is invalid, `points` is outside 1..=[`MAX_DRIFT_POINTS`], or storage cannot
    /// be read.
    pub fn drift_series(&self, scope: &Scope, points: usize) -> Result<DriftSeries, Error> {
        self.drift_series_from(&self.installed_codebook()?.1, scope, points)
    }

    /// Like [`drift_series`](Self::drift_series), with any codebook.
    ///
    /// # Errors
    /// The codebook is empty or has the wrong dimension. Otherwise the same as [`drift_series`](Self::drift_series).
    pub fn drift_series_from(
        &self,
        codebook: &GlobalCodebook,
        scope: &Scope,
        points: usize,
    ) -> Result<DriftSeries, Error> {
        if !(1..=MAX_DRIFT_POINTS).contains(&points) {
            return Err(Error::Invalid(format!("a series has 1 to {MAX_DRIFT_POINTS} points, not {points}")));
        }
        self.check_codebook_dimension(codebook)?;
        let quantizer = Quantizer::new(codebook, self.kernels()?)?;
        let scanned = self.resolve(scope)?;
        let mut blocks = Vec::new();
        self.scan(&scanned, |height, vectors| {
            let errors = quantizer.fit(vectors)?.into_iter().map(|fit| Errors::one(fit.error));
            let errors = errors.fold(Errors::default(), Errors::merge);
            // With its mean and the two prefix sums of that.
            read_limits::charge(|| size_of::<DriftPoint>() + 3 * size_of::<f64>())?;
            blocks.push(DriftPoint { from: height, to: height, errors });
            Ok(())
        })?;
        let means: Vec<f64> = blocks.iter().map(|block| block.errors.mean().unwrap_or_default()).collect();
        let at_height =
            |Change { index, before, after }| DriftChange { height: blocks[index].from, before, after };
        let change = lasting_change(&means).map(at_height);
        let changes = lasting_changes(&means).into_iter().map(at_height).collect();
        let count = points.min(blocks.len());
        let bound = |point: usize| point * blocks.len() / count;
        let points = (0..count).filter_map(|point| merged(&blocks[bound(point)..bound(point + 1)])).collect();
        let errors = merged(&blocks).map(|all| all.errors).unwrap_or_default();
        Ok(DriftSeries { epoch: codebook.epoch(), scanned, errors, points, change, changes })
    }
}

fn merged(blocks: &[DriftPoint]) -> Option<DriftPoint> {
    blocks.iter().copied().reduce(|a, b| DriftPoint {
        from: a.from,
        to: b.to,
        errors: a.errors.merge(b.errors),
    })
}
