//! A credential that outlives a request, as that of a SQL session does. Its role is looked up again at every use.

use std::sync::Arc;

use tensor_chain::replicated::AccessRole;
use tensor_client::wire::{Problem, Refused};

use super::access::{as_writer, forbidden};
use super::refusal::Refusal;
use super::{Service, scope};

/// Somebody with a token, or without one.
pub(crate) struct User {
    pub(crate) service: Arc<Service>,
    pub(crate) secret: Option<String>,
}

impl User {
    /// Returns the user's role if it is at least `needed`.
    pub(crate) async fn require(&self, needed: AccessRole) -> Result<AccessRole, Refusal> {
        let (service, secret) = (&self.service, self.secret.as_deref());
        let role = match service.role(secret) {
            Some(role) if role >= needed => return Ok(role),
            _ => service.current_role(secret).await?,
        };
        match role {
            Some(role) if role >= needed => Ok(role),
            Some(_) if service.requires_token() || service.config.admin_token.is_some() => {
                Err(forbidden(needed))
            }
            Some(_) => Err(Problem::AdminDisabled.into()),
            None => Err(Refused::Unauthenticated.into()),
        }
    }

    /// Runs a read. It may catch up with the leader, and must then respect a revocation that came with that.
    pub(crate) async fn read<T, E: From<Refusal>>(
        &self,
        read: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        self.require(AccessRole::Read).await?;
        let result = scope::within(self.service.scope(self.secret.as_deref())?, read).await;
        self.require(AccessRole::Read).await?;
        result
    }

    /// Runs commits in this user's name.
    pub(crate) async fn write<T>(
        &self,
        write: impl Future<Output = Result<T, Refusal>>,
    ) -> Result<T, Refusal> {
        let role = self.require(AccessRole::Write).await?;
        let write = scope::within(self.service.scope(self.secret.as_deref())?, write);
        as_writer(role, self.service.caller(self.secret.as_deref()), write).await
    }
}
