//! The timing of failure detection.

use std::time::Duration;

const MIN_PROBE_INTERVAL: Duration = Duration::from_millis(10);
const MAX_SUSPICION_TIMEOUT: Duration = Duration::from_secs(3600);

/// The timing of failure detection. By default a node probes once a second, and a suspect has five seconds to refute.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Config {
    probe_interval: Duration,
    suspicion_timeout: Duration,
}

/// Why a timing cannot work.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// The probe interval is too short.
    #[error("the probe interval must be at least 10 ms")]
    ProbeInterval,
    /// The suspicion timeout is out of range.
    #[error("the suspicion timeout must be at least the probe interval and at most one hour")]
    SuspicionTimeout,
}

impl Config {
    /// A timing with the given time between probes, and from suspect to failed.
    ///
    /// # Errors
    /// Unless 10 ms ≤ `probe_interval` ≤ `suspicion_timeout` ≤ 1 h.
    pub fn new(probe_interval: Duration, suspicion_timeout: Duration) -> Result<Self, ConfigError> {
        if probe_interval < MIN_PROBE_INTERVAL {
            return Err(ConfigError::ProbeInterval);
        }
        if !(probe_interval..=MAX_SUSPICION_TIMEOUT).contains(&suspicion_timeout) {
            return Err(ConfigError::SuspicionTimeout);
        }
        Ok(Self { probe_interval, suspicion_timeout })
    }

    /// The time between two probes by one node.
    pub const fn probe_interval(&self) -> Duration {
        self.probe_interval
    }

    /// The time that a suspect has to refute.
    pub const fn suspicion_timeout(&self) -> Duration {
        self.suspicion_timeout
    }

    /// The time after which a probe is repeated through other members: half the probe interval.
    pub fn probe_timeout(&self) -> Duration {
        self.probe_interval / 2
    }

    /// The time between two rounds of spreading news: a fifth of the probe interval.
    pub fn gossip_interval(&self) -> Duration {
        self.probe_interval / 5
    }
}

impl Default for Config {
    fn default() -> Self {
        Self { probe_interval: Duration::from_secs(1), suspicion_timeout: Duration::from_secs(5) }
    }
}
