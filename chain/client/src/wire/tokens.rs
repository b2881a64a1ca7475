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
    /// Its limits.
    #[serde(flatten)]
    pub limits: TokenLimits,
}

/// What limits a token beyond its role. With neither collections nor prefixes, it may use all keys.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct TokenLimits {
    /// The collections that it may use, create and drop.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub collections: Vec<String>,
    /// The key prefixes that it may use.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub prefixes: Vec<String>,
    /// The time from which it is refused, in milliseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires_ms: Option<u64>,
}

impl TokenInfo {
    /// Describes a token.
    #[must_use]
    pub const fn new(name: String, role: String, created_ms: u64) -> Self {
        Self {
            name,
            role,
            created_ms,
            limits: TokenLimits { collections: Vec::new(), prefixes: Vec::new(), expires_ms: None },
        }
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
