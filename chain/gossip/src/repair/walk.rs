//! The initiator's side of one anti-entropy session, called a walk. The peer keeps no state.
//!
//! The walk compares roots, descends the tree level by level to the buckets that differ, and then repairs a few buckets
//! at a time: it lists their leaves, pulls what is missing here, and pushes what is missing there.

use std::collections::VecDeque;

use super::difference::Comparison;
use super::message::{Body, MAX_POSITIONS, Message};
use super::queue::Queue;
use super::report::Phase;
use crate::merkle::{FANOUT, Fingerprint, Position};
use crate::store::State;

/// Buckets repaired together. At a million keys they hold about 2,000.
const BUCKETS_PER_STEP: usize = 128;
/// How often a walk starts over because one side adopted a checkpoint.
const MAX_RESTARTS: u8 = 4;

/// The walk cannot go on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Failure {
    /// The response does not answer the request.
    Unexpected,
    /// A timeout, a refusal, a disk error, or epochs that keep changing.
    Interrupted,
}

/// What merging a response's entries did.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Outcome {
    pub(super) changed: bool,
    pub(super) refused: bool,
}

/// The request in flight.
#[derive(Debug)]
enum Step {
    Root,
    /// These nodes, and whether this is the first pass over them.
    List(Vec<Position>, bool),
    Pull(Comparison, bool),
    Push,
}

#[derive(Debug)]
pub(super) struct Walk {
    pub(super) phase: Phase,
    /// Whether both sides have accepted every entry so far.
    pub(super) whole: bool,
    /// The share of the root's subtrees that are equal, once known.
    pub(super) similarity: Option<f64>,
    salt: u64,
    epoch: u64,
    restarts: u8,
    step: Step,
    /// The nodes that differ and have not been listed, upper levels first.
    pending: VecDeque<Position>,
    /// Buckets that need another pass.
    again: Vec<Position>,
    offers: Queue,
}

impl Walk {
    pub(super) fn new(phase: Phase, epoch: u64, salt: u64) -> Self {
        Self {
            phase,
            whole: true,
            similarity: None,
            salt,
            epoch,
            restarts: 0,
            step: Step::Root,
            pending: VecDeque::new(),
            again: Vec::new(),
            offers: Queue::default(),
        }
    }

    /// Takes a response whose entries or checkpoint the store already has. Returns the next request, or `None` at the
    /// end.
    pub(super) fn advance(
        &mut self,
        state: &State,
        response: &Message,
        outcome: Outcome,
    ) -> Result<Option<Body>, Failure> {
        if response.body == Body::Refused {
            return Err(Failure::Interrupted);
        }
        if response.epoch != state.epoch() || self.epoch != state.epoch() {
            return self.restart(state, response.epoch).map(Some);
        }
        if response.root == state.root() {
            self.similarity.get_or_insert(1.0);
            self.whole = true;
            return Ok(None);
        }
        self.whole &= !outcome.refused;
        match (std::mem::replace(&mut self.step, Step::Root), &response.body) {
            (Step::Root, Body::Root) if self.phase == Phase::Finalization => return Ok(None),
            (Step::Root, Body::Root) => self.pending.push_back(Position::ROOT),
            (Step::List(positions, first), Body::Listed(lists)) if lists.len() == positions.len() => {
                if self.phase == Phase::DataReconciliation {
                    self.descend(state, &positions, lists)?;
                } else if let Some(pull) = self.compare(state, &positions, lists, first) {
                    return Ok(Some(pull));
                }
            }
            (Step::Pull(comparison, first), Body::Pulled(pulled)) => {
                comparison.offer(pulled, &mut self.offers);
                // Without progress, the same entries would be refused again and again.
                if pulled.more && (first || outcome.changed) {
                    self.again.extend(comparison.pull.buckets.iter().map(|wanted| wanted.bucket));
                } else {
                    self.whole &= !pulled.more;
                }
            }
            (Step::Push, Body::Pushed { accepted }) => self.whole &= accepted,
            _ => return Err(Failure::Unexpected),
        }
        Ok(Some(self.next_request()))
    }

    /// Drops what was read in another epoch, and brings a peer that is behind up to date.
    fn restart(&mut self, state: &State, their_epoch: u64) -> Result<Body, Failure> {
        if self.restarts == MAX_RESTARTS {
            return Err(Failure::Interrupted);
        }
        let fresh = Self::new(Phase::MembershipReconciliation, state.epoch(), self.salt);
        *self = Self { restarts: self.restarts + 1, ..fresh };
        Ok(match state.checkpoint() {
            Some(checkpoint) if their_epoch < self.epoch => Body::Checkpoint(checkpoint.clone()),
            _ => Body::Root,
        })
    }

    fn descend(
        &mut self,
        state: &State,
        positions: &[Position],
        lists: &[Vec<Fingerprint>],
    ) -> Result<(), Failure> {
        for (&position, list) in positions.iter().zip(lists) {
            let theirs = list.as_slice().try_into().map_err(|_| Failure::Unexpected)?;
            let differing = state.tree().differing(position, self.salt, theirs);
            self.similarity.get_or_insert(1.0 - differing.len() as f64 / FANOUT as f64);
            self.pending.extend(differing);
        }
        Ok(())
    }

    /// Returns the request for what is missing here, if anything is.
    fn compare(
        &mut self,
        state: &State,
        buckets: &[Position],
        lists: &[Vec<Fingerprint>],
        first: bool,
    ) -> Option<Body> {
        let mut comparison = Comparison::new(self.salt);
        for (&bucket, theirs) in buckets.iter().zip(lists) {
            if comparison.is_full() {
                self.pending.push_front(bucket);
            } else {
                comparison.add(state, bucket, theirs, first, &mut self.offers);
            }
        }
        if comparison.pull.buckets.is_empty() {
            return None;
        }
        let request = Body::Pull(comparison.pull.clone());
        self.step = Step::Pull(comparison, first);
        Some(request)
    }

    fn next_request(&mut self) -> Body {
        if let Some(entries) = self.offers.take_batch(usize::MAX) {
            self.step = Step::Push;
            return Body::Push { relay: false, entries };
        }
        let first = self.again.is_empty();
        let positions = if first { self.take_pending() } else { std::mem::take(&mut self.again) };
        let Some(position) = positions.first() else {
            self.phase = Phase::Finalization;
            return Body::Root;
        };
        self.phase =
            if position.is_bucket() { Phase::TransactionReconciliation } else { Phase::DataReconciliation };
        self.step = Step::List(positions.clone(), first);
        Body::List { salt: self.salt, positions }
    }

    /// The next nodes to list, all of one level.
    fn take_pending(&mut self) -> Vec<Position> {
        let Some(&next) = self.pending.front() else { return Vec::new() };
        let limit = if next.is_bucket() { BUCKETS_PER_STEP } else { MAX_POSITIONS };
        let count =
            self.pending.iter().take(limit).take_while(|position| position.level() == next.level()).count();
        self.pending.drain(..count).collect()
    }
}
