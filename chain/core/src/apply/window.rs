//! How far below the tip a transaction may have begun.
//!
//! Key conflicts are found in the history, which has every block. Supplied deltas and additions are compared with those
//! of the last [`BEGIN_WINDOW`](crate::BEGIN_WINDOW) blocks, which are kept in memory. Nothing is known below the
//! horizon of a pruned chain.

use crate::model::changeset::Changeset;
use crate::primitives::ids::Height;

/// Which changesets must have begun within the window.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Window {
    /// All of them: the rule of a cluster below version 5.
    ForAll,
    /// Those with a supplied delta or an addition. It accepts all that `ForAll` accepts.
    ForDeltas,
    /// The same for the changesets of a block. One that began below today's horizon keeps its verdict.
    Replay,
}

impl Window {
    /// Whether the changeset is too old to commit on top of `tip`.
    pub(super) fn excludes(self, changeset: &Changeset, tip: Height) -> bool {
        changeset.began_before_window(tip)
            && (self == Self::ForAll || changeset.supplied_delta().is_some() || changeset.has_additions())
    }
}
