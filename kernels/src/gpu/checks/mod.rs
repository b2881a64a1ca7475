//! What keeps a faulty device from changing an answer, beside the checksums of its [rows](super::rows).
//!
//! A device passes `known_answers` on `opening`, and the tests of `first_use` before an operation's first call. In a
//! `verified` call, the CPU makes every comparison itself.

pub(super) mod first_use;
pub(super) mod known_answers;
mod opening;
pub(super) mod verified;
