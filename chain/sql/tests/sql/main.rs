//! SQL on an embedded chain.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod tables;
