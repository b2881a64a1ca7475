//! The reasons why an operation ran on the CPU although there is an accelerator.

use std::fmt;

/// Why the CPU computed although there is an accelerator. The answer is the same; the time is not.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Fallback {
    /// The accelerator has no version of the operation for these inputs.
    NoVersion,
    /// Rows of more dimensions than the accelerator's dense tiles are good for.
    TooWide,
    /// So few pairs that the CPU answers before the accelerator is reached.
    TooFew,
    /// The CPU is expected to be done first.
    Slower,
    /// The accelerator is being opened or measured, or not worth that yet.
    NotReady,
    /// There is no device that may be used.
    Absent,
    /// The inputs do not fit the memory that the accelerator may use.
    OutOfMemory,
    /// No answer within the time allowed.
    Timeout,
    /// The device went away.
    Lost,
    /// The driver refused what it was given.
    Refused,
    /// An answer that is not right, found by a check.
    Mismatch,
    /// An earlier fault took the device out of use for the rest of the process.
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

    /// The same as a sentence goes on.
    #[must_use]
    pub const fn in_words(self) -> &'static str {
        match self {
            Self::NoVersion => "the GPU has no version of it",
            Self::TooWide => "rows of too many dimensions for the GPU",
            Self::TooFew => "too few pairs for the GPU",
            Self::Slower => "the CPU is expected to be done first",
            Self::NotReady => "the GPU is opened and measured once that is worth it",
            Self::Absent => "there is no GPU that may be used",
            Self::OutOfMemory => "too large for the memory that the GPU may use",
            Self::Timeout => "the GPU gave no answer in time",
            Self::Lost => "the GPU went away",
            Self::Refused => "the GPU's driver refused the work",
            Self::Mismatch => "the GPU gave a wrong answer",
            Self::Quarantined => "the GPU is out of use after a fault",
        }
    }
}

impl fmt::Display for Fallback {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}
