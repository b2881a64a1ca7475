//! `collection` and `document`.

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Subcommand};
use serde_json::{Map, Value, json};
use tensor_client::answers::documents::by_id;
use tensor_client::at::{At, rfc3339};
use tensor_client::wire::{self, When};
use tensor_kernels::Metric;
use tensor_tools::format::{counted, grouped};
use tensor_tools::output;
use tensor_tools::progress::Progress;

use super::{Freshness, source, vector_input};
use crate::chain_dir;
use crate::config::Config;
use crate::exit::{Exit, Failure};

/// The property of an exported table that holds its collection's metric.
pub(super) const METRIC_PROPERTY: &str = "tensorchain.metric";
/// The column that has it in the other formats.
pub(super) const METRIC_COLUMN: &str = "collection_metric";
/// Characters of a text in a table. JSON has all.
const SHOWN: usize = 100;

pub(super) const HELP: &str = r#"Examples:
  tensorchain document put notes a1 --vector '[1, 0]' --text 'first' --metadata '{"year": 2024}'
  tensorchain document search notes --vector query.npy --filter '{"year": {"$gte": 2020}}'
  tensorchain document delete notes --filter '{"year": {"$lt": 2020}}'

A filter has the operators $eq, $ne, $gt, $gte, $lt, $lte, $in, $nin, $exists, $empty, $contains, $and, $or and $not.
'{"$text": {"$contains": "word"}}' looks for a substring of the text."#;

/// Subcommands of `collection`.
#[derive(Debug, Subcommand)]
#[non_exhaustive]
pub enum CollectionAction {
    /// Create a collection, unless it exists with the same dimension and metric. Creates the chain if needed.
    #[non_exhaustive]
    Create {
        /// Its name: letters, digits, '-', '_' and '.'.
        name: String,
        /// The dimension of its vectors.
        #[arg(long, value_name = "N")]
        dim: u32,
        /// The metric of its searches.
        #[arg(long, default_value = "cosine", value_parser = metric())]
        metric: Metric,
    },
    /// List the collections with the number of their documents.
    List(StateArgs),
    /// Drop a collection and delete its documents. Their history remains until it is pruned.
    #[non_exhaustive]
    Drop {
        /// Its name.
        name: String,
    },
    /// Count the keys that interrupted drops have left, for each name. This reads all documents.
    Leftovers,
    /// Delete the keys that an interrupted drop has left. A new collection of that name keeps its documents.
    #[non_exhaustive]
    Clean {
        /// The collection's name.
        name: String,
    },
}

/// Subcommands of `document`.
#[derive(Debug, Subcommand)]
#[non_exhaustive]
pub enum DocumentAction {
    /// Write a document. `import --collection` writes many.
    #[non_exhaustive]
    Put {
        /// The collection.
        collection: String,
        /// The document's id.
        id: String,
        /// Its vector: JSON, a JSON or .npy file with one vector, or - for JSON on standard input.
        #[arg(long)]
        vector: String,
        /// Its text.
        #[arg(long, default_value = "")]
        text: String,
        /// Its metadata: a JSON object.
        #[arg(long, value_name = "JSON", value_parser = object)]
        metadata: Option<Map<String, Value>>,
    },
    /// Print a document as JSON. Exits with 8 if there is none.
    #[non_exhaustive]
    Get {
        /// The collection.
        collection: String,
        /// The document's id.
        id: String,
        /// The state to read.
        #[command(flatten)]
        state: StateArgs,
    },
    /// Find the nearest of the documents that pass a filter, exactly; ties are ordered by id.
    #[non_exhaustive]
    Search {
        /// The documents to search.
        #[command(flatten)]
        selection: SelectionArgs,
        /// A query: JSON, a JSON or .npy file with one vector, or - for JSON on standard input. Repeat it for several.
        #[arg(long, required = true)]
        vector: Vec<String>,
        /// Results for each query.
        #[arg(short, default_value_t = 10)]
        k: usize,
    },
    /// List the documents that pass a filter, by id.
    #[non_exhaustive]
    List {
        /// The documents to list.
        #[command(flatten)]
        selection: SelectionArgs,
        /// List only ids after this one.
        #[arg(long, value_name = "ID")]
        after: Option<String>,
        /// The most documents to list. `export documents` writes all.
        #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u16).range(1..=1_000))]
        limit: u16,
    },
    /// Count the documents that pass a filter.
    Count(SelectionArgs),
    /// Delete documents by their ids, or all that pass a filter.
    #[non_exhaustive]
    Delete {
        /// The collection.
        collection: String,
        /// The ids.
        #[arg(value_name = "ID", required_unless_present = "filter", conflicts_with = "filter")]
        ids: Vec<String>,
        /// Delete the documents that pass this filter; {} passes all.
        #[arg(long, value_name = "JSON", value_parser = object)]
        filter: Option<Map<String, Value>>,
    },
    /// Change the text or the metadata of a document atomically, and keep its vector. Exits with 8 if there is none.
    #[non_exhaustive]
    Update {
        /// The collection.
        collection: String,
        /// The document's id.
        id: String,
        /// Its new text.
        #[arg(long, required_unless_present = "metadata")]
        text: Option<String>,
        /// The fields to change, as a JSON object. Null removes a field.
        #[arg(long, value_name = "JSON", value_parser = object)]
        metadata: Option<Map<String, Value>>,
    },
}

/// Which state to read.
#[derive(Debug, Default, Args)]
#[non_exhaustive]
pub struct StateArgs {
    /// Read as of a block height, an RFC 3339 time, the end of a date (YYYY-MM-DD) in UTC, or with shards the `at` of an
    /// earlier answer [default: the latest].
    #[arg(long, value_name = "WHEN", value_parser = when)]
    pub at: Option<When>,
    /// Read consistency.
    #[command(flatten)]
    pub freshness: Freshness,
}

/// Some documents of a collection.
#[derive(Debug, Default, Args)]
#[non_exhaustive]
pub struct SelectionArgs {
    /// The collection.
    pub collection: String,
    /// Only the documents that pass this filter, such as '{"year": {"$gte": 2020}}'.
    #[arg(long, value_name = "JSON", value_parser = object)]
    pub filter: Option<Map<String, Value>>,
    /// The state to read.
    #[command(flatten)]
    pub state: StateArgs,
}

impl SelectionArgs {
    fn to_wire(&self) -> wire::DocumentSelection {
        let mut selection = wire::DocumentSelection::new(self.filter.clone().into());
        selection.at.clone_from(&self.state.at);
        selection
    }
}

impl DocumentAction {
    /// `None` for a write.
    pub(super) const fn state(&self) -> Option<&StateArgs> {
        match self {
            Self::Get { state, .. } => Some(state),
            Self::Search { selection, .. } | Self::List { selection, .. } | Self::Count(selection) => {
                Some(&selection.state)
            }
            Self::Put { .. } | Self::Delete { .. } | Self::Update { .. } => None,
        }
    }
}

pub(super) fn metric() -> impl TypedValueParser<Value = Metric> {
    PossibleValuesParser::new(["cosine", "dot", "l2"]).try_map(|name| name.parse::<Metric>())
}

pub(super) fn object(text: &str) -> Result<Map<String, Value>, String> {
    serde_json::from_str(text).map_err(|error| format!("expected a JSON object: {error}"))
}

/// A height, a time, or a token of a sharded cluster.
pub(super) fn when(text: &str) -> Result<When, &'static str> {
    let token = |expected| {
        text.parse::<tensor_shards::cut::Cut>().map(|_| When::Time(text.to_owned())).map_err(|_| expected)
    };
    text.parse().map(when_of).or_else(token)
}

pub(super) fn when_of(at: At) -> When {
    match at.parts() {
        (true, unix_ms) => When::Time(rfc3339(unix_ms)),
        (false, height) => When::Height(height),
    }
}

pub(super) fn collection(config: &Config, action: CollectionAction) -> Result<(), Failure> {
    match action {
        CollectionAction::Create { name, dim, metric } => {
            // Before a chain is created for it.
            tensor_chain::document::Collection::new(&*name, dim, metric)
                .map_err(|error| Failure::new(Exit::Usage, error))?;
            let ledger =
                source::open_with(config, Freshness::default(), || chain_dir::open_or_create(config, None))?;
            let created = ledger.create_collection(&name, wire::NewCollection::new(dim, metric.into()))?;
            ledger.close()?;
            Ok(output::answer_as(
                config.output,
                &created,
                &format!("collection {name}: dimension {dim}, {metric}"),
            )?)
        }
        CollectionAction::List(StateArgs { at, freshness }) => {
            let all = source::read(config, freshness, |ledger| Ok(ledger.collections(at.as_ref())?))?;
            let width = all.collections.iter().map(|found| found.name.len()).fold("name".len(), usize::max);
            let line = |found: &wire::Collection| {
                let (metric, documents) =
                    (Metric::from(found.metric).to_string(), grouped(found.documents.unwrap_or(0)));
                format!("{:width$}  {:>9}  {metric:6}  {documents:>11}\n", found.name, found.dim)
            };
            let lines: String = all.collections.iter().map(line).collect();
            Ok(output::answer_as(
                config.output,
                &all,
                &format!("{:width$}  dimension  metric    documents\n{lines}", "name"),
            )?)
        }
        CollectionAction::Leftovers => {
            let found = source::read(config, Freshness::default(), |ledger| Ok(ledger.leftovers()?))?;
            let lines: String =
                found.iter().map(|(name, keys)| format!("{name}: {}\n", counted(*keys, "key"))).collect();
            let text = if found.is_empty() { "no drop has left any keys" } else { &lines };
            Ok(output::answer_as(config.output, &json!({ "leftovers": found }), &text)?)
        }
        CollectionAction::Clean { name } => {
            delete(config, "deleted the leftovers of", |ledger| ledger.delete_leftovers(&name))
        }
        CollectionAction::Drop { name } => {
            delete(config, &format!("dropped {name} and deleted"), |ledger| ledger.drop_collection(&name))
        }
    }
}

pub(super) fn document(config: &Config, action: DocumentAction) -> Result<(), Failure> {
    match action {
        DocumentAction::Put { collection, id, vector, text, metadata } => {
            let document =
                wire::NewDocument::new(&vector_input::argument(&vector)?.to_dense(), text, metadata.into());
            source::write(
                config,
                || chain_dir::open(config),
                |ledger| Ok(ledger.put_documents(&collection, [(id, document)])?.remove(0)),
            )
        }
        DocumentAction::Update { collection, id, text, metadata } => {
            let mut update = wire::DocumentUpdate::new(&id);
            (update.text, update.metadata) = (text, metadata.unwrap_or_default());
            let missing = || Failure::new(Exit::Unexpected, format!("{collection} has no document {id:?}"));
            source::write(
                config,
                || chain_dir::open(config),
                |ledger| ledger.update_document(&collection, &update)?.ok_or_else(missing),
            )
        }
        DocumentAction::Get { collection, id, state } => {
            let mut selection = by_id(&id);
            selection.at = state.at;
            let mut page = source::read(config, state.freshness, |ledger| {
                Ok(ledger.list_documents(&collection, &selection)?)
            })?;
            let missing = || {
                Failure::new(Exit::Unexpected, format!("{collection} has no document {id:?} at {}", page.at))
            };
            let document = page.documents.pop().ok_or_else(missing)?;
            Ok(output::answer_as(
                config.output,
                &document,
                &serde_json::to_string(&document).unwrap_or_default(),
            )?)
        }
        DocumentAction::Search { selection, vector, k } => {
            let vectors = vector.iter().map(|vector| Ok(vector_input::argument(vector)?.to_dense()));
            let mut search = wire::DocumentSearch::new(vectors.collect::<Result<Vec<_>, Failure>>()?, k);
            (search.filter, search.at) = (selection.filter.into(), selection.state.at);
            let found = source::read(config, selection.state.freshness, |ledger| {
                Ok(ledger.search_documents(&selection.collection, &search)?)
            })?;
            let tables: Vec<_> = found.results.iter().map(|documents| table(documents)).collect();
            Ok(output::answer_as(config.output, &found, &tables.join("\n"))?)
        }
        DocumentAction::List { selection, after, limit } => {
            let mut asked = selection.to_wire();
            (asked.after, asked.limit) = (after, Some(limit.into()));
            let page = source::read(config, selection.state.freshness, |ledger| {
                Ok(ledger.list_documents(&selection.collection, &asked)?)
            })?;
            page.next.iter().for_each(|next| {
                tensor_tools::notice::info(
                    &config.local(),
                    format_args!("there are more; continue with --after {next:?} --at {}", page.at),
                )
            });
            Ok(output::answer_as(config.output, &page, &table(&page.documents))?)
        }
        DocumentAction::Count(selection) => {
            let found = source::read(config, selection.state.freshness, |ledger| {
                Ok(ledger.count_documents(&selection.collection, &selection.to_wire())?)
            })?;
            Ok(output::answer_as(config.output, &found, &found.count)?)
        }
        DocumentAction::Delete { collection, ids, filter } => {
            let filter =
                filter.unwrap_or_else(|| Map::from_iter([("$id".to_owned(), json!({ "$in": ids }))]));
            delete(config, "deleted", |ledger| ledger.delete_documents(&collection, &filter))
        }
    }
}

fn delete(
    config: &Config,
    what: &str,
    delete: impl FnOnce(&tensor_client::Ledger) -> Result<u64, tensor_client::LedgerError>,
) -> Result<(), Failure> {
    let ledger = source::open_with(config, Freshness::default(), || chain_dir::open(config))?;
    let progress = Progress::spinner(&config.local(), "deleting");
    let deleted = delete(&ledger);
    drop(progress);
    ledger.close()?;
    let deleted = deleted?;
    Ok(output::field(
        config.output,
        "deleted",
        deleted,
        format_args!("{what} {}", counted(deleted, "document")),
    )?)
}

/// A line for each, with tabs: the score, the id, the start of the text and the metadata. JSON escapes keep them on it.
fn table(documents: &[wire::Document]) -> String {
    let line = |wire::Document { id, score, text, metadata, .. }: &wire::Document| {
        let score = score.map(|score| format!("{score:.6}\t")).unwrap_or_default();
        let shown = text
            .char_indices()
            .nth(SHOWN)
            .map_or_else(|| text.clone(), |(end, _)| format!("{}…", &text[..end]));
        format!("{score}{}\t{}\t{}\n", id.escape_debug(), Value::from(shown), json!(metadata))
    };
    documents.iter().map(line).collect()
}
