//! `prove`: prints a proof of a value, an absence, a write, or that the chain extends a checkpoint.

use std::path::{Path, PathBuf};

use clap::Args;
use tensor_chain::Height;
use tensor_client::wire::Problem;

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
    /// Prove that the block at this height wrote the key. Reveals the whole transaction. Implies --signed.
    #[arg(long, value_name = "HEIGHT")]
    pub write: Option<u64>,
    /// Prove that the chain extends the checkpoint in this file. Implies --signed.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["key", "write"])]
    pub extends: Option<PathBuf>,
}

pub(super) fn prove(config: &Config, args: ProveArgs) -> Result<(), Failure> {
    let key = match (&args.key, &args.extends) {
        (_, Some(old)) => return prove_extension(config, old),
        (Some(key), None) => key.as_str(),
        (None, None) => return Err(Failure::new(Exit::Usage, "give a key or --extends")),
    };
    check_owner(config, key)?;
    let proof = match args.write {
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
                ledger.either(|chain| Ok(answers::proof(chain, key)?), |client| client.prove(key))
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
