//! `codebook code`.

use std::fmt;

use clap::Args;
use serde::Serialize;
use tensor_chain::codebooks::{key_prefix, two_stage_code};
use tensor_chain::{ChainError, GlobalCodebook};
use tensor_client::wire::Scope;
use tensor_kernels::DeltaVector;
use tensor_tools::output;

use crate::commands::source::{self, Freshness};
use crate::commands::vector_input;
use crate::config::Config;
use crate::device;
use crate::exit::{Exit, Failure};

/// Arguments of `codebook code`.
#[derive(Debug, Args)]
pub struct CodeArgs {
    /// The vector: JSON, a JSON or .npy file with one vector, or - for JSON on standard input.
    #[arg(long, value_name = "VECTOR")]
    vector: String,
    /// A key or a prefix, whose local codebook is used [default: that of the keys without a / or :].
    #[arg(long, value_name = "KEY")]
    key: Option<String>,
    #[command(flatten)]
    pub(super) freshness: Freshness,
}

#[derive(Serialize)]
struct Code {
    epoch: u64,
    prefix: String,
    global: Stage,
    /// `None` if the global entry is close enough, or the prefix has no local entries.
    local: Option<Stage>,
}

#[derive(Serialize)]
struct Stage {
    entry: u64,
    cosine: f64,
}

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { epoch, prefix, global, local } = self;
        writeln!(f, "global  entry {} of epoch {epoch}, cosine {:.4}", global.entry, global.cosine)?;
        match local {
            Some(Stage { entry, cosine }) => {
                write!(f, "local   entry {entry} of {prefix:?}, cosine {cosine:.4} with the residual")
            }
            None => write!(f, "local   none: the residual is small, or {prefix:?} has no local entries"),
        }
    }
}

pub(super) fn run(config: &Config, args: &CodeArgs) -> Result<(), Failure> {
    let vector = DeltaVector::from_sparse(&vector_input::argument(&args.vector)?)?;
    if vector.indices().is_empty() {
        return Err(Failure::new(Exit::Usage, "--vector: a zero vector has no code"));
    }
    let prefix = key_prefix(args.key.as_deref().unwrap_or_default());
    let (local, stored) = source::read(config, args.freshness, |ledger| {
        let local = ledger.either(
            |chain| Ok(chain.local_codebook(prefix)?.into()),
            |client| client.local_codebook(prefix),
        )?;
        // The report on one block has the entries too, and every shard gives one.
        let mut scope = Scope::default();
        (scope.from, scope.to) = (Some(local.to), Some(local.to));
        Ok((local, ledger.codebook(&scope)?))
    })?;
    if stored.epoch != local.epoch {
        return Err(Failure::new(Exit::Failed, "the codebook has just changed; try again"));
    }
    let global =
        GlobalCodebook::from_centroids(stored.entries.into_iter().map(|entry| entry.centroid).collect());
    let global =
        global.and_then(|global| global.with_metric(stored.metric.into())).map_err(ChainError::from)?;
    if vector.dim() as usize != global.dimension() {
        let message =
            format!("--vector has {} components, and the codebook {}", vector.dim(), global.dimension());
        return Err(Failure::new(Exit::Usage, message));
    }
    let entries: Vec<_> = local.entries.iter().map(|entry| (entry.id, &entry.centroid[..])).collect();
    let found =
        two_stage_code(&device::open(config)?, &global, &entries, &vector).map_err(ChainError::from)?;
    let code = Code {
        epoch: local.epoch,
        prefix: prefix.to_owned(),
        global: Stage { entry: found.global_entry_id.into(), cosine: found.global_similarity },
        local: found
            .local_entry_id
            .zip(found.local_similarity)
            .map(|(entry, cosine)| Stage { entry, cosine }),
    };
    Ok(output::answer(config.output, &code)?)
}
