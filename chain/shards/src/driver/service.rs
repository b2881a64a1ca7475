//! What a shard's leader does for the drivers of all nodes. A response is a [`StepOutcome`], a token, or empty.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use tensor_chain::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use tensor_chain::replicated::two_phase::{AbortCause, Decision, Outcome, Part, Step, StepOutcome, Tx, TxId};
use tensor_chain::verdict::Refusal;
use tensor_chain::{ChainError, ConflictCause, Height, Rejection, TensorChain};
use tensor_cluster::Replica;
use tensor_cluster::forward::Caller;

use super::Driver;
use crate::cut::{apply_until, decode_ids, encode_ids};
use crate::groups::Call;

/// How long a leader lets a blocked transaction wait. The next Prepare renews its wait-for edges.
const LOCK_POLL: Duration = Duration::from_secs(1);

#[derive(Debug, PartialEq)]
pub(super) enum Request {
    /// Proposes this Decide once no cut holds it back.
    Commit(Step),
    /// Responds once the holders have ended, or the waiter has.
    AwaitLocks { waiter: TxId, holders: Vec<TxId> },
    /// Tells the decider that the transaction's driver is alive.
    Heartbeat(TxId),
    /// Asks the decider for the outcome. The response is empty while the transaction's driver may be alive.
    Resolve(Tx),
    /// Checks a transaction that only read, and only here. The response is empty if it does not conflict.
    CheckReads(Part),
    /// Takes a strict cut, as the leader of shard 0.
    StrictCut,
}

impl Driver {
    /// Returns `None` to have the caller try again.
    pub(super) async fn serve(&self, call: Call) -> Option<Bytes> {
        let local = call.shards.serving(call.shard).filter(|local| local.replica().leads())?;
        let replica = local.replica();
        let outcome = match Request::from_bytes(&call.body).ok()? {
            Request::Commit(step) => {
                let _pass = self.0.cuts.pass(call.shard).await?;
                Some(self.propose(call.shard, Caller::Trusted, &step).await.ok()?)
            }
            Request::AwaitLocks { waiter, holders } => {
                let is_pending = |id| replica.replicated().is_pending(id);
                apply_until(replica, LOCK_POLL, || {
                    !is_pending(waiter) || !holders.iter().copied().any(is_pending)
                })
                .await;
                None
            }
            Request::Heartbeat(id) => {
                self.0.leases.renew(id);
                None
            }
            Request::Resolve(tx) => match replica.replicated().ended(tx.id).ok()? {
                Some(ended) => Some(StepOutcome::Ended(ended.outcome)),
                None if self.0.leases.silence(tx.id) < self.0.config.lease => None,
                None => {
                    let abort = Decision::Abort(Refusal::Aborted(AbortCause::Abandoned));
                    Some(StepOutcome::Ended(self.decide(&tx, abort).await.ok()?))
                }
            },
            Request::CheckReads(Part::Read { begin: Some(begin), keys }) => {
                let rejection = self.check_reads(replica, begin, keys).await?.err();
                rejection.map(|rejection| StepOutcome::Ended(Outcome::Aborted(rejection.into())))
            }
            Request::CheckReads(_) => None,
            Request::StrictCut => return Some(self.serve_strict_cut().await),
        };
        Some(outcome.map_or_else(Bytes::new, |outcome| outcome.to_bytes().into()))
    }

    /// Locks do not matter here: a transaction that is prepared now comes later in the serial order.
    async fn check_reads(
        &self,
        replica: &Replica,
        begin: Height,
        keys: BTreeSet<String>,
    ) -> Option<Result<(), Rejection>> {
        replica.read_barrier().await.ok()?;
        let chain = replica.chain();
        let check = move || first_conflict(&chain, begin, keys);
        let conflict = match self.0.shards.config().inline_io {
            true => check(),
            // From a task of its own, because a new thread would inherit the low priority of a caller such as SQL.
            false => tokio::spawn(async { tokio::task::spawn_blocking(check).await }).await.ok()?.ok()?,
        };
        let conflict =
            conflict.inspect_err(|error| tracing::error!(%error, "cannot check a transaction's reads"));
        Some(conflict.ok()?.map_or(Ok(()), Err))
    }
}

fn first_conflict(
    chain: &TensorChain,
    begin: Height,
    keys: BTreeSet<String>,
) -> Result<Option<Rejection>, ChainError> {
    let tip = chain.height();
    if begin > tip {
        return Ok(Some(Rejection::BeginAboveTip { begin, tip }));
    }
    for key in keys {
        if let Some(&(with, _)) = chain.history_page(&key, Height(begin.0 + 1))?.changes.first() {
            return Ok(Some(Rejection::Conflict { cause: ConflictCause::Key { key }, with }));
        }
    }
    Ok(None)
}

const COMMIT: u8 = 0;
const AWAIT_LOCKS: u8 = 1;
const HEARTBEAT: u8 = 2;
const RESOLVE: u8 = 3;
const CHECK_READS: u8 = 4;
const STRICT_CUT: u8 = 5;

impl Encode for Request {
    fn encode(&self, writer: &mut Writer) {
        let mut tagged = |tag, body: &dyn Encode| {
            writer.u8(tag);
            body.encode(writer);
        };
        match self {
            Self::Commit(step) => tagged(COMMIT, step),
            Self::AwaitLocks { waiter, holders } => {
                tagged(AWAIT_LOCKS, waiter);
                encode_ids(holders, writer);
            }
            Self::Heartbeat(id) => tagged(HEARTBEAT, id),
            Self::Resolve(tx) => tagged(RESOLVE, tx),
            Self::CheckReads(part) => tagged(CHECK_READS, part),
            Self::StrictCut => writer.u8(STRICT_CUT),
        }
    }
}

impl Decode for Request {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        match reader.u8()? {
            COMMIT => Step::decode(reader).map(Self::Commit),
            AWAIT_LOCKS => {
                Ok(Self::AwaitLocks { waiter: TxId::decode(reader)?, holders: decode_ids(reader)? })
            }
            HEARTBEAT => TxId::decode(reader).map(Self::Heartbeat),
            RESOLVE => Tx::decode(reader).map(Self::Resolve),
            CHECK_READS => Part::decode(reader).map(Self::CheckReads),
            STRICT_CUT => Ok(Self::StrictCut),
            got => Err(DecodeError::UnknownTag { what: "driver request", got }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn requests_round_trip_and_no_damage_panics(id: [u8; 16], at: prop::sample::Index, byte: u8) {
            let (id, votes) = (TxId(id), [0, 5].into());
            let tx = Tx::new(id, [0, 5], 9);
            for request in [
                Request::Commit(Step::Decide { tx: tx.clone(), decision: Decision::Commit { votes } }),
                Request::AwaitLocks { waiter: id, holders: vec![id, id] },
                Request::Heartbeat(id),
                Request::Resolve(tx),
                Request::CheckReads(Part::Read { begin: Some(Height(3)), keys: ["key".to_owned()].into() }),
                Request::StrictCut,
            ] {
                let mut bytes = request.to_bytes();
                prop_assert_eq!(Request::from_bytes(&bytes), Ok(request));
                *at.get_mut(&mut bytes) = byte;
                if let Ok(damaged) = Request::from_bytes(&bytes) {
                    prop_assert_eq!(damaged.to_bytes(), bytes);
                }
            }
        }
    }
}
