//! Timeouts and limits of the transport.

use std::num::NonZeroU32;
use std::time::Duration;

/// Timeouts and limits of the transport. The defaults allow round trips of 500 ms, the most that
/// any [`Timing`](crate::Timing) supports: connecting takes one round trip, and the handshake two more.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TransportConfig {
    /// Timeout for establishing a TCP connection.
    pub connect_timeout: Duration,
    /// Timeout for the TLS handshake and the hello together.
    pub handshake_timeout: Duration,
    /// A keep-alive frame is sent after this long without other frames.
    pub keep_alive: Duration,
    /// A connection is closed after this long without incoming data.
    pub idle_timeout: Duration,
    /// A connection is closed if a write is blocked for this long.
    pub write_timeout: Duration,
    /// Backoff after the first failed connection attempt. It doubles with each further failure.
    pub backoff_min: Duration,
    /// Maximum backoff between attempts.
    pub backoff_max: Duration,
    /// How long [`shutdown`](super::Transport::shutdown) waits for queued frames to be sent.
    pub shutdown_grace: Duration,
    /// Maximum concurrent inbound handshakes. One more evicts the oldest.
    pub max_handshakes: usize,
    /// Rate limit per peer in frames per second, over all its connections. A faster peer is throttled.
    pub frames_per_s: NonZeroU32,
    /// Rate limit per peer in KiB per second, applied in the same way.
    pub kib_per_s: NonZeroU32,
}

impl Default for TransportConfig {
    fn default() -> Self {
        Self {
            connect_timeout: Duration::from_secs(1),
            handshake_timeout: Duration::from_secs(3),
            keep_alive: Duration::from_millis(500),
            idle_timeout: Duration::from_secs(3),
            write_timeout: Duration::from_secs(10),
            backoff_min: Duration::from_millis(50),
            backoff_max: Duration::from_secs(2),
            shutdown_grace: Duration::from_secs(1),
            max_handshakes: 64,
            frames_per_s: const { NonZeroU32::new(200_000).unwrap() },
            kib_per_s: const { NonZeroU32::new(1 << 20).unwrap() },
        }
    }
}
