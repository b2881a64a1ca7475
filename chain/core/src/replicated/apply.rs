//! Applies one batch from the replicated log, as a deterministic function of the entry and the prior state.

use std::collections::BTreeMap;

use super::chain::ReplicatedChain;
use super::entry::{LogPosition, ReplicatedBatch, SessionRequest, Write};
use super::outcome::{Remembered, WriteOutcome};
use super::sessions::{Admission, RequestDigest, Sessions, request_digest};
use super::shard::ShardInfo;
use super::two_phase::Locks;
use super::version::{REQUEST_DIGESTS, check_supported};
use crate::apply::{self, Applied, Summary};
use crate::error::ChainError;
use crate::ledger::Ledger;
use crate::model::block::{CommitReceipt, RejectedDigest, Tip};
use crate::model::changeset::Changeset;
use crate::model::verdict::{Accepted, Refusal};
use crate::primitives::encoding::Encode;
use crate::primitives::ids::Height;
use crate::storage::error::StoreError;
use crate::storage::index::{IndexOp, Keyspace};

/// The key of the record that says which entry was applied last.
pub(super) const APPLIED: &[u8] = b"applied";

/// The record that says which entry was applied last.
pub(super) fn applied_op(position: LogPosition) -> IndexOp {
    IndexOp::put(Keyspace::Meta, APPLIED.to_vec(), position.to_bytes())
}

/// Validates the writes of a batch, writes a block of the accepted ones, and caches each client's outcome. Block,
/// state, sessions and log position reach the index atomically.
pub(super) fn apply_batch(
    chain: &ReplicatedChain,
    ledger: &Ledger,
    position: LogPosition,
    batch: &ReplicatedBatch,
) -> Result<Vec<WriteOutcome>, ChainError> {
    let (version, adopts) = (chain.cluster_version(), chain.shard().is_some_and(ShardInfo::adopts_sessions));
    let (window, mut head) = (chain.window(), ledger.writable_head()?);
    let (store, rules, stamp) = (ledger.store(), ledger.rules(), batch.stamp());
    if stamp.timestamp_ms < head.tip.timestamp_ms || !batch.is_signed(rules.params.chain_id) {
        store.write(vec![applied_op(position)])?;
        return Ok(vec![WriteOutcome::BadStamp; batch.writes().len()]);
    }
    let mut sessions = Sessions::new(store.index(), position.index).adopting(adopts);
    let Admitted { fresh, mut outcomes, repeats } =
        admit(ledger, batch, version, &chain.locks(), &mut sessions)?;

    let changesets: Vec<Changeset> = fresh.iter().map(|(_, write)| write.changeset.clone()).collect();
    let mut validated = ledger.validate(&mut head, window, chain.lossy_sums(), changesets)?;
    let verdicts = std::mem::take(&mut validated.verdicts);
    let mut is_in_block = vec![false; batch.writes().len()];
    for ((row, _), verdict) in fresh.iter().zip(&verdicts) {
        is_in_block[*row] = verdict.as_ref().is_ok_and(|accepted| !accepted.left_out);
    }
    let (mut ops, mut written) = (Vec::new(), None);
    if !validated.accepted.is_empty() {
        validated.omitted = (0..) // of at most 1,000 writes
            .zip(batch.writes())
            .filter(|(row, _)| !is_in_block[*row as usize])
            .map(|(position, write)| RejectedDigest { position, digest: write.changeset.digest() })
            .collect();
        let tree = store.take_tree(&mut head)?;
        let summary = |accepted: &_| Summary::of(rules, stamp.clone(), accepted);
        let applied = apply::link(rules, &head, store.index(), validated, summary, tree)?;
        let Applied { block, bytes, ops: effects, tree } = applied;
        ops = effects;
        let tip = Tip::of(&block);
        written = Some((block, bytes, tip, tree));
    }
    // Without a new block, a deduplicated write gets the tip.
    let Tip { height, hash, .. } = written.as_ref().map_or(head.tip, |(_, _, tip, _)| *tip);
    for ((row, write), verdict) in fresh.into_iter().zip(verdicts) {
        let (outcome, remembered) = match verdict {
            Ok(Accepted { merges, .. }) => {
                let (receipt, log_index) = (CommitReceipt { height, hash }, position.index);
                let outcome = WriteOutcome::Committed { receipt, log_index, merges: merges.clone() };
                (outcome, Remembered::Committed { height, log_index, merges })
            }
            Err(refusal) => (WriteOutcome::Refused(refusal.clone()), Remembered::Refused(refusal)),
        };
        if let Some(request) = write.session {
            sessions.remember(request, digest(write, version), remembered);
        }
        outcomes[row] = Some(outcome);
    }
    ops.extend(sessions.into_ops()?);
    ops.push(applied_op(position));
    match written {
        Some((block, bytes, tip, tree)) => {
            store.append_replicated(&block, &bytes, tip, ops)?;
            ledger.advance(&mut head, &block, tip, tree);
        }
        None => store.write(ops)?,
    }
    for (row, first) in repeats {
        outcomes[row] = outcomes[first].clone();
    }
    Ok(outcomes.into_iter().flatten().collect())
}

/// `None` while the cluster may have members that do not compare requests: all must reach the same verdicts.
fn digest(write: &Write, version: u32) -> Option<RequestDigest> {
    (version >= REQUEST_DIGESTS).then(|| request_digest(&write.changeset))
}

/// Divides a batch into writes to validate and writes that are answered without validation. Each write is in exactly
/// one of the three lists.
struct Admitted<'b> {
    /// Rows to be validated, ascending.
    fresh: Vec<(usize, &'b Write)>,
    /// By row.
    outcomes: Vec<Option<WriteOutcome>>,
    /// Rows that ask the same as an earlier, fresh row, with that row.
    repeats: Vec<(usize, usize)>,
}

fn admit<'b>(
    ledger: &Ledger,
    batch: &'b ReplicatedBatch,
    version: u32,
    locks: &Locks,
    sessions: &mut Sessions<'_>,
) -> Result<Admitted<'b>, ChainError> {
    let rows = batch.writes().len();
    let mut admitted =
        Admitted { fresh: Vec::with_capacity(rows), outcomes: vec![None; rows], repeats: Vec::new() };
    let mut asked = BTreeMap::<SessionRequest, usize>::new();
    let mut told = None;
    // A locked write is not remembered, so it can be sent again with the same sequence number.
    let unless_locked = |admitted: &mut Admitted<'b>, row: usize, write: &'b Write| {
        match locks.blocking_write(ledger.rules(), &write.changeset)? {
            Some(blocked) => {
                admitted.outcomes[row] = Some(WriteOutcome::Refused(Refusal::Locked { key: blocked.key }))
            }
            None => admitted.fresh.push((row, write)),
        }
        Ok::<_, ChainError>(())
    };
    for (row, write) in batch.writes().iter().enumerate() {
        // Before the session is asked, so that the request can be sent again after an upgrade.
        if let Err(refusal) = check_supported(&write.changeset, version) {
            admitted.outcomes[row] = Some(WriteOutcome::Refused(refusal));
            continue;
        }
        let Some(request) = write.session else {
            unless_locked(&mut admitted, row, write)?;
            continue;
        };
        if let Some(&first) = asked.get(&request) {
            match digest(write, version) == digest(&batch.writes()[first], version) {
                true => admitted.repeats.push((row, first)),
                false => admitted.outcomes[row] = Some(WriteOutcome::SequenceReused),
            }
            continue;
        }
        let outcome = match sessions.admit(request, digest(write, version))? {
            Admission::Fresh => {
                asked.insert(request, row);
                unless_locked(&mut admitted, row, write)?;
                continue;
            }
            Admission::Known(remembered) => recall(ledger, remembered, &mut told)?,
            Admission::Reused => WriteOutcome::SequenceReused,
            Admission::Expired => WriteOutcome::SessionExpired,
            Admission::TooOld { oldest } => WriteOutcome::SequenceTooOld { oldest },
        };
        admitted.outcomes[row] = Some(outcome);
    }
    Ok(admitted)
}

pub(super) fn receipt_at(ledger: &Ledger, height: Height) -> Result<CommitReceipt, StoreError> {
    Ok(CommitReceipt { height, hash: ledger.store().hash(height)? })
}

/// The cached response to a retried write. `told` is the previous receipt, which avoids reading the same block again
/// for each write of a request.
fn recall(
    ledger: &Ledger,
    remembered: Remembered,
    told: &mut Option<CommitReceipt>,
) -> Result<WriteOutcome, ChainError> {
    Ok(match remembered {
        Remembered::Committed { height, log_index, merges } => {
            let receipt = match told.filter(|receipt| receipt.height == height) {
                Some(receipt) => receipt,
                None => *told.insert(receipt_at(ledger, height)?),
            };
            WriteOutcome::Committed { receipt, log_index, merges }
        }
        Remembered::Refused(refusal) => WriteOutcome::Refused(refusal),
    })
}
