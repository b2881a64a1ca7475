//! Messages between replicas, their validation, and the outbound network.

pub(super) mod fuzz;
pub(super) mod messages;
pub(super) mod network;
mod piggyback;
pub(super) mod reversion;
pub(super) mod validation;
mod wire;
