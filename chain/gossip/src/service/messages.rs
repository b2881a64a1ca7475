//! The frames of the repair service. The tags are part of the protocol between nodes.

use bytes::Bytes;
use tensor_chain::NodeId;
use tensor_chain::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use tensor_chain::hash::Hash;

use super::GossipError;
use crate::store::Checkpoint;

/// First byte of a push or a step of a walk. The rest, and the whole response, belong to the replicator.
pub(super) const REPLICATION: u8 = 0;

/// Longest error message that is accepted from another node, in characters.
const MAX_REASON_CHARS: usize = 500;

/// A step of a checkpoint, a drain or the filling of a store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Request {
    /// Asks only whether the node serves these requests.
    Ping,
    /// Asks the coordinator for a checkpoint.
    Coordinate,
    /// Delays local writes.
    Hold,
    /// Asks whether the node has exactly this state.
    Acknowledge(Checkpoint),
    /// Every member has acknowledged this checkpoint. Ends the hold.
    Adopt(Checkpoint),
    /// The checkpoint has failed. Ends the hold.
    Release,
    /// Refuses local writes from now on.
    Drain,
    /// Takes local writes again.
    Resume,
    /// Asks whether the node knows of exactly the members with this digest.
    ConfirmMembers(Hash),
    /// Asks whether the node's store is its own, or has been filled from such a store.
    ConfirmFilled,
}

impl Request {
    /// The frame for a request of the replicator.
    pub(super) fn replication(request: &[u8]) -> Bytes {
        [&[REPLICATION], request].concat().into()
    }
}

impl Encode for Request {
    fn encode(&self, writer: &mut Writer) {
        writer.u8(match self {
            Self::Ping => 1,
            Self::Coordinate => 2,
            Self::Hold => 3,
            Self::Acknowledge(_) => 4,
            Self::Adopt(_) => 5,
            Self::Release => 6,
            Self::Drain => 7,
            Self::Resume => 8,
            Self::ConfirmMembers(_) => 9,
            Self::ConfirmFilled => 10,
        });
        match self {
            Self::Acknowledge(checkpoint) | Self::Adopt(checkpoint) => checkpoint.encode(writer),
            Self::ConfirmMembers(digest) => writer.raw(digest),
            _ => {}
        }
    }
}

impl Decode for Request {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(match reader.u8()? {
            1 => Self::Ping,
            2 => Self::Coordinate,
            3 => Self::Hold,
            4 => Self::Acknowledge(Checkpoint::decode(reader)?),
            5 => Self::Adopt(Checkpoint::decode(reader)?),
            6 => Self::Release,
            7 => Self::Drain,
            8 => Self::Resume,
            9 => Self::ConfirmMembers(reader.array()?),
            10 => Self::ConfirmFilled,
            got => return Err(DecodeError::UnknownTag { what: "gossip request", got }),
        })
    }
}

/// The outcome of a [`Request`]. Only [`Request::Coordinate`] yields a checkpoint.
pub(super) type Outcome = Result<Option<Checkpoint>, GossipError>;

/// An error that names no node is sent as text, with `me` as its origin.
pub(super) fn encode_outcome(outcome: &Outcome, me: NodeId) -> Bytes {
    let mut writer = Writer::new();
    let mut failure = |tag, node: NodeId, reason: &str| {
        writer.u8(tag);
        writer.raw(&node.0);
        writer.str(reason);
    };
    match outcome {
        Ok(None) => writer.u8(0),
        Ok(Some(checkpoint)) => {
            writer.u8(1);
            checkpoint.encode(&mut writer);
        }
        Err(GossipError::Unreachable { node }) => failure(2, *node, ""),
        Err(GossipError::Unsupported { node }) => failure(3, *node, ""),
        Err(GossipError::Diverged { node }) => failure(4, *node, ""),
        Err(GossipError::Remote { node, reason }) => failure(5, *node, reason),
        Err(error) => failure(5, me, &error.to_string()),
    }
    writer.into_bytes().into()
}

pub(super) fn decode_outcome(bytes: &[u8]) -> Result<Outcome, DecodeError> {
    let mut reader = Reader::new(bytes);
    let outcome = match reader.u8()? {
        0 => Ok(None),
        1 => Ok(Some(Checkpoint::decode(&mut reader)?)),
        tag @ 2..=5 => {
            let (node, reason) = (NodeId(reader.array()?), reader.str()?);
            Err(match tag {
                2 => GossipError::Unreachable { node },
                3 => GossipError::Unsupported { node },
                4 => GossipError::Diverged { node },
                _ => {
                    let printable = reason.chars().filter(|char| !char.is_control());
                    GossipError::Remote { node, reason: printable.take(MAX_REASON_CHARS).collect() }
                }
            })
        }
        got => return Err(DecodeError::UnknownTag { what: "gossip response", got }),
    };
    reader.finish()?;
    Ok(outcome)
}

/// Returns whether the bytes are a request or an outcome. For `tests/fuzz` only; not a stable interface.
#[must_use]
pub fn fuzz_messages(bytes: &[u8]) -> bool {
    Request::from_bytes(bytes).is_ok() | decode_outcome(bytes).is_ok()
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use tensor_tests::allocation::peak_bytes;

    use super::*;
    use crate::crdt::Operation;
    use crate::store::Store;

    const ME: NodeId = NodeId([7; 32]);

    fn checkpoint() -> Checkpoint {
        let store = Store::in_memory(1);
        store.write("key", Operation::Add(1), None, 1).unwrap();
        store.propose()
    }

    fn requests() -> [Request; 10] {
        use Request::*;
        [
            Ping,
            Coordinate,
            Hold,
            Acknowledge(checkpoint()),
            Adopt(checkpoint()),
            Release,
            Drain,
            Resume,
            ConfirmMembers([5; 32]),
            ConfirmFilled,
        ]
    }

    fn outcomes() -> [Outcome; 6] {
        let node = NodeId([9; 32]);
        [
            Ok(None),
            Ok(Some(checkpoint())),
            Err(GossipError::Unreachable { node }),
            Err(GossipError::Unsupported { node }),
            Err(GossipError::Diverged { node }),
            Err(GossipError::Remote { node, reason: "disk full".to_owned() }),
        ]
    }

    #[test]
    fn messages_keep_their_tags_and_round_trip() {
        for (request, tag) in requests().into_iter().zip(1..) {
            assert_eq!(request.to_bytes()[0], tag);
            assert_eq!(Request::from_bytes(&request.to_bytes()), Ok(request));
        }
        for (outcome, tag) in outcomes().into_iter().zip(0..) {
            let bytes = encode_outcome(&outcome, ME);
            assert_eq!(bytes[0], tag);
            assert_eq!(format!("{:?}", decode_outcome(&bytes).unwrap()), format!("{outcome:?}"));
        }
        let local = decode_outcome(&encode_outcome(&Err(GossipError::Stopped), ME)).unwrap();
        assert_matches!(local, Err(GossipError::Remote { node: ME, reason }) if reason.contains("shutting down"));
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn damaged_messages_decode_within_an_allocation_bound(
            which in 0..16_usize,
            at: prop::sample::Index,
            noise in prop::collection::vec(any::<u8>(), 0..40),
        ) {
            let outcomes = outcomes().map(|outcome| encode_outcome(&outcome, ME).to_vec());
            let mut bytes = [&requests().map(|request| request.to_bytes())[..], &outcomes].concat().swap_remove(which);
            bytes.truncate(at.index(bytes.len() + 1));
            bytes.extend(noise);
            let ((request, _), peak) = peak_bytes(|| (Request::from_bytes(&bytes), decode_outcome(&bytes)));
            prop_assert!(peak <= 2048 + 16 * bytes.len(), "{peak} bytes");
            if let Ok(request) = request {
                prop_assert_eq!(request.to_bytes(), bytes);
            }
        }
    }
}
