//! Signed checkpoints and proofs. They are parsed but not verified: that needs keys that the caller trusts.

use std::str::FromStr;

use tensor_chain::audit::{BlockProof, ConsistencyProof, SignedCheckpoint};

use crate::client::Client;
use crate::endpoint::encoded;
use crate::error::ClientError;
use crate::request::Request;
use crate::wire;

impl Client {
    /// Returns the public keys of the voters, as the responding node reports them.
    pub async fn voter_keys(&self) -> Result<wire::SignerKeys, ClientError> {
        self.json(&Request::read("/v1/audit/keys".to_owned())).await
    }

    /// Returns a checkpoint that includes every acknowledged write and is signed by a quorum of the voters.
    ///
    /// # Errors
    /// No node responds, or no quorum signs, before the deadline.
    pub async fn checkpoint(&self) -> Result<SignedCheckpoint, ClientError> {
        self.parsed("/v1/audit/checkpoint".to_owned()).await
    }

    /// Returns a proof of a key's current value or absence, under a signed checkpoint.
    ///
    /// # Errors
    /// As [`checkpoint`](Self::checkpoint).
    pub async fn prove_value(&self, key: &str) -> Result<BlockProof, ClientError> {
        self.parsed(format!("/v1/audit/proof/{}", encoded(key))).await
    }

    /// Like [`prove_value`](Self::prove_value), for an earlier state.
    ///
    /// # Errors
    /// That state is above the tip or pruned. Otherwise as [`checkpoint`](Self::checkpoint).
    pub async fn prove_value_at(&self, key: &str, at: &wire::When) -> Result<BlockProof, ClientError> {
        let target = format!("/v1/audit/proof/{}?at={}", encoded(key), encoded(&at.to_string()));
        self.parsed_from(Request { is_search: true, ..Request::read(target) }).await
    }

    /// Returns a proof that the block at `height` wrote a key, under a signed checkpoint.
    ///
    /// # Errors
    /// The transaction wrote other keys too. Otherwise as [`prove_transaction`](Self::prove_transaction).
    pub async fn prove_write(&self, key: &str, height: u64) -> Result<BlockProof, ClientError> {
        self.parsed(format!("/v1/audit/proof/{}?write={height}", encoded(key))).await
    }

    /// Like [`prove_write`](Self::prove_write), and discloses all else that the key's transaction wrote.
    ///
    /// # Errors
    /// The block does not exist or does not write the key. Otherwise as [`checkpoint`](Self::checkpoint).
    pub async fn prove_transaction(&self, key: &str, height: u64) -> Result<BlockProof, ClientError> {
        self.parsed(format!("/v1/audit/proof/{}?write={height}&whole_transaction=true", encoded(key))).await
    }

    /// Returns a new checkpoint, with a proof that it extends the checkpoint of `old_size` blocks.
    ///
    /// # Errors
    /// [`NoBlock`](wire::Problem::NoBlock) if the chain is shorter. Otherwise as [`checkpoint`](Self::checkpoint).
    pub async fn prove_extension(&self, old_size: u64) -> Result<ConsistencyProof, ClientError> {
        self.parsed(format!("/v1/audit/consistency?old={old_size}")).await
    }

    async fn parsed<T: FromStr>(&self, target: String) -> Result<T, ClientError> {
        self.parsed_from(Request::read(target)).await
    }

    async fn parsed_from<T: FromStr>(&self, request: Request) -> Result<T, ClientError> {
        let answer = self.send(&request).await?;
        let parsed = std::str::from_utf8(&answer.body).ok().and_then(|text| text.parse().ok());
        parsed.ok_or_else(|| self.unintelligible(&answer))
    }
}
