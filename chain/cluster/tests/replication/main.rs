//! Replicas in one process, over memory links and over TLS.
#![expect(clippy::unwrap_used, clippy::panic, reason = "a test that cannot go on has failed")]

mod audit;
mod common;
mod finality;
mod forwarding;
mod fuzz_seeds;
mod genesis;
mod over_tls;
mod replicas;
mod reversion;
mod slow_links;
mod verdicts;
mod versions;
