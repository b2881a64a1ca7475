//! Creating, listing and revoking access tokens.

use serde_json::json;
use tensor_chain::replicated::AccessRole;

use crate::admin::Admin;
use crate::error::ClientError;
use crate::request::Request;
use crate::wire;

impl Admin {
    /// Creates a token and returns its secret, which cannot be read again. From a cluster's first token on, every
    /// node requires one.
    ///
    /// # Errors
    /// The name is invalid or taken, or a member is too old for tokens. After [`ClientError::Unknown`] the token may
    /// exist although nobody has its secret: revoke it.
    pub async fn create_token(
        &self,
        name: &str,
        role: AccessRole,
    ) -> Result<wire::CreatedToken, ClientError> {
        self.create_limited_token(name, role, &wire::TokenLimits::default()).await
    }

    /// Like [`create_token`](Self::create_token), for a token with a scope or an expiry.
    ///
    /// # Errors
    /// The same, or the limits are invalid.
    pub async fn create_limited_token(
        &self,
        name: &str,
        role: AccessRole,
        limits: &wire::TokenLimits,
    ) -> Result<wire::CreatedToken, ClientError> {
        let mut body = json!(limits);
        (body["name"], body["role"]) = (name.into(), role.to_string().into());
        self.client.json(&self.request("tokens", &body)).await
    }

    /// Lists the tokens by name, without their secrets.
    ///
    /// # Errors
    /// No quorum responds before the deadline, or the token is wrong.
    pub async fn list_tokens(&self) -> Result<Vec<wire::TokenInfo>, ClientError> {
        let request = Request { token: self.token.clone(), ..Request::read("/v1/admin/tokens".to_owned()) };
        let list: wire::TokenList = self.client.json(&request).await?;
        Ok(list.tokens)
    }

    /// Revokes a token.
    ///
    /// # Errors
    /// No token has this name; [`ClientError::Unknown`] if it may have been revoked.
    pub async fn revoke_token(&self, name: &str) -> Result<(), ClientError> {
        self.client.done(&self.request("tokens/revoke", &json!({ "name": name }))).await
    }
}
