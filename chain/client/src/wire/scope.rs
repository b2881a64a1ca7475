//! Which vectors of the history a codebook is trained on or compared with, and their errors.

use std::fmt;

use serde::{Deserialize, Serialize};
use tensor_chain::codebooks;

/// A kind of vector in the history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum VectorKind {
    /// Each vector of the chain's dimension that was written to a key.
    Keys,
    /// Each delta that was supplied with a transaction.
    Deltas,
    /// The sum of each block's deltas, including computed ones.
    Blocks,
}

impl From<VectorKind> for codebooks::VectorKind {
    fn from(kind: VectorKind) -> Self {
        match kind {
            VectorKind::Keys => Self::Keys,
            VectorKind::Deltas => Self::Deltas,
            VectorKind::Blocks => Self::Blocks,
        }
    }
}

/// A selection of vectors from the history. The default is the whole chain.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Scope {
    /// First block. Default 0.
    pub from: Option<u64>,
    /// Last block. Default: the tip.
    pub to: Option<u64>,
    /// Only keys with this prefix, or the transactions or blocks that write one.
    pub prefix: String,
    /// Default: keys or deltas, whichever the range's last vectors mostly are, and blocks if it has neither.
    pub kind: Option<VectorKind>,
}

impl Scope {
    /// Creates a scope from all of its parts.
    #[must_use]
    pub fn new(
        from: Option<u64>,
        to: Option<u64>,
        prefix: impl Into<String>,
        kind: Option<VectorKind>,
    ) -> Self {
        Self { from, to, prefix: prefix.into(), kind }
    }
}

impl From<&Scope> for codebooks::Scope {
    fn from(scope: &Scope) -> Self {
        Self::heights(scope.from, scope.to).prefix(&scope.prefix).kind(scope.kind.map(Into::into))
    }
}

/// The vectors that were read, with the defaults of the request filled in.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Scanned {
    /// First block.
    pub from: u64,
    /// Last block.
    pub to: u64,
    /// The key prefix; empty for all keys.
    pub prefix: String,
    /// `keys`, `deltas` or `blocks`.
    pub kind: String,
}

impl From<codebooks::Scanned> for Scanned {
    fn from(codebooks::Scanned { from, to, prefix, kind, .. }: codebooks::Scanned) -> Self {
        Self { from: from.0, to: to.0, prefix, kind: kind.to_string() }
    }
}

impl fmt::Display for Scanned {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { from, to, prefix, kind } = self;
        let kind = match kind.as_str() {
            "keys" => "key vectors",
            "blocks" => "block deltas",
            other => other,
        };
        write!(f, "{kind} in blocks {from} to {to}")?;
        if prefix.is_empty() { Ok(()) } else { write!(f, " under {prefix:?}") }
    }
}

/// The errors of a set of vectors. A vector's error is its distance to the nearest entry, relative to its norm.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Errors {
    /// Number of vectors.
    pub vectors: u64,
    /// Mean error; null if there are no vectors.
    pub mean_error: Option<f64>,
    /// Maximum error; null if there are no vectors.
    pub max_error: Option<f64>,
}

impl From<codebooks::Errors> for Errors {
    fn from(errors: codebooks::Errors) -> Self {
        let mean_error = errors.mean();
        Self { vectors: errors.vectors, mean_error, max_error: mean_error.and(Some(errors.max)) }
    }
}

impl Errors {
    /// The heading of [`columns`](Self::columns).
    pub(super) const HEADING: &str = " vectors  mean error  max error";

    pub(super) fn columns(&self) -> String {
        let shown = |error: Option<f64>| error.map_or("-".to_owned(), |error| format!("{error:.4}"));
        format!("{:>8}  {:>10}  {:>9}", self.vectors, shown(self.mean_error), shown(self.max_error))
    }
}

impl fmt::Display for Errors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.mean_error.zip(self.max_error) {
            Some((mean, max)) => write!(f, "{} vectors, error mean {mean:.4}, max {max:.4}", self.vectors),
            None => f.write_str("no vectors"),
        }
    }
}
