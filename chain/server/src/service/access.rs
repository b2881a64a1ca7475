//! The caller's identity, and what its role allows.

use std::net::SocketAddr;

use tensor_chain::replicated::{AccessRole, TokenScope};
use tensor_client::wire::{Problem, Refused};
use tensor_cluster::forward::Caller;

use super::refusal::Refusal;
use super::{Service, socket_owner};

/// Starts every secret, so that people and secret scanners can recognise one.
const PREFIX: &str = "tct_";
/// Random bytes of a secret. With that many, a fast hash is enough to store it.
const SECRET_BYTES: usize = 32;

tokio::task_local! {
    /// The role and the credential of the request that the current handler serves, unless it only reads.
    static WRITER: (AccessRole, Caller);
}

/// Runs a request that may write, with this role and credential.
pub(crate) fn as_writer<F: Future>(
    role: AccessRole,
    caller: Caller,
    request: F,
) -> impl Future<Output = F::Output> {
    WRITER.scope((role, caller), request)
}

/// Whether the current request has the admin role. False outside [`as_writer`].
pub(crate) fn is_admin() -> bool {
    WRITER.try_with(|(role, _)| *role == AccessRole::Admin).unwrap_or(false)
}

/// Whether the current request is a write or an admin's change. Those have resources that readers cannot use up.
pub(crate) fn is_writer() -> bool {
    WRITER.try_with(|_| ()).is_ok()
}

/// The credential of the current request. None outside [`as_writer`].
pub(crate) fn caller() -> Caller {
    WRITER.try_with(|(_, caller)| *caller).unwrap_or(Caller::Anonymous)
}

impl Service {
    pub(crate) fn requires_token(&self) -> bool {
        self.is_exposed || self.upstream.token_store().is_some_and(|tokens| tokens.required())
    }

    /// The role of a request with this secret. Where no token is required, the node's own user may read and write, and
    /// other users were [refused](Self::admit_other_user) before.
    pub(crate) fn role(&self, secret: Option<&str>) -> Option<AccessRole> {
        self.role_of_token(secret).or_else(|| (!self.requires_token()).then_some(AccessRole::Write))
    }

    pub(crate) fn role_of_token(&self, secret: Option<&str>) -> Option<AccessRole> {
        match (secret?, &self.config.admin_token) {
            (secret, Some(admin)) if admin.is(secret) => Some(AccessRole::Admin),
            (secret, _) => self.upstream.token_store()?.role(secret),
        }
    }

    /// Whether a connection needs a token only because of the user who has opened it.
    pub(crate) fn is_other_user(&self, client: SocketAddr, server: SocketAddr) -> bool {
        !self.requires_token() && !socket_owner::is_own_user(client, server)
    }

    /// Refuses such a user, unless the secret is a valid token.
    pub(crate) async fn admit_other_user(&self, secret: Option<&str>) -> Result<(), Refusal> {
        self.current_role(secret).await?;
        match (self.role_of_token(secret), secret) {
            (Some(_), _) => Ok(()),
            (None, None) if !self.requires_token() => Err(Refused::OtherUser.into()),
            (None, _) => Err(Refused::Unauthenticated.into()),
        }
    }

    /// The scope of a request whose role has been checked. A token that was revoked since must not pass for an
    /// unlimited one.
    pub(crate) fn scope(&self, secret: Option<&str>) -> Result<Option<TokenScope>, Refusal> {
        match secret.and_then(|secret| self.upstream.token_store()?.limits(secret)) {
            Some((scope, _)) => Ok(scope),
            None if secret.is_none() || self.role(secret).is_some() => Ok(None),
            None => Err(Refused::Unauthenticated.into()),
        }
    }

    /// What the leader checks again before a write. It cannot check this node's configured admin token.
    pub(crate) fn caller(&self, secret: Option<&str>) -> Caller {
        match (secret, &self.config.admin_token) {
            (Some(secret), Some(admin)) if admin.is(secret) => Caller::Trusted,
            (Some(secret), _) => Caller::with_secret(secret),
            (None, _) => Caller::Anonymous,
        }
    }

    /// As [`role`](Self::role), but first catches up with the leader if the token may be too new for this node.
    pub(crate) async fn current_role(&self, secret: Option<&str>) -> Result<Option<AccessRole>, Refusal> {
        if let (Some(secret), Some(tokens)) = (secret, self.upstream.token_store())
            && is_issued_form(secret)
            && tokens.role(secret).is_none()
        {
            // Not the barrier's own error, which may name the leader to a stranger.
            self.upstream.read_barrier().await.map_err(|_| Problem::NoQuorum)?;
        }
        Ok(self.role(secret))
    }
}

pub(crate) fn forbidden(needed: AccessRole) -> Refusal {
    Refused::Forbidden { needs: needed.to_string() }.into()
}

/// Whether a node could have issued this secret.
fn is_issued_form(secret: &str) -> bool {
    secret.strip_prefix(PREFIX).is_some_and(|digits| digits.len() == 2 * SECRET_BYTES)
}

pub(crate) fn new_secret() -> Result<String, Refusal> {
    let mut bytes = [0; SECRET_BYTES];
    getrandom::fill(&mut bytes).map_err(|error| Problem::NodeFailed { reason: error.to_string() })?;
    Ok(PREFIX.to_owned() + &bytes.map(|byte| format!("{byte:02x}")).concat())
}
