//! What must hold in every state, and what must happen in some.

use crate::protocol::{Access, Part, Phase, Protocol, State, TRANSACTIONS, other};

impl Protocol {
    /// Once a part has committed, every other part has committed or still can.
    #[must_use]
    pub fn is_atomic(&self, state: &State) -> bool {
        self.in_committed(state, |part| part.applied || part.phase == Phase::Prepared)
    }

    /// Once a part has committed, a reader of any other part sees it or meets its lock.
    #[must_use]
    pub fn hides_halves(&self, state: &State) -> bool {
        self.in_committed(state, |part| part.applied || part.locked)
    }

    /// If both transactions commit, they read what they would have read one after the other.
    #[must_use]
    pub fn is_serializable(&self, state: &State) -> bool {
        let saw = |tx: usize, shard: usize| state.parts[tx][shard].saw_other == Some(true);
        let is_first = |first: usize| {
            let (second, wrote) = (other(first), self.access[first].map(|access| access == Access::Write));
            self.participants(first).all(|shard| !saw(first, shard))
                && self.participants(second).all(|shard| saw(second, shard) == wrote[shard])
        };
        !self.both_commit(state) || (0..TRANSACTIONS).any(is_first)
    }

    /// If all drivers die now, one round of recovery releases every lock and leaves no half of a transaction.
    #[must_use]
    pub fn recovers(&self, state: &State) -> bool {
        let mut state = *state;
        for tx in 0..TRANSACTIONS {
            for shard in self.participants(tx) {
                if state.parts[tx][shard].phase == Phase::Prepared {
                    let committed = self.decide(&mut state, tx, false);
                    state.parts[tx][shard].end(committed);
                }
            }
        }
        state.parts.iter().flatten().all(|part| !part.locked)
            && self.in_committed(&state, |part| part.applied)
    }

    /// Of two attempts at one request, at most one commits.
    #[must_use]
    pub fn commits_once(&self, state: &State) -> bool {
        !(self.is_one_request && self.both_commit(state))
    }

    /// Whether transaction 1 has committed.
    #[must_use]
    pub fn second_commits(&self, state: &State) -> bool {
        has_committed(state, 1)
    }

    /// Whether both transactions have committed.
    #[must_use]
    pub fn both_commit(&self, state: &State) -> bool {
        (0..TRANSACTIONS).all(|tx| has_committed(state, tx))
    }

    /// Whether each transaction needs a lock that the other holds.
    #[must_use]
    pub fn is_deadlocked(&self, state: &State) -> bool {
        let waits = |tx: usize, shard: usize| {
            state.parts[tx][shard].phase == Phase::Unknown && self.is_blocked(state, tx, shard)
        };
        (0..TRANSACTIONS).all(|tx| self.participants(tx).any(|shard| waits(tx, shard)))
    }

    /// Whether a condition holds for every part of every transaction that has committed.
    fn in_committed(&self, state: &State, holds: fn(&Part) -> bool) -> bool {
        (0..TRANSACTIONS)
            .filter(|&tx| has_committed(state, tx))
            .all(|tx| self.participants(tx).all(|shard| holds(&state.parts[tx][shard])))
    }
}

fn has_committed(state: &State, tx: usize) -> bool {
    state.parts[tx].iter().any(|part| part.applied)
}
