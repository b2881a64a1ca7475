//! Applies one step from the replicated log, as a deterministic function of the entry and the prior state.

use std::collections::BTreeSet;

use super::locks::{self, Blocked, Holder, Intent};
use super::query::{Ended, Pending, PendingState};
use super::step::{Decision, MAX_FORGOTTEN, Outcome, Step, StepOutcome, TwoPhaseEntry};
use super::tx::{Part, ShardId, Tx, TxId};
use super::{prepare, rows};
use crate::apply::head::Head;
use crate::apply::{self, Applied, LossySums, Summary};
use crate::error::ChainError;
use crate::ledger::Ledger;
use crate::model::block::{CommitReceipt, ProposerSignature, Tip};
use crate::model::verdict::{AbortCause, Refusal};
use crate::replicated::apply::{applied_op, receipt_at};
use crate::replicated::chain::ReplicatedChain;
use crate::replicated::entry::LogPosition;
use crate::replicated::outcome::Remembered;
use crate::replicated::sessions::{Admission, Sessions};
use crate::replicated::shard::ShardInfo;
use crate::replicated::version::RESTARTS;
use crate::storage::index::IndexOp;

impl ReplicatedChain {
    /// Turns a step into an entry, as the leader. The timestamp is chosen as in [`propose`](Self::propose).
    ///
    /// # Errors
    /// The chain has no genesis block, or the node's identity is unavailable.
    pub fn propose_step(&self, step: Step, not_before_ms: u64) -> Result<TwoPhaseEntry, ChainError> {
        let ledger = self.chain().ledger()?;
        let timestamp_ms = self.next_timestamp(ledger, not_before_ms);
        let committed = match &step {
            Step::Decide { tx, decision: Decision::Commit { .. } }
            | Step::Finish { tx, decision: Decision::Commit { .. } } => {
                self.locks().get(tx.id).and_then(|holder| holder.intent.as_ref()?.part.changeset().cloned())
            }
            _ => None,
        };
        let (identity, chain_id) = (ledger.store().identity()?, ledger.rules().params.chain_id);
        let stamp = committed
            .map(|changeset| ProposerSignature::sign(identity, chain_id, timestamp_ms, &[changeset]));
        Ok(TwoPhaseEntry { step, timestamp_ms, stamp })
    }

    /// Applies a step. Its block, if it makes one, reaches the index atomically with its rows and the log position.
    ///
    /// # Errors
    /// As [`apply`](Self::apply).
    pub fn apply_step(
        &self,
        position: LogPosition,
        entry: &TwoPhaseEntry,
    ) -> Result<StepOutcome, ChainError> {
        let (Ok(ledger), Some(shard)) = (self.chain().ledger(), self.shard()) else {
            self.advance(position, None)?;
            return Ok(StepOutcome::Invalid("this chain is not an initialized shard".to_owned()));
        };
        let mut head = ledger.writable_head()?;
        let sessions =
            Sessions::new(ledger.store().index(), position.index).adopting(shard.adopts_sessions());
        let mut turn =
            Turn { chain: self, ledger, shard, position, entry, sessions, change: Change::default() };
        let outcome = turn.run(&mut head)?;

        let Turn { sessions, change: Change { mut ops, block, inserted, removed, balance }, .. } = turn;
        ops.extend(sessions.into_ops()?);
        ops.push(applied_op(position));
        let written = match block {
            Some(Applied { block, bytes, ops: mut effects, tree }) => {
                let tip = Tip::of(&block);
                effects.append(&mut ops);
                ledger.store().append_replicated(&block, &bytes, tip, effects)?;
                Some((block, tip, tree))
            }
            None => ledger.store().write(ops).map(|()| None)?,
        };
        // Readers of the lock table see the new tip and the released locks at once.
        let mut locks = self.locks();
        if let Some((block, tip, tree)) = written {
            ledger.advance(&mut head, &block, tip, tree);
        }
        removed.into_iter().for_each(|id| locks.remove(id));
        inserted.into_iter().for_each(|holder| locks.insert(holder));
        locks.balance = balance.unwrap_or(locks.balance);
        Ok(outcome)
    }
}

/// What a step changes.
#[derive(Default)]
struct Change {
    ops: Vec<IndexOp>,
    block: Option<Applied>,
    inserted: Option<Holder>,
    removed: Option<TxId>,
    balance: Option<u128>,
}

/// One step while it is applied. It writes nothing, and collects its change.
struct Turn<'a> {
    chain: &'a ReplicatedChain,
    ledger: &'a Ledger,
    shard: ShardInfo,
    position: LogPosition,
    entry: &'a TwoPhaseEntry,
    sessions: Sessions<'a>,
    change: Change,
}

/// A transaction that has not ended in this shard.
struct Open<'t> {
    tx: &'t Tx,
    holder: Option<&'t Holder>,
    /// Why its session does not accept it. Then its outcome is not remembered there either.
    session_fault: Option<AbortCause>,
}

impl Turn<'_> {
    fn run(&mut self, head: &mut Head) -> Result<StepOutcome, ChainError> {
        let step = &self.entry.step;
        let tx = match step {
            Step::Prepare { tx, .. } | Step::Decide { tx, .. } | Step::Finish { tx, .. } => tx,
            Step::Forget { ids } => return self.forget(ids),
        };
        let holder = self.chain.locks().get(tx.id).cloned();
        if let Some(fault) = self.misdirected(tx, holder.as_ref()) {
            return Ok(invalid(tx, fault));
        }
        if let Some(ended) = rows::ended(self.ledger.store().index(), tx.id)? {
            return Ok(StepOutcome::Ended(ended.outcome));
        }
        let admission = tx.session.map(|request| self.sessions.admit(request, Some(tx.id.0))).transpose()?;
        let session_fault = match admission.unwrap_or(Admission::Fresh) {
            // A session remembers for longer than the shard keeps ended transactions.
            Admission::Known(remembered) if holder.is_none() => return self.recall(remembered),
            Admission::Fresh => None,
            Admission::Known(_) | Admission::Reused => Some(AbortCause::SequenceReused),
            Admission::Expired => Some(AbortCause::SessionExpired),
            Admission::TooOld { oldest } => Some(AbortCause::SequenceTooOld { oldest }),
        };
        let open = Open { tx, holder: holder.as_ref(), session_fault };
        let decides = tx.decider() == self.shard.number;
        match step {
            Step::Prepare { part, .. } => self.prepare(head, &open, part),
            Step::Finish { .. } if decides => Ok(invalid(tx, "its decider has not decided")),
            Step::Decide { decision, .. } | Step::Finish { decision, .. } => match decision {
                Decision::Commit { votes } => self.commit(head, &open, votes),
                Decision::Abort(refusal) => Ok(self.abort(head, &open, refusal.clone())),
            },
            Step::Forget { ids } => self.forget(ids),
        }
    }

    fn misdirected(&self, tx: &Tx, holder: Option<&Holder>) -> Option<&'static str> {
        let ShardInfo { number, count } = self.shard;
        if !tx.participants.contains(&number) || tx.participants.last() >= Some(&count) {
            Some("its participants must include this shard and exist")
        } else if holder.is_some_and(|holder| holder.pending.tx.participants != tx.participants) {
            Some("it is pending here with other participants")
        } else if matches!(self.entry.step, Step::Decide { .. }) && tx.decider() != number {
            Some("this shard is not its decider")
        } else {
            None
        }
    }

    fn prepare(&mut self, head: &mut Head, open: &Open<'_>, part: &Part) -> Result<StepOutcome, ChainError> {
        let &Open { tx, holder, session_fault } = open;
        if let Some(Intent { merges, .. }) = holder.and_then(|holder| holder.intent.as_ref()) {
            return Ok(StepOutcome::Prepared { merges: merges.clone() });
        }
        if let Err(fault) = part.check() {
            return Ok(invalid(tx, &fault.to_string()));
        }
        let is_too_old = holder.is_none() && tx.started_ms < rows::horizon(self.ledger.store().index())?;
        let has_room = self.chain.locks().has_room_for(tx.id, part);
        let cause = session_fault
            .or(is_too_old.then_some(AbortCause::TooOld))
            .or((!has_room).then_some(AbortCause::Overloaded));
        if let Some(cause) = cause {
            return Ok(self.abort(head, open, cause.into()));
        }
        let now_ms = self.entry.timestamp_ms;
        let mut blocked = self.chain.locks().blocking_prepare(self.ledger.rules(), tx, part)?;
        if tx.decider() == self.shard.number && self.chain.cluster_version() >= RESTARTS {
            blocked = self.chain.locks().queue(tx, part, now_ms, blocked);
        }
        let (outcome, since_ms, state, intent) = match blocked {
            Some(Blocked { holders, key }) => {
                let since_ms = holder.map_or(now_ms, |waiter| waiter.pending.since_ms);
                let state = PendingState::Waiting { holders: holders.clone(), key };
                (StepOutcome::Blocked { holders }, since_ms, state, None)
            }
            None => match prepare::validate(
                self.ledger,
                head,
                self.chain.window(),
                self.chain.lossy_sums(),
                part,
            )? {
                Ok(intent) => {
                    let (locks, writes) = (locks::count(part), intent.part.changeset().is_some());
                    let outcome = StepOutcome::Prepared { merges: intent.merges.clone() };
                    (outcome, now_ms, PendingState::Prepared { locks, writes }, Some(intent))
                }
                Err(refusal) => return Ok(self.abort(head, open, refusal)),
            },
        };
        let pending = Pending { tx: tx.clone(), since_ms, state };
        let holder = Holder { pending, is_exclusive: locks::is_exclusive(part), intent };
        self.change.ops.extend(rows::put_pending(&holder));
        self.change.inserted = Some(holder);
        Ok(outcome)
    }

    fn commit(
        &mut self,
        head: &mut Head,
        open: &Open<'_>,
        votes: &BTreeSet<ShardId>,
    ) -> Result<StepOutcome, ChainError> {
        let (tx, store, rules) = (open.tx, self.ledger.store(), self.ledger.rules());
        if *votes != tx.participants {
            return Ok(invalid(tx, "a commit needs the vote of every participant"));
        }
        let Some(Intent { part, merges }) = open.holder.and_then(|holder| holder.intent.as_ref()) else {
            return Ok(invalid(tx, "it is not prepared here"));
        };
        let mut tip = head.tip;
        if let Some(changeset) = part.changeset() {
            let is_valid = |stamp: &&ProposerSignature| {
                stamp.timestamp_ms >= tip.timestamp_ms
                    && stamp.is_over(rules.params.chain_id, &[changeset.digest()])
            };
            let Some(stamp) = self.entry.stamp.as_ref().filter(is_valid) else {
                return Ok(StepOutcome::BadStamp);
            };
            // It may have been prepared under an earlier cluster version.
            let validated = self.ledger.validate(
                head,
                self.chain.window(),
                LossySums::Accept,
                vec![changeset.clone()],
            )?;
            if let Some((_, refusal)) = validated.first_refusal() {
                // The locks rule this out. An error would stop every replica; this keeps only these keys locked.
                return Ok(invalid(tx, &format!("it was prepared and is now refused: {refusal}")));
            }
            let tree = store.take_tree(head)?;
            let summary = |accepted: &_| Summary::of(rules, stamp.clone(), accepted);
            let applied = apply::link(rules, head, store.index(), validated, summary, tree)?;
            tip = Tip::of(&applied.block);
            self.change.block = Some(applied);
        }
        let balance = self.chain.locks().balance ^ tx.balance_in(self.shard.number);
        self.change.ops.push(rows::put_balance(balance));
        self.change.balance = Some(balance);
        let receipt = CommitReceipt { height: tip.height, hash: tip.hash };
        Ok(self.end(
            tip,
            open,
            Outcome::Committed { receipt, log_index: self.position.index, merges: merges.clone() },
        ))
    }

    /// Also recorded for a transaction that this shard has not seen, so that its late Prepare is refused.
    fn abort(&mut self, head: &Head, open: &Open<'_>, refusal: Refusal) -> StepOutcome {
        self.end(head.tip, open, Outcome::Aborted(refusal))
    }

    fn end(
        &mut self,
        tip: Tip,
        &Open { tx, holder, session_fault }: &Open<'_>,
        outcome: Outcome,
    ) -> StepOutcome {
        if let (Some(request), None, false) = (tx.session, session_fault, outcome.is_restart()) {
            let remembered = match outcome.clone() {
                Outcome::Committed { receipt, log_index, merges } => {
                    Remembered::Committed { height: receipt.height, log_index, merges }
                }
                Outcome::Aborted(refusal) => Remembered::Refused(refusal),
            };
            self.sessions.remember(request, Some(tx.id.0), remembered);
        }
        if holder.is_some() {
            self.change.ops.extend(rows::delete_pending(tx.id));
            self.change.removed = Some(tx.id);
        }
        let (wrote, ended_ms) = (self.change.block.is_some(), self.entry.timestamp_ms);
        let ended = Ended { tx: tx.clone(), height: tip.height, wrote, ended_ms, outcome };
        self.change.ops.extend(rows::put_ended(&ended));
        StepOutcome::Ended(ended.outcome)
    }

    fn recall(&self, remembered: Remembered) -> Result<StepOutcome, ChainError> {
        Ok(StepOutcome::Ended(match remembered {
            Remembered::Committed { height, log_index, merges } => {
                Outcome::Committed { receipt: receipt_at(self.ledger, height)?, log_index, merges }
            }
            Remembered::Refused(refusal) => Outcome::Aborted(refusal),
        }))
    }

    fn forget(&mut self, ids: &[TxId]) -> Result<StepOutcome, ChainError> {
        if ids.len() > MAX_FORGOTTEN {
            return Ok(StepOutcome::Invalid(format!(
                "at most {MAX_FORGOTTEN} transactions can be forgotten at once"
            )));
        }
        let index = self.ledger.store().index();
        let mut horizon_ms = rows::horizon(index)?;
        for &id in ids {
            // One driver with a fast clock must not move the horizon into the future.
            let is_past = |ended: &Ended| ended.tx.started_ms < self.entry.timestamp_ms;
            if let Some(ended) = rows::ended(index, id)?.filter(is_past) {
                horizon_ms = horizon_ms.max(ended.tx.started_ms + 1);
                self.change.ops.extend(rows::delete_ended(&ended));
            }
        }
        self.change.ops.push(rows::put_horizon(horizon_ms));
        Ok(StepOutcome::Forgotten)
    }
}

fn invalid(tx: &Tx, fault: &str) -> StepOutcome {
    StepOutcome::Invalid(format!("transaction {}: {fault}", tx.id))
}
