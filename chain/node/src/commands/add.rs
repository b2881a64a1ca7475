//! `add`: adds a vector to the one that a key holds.

use clap::Args;
use tensor_chain::addition::Addition;
use tensor_chain::{ChainError, Changeset, Height};
use tensor_client::wire::{self, Vector};
use tensor_kernels::DeltaVector;

use super::{source, vector_input};
use crate::chain_dir;
use crate::config::Config;
use crate::exit::Failure;

/// The end of `add --help`.
pub(crate) const HELP: &str =
    "With --begin-height, the vector is compared with each addition to the key since:
  orthogonal, low conflict, opposite   applied
  identical                            applied, or left out with --deduplicate
  conflicting                          refused, with exit code 1
Any other write to the key since then is a key conflict, with exit code 8.

Examples:
  tensorchain add stock --vector '[5, 0, -1]'
  tensorchain add model --vector update.npy --begin-height 17 --deduplicate";

/// Arguments of `add`.
#[derive(Debug, Default, Args)]
#[non_exhaustive]
pub struct AddArgs {
    /// The key.
    pub key: String,
    /// The vector to add: JSON, a JSON or .npy file with one vector, or - for JSON on standard input. It must have the
    /// chain's dimension.
    #[arg(long, value_name = "VECTOR")]
    pub vector: String,
    /// The height at which the vector was computed [default: none; the addition never conflicts].
    #[arg(long, value_name = "HEIGHT")]
    pub begin_height: Option<u64>,
    /// Leave the addition out if an identical one was accepted after --begin-height.
    #[arg(long, requires = "begin_height")]
    pub deduplicate: bool,
}

pub(super) fn run(config: &Config, args: AddArgs) -> Result<(), Failure> {
    let AddArgs { key, vector, begin_height, deduplicate } = args;
    let vector = vector_input::argument(&vector)?;
    // Validated first, so that a refused addition does not create a chain.
    let addition = Addition::new(&key, DeltaVector::for_storage(&vector)?).deduplicate(deduplicate);
    Changeset::addition(begin_height.map(Height), addition).map_err(ChainError::from)?;
    let mut add = wire::Add::new(Vector::Sparse((&vector).into()));
    (add.begin_height, add.deduplicate) = (begin_height, deduplicate);
    let dir = || match begin_height {
        None | Some(0) => chain_dir::open_or_create_for(config, vector.dim(), vector.nnz()),
        Some(_) => chain_dir::open(config),
    };
    source::write(config, dir, |ledger| {
        // Without a begin height, an addition is compared with nothing.
        if begin_height.is_some() {
            source::warn_of_delta(config, ledger, vector.dim(), vector.nnz());
        }
        ledger.add(&key, &add).map_err(Failure::of_transaction)
    })
}
