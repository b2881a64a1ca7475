//! Where work runs: blocking threads, and the runtime and hooks of the simulator.

pub(super) mod blocking;
#[cfg(feature = "simulation")]
pub(super) mod hooks;
pub(super) mod marker;
#[cfg(feature = "simulation")]
pub(super) mod ordered;
