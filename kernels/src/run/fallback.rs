//! The reasons why an operation ran on the CPU although there is an accelerator.

use std::fmt;

/// Why the CPU computed although there is an accelerator. The answer is the same; the time is not.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Fallback {
    /// The accelerator does not implement the operation for these inputs.
    NoVersion,
    /// The rows have too many dimensions for the accelerator's dense tiles.
    TooWide,
    /// There are so few pairs that the CPU finishes within one round trip to the accelerator.
    TooFew,
    /// The CPU is expected to be faster.
    Slower,
    /// The accelerator is being opened or calibrated, or that is not yet worth the time.
    NotReady,
    /// There is no device that may be used.
    Absent,
    /// The inputs do not fit the memory that the accelerator may use.
    OutOfMemory,
    /// The submission timed out.
    Timeout,
    /// The device was lost.
    Lost,
    /// The driver rejected the work.
    Refused,
    /// The result failed verification.
    Mismatch,
    /// An earlier fault disabled the device for the rest of the process.
    Quarantined,
}

impl Fallback {
    /// The name used in reports, metrics and JSON.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::NoVersion => "no_version",
            Self::TooWide => "too_wide",
            Self::TooFew => "too_few",
            Self::Slower => "slower",
            Self::NotReady => "not_ready",
            Self::Absent => "absent",
            Self::OutOfMemory => "out_of_memory",
            Self::Timeout => "timeout",
            Self::Lost => "lost",
            Self::Refused => "refused",
            Self::Mismatch => "mismatch",
            Self::Quarantined => "quarantined",
        }
    }

    /// The reason as a clause for use in a sentence.
    #[must_use]
    pub const fn in_words(self) -> &'static str {
        match self {
            Self::NoVersion => "the GPU does not support this operation",
            Self::TooWide => "too many dimensions for the GPU",
            Self::TooFew => "too few pairs for the GPU",
            Self::Slower => "the CPU is expected to be faster",
            Self::NotReady => "no GPU has been looked for and measured yet",
            Self::Absent => "no GPU is available",
            Self::OutOfMemory => "too large for the GPU's memory limit",
            Self::Timeout => "the GPU timed out",
            Self::Lost => "the GPU was lost",
            Self::Refused => "the GPU's driver refused the work",
            Self::Mismatch => "the GPU gave a wrong answer",
            Self::Quarantined => "the GPU is disabled after a fault",
        }
    }
}

impl fmt::Display for Fallback {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}
