//! Fuzz checks for Raft messages.

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::raft::rpc::messages::{Request, Response, decode, encode};

/// Returns whether the bytes are a request or a response that a node in term 1 accepts.
pub(crate) fn fuzz_messages(bytes: &[u8]) -> bool {
    let request = decode_stable::<Request>(bytes).is_some_and(|request| request.is_sound(1));
    request | decode_stable::<Response>(bytes).is_some_and(|response| response.is_sound(1))
}

/// postcard accepts padded integers, so only the second encoding must equal the first.
fn decode_stable<M: Serialize + DeserializeOwned>(bytes: &[u8]) -> Option<M> {
    let message: M = decode(bytes)?;
    let first = encode(&message).ok();
    let second = first.as_deref().and_then(decode::<M>).and_then(|again| encode(&again).ok());
    assert!(first.is_some() && first == second, "a message changed when it was encoded and decoded");
    Some(message)
}
