//! Messages between replicas, their validation, and the outbound network.

pub(super) mod fuzz;
pub(super) mod messages;
pub(super) mod network;
pub(super) mod outgoing_base;
mod piggyback;
pub(super) mod retention;
pub(super) mod reversion;
pub(super) mod validation;
mod wire;
