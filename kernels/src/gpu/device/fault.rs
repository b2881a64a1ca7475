//! Run-time faults of a device.

use std::time::Duration;

use crate::run::Fallback;

/// Why a device returned no usable result.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// The submission timed out.
    #[error("timed out after {0:?}")]
    Timeout(Duration),
    /// The device was lost.
    #[error("device lost: {0}")]
    Lost(String),
    /// The driver has no memory left.
    #[error("out of device memory: {0}")]
    OutOfMemory(String),
    /// The work exceeds the memory limit in the options. The device itself is healthy.
    #[error("{wanted} bytes of device memory exceed the limit of {allowed}")]
    OverCap {
        /// Bytes that all buffers would take.
        wanted: u64,
        /// Bytes allowed.
        allowed: u64,
    },
    /// The driver or wgpu's validation rejected the work.
    #[error("refused: {0}")]
    Refused(String),
    /// The result failed verification.
    #[error("wrong answer: {0}")]
    Mismatch(&'static str),
}

impl Fault {
    /// Whether the device must not be used again.
    pub(in crate::gpu) const fn is_final(&self) -> bool {
        !matches!(self, Self::OverCap { .. })
    }

    /// The reason that callers are given for computing on the CPU.
    pub(in crate::gpu) const fn fallback(&self) -> Fallback {
        match self {
            Self::Timeout(_) => Fallback::Timeout,
            Self::Lost(_) => Fallback::Lost,
            Self::OutOfMemory(_) | Self::OverCap { .. } => Fallback::OutOfMemory,
            Self::Refused(_) => Fallback::Refused,
            Self::Mismatch(_) => Fallback::Mismatch,
        }
    }
}
