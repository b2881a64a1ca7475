//! Addresses, limits and timeouts of the HTTP API. The defaults protect against both careless and malicious
//! clients.

use std::fmt;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use tensor_kernels::{Isa, Kernels};

use crate::monitor::evaluator::HealthLimits;

/// Settings of the HTTP API.
#[derive(Debug, Clone)]
pub struct HttpConfig {
    /// Listen address. Any but a loopback address needs TLS: see [`Security`](crate::http::Security).
    /// Default 127.0.0.1:8080.
    pub listen: SocketAddr,
    /// An additional `host:port` that requests may name, such as that of a local proxy. Default: none.
    pub advertised: Option<String>,
    /// The chain's kernels, reported in status and metrics. If `None`, the best available instruction set is
    /// reported.
    pub kernels: Option<Kernels>,
    /// Thresholds of the health checks.
    pub health: HealthLimits,
    /// A token with the admin role that this node accepts beside the cluster's replicated tokens.
    pub admin_token: Option<Token>,
    /// Maximum concurrent connections. Further ones get a 503 and are closed. Default 2,048.
    pub max_connections: usize,
    /// Timeout for receiving a request's header. It starts when the connection is ready for a request, so it
    /// is also the idle timeout. Default 30 s.
    pub header_deadline: Duration,
    /// Timeout for receiving a request's body. Default 30 s.
    pub body_deadline: Duration,
    /// Write timeout: how long a client may go without reading any of a pending response. Default 30 s.
    pub write_deadline: Duration,
    /// Grace period for requests in flight at shutdown. Default 10 s.
    pub shutdown_deadline: Duration,
    /// Maximum size of one request's headers. Default 32 KiB.
    pub max_header_bytes: usize,
    /// Maximum bytes of the bodies of writes in flight over all connections. Other requests share half as much. Small
    /// bodies are exempt. Default 64 MiB.
    pub max_incoming_bytes: usize,
    /// Maximum bytes of read responses in flight over all connections. Small responses are exempt. Default
    /// 128 MiB.
    pub max_outgoing_bytes: usize,
    /// Maximum concurrent lookups of reads, and as many of writes. Further ones are queued. Default: the number of
    /// cores, from 2 to 8.
    pub max_lookups: usize,
    /// Maximum concurrent scans of the whole chain, as for drift. Further ones get a 429. Default 2.
    pub max_searches: usize,
}

impl Default for HttpConfig {
    fn default() -> Self {
        let deadline = Duration::from_secs(30);
        Self {
            listen: SocketAddr::from((Ipv4Addr::LOCALHOST, 8080)),
            advertised: None,
            kernels: None,
            health: HealthLimits::default(),
            admin_token: None,
            max_connections: 2_048,
            header_deadline: deadline,
            body_deadline: deadline,
            write_deadline: deadline,
            shutdown_deadline: Duration::from_secs(10),
            max_header_bytes: 32 << 10,
            max_incoming_bytes: 64 << 20,
            max_outgoing_bytes: 128 << 20,
            max_lookups: std::thread::available_parallelism().map_or(1, usize::from).clamp(2, 8),
            max_searches: 2,
        }
    }
}

impl HttpConfig {
    /// The instruction set that computes.
    pub(crate) fn isa(&self) -> Isa {
        self.kernels.as_ref().map_or_else(Isa::best, Kernels::isa)
    }

    /// The name of the accelerator if there is one, and otherwise of the CPU.
    pub(crate) fn device(&self) -> String {
        let device = self.kernels.as_ref().and_then(Kernels::accelerator);
        device.map_or_else(|| "cpu".to_owned(), |device| device.name())
    }
}

/// A bearer token. `Debug` does not print it.
#[derive(Clone)]
pub struct Token(String);

impl Token {
    /// Creates a token. Returns `None` for fewer than 16 bytes, which could be guessed.
    #[must_use]
    pub fn new(secret: impl Into<String>) -> Option<Self> {
        Some(secret.into()).filter(|secret| secret.len() >= 16).map(Self)
    }

    /// Returns the secret, to send it to a node.
    #[must_use]
    pub fn reveal(&self) -> &str {
        &self.0
    }

    /// Compares with a presented token, in a time that does not reveal how many bytes match.
    #[must_use]
    pub fn is(&self, shown: &str) -> bool {
        let (mine, other) = (self.0.as_bytes(), shown.as_bytes());
        mine.len() == other.len() && mine.iter().zip(other).fold(0, |all, (a, b)| all | (a ^ b)) == 0
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token(…)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_are_compared_whole_and_never_shown() {
        assert!(Token::new("too short").is_none());
        let token = Token::new("0123456789abcdef").unwrap();
        assert!(token.is("0123456789abcdef"));
        for wrong in ["", "0123456789abcdeg", "0123456789abcde", "0123456789abcdef0"] {
            assert!(!token.is(wrong), "{wrong}");
        }
        assert_eq!(format!("{token:?}"), "Token(…)");
    }
}
