//! Failure detection by SWIM. [`Membership`] does no I/O: time, randomness and packets are arguments.
//!
//! foca probes members, directly and through three others, and spreads what the probes find. Raft decides who is a
//! member, and nothing here changes a vote. Three rules keep a slow or faulty member from harming the others:
//!
//! * Only a node can raise its own incarnation, by signing a record. A claim about any other incarnation than
//!   the latest signed one changes nothing, so none can be invented or replayed.
//! * Only suspicion is relayed. Each node asks the suspect itself, and declares it failed by its own timer.
//! * A node that runs late, or is suspected, stretches its own timers.

mod config;
mod local_clock;
mod membership;
mod packet;
mod prober;
mod receive;
mod record;
mod view;

#[cfg(test)]
mod tests;

pub use config::{Config, ConfigError};
pub use membership::Membership;
pub use view::{Event, Member, Partition, State, Statistics, View};
