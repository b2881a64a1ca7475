//! Asks a shard's leader to transfer its leadership. Requests to [`Topic::Transfer`] are the id of the next leader, and
//! their responses are JSON.

use std::time::Duration;

use bytes::Bytes;
use tensor_chain::NodeId;
use tensor_client::wire::Problem;
use tensor_cluster::api::AdminError;
use tensor_shards::groups::{Call, Shards, Topic};
use tensor_shards::map::ShardId;

/// The leader only starts the transfer, so this is mostly the time to find it.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Starts the transfer of a shard's leadership to one of its voters.
pub(crate) async fn transfer(shards: &Shards, shard: ShardId, to: NodeId) -> Result<(), Problem> {
    let request = Bytes::copy_from_slice(to.as_bytes());
    let response = shards.call_leader(shard, Topic::Transfer, request, TIMEOUT).await;
    serde_json::from_slice(&response.map_err(|_| Problem::NoQuorum)?)
        .map_err(|error| Problem::NodeFailed { reason: error.to_string() })?
}

/// Lets other nodes have this one hand over the shards that it leads.
pub fn serve(shards: &Shards) {
    shards.register(Topic::Transfer, handle);
}

async fn handle(Call { shards, shard, body, .. }: Call) -> Option<Bytes> {
    let to = NodeId(body[..].try_into().ok()?);
    let refused = |reason| Err(Problem::AdminRefused { reason });
    let response = match shards.serving(shard)?.replica().transfer_leader(to).await {
        Ok(()) => Ok(()),
        // Another leader may serve.
        Err(AdminError::NotLeader { .. } | AdminError::Stopped) => return None,
        Err(AdminError::NodeNotFound { .. }) => {
            refused(format!("node {to} is no voter of shard {shard}; `tensorchain shards` lists them"))
        }
        Err(error) => refused(error.to_string()),
    };
    serde_json::to_vec(&response).ok().map(Bytes::from)
}
