//! `keys` and `checkpoint`: what an auditor starts from.

use std::fmt;

use serde::Serialize;
use tensor_chain::TensorChain;
use tensor_chain::audit::{AuditError, BlockTree, Layout, SignedCheckpoint, Unsigned, replica_key};
use tensor_client::{Client, ClientError, LedgerError, wire};
use tensor_tools::{notice, output};

use super::source::{self, Freshness};
use crate::chain_dir;
use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::node::shard_count;

pub(super) fn keys(config: &Config) -> Result<(), Failure> {
    let list = match source::cluster(config)? {
        Some(ledger) => ledger.ask(|client| client.voter_keys())?,
        None => {
            let (_, key) = replica_key(chain_dir::node_dir(config), &config.data_dir)?;
            wire::SignerKeys::new(&[(key.node(), Some(key))]).with_layout(layout(config))
        }
    };
    if list.layout.is_none() {
        let why = "this chain may be a shard, so these keys prove an absence for this chain only; a backup cannot \
                   tell, and a node can once it runs this version and its cluster has a write";
        notice::info(&config.local(), format_args!("{why}"));
    }
    let (voters, missing) = (list.keys.len(), list.keys.iter().filter(|signer| signer.key.is_none()).count());
    output::answer_as(config.output, &list, &list.key_file()?)?;
    if missing > 0 {
        let message = format!(
            "{missing} of {voters} voters did not send their key; add it with `tensorchain keys --data-dir` on that node"
        );
        return Err(Failure::new(Exit::Degraded, message));
    }
    Ok(())
}

/// The layout of the chain in the data directory, if that is known.
fn layout(config: &Config) -> Option<Layout> {
    shard_count::layout(chain_dir::node_dir(config), config.client.shard.unwrap_or(0))
}

/// Refuses to ask one shard's directory about a key of another. A cluster does so itself.
pub(super) fn check_owner(config: &Config, key: &str) -> Result<(), Failure> {
    let is_shard = config.endpoints.is_empty() && config.client.shard.is_some();
    let Some(layout) = is_shard.then(|| layout(config)).flatten() else { return Ok(()) };
    layout.check(key).map_err(|error| Failure::new(Exit::Usage, error))
}

pub(super) fn checkpoint(config: &Config) -> Result<(), Failure> {
    let checkpoint = signed(config, BlockTree::checkpoint, async |client| client.checkpoint().await)??;
    print(config, &checkpoint, &checkpoint)
}

/// Gets a checkpoint or a proof, from the directory with its key or from the cluster. The inner error is the ledger's.
pub(super) fn signed<T>(
    config: &Config,
    from_dir: impl FnOnce(&mut BlockTree, &TensorChain) -> Result<Unsigned<T>, AuditError>,
    from_cluster: impl AsyncFnOnce(&Client) -> Result<T, ClientError>,
) -> Result<Result<T, LedgerError>, Failure> {
    let local = |chain: &TensorChain| {
        // Not the store's key: a store that is opened without one makes up a key that nobody trusts.
        let (identity, _) = replica_key(chain_dir::node_dir(config), &config.data_dir)?;
        Ok(from_dir(&mut BlockTree::new(), chain)?.sign(&identity))
    };
    source::read(config, Freshness::default(), |ledger| {
        Ok(ledger.either(local, |client| from_cluster(client)))
    })
}

/// A checkpoint or a proof. JSON has the same text, and the head of the checkpoint.
#[derive(Serialize)]
struct Document {
    origin: String,
    size: u64,
    root: String,
    text: String,
}

pub(super) fn print(
    config: &Config,
    text: &dyn fmt::Display,
    checkpoint: &SignedCheckpoint,
) -> Result<(), Failure> {
    let head = checkpoint.head();
    let document =
        Document { origin: head.origin(), size: head.size, root: head.root_base64(), text: text.to_string() };
    Ok(output::answer_as(config.output, &document, &document.text)?)
}
