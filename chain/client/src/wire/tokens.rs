//! The responses of the token routes.

use std::fmt;

use serde::{Deserialize, Serialize};

/// An access token, without its secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct TokenInfo {
    /// Its unique name.
    pub name: String,
    /// `read`, `write` or `admin`.
    pub role: String,
    /// When it was created, in milliseconds since 1970.
    pub created_ms: u64,
}

impl TokenInfo {
    /// Describes a token.
    #[must_use]
    pub const fn new(name: String, role: String, created_ms: u64) -> Self {
        Self { name, role, created_ms }
    }
}

/// A new token. `Debug` does not print its secret.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct CreatedToken {
    /// Its name and role.
    pub token: TokenInfo,
    /// What clients send after `Authorization: Bearer`. The cluster stores only its hash.
    pub secret: String,
    /// Whether it is the cluster's first. From then on every node requires a token.
    pub first: bool,
}

impl CreatedToken {
    /// Describes a new token.
    #[must_use]
    pub const fn new(token: TokenInfo, secret: String, first: bool) -> Self {
        Self { token, secret, first }
    }
}

impl fmt::Debug for CreatedToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CreatedToken").field("token", &self.token).finish_non_exhaustive()
    }
}

/// A cluster's tokens.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct TokenList {
    /// The tokens, by name.
    pub tokens: Vec<TokenInfo>,
}

impl TokenList {
    /// Lists these tokens.
    #[must_use]
    pub const fn new(tokens: Vec<TokenInfo>) -> Self {
        Self { tokens }
    }
}
