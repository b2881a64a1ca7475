//! Identifies the client behind a forwarded write. The leader authorises it again, because a lagging follower may still
//! accept a revoked token.

use tensor_chain::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use tensor_chain::hash::{Hash, sha256};
use tensor_chain::replicated::Tokens;

use crate::Replica;
use crate::api::{ReadError, SubmitError};

/// The credential of a request. Its role is for the receiving node to check: a token's role never changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Caller {
    /// The node itself, or someone whom it trusts without a replicated token.
    Trusted,
    /// A request without a token. It is accepted until the cluster's first token.
    Anonymous,
    /// A request with the token of this hash. Before the cluster's first token, any is accepted.
    Token(Hash),
}

impl Caller {
    /// The holder of this secret.
    #[must_use]
    pub fn with_secret(secret: &str) -> Self {
        Self::Token(sha256(&[secret.as_bytes()]))
    }

    /// Whether a cluster with these tokens accepts the caller.
    #[must_use]
    pub fn is_accepted(&self, tokens: &Tokens) -> bool {
        *self == Self::Trusted
            || !tokens.required()
            || matches!(self, Self::Token(hash) if tokens.has_hash(hash))
    }

    /// Whether the cluster accepts the caller now. It waits only on a new leader, and before a refusal.
    pub(super) async fn check(self, leader: &Replica) -> Result<bool, SubmitError> {
        // A leader applies its own changes before it acknowledges them, but may lag behind its predecessor's.
        if self == Self::Trusted || leader.has_applied_this_term() && self.is_accepted(&leader.tokens()) {
            return Ok(true);
        }
        match Box::pin(leader.read_barrier()).await {
            Ok(_) => Ok(self.is_accepted(&leader.tokens())),
            Err(ReadError::Stopped) => Err(SubmitError::Stopped),
            Err(ReadError::NotLeader { .. } | ReadError::NoQuorum) => Err(super::NO_LEADER),
        }
    }
}

const TRUSTED: u8 = 0;
const ANONYMOUS: u8 = 1;
const TOKEN: u8 = 2;

impl Encode for Caller {
    fn encode(&self, writer: &mut Writer) {
        match self {
            Self::Trusted => writer.u8(TRUSTED),
            Self::Anonymous => writer.u8(ANONYMOUS),
            Self::Token(hash) => {
                writer.u8(TOKEN);
                writer.raw(hash);
            }
        }
    }
}

impl Decode for Caller {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        match reader.u8()? {
            TRUSTED => Ok(Self::Trusted),
            ANONYMOUS => Ok(Self::Anonymous),
            TOKEN => reader.array().map(Self::Token),
            got => Err(DecodeError::UnknownTag { what: "caller", got }),
        }
    }
}
