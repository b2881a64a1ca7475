//! How often each entry of the codebook is the nearest one, and the error that is left.

use super::{Error, Scanned, Scope};
use crate::chain::TensorChain;
use crate::codebook::GlobalCodebook;
use crate::codebook::fit::Quantizer;
use crate::primitives::ids::Height;

/// The errors of a set of vectors.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
#[non_exhaustive]
pub struct Errors {
    /// Number of vectors.
    pub vectors: u64,
    /// Sum of their errors.
    pub total: f64,
    /// Maximum error; 0 if there are no vectors.
    pub max: f64,
}

impl Errors {
    /// Mean error; `None` if there are no vectors.
    #[must_use]
    #[expect(clippy::cast_precision_loss, reason = "a count far below 2^53")]
    pub fn mean(&self) -> Option<f64> {
        (self.vectors > 0).then(|| self.total / self.vectors as f64)
    }

    pub(super) const fn one(error: f64) -> Self {
        Self { vectors: 1, total: error, max: error }
    }

    pub(super) fn merge(self, other: Self) -> Self {
        let (vectors, total) = (self.vectors + other.vectors, self.total + other.total);
        Self { vectors, total, max: self.max.max(other.max) }
    }
}

/// The installed codebook and its use.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Usage {
    /// The codebook at the tip.
    pub codebook: GlobalCodebook,
    /// Height of the block that installed it.
    pub installed_at: Height,
    /// The vectors that were compared with it, which may be older than the codebook.
    pub scanned: Scanned,
    /// For each entry in the order of ids, the vectors that are nearest to it.
    pub entries: Vec<Errors>,
    /// All vectors together.
    pub errors: Errors,
}

impl TensorChain {
    /// Quantizes the vectors of `scope` with the installed codebook and counts them by entry.
    ///
    /// # Errors
    /// The chain has no codebook, the range is invalid, or storage cannot be read.
    pub fn codebook_usage(&self, scope: &Scope) -> Result<Usage, Error> {
        let (installed_at, codebook) = self.installed_codebook()?;
        let scanned = self.resolve(scope)?;
        let quantizer = Quantizer::new(&codebook, self.kernels()?)?;
        let mut entries = vec![Errors::default(); codebook.len()];
        self.scan_with_live(scope, &scanned, |vectors| {
            for fit in quantizer.fit(vectors)? {
                entries[fit.entry] = entries[fit.entry].merge(Errors::one(fit.error));
            }
            Ok(())
        })?;
        let errors = entries.iter().copied().fold(Errors::default(), Errors::merge);
        Ok(Usage { codebook, installed_at, scanned, entries, errors })
    }
}
