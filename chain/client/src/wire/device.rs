//! How much of a node's work ran on its GPU.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Where the calls of one kernel operation have run since the node started.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct DeviceUse {
    /// Calls that ran on the device.
    pub on_device: u64,
    /// Calls that ran on the CPU, by reason, such as `too_few` or `slower`.
    pub on_cpu: BTreeMap<String, u64>,
    /// The fraction of all calls that ran on the device, from 0 to 1.
    pub share: f64,
}
