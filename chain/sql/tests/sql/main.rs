//! SQL on an embedded chain.
#![expect(clippy::unwrap_used, clippy::panic, reason = "a test that cannot go on has failed")]

mod protocol;
mod statements;
mod tables;
