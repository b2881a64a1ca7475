//! Validates states, and transitions between them, against the codebooks.
//!
//! The validator has no codebooks of its own. It shares them with its manager, so both see what either has learned.

use std::fmt;
use std::sync::Arc;

use tensor_kernels::Decimal;

use crate::codebook::{self, CodebookError, CodebookManager};

/// The conditions that a valid transition must satisfy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ValidationConfig {
    /// Minimum cosine similarity of a valid state to a codebook entry. Default 0.8.
    pub state_threshold: Decimal,
    /// Maximum distance between the two states of a transition. Default 1.
    pub max_transition_magnitude: Decimal,
    /// Whether the source state must be valid as well as the target state. Default true.
    pub strict_transition: bool,
}

impl Default for ValidationConfig {
    fn default() -> Self {
        Self {
            state_threshold: Decimal::from_ten_thousandths(8_000),
            max_transition_magnitude: Decimal::from_ten_thousandths(10_000),
            strict_transition: true,
        }
    }
}

/// The result of validating one transition.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct TransitionValidation {
    /// Whether every check passed.
    pub is_valid: bool,
    /// ‖to − from‖.
    pub magnitude: f64,
    /// Cosine similarity of the two states; 0 if either is zero.
    pub direction_similarity: f64,
    /// The first check that failed.
    pub rejection_reason: Option<RejectionReason>,
}

/// Why a transition is not valid.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum RejectionReason {
    /// The source state is not near any codebook entry.
    InvalidFrom,
    /// The target state is not near any codebook entry.
    InvalidTo,
    /// The states are too far apart.
    TooFar {
        /// Their distance.
        magnitude: f64,
        /// The maximum allowed distance.
        limit: Decimal,
    },
}

impl fmt::Display for RejectionReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::InvalidFrom => f.write_str("the source state is not near any codebook entry"),
            Self::InvalidTo => f.write_str("the target state is not near any codebook entry"),
            Self::TooFar { magnitude, limit } => {
                write!(f, "the states are {magnitude:.4} apart, more than {limit}")
            }
        }
    }
}

/// Why a path is invalid or could not be validated.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum PathError {
    /// The step from state `hop` to state `hop + 1` is not valid.
    #[error("hop {hop}: {reason}")]
    Hop {
        /// Index of the step's source state.
        hop: usize,
        /// Why the step is invalid.
        reason: RejectionReason,
    },
    /// A state is not valid input for the codebooks.
    #[error(transparent)]
    Codebook(#[from] CodebookError),
}

/// Validates transitions against the codebooks of one [`CodebookManager`].
///
/// ```
/// use std::sync::Arc;
/// use tensor_chain::{CodebookManager, GlobalCodebook, TransitionValidator};
/// let global = GlobalCodebook::from_centroids(vec![vec![1.0, 0.0], vec![0.0, 1.0]])?;
/// let manager = Arc::new(CodebookManager::new(global, Default::default())?);
/// let validator = TransitionValidator::new(manager, Default::default());
/// assert!(validator.validate_transition("users", &[1.0, 0.0], &[0.9, 0.1])?.is_valid);
/// assert!(!validator.validate_transition("users", &[1.0, 0.0], &[0.0, 1.0])?.is_valid); // √2 apart
/// # Ok::<(), tensor_chain::CodebookError>(())
/// ```
#[derive(Debug, Clone)]
pub struct TransitionValidator {
    manager: Arc<CodebookManager>,
    config: ValidationConfig,
}

impl TransitionValidator {
    /// Creates a validator that uses the codebooks of `manager`.
    #[must_use]
    pub const fn new(manager: Arc<CodebookManager>, config: ValidationConfig) -> Self {
        Self { manager, config }
    }

    /// The validator's settings.
    #[must_use]
    pub const fn config(&self) -> &ValidationConfig {
        &self.config
    }

    /// Whether `state` is near a global entry, or its residual near a local one of `domain`.
    ///
    /// # Errors
    /// The dimension differs from the codebook's, or a component is NaN or infinite.
    pub fn validate_state(&self, domain: &str, state: &[f32]) -> Result<bool, CodebookError> {
        self.manager.is_valid_state_at(domain, state, self.config.state_threshold)
    }

    /// Validates a transition: first both states (only the target unless `strict_transition` is set), then the distance
    /// between them.
    ///
    /// # Errors
    /// Same as [`validate_state`](Self::validate_state).
    pub fn validate_transition(
        &self,
        domain: &str,
        from: &[f32],
        to: &[f32],
    ) -> Result<TransitionValidation, CodebookError> {
        self.validate(from, to, |state| self.validate_state(domain, state))
    }

    /// Like [`validate_transition`](Self::validate_transition), but uses only the global codebook. Other nodes do not
    /// know what this node has learned, so nothing visible to them may depend on it.
    ///
    /// # Errors
    /// Same as [`validate_transition`](Self::validate_transition).
    pub fn validate_globally(&self, from: &[f32], to: &[f32]) -> Result<TransitionValidation, CodebookError> {
        let threshold = self.config.state_threshold;
        self.validate(from, to, |state| self.manager.global().is_valid_state(state, threshold))
    }

    fn validate(
        &self,
        from: &[f32],
        to: &[f32],
        is_valid: impl Fn(&[f32]) -> Result<bool, CodebookError>,
    ) -> Result<TransitionValidation, CodebookError> {
        let kernels = self.manager.global().kernels();
        let (from_is_valid, to_is_valid) = (is_valid(from)?, is_valid(to)?);
        let magnitude = codebook::distance(kernels, from, to)?;
        let limit = self.config.max_transition_magnitude;

        let rejection_reason = if !from_is_valid && self.config.strict_transition {
            Some(RejectionReason::InvalidFrom)
        } else if !to_is_valid {
            Some(RejectionReason::InvalidTo)
        } else if !codebook::distance_within(kernels, from, to, limit)? {
            Some(RejectionReason::TooFar { magnitude, limit })
        } else {
            None
        };
        Ok(TransitionValidation {
            is_valid: rejection_reason.is_none(),
            magnitude,
            direction_similarity: codebook::cosine(kernels, from, to)?,
            rejection_reason,
        })
    }

    /// Validates each (from, to) pair independently.
    ///
    /// # Errors
    /// The first error of [`validate_state`](Self::validate_state) for any pair.
    pub fn validate_batch<S: AsRef<[f32]>>(
        &self,
        domain: &str,
        transitions: &[(S, S)],
    ) -> Result<Vec<TransitionValidation>, CodebookError> {
        let validate = |(from, to): &(S, S)| self.validate_transition(domain, from.as_ref(), to.as_ref());
        transitions.iter().map(validate).collect()
    }

    /// Validates each step of a path in order. A path of fewer than two states is valid.
    ///
    /// # Errors
    /// [`PathError::Hop`] for the first invalid step. Otherwise the same as [`validate_state`](Self::validate_state).
    pub fn validate_path(&self, domain: &str, states: &[impl AsRef<[f32]>]) -> Result<(), PathError> {
        for (hop, pair) in states.windows(2).enumerate() {
            let verdict = self.validate_transition(domain, pair[0].as_ref(), pair[1].as_ref())?;
            if let Some(reason) = verdict.rejection_reason {
                return Err(PathError::Hop { hop, reason });
            }
        }
        Ok(())
    }

    /// Length of a path: the sum of the distances between successive states.
    ///
    /// # Errors
    /// The states differ in dimension, or a component is NaN or infinite.
    pub fn compute_path_drift(&self, states: &[impl AsRef<[f32]>]) -> Result<f64, CodebookError> {
        let kernels = self.manager.global().kernels();
        let mut drift = 0.0;
        for pair in states.windows(2) {
            drift += codebook::distance(kernels, pair[0].as_ref(), pair[1].as_ref())?;
        }
        Ok(drift)
    }

    /// Returns the index of the state farthest from the global codebook and its deviation, which is 1 − cosine
    /// similarity to the nearest entry. Ties go to the first state. `None` if there are no states.
    ///
    /// # Errors
    /// The codebook is empty, the dimension is wrong, or a component is NaN or infinite.
    pub fn find_max_deviation(
        &self,
        states: &[impl AsRef<[f32]>],
    ) -> Result<Option<(usize, f64)>, CodebookError> {
        let mut farthest: Option<(usize, f64)> = None;
        for (index, state) in states.iter().enumerate() {
            let (_, similarity) = self.manager.global().quantize(state.as_ref())?;
            let deviation = 1.0 - similarity;
            if farthest.is_none_or(|(_, greatest)| deviation > greatest) {
                farthest = Some((index, deviation));
            }
        }
        Ok(farthest)
    }

    /// Updates the local codebook of `domain` with each state.
    ///
    /// # Errors
    /// The codebook is empty, the dimension is wrong, or a component is NaN or infinite. The states before the failing
    /// one have been learned.
    pub fn learn_from_states(&self, domain: &str, states: &[impl AsRef<[f32]>]) -> Result<(), CodebookError> {
        states.iter().try_for_each(|state| self.manager.learn(domain, state.as_ref()).map(drop))
    }
}
