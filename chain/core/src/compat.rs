//! Earlier names of public types.

use crate::delta::merge::manager::ConflictDetector;
use crate::model::block::{ProposerSignature, RejectedDigest};
use crate::replicated::VoterSet;

// Callers could not import the variants of an enum through an alias. The compiler does not warn about a re-export.
#[deprecated(note = "use `Operation`")]
pub use crate::model::operation::Operation as Transaction;

/// An earlier name of [`ConflictDetector`].
#[deprecated(note = "use `ConflictDetector`")]
pub type ConsensusManager = ConflictDetector;

/// An earlier name of [`ProposerSignature`].
#[deprecated(note = "use `ProposerSignature`")]
pub type Stamp = ProposerSignature;

/// An earlier name of [`RejectedDigest`].
#[deprecated(note = "use `RejectedDigest`")]
pub type Omitted = RejectedDigest;

/// An earlier name of [`VoterSet`].
#[deprecated(note = "use `VoterSet`")]
pub type Electorate = VoterSet;
