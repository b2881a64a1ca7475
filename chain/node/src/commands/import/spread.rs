//! Opens the ledger that an import writes to, and finds the shards of its rows.

use tensor_chain::dir::holds_chain;
use tensor_chain::{MAX_IMPORT_TAG_BYTES, Parameters};
use tensor_client::wire::{NewCollection, Refused};
use tensor_client::{Ledger, State};
use tensor_kernels::Metric;
use tensor_shards::map::tag_of;
use tensor_tools::notice;

use super::table::{Mode, Table};
use crate::chain_dir;
use crate::commands::source::{self, Freshness};
use crate::config::Config;
use crate::exit::{Exit, Failure};

/// Where the rows go.
pub(super) enum Spread {
    /// The ledger has one chain.
    Unsharded,
    /// To the shard of the tag in their prefix.
    OneShard { shard: u16, tag: String },
    /// To all shards, by two-phase commit. Holds the token of a state before the marker was read.
    AllShards(String),
}

impl Spread {
    fn of(ledger: &Ledger, table: &Table<'_>, prefix: &str) -> Result<Self, Failure> {
        let State::Token(token) = ledger.begin()? else { return Ok(Self::Unsharded) };
        let tag = tag_of(prefix);
        if tag != prefix && (1..=MAX_IMPORT_TAG_BYTES).contains(&tag.len()) {
            let tag = format!("{{{tag}}}");
            return Ok(Self::OneShard { shard: ledger.ask(|client| client.route_key(&tag))?.shard, tag });
        }
        if table.mode() == Mode::Vectors {
            return Ok(Self::AllShards(token));
        }
        // Each delta would be stored in the marker's shard too, and a series would have no order.
        let message = format!(
            "on a sharded cluster, deltas and series go into one shard: give --prefix a tag of at most \
             {MAX_IMPORT_TAG_BYTES} bytes, such as '{{rates}}/'"
        );
        Err(Failure::new(Exit::Usage, message))
    }
}

/// Opens the ledger, which must have the table's dimension. A directory without a chain gets one, unless the import
/// would have a `loss`.
pub(super) fn open(
    config: &Config,
    table: &Table<'_>,
    prefix: &str,
    loss: &mut Option<Failure>,
) -> Result<(Ledger, Spread), Failure> {
    let (mut is_new, mut other) = (false, "a cluster with `tensorchain cluster init`");
    let mut ledger = source::open_with(config, Freshness::default(), || {
        if let Some(loss) = loss.take_if(|_| !holds_chain(&config.data_dir)) {
            return Err(loss);
        }
        let mut dense = Parameters::dense();
        dense.dim = table.dim();
        let (chain, created) = chain_dir::open_or_create_with(&config.local(), dense)?;
        (is_new, other) = (created, "a chain in another --data-dir with `tensorchain init`");
        Ok(chain)
    })?;
    let dim = ledger.parameters()?.dim;
    if let Err(failure) = if table.has_documents() { Ok(()) } else { table.check_dim(dim, other) } {
        ledger.close()?;
        return Err(failure);
    }
    if is_new {
        let dir = config.data_dir.display();
        notice::info(
            &config.local(),
            format_args!("created a chain in {dir} with dimension {dim} and the dense preset"),
        );
    }
    let spread = Spread::of(&ledger, table, prefix)?;
    ledger.open_session(if let Spread::OneShard { shard, .. } = spread { Some(shard) } else { None })?;
    Ok((ledger, spread))
}

/// Creates the collection if there is none, unless the import would have a `loss`. Returns the height of its creation.
pub(super) fn open_collection(
    config: &Config,
    ledger: &Ledger,
    table: &Table<'_>,
    name: &str,
    asked: Option<Metric>,
    loss: &mut Option<Failure>,
) -> Result<u64, Failure> {
    let metric = asked.or(table.recorded_metric()?).unwrap_or(Metric::Cosine);
    let (whole, dim) = (ledger.on_shard(None), table.dim().get());
    let collection = match whole.collection(name, None) {
        Err(error) if matches!(error.refused(), Some(Refused::NoCollection { .. })) => {
            loss.take().map_or(Ok(()), Err)?;
            notice::info(
                &config.local(),
                format_args!("creating the collection {name} with dimension {dim} and the metric {metric}"),
            );
            whole.create_collection(name, NewCollection::new(dim, metric.into()))
        }
        found => found,
    }?;
    let found = Metric::from(collection.metric);
    if asked.is_some_and(|asked| asked != found) {
        let message =
            format!("--metric is {metric}, but the collection {name} has {found}; nothing was written");
        return Err(Failure::new(Exit::Failed, message));
    }
    let other = || {
        format!(
            "the rows have dimension {dim}, but the collection {name} has {}; nothing was written",
            collection.dim
        )
    };
    if collection.dim == dim { Ok(collection.created) } else { Err(Failure::new(Exit::Failed, other())) }
}
