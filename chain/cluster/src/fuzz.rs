//! The entry point for fuzzing the private decoders of peer traffic.

/// Decodes the bytes as transport frames, as a hello, as Raft messages and as forwarded requests or responses.
/// Returns whether any decoder accepted them. For `tests/fuzz` only; not a stable interface.
///
/// # Panics
/// A decoded value does not survive encoding and decoding.
#[must_use]
pub fn fuzz_peer_decoders(bytes: &[u8]) -> bool {
    crate::transport::fuzz::decode(bytes)
        | crate::raft::fuzz_messages(bytes)
        | crate::forward::fuzz_frames(bytes)
}
