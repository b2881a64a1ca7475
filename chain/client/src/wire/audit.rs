//! The public keys of a cluster's voters. Checkpoints and proofs are sent as text.

use serde::{Deserialize, Serialize};

/// The nodes that sign a chain's checkpoints.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct SignerKeys {
    /// The nodes, by id.
    pub keys: Vec<SignerKey>,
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
        Self { keys: keys.collect() }
    }
}
