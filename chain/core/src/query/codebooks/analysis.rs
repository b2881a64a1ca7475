//! Validates the successive vectors of each key against the installed codebook.

use std::collections::BTreeMap;
use std::sync::Arc;

use tensor_kernels::{Decimal, DeltaVector};

use super::scope::stored_vector;
use super::{Error, Scanned, Scope, VectorKind};
use crate::chain::TensorChain;
use crate::codebook::validator::{
    RejectionReason, TransitionValidation, TransitionValidator, ValidationConfig,
};
use crate::codebook::{CodebookConfig, CodebookManager};
use crate::error::ChainError;
use crate::primitives::encoding::Decode;
use crate::primitives::ids::Height;
use crate::storage::error::StoreError;

/// Maximum length of [`Analysis::first_invalid`].
pub const MAX_LISTED_TRANSITIONS: usize = 20;
const PERCENTILES: [u8; 5] = [1, 5, 25, 50, 95];

/// What the transition validator says about the history. A *transition* is a write that replaces a key's vector with
/// another. An invalid one is counted under the first check that it fails.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Analysis {
    /// Epoch of the codebook.
    pub epoch: u64,
    /// The range and prefix. The kind is always keys.
    pub scanned: Scanned,
    /// The limits that were applied.
    pub config: ValidationConfig,
    /// Number of vectors written, including each key's first.
    pub vectors: u64,
    /// Number of transitions.
    pub transitions: u64,
    /// Transitions that pass every check.
    pub valid: u64,
    /// Transitions from a vector that is near no entry.
    pub invalid_from: u64,
    /// Transitions to a vector that is near no entry.
    pub invalid_to: u64,
    /// Transitions whose step is too long.
    pub too_far: u64,
    /// Mean distance between the old and the new vector; 0 if there are no transitions.
    pub mean_step: f64,
    /// Maximum of that distance.
    pub max_step: f64,
    /// Mean cosine similarity of the old and the new vector; 0 if there are no transitions.
    pub mean_similarity: f64,
    /// The earliest invalid transitions.
    pub first_invalid: Vec<InvalidTransition>,
    /// The percentiles 1, 5, 25, 50 and 95 of the cosine with the nearest entry, rounded down to three decimals. Each
    /// transition counts with the lower cosine of its two vectors. Empty if there are no transitions.
    pub similarity_percentiles: Vec<(u8, Decimal)>,
}

/// A transition that failed validation.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct InvalidTransition {
    /// The key.
    pub key: String,
    /// Height of the block that wrote the new vector.
    pub height: Height,
    /// Distance between the two vectors.
    pub step: f64,
    /// The first check that failed.
    pub reason: RejectionReason,
}

impl Analysis {
    /// The highest state threshold with two decimals that 99 % of the transitions reach.
    #[must_use]
    pub fn suggested_min_similarity(&self) -> Option<Decimal> {
        let lowest = self.similarity_percentiles.first()?.1.ten_thousandths();
        Some(Decimal::from_ten_thousandths(lowest.div_euclid(100) * 100))
    }

    const fn new(epoch: u64, scanned: Scanned, config: ValidationConfig) -> Self {
        Self {
            epoch,
            scanned,
            config,
            vectors: 0,
            transitions: 0,
            valid: 0,
            invalid_from: 0,
            invalid_to: 0,
            too_far: 0,
            mean_step: 0.0,
            max_step: 0.0,
            mean_similarity: 0.0,
            first_invalid: Vec::new(),
            similarity_percentiles: Vec::new(),
        }
    }

    #[expect(clippy::cast_precision_loss, reason = "a count far below 2^53")]
    fn record(&mut self, key: &str, height: Height, validation: TransitionValidation) {
        let step = validation.magnitude;
        self.transitions += 1;
        self.mean_step += (step - self.mean_step) / self.transitions as f64;
        self.mean_similarity +=
            (validation.direction_similarity - self.mean_similarity) / self.transitions as f64;
        self.max_step = self.max_step.max(step);
        *match validation.rejection_reason {
            None => &mut self.valid,
            Some(RejectionReason::InvalidFrom) => &mut self.invalid_from,
            Some(RejectionReason::InvalidTo) => &mut self.invalid_to,
            Some(RejectionReason::TooFar { .. }) => &mut self.too_far,
        } += 1;
        if let Some(reason) = validation.rejection_reason
            && self.first_invalid.len() < MAX_LISTED_TRANSITIONS
        {
            self.first_invalid.push(InvalidTransition { key: key.to_owned(), height, step, reason });
        }
    }
}

impl TensorChain {
    /// Validates every transition in the scope's range and prefix with the installed codebook; the scope's kind is not
    /// used. The old vector may be from before the range. A delete or a plain value ends a key's sequence.
    ///
    /// # Errors
    /// The chain has no codebook, the range or a limit is invalid, or storage cannot be read.
    pub fn analyze_transitions(&self, scope: &Scope, config: ValidationConfig) -> Result<Analysis, Error> {
        check(config)?;
        let (_, codebook) = self.installed_codebook()?;
        let scanned = self.resolve(&scope.clone().kind(VectorKind::Keys))?;
        let (blocks, dim) = (self.blocks_between(scanned.from, scanned.to), self.ledger()?.embedding_dim());
        let mut analysis = Analysis::new(codebook.epoch(), scanned, config);
        let manager = Arc::new(CodebookManager::new(codebook, CodebookConfig::default())?);
        let validator = TransitionValidator::new(Arc::clone(&manager), config);
        // By thousandths, so that memory does not grow with the number of transitions.
        let mut similarities = BTreeMap::<i32, u64>::new();
        let dense = |vector: &DeltaVector| vector.to_sparse().to_dense();
        for block in blocks {
            let block = block?;
            let height = block.header.height;
            // Only this block's writes are kept, so memory does not grow with the number of keys.
            let mut written: BTreeMap<&str, Option<&DeltaVector>> = BTreeMap::new();
            for operation in block.transactions().filter(|op| op.key().starts_with(&scope.prefix)) {
                let (key, new) = (operation.key(), stored_vector(operation, dim).map(|(_, vector)| vector));
                let earlier = written.insert(key, new);
                let Some(new) = new else { continue };
                analysis.vectors += 1;
                let old = match earlier {
                    Some(old) => old.cloned(),
                    None => self.vector_before(key, height)?.filter(|old| old.dim() == dim),
                };
                if let Some(old) = old {
                    let (old, new) = (dense(&old), dense(new));
                    analysis.record(key, height, validator.validate_globally(&old, &new)?);
                    let lower = manager.global().quantize(&old)?.1.min(manager.global().quantize(&new)?.1);
                    *similarities.entry((1e3 * lower).floor() as i32).or_default() += 1;
                }
            }
        }
        let percentile = |percent| Some((percent, percentile(&similarities, percent)?));
        analysis.similarity_percentiles = PERCENTILES.into_iter().filter_map(percentile).collect();
        Ok(analysis)
    }

    fn vector_before(&self, key: &str, height: Height) -> Result<Option<DeltaVector>, ChainError> {
        let Some(before) = height.previous().filter(|before| *before >= self.horizon()) else {
            return Ok(None);
        };
        let value = self.ledger()?.value_at(key, before)?;
        let vector = value.filter(|value| value.is_vector).map(|value| DeltaVector::from_bytes(&value.bytes));
        Ok(vector.transpose().map_err(|source| StoreError::State { key: key.to_owned(), source })?)
    }
}

/// The highest cosine that all but `percent` % of the counted thousandths reach.
fn percentile(counts: &BTreeMap<i32, u64>, percent: u8) -> Option<Decimal> {
    let mut below = counts.values().sum::<u64>() * u64::from(percent) / 100;
    let (thousandths, _) =
        counts.iter().find(|&(_, &count)| below.checked_sub(count).map(|rest| below = rest).is_none())?;
    Some(Decimal::from_ten_thousandths(10 * thousandths))
}

fn check(config: ValidationConfig) -> Result<(), Error> {
    let ValidationConfig { state_threshold: similarity, max_transition_magnitude: step, .. } = config;
    if !(-10_000..=10_000).contains(&similarity.ten_thousandths()) {
        return Err(Error::Invalid(format!("the minimum similarity must be from -1 to 1, not {similarity}")));
    }
    if step.ten_thousandths() < 0 {
        return Err(Error::Invalid(format!("the maximum step must not be negative, but is {step}")));
    }
    Ok(())
}
