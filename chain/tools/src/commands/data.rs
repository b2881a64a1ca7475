//! `data`: downloads, lists and verifies the benchmark data sets.

use std::fmt;

use clap::Subcommand;
use serde::Serialize;
use tensor_datasets::{Name, Sha256, Source, State, fetch::fetch};

use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::format::grouped;
use crate::home::cache;
use crate::output;
use crate::progress::Progress;

/// Subcommands of `data`.
#[derive(Debug, Subcommand)]
pub enum DataCommand {
    /// Download data sets with npm, pip or apt-get.
    Fetch {
        /// The data sets to download.
        #[arg(value_name = "NAME", required_unless_present = "all")]
        names: Vec<Name>,
        /// Download all data sets.
        #[arg(long, conflicts_with = "names")]
        all: bool,
    },
    /// List the data sets: shape, size, licence, and whether each is cached.
    List,
    /// Verify the checksums of cached data sets.
    Verify {
        /// The data sets to verify [default: all that are cached].
        #[arg(value_name = "NAME")]
        names: Vec<Name>,
    },
}

/// Runs one of these commands.
pub fn run(config: &Config, command: &DataCommand) -> Result<(), Failure> {
    match command {
        DataCommand::Fetch { names, .. } => fetch_sets(config, names),
        DataCommand::List => list(config),
        DataCommand::Verify { names } => verify(config, names),
    }
}

#[derive(Serialize)]
struct FetchedSet {
    name: Name,
    path: String,
    sha256: Sha256,
    was_there: bool,
    licence: String,
    terms: Option<String>,
}

fn describe(FetchedSet { name, path, sha256, was_there, licence, terms }: &FetchedSet) -> String {
    let state = if *was_there { "already cached" } else { "fetched" };
    let terms = terms.as_ref().map(|terms| format!("  terms    {terms}\n")).unwrap_or_default();
    format!("{name}: {state}\n  file     {path}\n  sha256   {sha256}\n  licence  {licence}\n{terms}")
}

fn fetch_sets(config: &Config, names: &[Name]) -> Result<(), Failure> {
    let (cache, sources) = (cache()?, sources(names)?);
    let progress = Progress::new(config, "fetching", sources.len());
    let mut fetched = Vec::new();
    for source in sources {
        let done = fetch(&source, &cache).map_err(|error| Failure::of_fetch(source.name, &error))?;
        progress.step();
        fetched.push(FetchedSet {
            name: source.name,
            path: cache.path(&source).display().to_string(),
            sha256: done.sha256,
            was_there: done.was_there,
            licence: source.licence,
            terms: source.terms,
        });
    }
    drop(progress);
    Ok(output::field(config.output, "fetched", &fetched, fetched.iter().map(describe).collect::<String>())?)
}

/// What there is to fetch, and what has been.
#[derive(Serialize)]
struct Listed {
    cache: String,
    sets: Vec<ListedSet>,
}

#[derive(Serialize)]
struct ListedSet {
    name: Name,
    title: String,
    /// Absent where it depends on when the set is fetched, as is `dim`.
    rows: Option<u64>,
    dim: Option<u64>,
    bytes: u64,
    present: bool,
    path: String,
    licence: String,
    terms: Option<String>,
}

impl fmt::Display for Listed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "cache {}\n", self.cache)?;
        writeln!(f, "{:<20} {:<7} {:>15} {:>9}  licence", "name", "cached", "rows × dim", "size")?;
        for ListedSet { name, rows, dim, bytes, present, licence, .. } in &self.sets {
            let shape = rows.zip(*dim).map(|(rows, dim)| format!("{} × {}", grouped(rows), grouped(dim)));
            let shape = shape.unwrap_or_else(|| "varies".to_owned());
            let cached = if *present { "yes" } else { "no" };
            let size = format!("{:.1} MB", *bytes as f64 / 1e6);
            writeln!(f, "{:<20} {cached:<7} {shape:>15} {size:>9}  {licence}", name.as_str())?;
        }
        Ok(())
    }
}

fn list(config: &Config) -> Result<(), Failure> {
    let cache = cache()?;
    let mut sets = Vec::new();
    for source in sources(&[])? {
        let len = cache.len(&source)?;
        sets.push(ListedSet {
            name: source.name,
            path: cache.path(&source).display().to_string(),
            rows: source.rows,
            dim: source.dim,
            bytes: len.unwrap_or(source.bytes),
            present: len.is_some(),
            title: source.title,
            licence: source.licence,
            terms: source.terms,
        });
    }
    Ok(output::answer(config.output, &Listed { cache: cache.folder().display().to_string(), sets })?)
}

/// What hashing the cache again showed.
#[derive(Serialize)]
struct Verified {
    cache: String,
    sets: Vec<VerifiedSet>,
}

#[derive(Serialize)]
struct VerifiedSet {
    name: Name,
    state: &'static str,
    sha256: Option<Sha256>,
    expected: Option<Sha256>,
}

impl fmt::Display for Verified {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "cache {}\n", self.cache)?;
        for VerifiedSet { name, state, sha256, expected } in &self.sets {
            write!(f, "{:<20} {state}", name.as_str())?;
            match (sha256, expected) {
                (Some(got), Some(expected)) if got != expected => {
                    writeln!(f, "\n  got      {got}\n  expected {expected}")?;
                }
                (Some(got), _) => writeln!(f, "  {got}")?,
                (None, _) => writeln!(f)?,
            }
        }
        Ok(())
    }
}

/// Exit 5 if a data set is not as it was made, 1 if one that was named is absent.
fn verify(config: &Config, names: &[Name]) -> Result<(), Failure> {
    let cache = cache()?;
    let (mut sets, mut absent, mut changed) = (Vec::new(), false, false);
    for source in sources(names)? {
        let (state, sha256, expected) = match cache.verify(&source)? {
            State::Absent => ("absent", None, None),
            State::Sound { sha256 } => ("sound", Some(sha256), Some(sha256)),
            State::Changed { got, expected } => ("CHANGED", Some(got), Some(expected)),
        };
        absent |= sha256.is_none();
        changed |= sha256 != expected;
        sets.push(VerifiedSet { name: source.name, state, sha256, expected });
    }
    output::answer(config.output, &Verified { cache: cache.folder().display().to_string(), sets })?;
    if changed {
        let message = format!(
            "a data set does not match its checksum; run `{} data fetch` to restore it",
            config.program
        );
        return Err(Failure::new(Exit::Mismatch, message));
    }
    if absent && !names.is_empty() {
        return Err(Failure::new(
            Exit::Failed,
            format!("a data set is not cached; run `{} data fetch`", config.program),
        ));
    }
    Ok(())
}

/// The data sets of these names; of none, all.
fn sources(names: &[Name]) -> Result<Vec<Source>, Failure> {
    let mut sources = Source::all().map_err(|error| Failure::new(Exit::Failed, error))?;
    sources.retain(|source| names.is_empty() || names.contains(&source.name));
    Ok(sources)
}
