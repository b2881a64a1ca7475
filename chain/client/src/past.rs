//! Reads of earlier states: heights by time, histories, and lists at one height.

use std::num::NonZeroUsize;

use crate::client::Client;
use crate::endpoint::encoded;
use crate::error::ClientError;
use crate::wire;

impl Client {
    /// Returns the height of the last block whose timestamp is at most `unix_ms`; `None` if the chain began
    /// later.
    pub async fn height_at_time(&self, unix_ms: u64) -> Result<Option<u64>, ClientError> {
        let params = [("timestamp_ms", Some(unix_ms.to_string()))];
        let found: wire::HeightAtTime = self.look_up("/v1/height", params).await?;
        Ok(found.height)
    }

    /// The value that a key had at a height, with the height of the block that wrote it.
    #[doc(hidden)]
    pub async fn get_with_height(&self, key: &str, at: u64) -> Result<(u64, Vec<u8>), ClientError> {
        let answer = self
            .send(&self.question(&format!("/v1/kv/{}", encoded(key)), [("at", Some(at.to_string()))]))
            .await?;
        Ok((answer.written.ok_or_else(|| self.unintelligible(&answer))?, answer.body))
    }

    /// Returns one page of a key's history, starting at height `from`. It ends with the block in which it reaches `limit`
    /// operations, or earlier at the node's own limits.
    pub async fn history(
        &self,
        key: &str,
        from: u64,
        limit: Option<NonZeroUsize>,
    ) -> Result<wire::History, ClientError> {
        let params = [("from", Some(from.to_string())), ("limit", limit.map(|limit| limit.to_string()))];
        self.look_up(&format!("/v1/history/{}", encoded(key)), params).await
    }

    /// Like [`list`](Self::list), for the state at `height`. Pass the height of the first page to get the
    /// following pages of the same state.
    ///
    /// # Errors
    /// The height is above the tip, or no node responds before the deadline.
    pub async fn list_at(
        &self,
        prefix: &str,
        after: Option<&str>,
        height: u64,
    ) -> Result<wire::Keys, ClientError> {
        let params = [
            ("prefix", Some(prefix.to_owned())),
            ("after", after.map(str::to_owned)),
            ("at", Some(height.to_string())),
        ];
        self.look_up("/v1/kv", params).await
    }

    /// Like [`block`](Self::block), but each `embed` operation has the stored bytes of its vector as its value.
    ///
    /// # Errors
    /// The height is above the tip, or no node responds before the deadline.
    pub async fn block_with_vectors(&self, height: u64) -> Result<wire::Block, ClientError> {
        self.look_up(&format!("/v1/blocks/{height}"), [("vectors", Some("true".to_owned()))]).await
    }

    /// Lists all keys that start with `prefix` in one state: that at the height `at`, or else the latest. On a
    /// sharded cluster the keys are from one consistent state of all shards, and the height is 0.
    ///
    /// # Errors
    /// As [`list_at`](Self::list_at).
    pub async fn list_all(&self, prefix: &str, at: Option<u64>) -> Result<wire::Keys, ClientError> {
        let page = |after, at| {
            self.look_up::<wire::Keys, 3>(
                "/v1/kv",
                [("prefix", Some(prefix.to_owned())), ("after", after), ("at", at)],
            )
        };
        let mut all = page(None, at.map(|at| at.to_string())).await?;
        let state = all.token.take().unwrap_or_else(|| all.height.to_string());
        while all.more {
            let next = page(all.keys.last().cloned(), Some(state.clone())).await?;
            all.keys.extend(next.keys);
            all.more = next.more;
        }
        Ok(all)
    }
}
