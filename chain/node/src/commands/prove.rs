//! `prove`: prints a proof of a value, an absence, a write, or that the chain extends a checkpoint.

use std::path::{Path, PathBuf};

use clap::Args;
use tensor_chain::audit::BlockTree;
use tensor_chain::document::document_key;
use tensor_chain::{Height, TensorChain};
use tensor_client::at::At;
use tensor_client::wire::{Problem, When};

use super::checkpoint::{check_owner, print, signed};
use super::source::{self, Freshness};
use super::trust::{in_file, read_checkpoint};
use crate::config::Config;
use crate::exit::{Exit, Failure};
use tensor_client::answers;

/// Arguments of `prove`.
#[derive(Debug, Default, Args)]
#[non_exhaustive]
pub struct ProveArgs {
    /// The key.
    #[arg(required_unless_present = "extends")]
    pub key: Option<String>,
    /// Include a signed checkpoint, so that `verify-proof --trust` can check the proof with public keys alone.
    #[arg(long)]
    pub signed: bool,
    /// Prove that the block at this height wrote the key. Implies --signed.
    #[arg(long, value_name = "HEIGHT")]
    pub write: Option<u64>,
    /// With --write, disclose the other keys and values of the transaction. Without this, such a proof is refused.
    #[arg(long, requires = "write")]
    pub whole_transaction: bool,
    /// Prove that the chain extends the checkpoint in this file. Implies --signed.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["key", "write"])]
    pub extends: Option<PathBuf>,
    /// Prove the value as of a block height, a time, a date or a token. Reveals no other value. Implies --signed.
    #[arg(long, value_name = "WHEN", value_parser = super::documents::when, conflicts_with_all = ["write", "extends"])]
    pub at: Option<When>,
    /// Take KEY for the id of a document in this collection.
    #[arg(long, value_name = "NAME", conflicts_with = "extends")]
    pub collection: Option<String>,
}

pub(super) fn prove(config: &Config, args: ProveArgs) -> Result<(), Failure> {
    let key = match (&args.key, &args.extends) {
        (_, Some(old)) => return prove_extension(config, old),
        (Some(key), None) => key.as_str(),
        (None, None) => return Err(Failure::new(Exit::Usage, "give a key or --extends")),
    };
    let document = args.collection.as_ref().map(|name| document_key(name, key)).transpose();
    let document = document.map_err(|error| Failure::new(Exit::Usage, error))?;
    let key = document.as_deref().unwrap_or(key);
    check_owner(config, key)?;
    let proof = match args.write {
        None if let Some(at) = &args.at => {
            // Only a cluster reads a token.
            let point = match at.to_string().parse::<At>() {
                Err(expected) if config.endpoints.is_empty() => {
                    return Err(Failure::new(Exit::Usage, format!("--at: {expected}")));
                }
                point => point.unwrap_or(At::Height(0)),
            };
            let from_dir = |tree: &mut BlockTree, chain: &TensorChain| {
                tree.include(chain, key, chain.prove_at(key, point.height(chain)?)?)
            };
            signed(config, from_dir, async |client| client.prove_value_at(key, at).await)??
        }
        Some(height) if args.whole_transaction => signed(
            config,
            |tree, chain| tree.prove_transaction(chain, key, Height(height)),
            async |client| client.prove_transaction(key, height).await,
        )??,
        Some(height) => signed(
            config,
            |tree, chain| tree.prove_write(chain, key, Height(height)),
            async |client| client.prove_write(key, height).await,
        )??,
        None if args.signed => signed(
            config,
            |tree, chain| tree.prove_value(chain, key),
            async |client| client.prove_value(key).await,
        )??,
        None => {
            return source::show(config, Freshness::default(), |ledger| {
                ledger.either(|chain| Ok(answers::checked_proof(chain, key)?), |client| client.prove(key))
            });
        }
    };
    print(config, &proof, proof.checkpoint())
}

fn prove_extension(config: &Config, file: &Path) -> Result<(), Failure> {
    let old = *read_checkpoint(file)?.head();
    let proof = signed(
        config,
        |tree, chain| tree.prove_extension(chain, old.size),
        async |client| client.prove_extension(old.size).await,
    )?;
    let proof = proof.map_err(|error| match error.problem() {
        Some(Problem::NoBlock { .. }) => {
            in_file(Exit::Mismatch, file, "the chain is shorter than this checkpoint: blocks are missing")
        }
        _ => error.into(),
    })?;
    proof.check_hashes(&old).map_err(|error| in_file(Exit::Mismatch, file, error))?;
    print(config, &proof, proof.checkpoint())
}
