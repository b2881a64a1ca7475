//! What a shard serves for cuts: its status, and its gate.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use tensor_chain::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use tensor_chain::replicated::two_phase::TxId;
use tensor_cluster::Replica;
use tokio::time::timeout;

use super::gate::Gate;
use crate::groups::Call;

/// How long a status waits for transactions to end.
const SETTLE: Duration = Duration::from_millis(100);

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Request {
    /// Answered by a linearizable `ShardStatus`, after a short wait for these transactions to end.
    Status(Vec<TxId>),
    /// Starts or renews the caller's hold of this number. Answered once no decision is in flight.
    Hold(u64),
    Release(u64),
}

pub(super) async fn serve(gates: Arc<[Gate]>, call: Call) -> Option<Bytes> {
    let gate = gates.get(usize::from(call.shard))?;
    match Request::from_bytes(&call.body).ok()? {
        Request::Status(ending) => {
            let local = call.shards.serving(call.shard)?;
            let replica = local.replica();
            replica.read_barrier().await.ok()?;
            let have_ended = || !ending.iter().any(|&id| replica.replicated().is_pending(id));
            apply_until(replica, SETTLE, have_ended).await;
            return Some(replica.replicated().shard_status().to_bytes().into());
        }
        Request::Hold(number) => gate.hold((call.from, number)).await,
        Request::Release(number) => gate.release((call.from, number)),
    }
    Some(Bytes::new())
}

/// Waits until an applied entry makes the condition true, the time is up, or the replica stops.
pub(crate) async fn apply_until(replica: &Replica, within: Duration, is_true: impl Fn() -> bool) {
    let mut applied = replica.heights();
    let _ = timeout(within, async { while !is_true() && applied.next().await.is_some() {} }).await;
}

pub(crate) fn encode_ids(ids: &[TxId], writer: &mut Writer) {
    writer.varint(ids.len() as u64);
    ids.iter().for_each(|id| id.encode(writer));
}

pub(crate) fn decode_ids(reader: &mut Reader<'_>) -> Result<Vec<TxId>, DecodeError> {
    (0..reader.count(size_of::<TxId>())?).map(|_| TxId::decode(reader)).collect()
}

const STATUS: u8 = 0;
const HOLD: u8 = 1;
const RELEASE: u8 = 2;

impl Encode for Request {
    fn encode(&self, writer: &mut Writer) {
        match self {
            Self::Status(ending) => {
                writer.u8(STATUS);
                encode_ids(ending, writer);
            }
            Self::Hold(number) => {
                writer.u8(HOLD);
                writer.u64(*number);
            }
            Self::Release(number) => {
                writer.u8(RELEASE);
                writer.u64(*number);
            }
        }
    }
}

impl Decode for Request {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        match reader.u8()? {
            STATUS => decode_ids(reader).map(Self::Status),
            HOLD => reader.u64().map(Self::Hold),
            RELEASE => reader.u64().map(Self::Release),
            got => Err(DecodeError::UnknownTag { what: "cut request", got }),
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
        fn requests_round_trip_and_no_bytes_panic(bytes in proptest::collection::vec(0..4u8, 0..40), id: [u8; 16]) {
            if let Ok(request) = Request::from_bytes(&bytes) {
                prop_assert_eq!(request.to_bytes(), bytes);
            }
            for request in [Request::Status(vec![TxId(id)]), Request::Hold(7), Request::Release(7)] {
                prop_assert_eq!(Request::from_bytes(&request.to_bytes()), Ok(request));
            }
        }
    }
}
