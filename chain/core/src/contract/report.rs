//! What a chain reports about rules: its counters, and the result of checking its history.

use super::Violation;
use crate::primitives::ids::Height;

/// Maximum violations that a [`HistoryCheck`] lists. It counts all of them.
pub const MAX_FINDINGS: usize = 1_000;

/// The work done for the contract since the chain was opened, including the blocks replayed then.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ContractStats {
    /// Vectors compared with a shape.
    pub checks: u64,
    /// Changesets refused for breaking a rule.
    pub refusals: u64,
    /// Codebook checks that a recently matched entry decided.
    pub fast_path_hits: u64,
    /// Codebook checks that needed the full search.
    pub fast_path_misses: u64,
}

/// What some rules would have refused in a range of blocks.
#[derive(Debug, Clone, Default, PartialEq)]
#[non_exhaustive]
pub struct HistoryCheck {
    /// Blocks read.
    pub blocks: u64,
    /// Changesets in them.
    pub changesets: u64,
    /// Changesets that break at least one rule.
    pub refused: u64,
    /// The counts of each rule, in the order given.
    pub rules: Vec<RuleTally>,
    /// The first violations in log order, at most one for each changeset and rule.
    pub findings: Vec<Finding>,
}

/// The counts of one rule in a [`HistoryCheck`].
#[derive(Debug, Clone, Default, PartialEq)]
#[non_exhaustive]
pub struct RuleTally {
    /// Name of the rule.
    pub rule: String,
    /// Changesets that write a key under its prefix.
    pub covered: u64,
    /// Changesets that break it.
    pub refused: u64,
    /// The largest margin by which one of them does, if any has a margin.
    pub max_margin: Option<f64>,
}

/// A committed changeset that breaks a rule.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Finding {
    /// Height of its block.
    pub height: Height,
    /// Its position in the block.
    pub position: usize,
    /// How it breaks the rule.
    pub violation: Violation,
}
