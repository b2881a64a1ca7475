//! What protects the API, and the rules for listening beyond loopback.

use std::net::SocketAddr;

use crate::tls::Tls;

/// How the API is protected. The default suits loopback only.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Security {
    /// The certificate. Without one the API is plain HTTP.
    pub tls: Option<Tls>,
    /// A proxy terminates TLS, so plain HTTP may be served on any address. Tokens are then always required.
    pub behind_proxy: bool,
}

impl Security {
    /// Whether clients reach the API through TLS, the node's own or a proxy's.
    #[must_use]
    pub const fn is_encrypted(&self) -> bool {
        self.tls.is_some() || self.behind_proxy
    }

    /// The scheme of the URL that clients use.
    #[must_use]
    pub const fn scheme(&self) -> &'static str {
        if self.is_encrypted() { "https" } else { "http" }
    }

    /// Whether the API may listen on this address.
    pub const fn allows(&self, listen: SocketAddr) -> bool {
        listen.ip().is_loopback() || self.is_encrypted()
    }

    /// Whether other machines can reach an API on this address, so that every request needs a token.
    pub const fn is_exposed(&self, listen: SocketAddr) -> bool {
        !listen.ip().is_loopback() || self.behind_proxy
    }
}
