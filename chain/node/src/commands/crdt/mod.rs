//! `crdt`: the store beside the ledger, which every node serves without a quorum.

mod logs;
mod patterns;
mod reads;
mod status;
mod writes;

use std::num::NonZeroUsize;

use clap::Subcommand;
use tensor_client::wire::{CrdtTrim, CrdtWrite};
use tensor_gossip::crdt::{CrdtError, check_key};

pub use self::patterns::{CrdtConflictsArgs, CrdtNearestArgs, PatternArgs};
pub use self::writes::{CrdtValueArgs, RetryArgs};
use super::source;
use crate::config::Config;
use crate::exit::{Exit, Failure};

/// The end of `crdt --help`.
pub(crate) const HELP: &str = "Examples, with TENSORCHAIN_ENDPOINT set:
  tensorchain crdt add visits 1
  tensorchain crdt set motd 'back at noon'
  tensorchain crdt append events --json '{\"door\": \"open\"}'
  tensorchain crdt pattern fault/17 --vector '[0.6, 0.8, 0]' --confidence 0.9 --cite run-4
  tensorchain crdt get visits";

/// Subcommands of `crdt`.
#[derive(Debug, Subcommand)]
#[non_exhaustive]
pub enum CrdtAction {
    /// Add to a counter, which starts at zero.
    #[non_exhaustive]
    Add {
        /// The key.
        #[arg(value_parser = parse_key)]
        key: String,
        /// A whole number of either sign.
        #[arg(allow_negative_numbers = true)]
        amount: i64,
        /// How a retry is recognised.
        #[command(flatten)]
        retry: RetryArgs,
    },
    /// Set a register. The last writer wins.
    Set(CrdtValueArgs),
    /// Append to a log. Entries have the same order on every node.
    Append(CrdtValueArgs),
    /// Write a pattern: a vector with a confidence and citations.
    ///
    /// It replaces the versions that the node has received, and keeps their citations. Of concurrent versions, the one
    /// with the highest confidence wins.
    Pattern(PatternArgs),
    /// Print the value that the node has for a key. Exits with 8 if it has none.
    ///
    /// A log is printed with one entry on each line.
    #[non_exhaustive]
    Get {
        /// The key.
        #[arg(value_parser = parse_key)]
        key: String,
        /// The type to read, if nodes created the key concurrently with different types.
        #[arg(long = "type", value_name = "TYPE", value_parser = ["counter", "register", "log", "pattern"])]
        kind: Option<String>,
    },
    /// Delete the updates of a key that the node has received. Concurrent updates survive.
    #[non_exhaustive]
    Delete {
        /// The key. A missing key is not an error.
        #[arg(value_parser = parse_key)]
        key: String,
    },
    /// List keys with their types.
    #[non_exhaustive]
    List {
        /// List only keys with this prefix.
        prefix: Option<String>,
    },
    /// Find the patterns that are nearest to a query, exactly.
    Nearest(CrdtNearestArgs),
    /// List the pairs of patterns that are near copies, most similar first.
    #[non_exhaustive]
    Duplicates {
        /// The lowest cosine similarity of a pair, above 0 [default: 0.99].
        #[arg(long, value_name = "COSINE")]
        threshold: Option<f32>,
        /// Number of pairs, at most 10,000 [default: 1000].
        #[arg(long, value_name = "N")]
        limit: Option<usize>,
    },
    /// List the patterns whose concurrent versions conflict, or resolve one.
    #[command(after_help = "Examples:
  tensorchain crdt conflicts
  tensorchain crdt conflicts --resolve fault/17
  tensorchain crdt conflicts --resolve fault/17 --keep VERSION")]
    Conflicts(CrdtConflictsArgs),
    /// Show one node's root, keys, traffic and healings. Nodes with equal roots hold the same data.
    Status,
    /// Write a root that every member has acknowledged to the ledger.
    ///
    /// Needs the admin role, a quorum, and every member to be reachable. The ledger key is _crdt:checkpoint.
    Checkpoint,
    /// Print the entries of a log, each with its time and id. Exits with 8 if the node has no such log.
    ///
    /// An id ends with the entry's origin and sequence number; --output json has them as fields.
    #[non_exhaustive]
    Log {
        /// The key.
        #[arg(value_parser = parse_key)]
        key: String,
        /// Start after the entry with this id.
        #[arg(long, value_name = "ID")]
        after: Option<String>,
        /// Print at most N entries.
        #[arg(long, value_name = "N")]
        limit: Option<NonZeroUsize>,
    },
    /// Remove the oldest entries of a log, to make room for new ones.
    #[command(group(clap::ArgGroup::new("oldest").args(["keep", "through"]).required(true)))]
    #[non_exhaustive]
    Trim {
        /// The key.
        #[arg(value_parser = parse_key)]
        key: String,
        /// Keep only the newest N entries.
        #[arg(long, value_name = "N")]
        keep: Option<u64>,
        /// Remove the entries up to and including the one with this id.
        #[arg(long, value_name = "ID")]
        through: Option<String>,
    },
    /// Print each key that changes on the node from now on, with its type.
    #[non_exhaustive]
    Watch {
        /// Watch only keys with this prefix.
        prefix: Option<String>,
        /// Exit after N changes.
        #[arg(long, value_name = "N")]
        count: Option<u64>,
    },
}

pub(super) fn run(config: &Config, action: CrdtAction) -> Result<(), Failure> {
    let missing =
        "the CRDT store is served by running nodes: name one with --endpoint or TENSORCHAIN_ENDPOINT";
    let ledger = &source::cluster(config)?.ok_or_else(|| Failure::new(Exit::Usage, missing))?;
    match action {
        CrdtAction::Add { key, amount, retry } => {
            writes::write(config, ledger, &key, &CrdtWrite::Counter { add: amount }, retry)
        }
        CrdtAction::Set(args) => writes::write(
            config,
            ledger,
            &args.key,
            &CrdtWrite::Register { value: args.parse()? },
            args.retry,
        ),
        CrdtAction::Append(args) => {
            writes::write(config, ledger, &args.key, &CrdtWrite::Log { append: args.parse()? }, args.retry)
        }
        CrdtAction::Pattern(args) => patterns::write(config, ledger, args),
        CrdtAction::Get { key, kind } => reads::get(config, ledger, &key, kind.as_deref()),
        CrdtAction::Delete { key } => writes::delete(config, ledger, &key),
        CrdtAction::List { prefix } => reads::list(config, ledger, &prefix.unwrap_or_default()),
        CrdtAction::Nearest(args) => patterns::nearest(config, ledger, args),
        CrdtAction::Duplicates { threshold, limit } => patterns::duplicates(config, ledger, threshold, limit),
        CrdtAction::Conflicts(args) => patterns::conflicts(config, ledger, args),
        CrdtAction::Status => status::status(config, ledger),
        CrdtAction::Checkpoint => status::checkpoint(config, ledger),
        CrdtAction::Log { key, after, limit } => logs::show(config, ledger, &key, after.as_deref(), limit),
        CrdtAction::Trim { key, keep, through } => {
            let trim = through.map_or(CrdtTrim::Keep(keep.unwrap_or(u64::MAX)), CrdtTrim::Through);
            logs::trim(config, ledger, &key, &trim)
        }
        CrdtAction::Watch { prefix, count } => {
            reads::watch(config, ledger, &prefix.unwrap_or_default(), count)
        }
    }
}

/// An empty key would leave a path that no route has.
fn parse_key(text: &str) -> Result<String, CrdtError> {
    check_key(text).map(|()| text.to_owned())
}
