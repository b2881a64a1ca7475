//! Asks a shard's leader to prune it. Requests to [`Topic::Prune`] and their responses are JSON.

use std::time::Duration;

use bytes::Bytes;
use tensor_chain::ChainError;
use tensor_client::at::At;
use tensor_client::wire::{self, Problem};
use tensor_cluster::PruneError;
use tensor_cluster::api::SubmitError;
use tensor_shards::groups::{Call, Shards, Topic};
use tensor_shards::map::ShardId;

/// The voters read all live values, however many those are.
const TIMEOUT: Duration = Duration::from_secs(24 * 3_600);

/// Whether `before` is a time, its number, and whether it is a dry run.
type Request = ((bool, u64), bool);

/// Prunes a shard, or says what that would do.
pub(crate) async fn prune(
    shards: &Shards,
    shard: ShardId,
    before: At,
    dry_run: bool,
) -> Result<wire::PruningReport, Problem> {
    let failed = |error: serde_json::Error| Problem::NodeFailed { reason: error.to_string() };
    let request = serde_json::to_vec::<Request>(&(before.parts(), dry_run)).map_err(failed)?;
    let response = shards.call_leader(shard, Topic::Prune, request.into(), TIMEOUT).await;
    serde_json::from_slice(&response.map_err(|_| Problem::NoQuorum)?).map_err(failed)?
}

/// Lets other nodes have this one prune the shards that it leads.
pub fn serve(shards: &Shards) {
    // In a task of its own: a client that cannot wait must not undo minutes of work.
    shards.register(Topic::Prune, |call| async { tokio::spawn(handle(call)).await.ok()? });
}

async fn handle(Call { shards, shard, body, .. }: Call) -> Option<Bytes> {
    let ((is_time, number), dry_run): Request = serde_json::from_slice(&body).ok()?;
    let replica = shards.serving(shard)?.replica().clone();
    replica.read_barrier().await.ok()?;
    let (chain, before) = (replica.chain(), if is_time { At::Time(number) } else { At::Height(number) });
    let pruned = match tokio::task::spawn_blocking(move || before.horizon(&chain)).await.ok()? {
        Ok(before) if dry_run => replica.plan_pruning(before).await,
        Ok(before) => replica.prune(before).await,
        Err(error) => Err(error.into()),
    };
    let response = match pruned {
        Ok(plan) if dry_run => {
            Ok(wire::PruningReport::new(plan, replica.check_pruning_room(&plan).await.err()))
        }
        Ok(pruning) => Ok(wire::PruningReport::new(pruning, None)),
        Err(PruneError::Submit(SubmitError::Unknown)) => Err(Problem::UnknownOutcome),
        // Another leader may serve.
        Err(PruneError::Submit(_)) => return None,
        Err(PruneError::Chain(ChainError::BlockNotFound(height))) => {
            Err(Problem::NoBlock { height: height.0 })
        }
        Err(error) => Err(Problem::AdminRefused { reason: error.to_string() }),
    };
    serde_json::to_vec(&response).ok().map(Bytes::from)
}
