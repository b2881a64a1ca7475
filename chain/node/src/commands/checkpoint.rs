//! `keys` and `checkpoint`: what an auditor starts from.

use std::fmt;

use serde::Serialize;
use tensor_chain::TensorChain;
use tensor_chain::audit::{AuditError, BlockTree, SignedCheckpoint, Unsigned, directory_key};
use tensor_client::{Client, ClientError, wire};

use super::source::{self, Source};
use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::output;

#[derive(Serialize)]
#[serde(transparent)]
struct KeyList(wire::SignerKeys);

impl fmt::Display for KeyList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.keys.iter().try_for_each(|signer| match &signer.key {
            Some(key) => writeln!(f, "# node {}\n{}", signer.node.escape_debug(), key.escape_debug()),
            None => writeln!(f, "# node {} did not respond", signer.node.escape_debug()),
        })
    }
}

pub(super) fn keys(config: &Config) -> Result<(), Failure> {
    let list = match source::cluster(config)? {
        Some(node) => node.wait(node.client().voter_keys())?,
        None => {
            let (_, key) = directory_key(&config.data_dir)?;
            wire::SignerKeys::new(&[(key.node(), Some(key))])
        }
    };
    let (voters, missing) = (list.keys.len(), list.keys.iter().filter(|signer| signer.key.is_none()).count());
    output::answer(config.output, &KeyList(list))?;
    if missing > 0 {
        let message = format!(
            "{missing} of {voters} voters did not send their key; add it with `tensorchain keys --data-dir` on that node"
        );
        return Err(Failure::new(Exit::Degraded, message));
    }
    Ok(())
}

pub(super) fn checkpoint(config: &Config) -> Result<(), Failure> {
    let checkpoint = signed(config, BlockTree::checkpoint, async |client| client.checkpoint().await)??;
    print(config, &checkpoint, &checkpoint)
}

/// Gets a checkpoint or a proof, from the directory with its key or from the cluster. The inner error is the cluster's.
pub(super) fn signed<T>(
    config: &Config,
    from_dir: impl FnOnce(&mut BlockTree, &TensorChain) -> Result<Unsigned<T>, AuditError>,
    from_cluster: impl AsyncFnOnce(&Client) -> Result<T, ClientError>,
) -> Result<Result<T, ClientError>, Failure> {
    let source = Source::open(config)?;
    let signed = match &source {
        // Not the store's key: a store that is opened without one makes up a key that nobody trusts.
        Source::Dir(chain) => directory_key(&config.data_dir)
            .and_then(|(identity, _)| Ok(Ok(from_dir(&mut BlockTree::new(), chain)?.sign(&identity)))),
        Source::Cluster(node) => Ok(node.wait(from_cluster(node.client()))),
    };
    source.close()?;
    Ok(signed?)
}

/// A checkpoint or a proof. JSON has the same text, and the head of the checkpoint.
#[derive(Serialize)]
struct Document {
    origin: String,
    size: u64,
    root: String,
    text: String,
}

impl fmt::Display for Document {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

pub(super) fn print(
    config: &Config,
    text: &dyn fmt::Display,
    checkpoint: &SignedCheckpoint,
) -> Result<(), Failure> {
    let head = checkpoint.head();
    let document =
        Document { origin: head.origin(), size: head.size, root: head.root_base64(), text: text.to_string() };
    Ok(output::answer(config.output, &document)?)
}
