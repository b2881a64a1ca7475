//! How far below the tip a transaction may have begun.
//!
//! Key conflicts are found in the history, which has every block. A supplied delta is compared with those of the last
//! [`BEGIN_WINDOW`] blocks that have any, and an addition with those of the last [`BEGIN_WINDOW`] blocks of any kind.
//! Nothing is known below the horizon of a pruned chain.

use crate::apply::head::Head;
use crate::model::changeset::Changeset;
use crate::model::operation::BEGIN_WINDOW;
use crate::primitives::ids::Height;

/// The rule that limits a transaction's age. Each accepts all that those before it accept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Window {
    /// Every changeset must have begun within the last blocks: the rule of a cluster below version 5.
    ForAll,
    /// Only those with a supplied delta or an addition must: the rule below version 9.
    ForDeltas,
    /// Blocks without a supplied delta do not age a changeset that has one. Deltas up to the given height count as
    /// forgotten, because a node that started from a base of an earlier version may lack them.
    DeltaBlocks {
        /// [`BEGIN_WINDOW`] blocks below the tip at the time of the upgrade.
        known_after: Height,
    },
    /// The same for the changesets of a block. One that began below what this node knows keeps its verdict.
    Replay,
}

impl Window {
    /// The rule of a chain without a cluster.
    pub(crate) const STANDALONE: Self = Self::DeltaBlocks { known_after: Height::GENESIS };

    /// The height that is [`BEGIN_WINDOW`] blocks below `tip`.
    pub(crate) const fn start(tip: Height) -> Height {
        Height(tip.0.saturating_sub(BEGIN_WINDOW))
    }

    /// The lowest height at which a changeset with a supplied delta may begin, however few deltas have followed.
    pub(crate) fn oldest_delta_begin(self, tip: Height) -> Height {
        match self {
            Self::ForAll | Self::ForDeltas => Self::start(tip),
            Self::DeltaBlocks { known_after } => known_after.min(Self::start(tip)),
            Self::Replay => Height::GENESIS,
        }
    }

    /// Whether the heights alone say that the changeset is too old to commit on top of the head.
    pub(crate) fn excludes_by_height(self, changeset: &Changeset, head: &Head) -> bool {
        let (Some(begin), tip) = (changeset.begin_height(), head.tip.height) else { return false };
        begin < head.horizon && self != Self::Replay
            || begin < Self::start(tip) && (self == Self::ForAll || changeset.has_additions())
            || begin < self.oldest_delta_begin(tip) && changeset.supplied_delta().is_some()
    }

    /// Whether the changeset is too old to commit on top of the head, which must have recalled what it needs.
    pub(super) fn excludes(self, changeset: &Changeset, head: &Head) -> bool {
        let oldest = if self == Self::Replay { head.deltas.expired() } else { head.deltas.complete_after() };
        self.excludes_by_height(changeset, head)
            || changeset.supplied_delta().is_some()
                && changeset.begin_height().is_some_and(|begin| begin < oldest)
    }
}
