//! Opens the ledger that the configuration names: a directory or a cluster.

use std::fmt::Display;

use clap::Args;
use serde::Serialize;
use tensor_chain::TensorChain;
use tensor_client::wire::Receipt;
use tensor_client::{Client, ClientConfig, Consistency, Ledger, LedgerError};
use tensor_tools::{notice, output};

use crate::chain_dir;
use crate::config::Config;
use crate::exit::{Exit, Failure};

/// Read consistency: linearizable unless `--stale` is given.
#[derive(Debug, Default, Clone, Copy, Args)]
pub struct Freshness {
    /// Read the node's local state without a quorum check; may miss acknowledged writes. Needs --endpoint.
    #[arg(long)]
    pub stale: bool,
}

impl Freshness {
    /// The consistency level to request.
    #[must_use]
    pub const fn consistency(self) -> Consistency {
        if self.stale { Consistency::Stale } else { Consistency::Linearizable }
    }
}

/// The cluster, or else the chain that `dir` opens.
pub(super) fn open_with(
    config: &Config,
    freshness: Freshness,
    dir: impl FnOnce() -> Result<TensorChain, Failure>,
) -> Result<Ledger, Failure> {
    match client(config)? {
        Some(client) => Ok(Ledger::from_client(client.with_consistency(freshness.consistency()))?),
        None => dir().map(Ledger::from_chain),
    }
}

/// Opens the ledger, which has to be there, reads from it and closes it.
pub(super) fn read<T>(
    config: &Config,
    freshness: Freshness,
    ask: impl FnOnce(&Ledger) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let ledger = open_with(config, freshness, || chain_dir::open_for_reading(config))?;
    let answer = ask(&ledger)?;
    Ok(ledger.close().map(|()| answer)?)
}

/// Like [`read`], and prints the answer.
pub(super) fn show<T: Serialize + Display>(
    config: &Config,
    freshness: Freshness,
    ask: impl FnOnce(&Ledger) -> Result<T, LedgerError>,
) -> Result<(), Failure> {
    Ok(output::answer(config.output, &read(config, freshness, |ledger| Ok(ask(ledger)?))?)?)
}

/// Commits a write, acknowledges it once it is on disk, and closes the ledger.
pub(super) fn write(
    config: &Config,
    dir: impl FnOnce() -> Result<TensorChain, Failure>,
    commit: impl FnOnce(&Ledger) -> Result<Receipt, Failure>,
) -> Result<(), Failure> {
    let ledger = open_with(config, Freshness::default(), dir)?;
    let answered = commit(&ledger).and_then(|receipt| Ok(output::answer(config.output, &receipt)?));
    answered.and(ledger.close().map_err(Failure::from))
}

/// Warns if a delta with `nnz` non-zero components of `dim` is an embedding, and the ledger has the Jaccard rule.
pub(super) fn warn_of_delta(config: &Config, ledger: &Ledger, dim: u32, nnz: usize) {
    if let Some(warning) = ledger.warning_for_delta(dim, nnz) {
        notice::warning(&config.local(), warning);
    }
}

/// The same ledger with the admin token, which only a cluster needs.
pub(super) fn admin(config: &Config, ledger: &Ledger) -> Result<Ledger, Failure> {
    Ok(if ledger.chain().is_some() { ledger.clone() } else { ledger.with_admin_token(config.admin_token()?) })
}

/// The cluster that the configuration names, for a command that opens no directory.
pub(super) fn cluster(config: &Config) -> Result<Option<Ledger>, Failure> {
    Ok(client(config)?.map(Ledger::from_client).transpose()?)
}

/// The cluster with these nodes.
pub(super) fn connect(
    config: &Config,
    endpoints: &[String],
    timeouts: ClientConfig,
) -> Result<Ledger, Failure> {
    Ok(Ledger::from_client(config.connect_with(endpoints, timeouts)?)?)
}

pub(super) fn client(config: &Config) -> Result<Option<Client>, Failure> {
    if let Some(ambiguity) = &config.ambiguity {
        return Err(Failure::new(Exit::BadConfig, ambiguity));
    }
    (!config.endpoints.is_empty()).then(|| config.connect(&config.endpoints)).transpose()
}
