//! Searches all states of the model with stateright.
#![expect(clippy::print_stderr, reason = "the test reports the size of its search")]

use stateright::{Checker, HasDiscoveries, Model, Property};
use tensor_model::Access::{Read, Skip, Write};
use tensor_model::{Access, Action, Bug, Protocol, State};

/// Two transfers with different deciders.
const TRANSFERS: [[Access; 3]; 2] = [[Write, Write, Write], [Skip, Write, Write]];
/// Each writes a key that the other only reads, and neither decider writes.
const WRITE_SKEW: [[Access; 3]; 2] = [[Read, Write, Read], [Skip, Read, Write]];
/// One decider for both.
const ONE_DECIDER: [[Access; 3]; 2] = [[Write, Write, Skip], [Write, Read, Write]];
/// Two attempts at one request.
const RESTART: [[Access; 3]; 2] = [[Write, Read, Write]; 2];

fn protocol(access: [[Access; 3]; 2], bug: Option<Bug>) -> Checked {
    Checked(Protocol { access, is_one_request: access == RESTART, bug })
}

struct Checked(Protocol);

impl Model for Checked {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State::default()]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        self.0.actions(state, actions);
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        Some(self.0.step(*state, action)).filter(|next| next != state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let mut properties = vec![
            Property::<Self>::always("atomic", |model, state| model.0.is_atomic(state)),
            Property::<Self>::always("no half is visible", |model, state| model.0.hides_halves(state)),
            Property::<Self>::always("serializable", |model, state| model.0.is_serializable(state)),
            Property::<Self>::always("recovers", |model, state| model.0.recovers(state)),
            Property::<Self>::always("commits once", |model, state| model.0.commits_once(state)),
            Property::<Self>::sometimes("the second commits", |model, state| model.0.second_commits(state)),
        ];
        if !self.0.is_one_request {
            properties.extend([
                Property::<Self>::sometimes("both commit", |model, state| model.0.both_commit(state)),
                Property::<Self>::sometimes("deadlock", |model, state| model.0.is_deadlocked(state)),
            ]);
        }
        properties
    }
}

#[test]
fn every_state_has_the_properties() {
    for access in [TRANSFERS, WRITE_SKEW, ONE_DECIDER, RESTART] {
        let checker = protocol(access, None).checker().spawn_bfs().join();
        checker.assert_properties();
        eprintln!("{access:?}: {} states", checker.unique_state_count());
    }
}

#[test]
fn planted_bugs_are_found() {
    for (bug, access, property) in [
        (Bug::TimesOutAlone, TRANSFERS, "atomic"),
        (Bug::IncompleteVotes, TRANSFERS, "atomic"),
        (Bug::SnapshotWithoutLocks, TRANSFERS, "no half is visible"),
        (Bug::SnapshotWithoutLocks, WRITE_SKEW, "serializable"),
        (Bug::ForgetsTooEarly, TRANSFERS, "recovers"),
        (Bug::RestartsUndecided, RESTART, "commits once"),
    ] {
        let checker = protocol(access, Some(bug)).checker();
        let checker = checker.finish_when(HasDiscoveries::AnyOf([property].into())).spawn_bfs().join();
        let steps = checker.assert_any_discovery(property).into_actions();
        eprintln!("{bug:?} breaks \"{property}\": {steps:?}");
    }
}
