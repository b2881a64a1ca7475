//! The public keys of a cluster's voters. Checkpoints and proofs are sent as text.

use serde::{Deserialize, Serialize};
use tensor_chain::audit::{AuditError, Layout};

/// The nodes that sign a chain's checkpoints.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct SignerKeys {
    /// The nodes, by id.
    pub keys: Vec<SignerKey>,
    /// `unsharded` or `shard N of M`. Omitted before a cluster's first write, since it can still be given shards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub layout: Option<String>,
}

/// A node and its public key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct SignerKey {
    /// The node's id: the hash of its key.
    pub node: String,
    /// The key in the form that `--trust` takes. Omitted if the node did not respond.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
}

impl SignerKeys {
    /// Lists nodes, each with its key if that is known.
    #[must_use]
    pub fn new(keys: &[(tensor_chain::NodeId, Option<tensor_chain::audit::VerifierKey>)]) -> Self {
        let keys = keys
            .iter()
            .map(|(node, key)| SignerKey { node: node.to_string(), key: key.map(|key| key.to_string()) });
        Self { keys: keys.collect(), layout: None }
    }

    /// Adds the chain's layout, if that is known.
    #[must_use]
    pub fn with_layout(self, layout: Option<Layout>) -> Self {
        Self { layout: layout.map(|layout| layout.to_string()), ..self }
    }

    /// The key file, which [`TrustedKeys`](tensor_chain::audit::TrustedKeys) parses. It has version 2 if there is a layout.
    ///
    /// # Errors
    /// The layout is not one that this program knows.
    pub fn key_file(&self) -> Result<String, AuditError> {
        let layout = self.layout.as_deref().map(str::parse::<Layout>).transpose()?;
        let keys = self.keys.iter().map(|signer| match &signer.key {
            Some(key) => format!("# node {}\n{}", signer.node.escape_debug(), key.escape_debug()),
            None => format!("# node {} did not respond", signer.node.escape_debug()),
        });
        Ok(layout.map(Layout::key_file_line).into_iter().chain(keys).map(|line| line + "\n").collect())
    }
}
