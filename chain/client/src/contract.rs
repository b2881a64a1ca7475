//! Reads, checks and changes the contract.

use http::Method;

use crate::admin::Admin;
use crate::client::{Client, json_body};
use crate::endpoint::encoded;
use crate::error::ClientError;
use crate::request::Request;
use crate::wire;

impl Client {
    /// Returns the rules that every commit must satisfy.
    pub async fn contract(&self) -> Result<wire::Contract, ClientError> {
        self.look_up("/v1/contract", []).await
    }

    /// Returns what rules would have refused in the chain's history. It changes nothing.
    ///
    /// # Errors
    /// A rule is invalid or unknown, a height is above the tip, or no node responds before the deadline.
    pub async fn check_contract(
        &self,
        query: &wire::ContractQuery,
    ) -> Result<wire::ContractCheck, ClientError> {
        self.search(self.posted_read("/v1/contract-check", query)).await
    }
}

impl Admin {
    /// Adds a rule to the contract, or replaces the one of the same name. It applies to all later writes.
    ///
    /// # Errors
    /// The rule is invalid, or the cluster version is too low; [`ClientError::Unknown`] if it may have been added.
    pub async fn put_rule(&self, rule: &wire::Rule) -> Result<wire::Receipt, ClientError> {
        let request = json_body(path(&rule.name), &wire::RuleBody::from(rule.clone()));
        self.client.json(&self.authorized(Method::PUT, request)).await
    }

    /// Removes a rule from the contract.
    ///
    /// # Errors
    /// No rule has this name; [`ClientError::Unknown`] if it may have been removed.
    pub async fn remove_rule(&self, name: &str) -> Result<wire::Receipt, ClientError> {
        let request = Request { is_read: false, ..Request::read(path(name)) };
        self.client.json(&self.authorized(Method::DELETE, request)).await
    }
}

fn path(name: &str) -> String {
    format!("/v1/contract/{}", encoded(name))
}
