//! The files of a table that is split: a folder as Spark, Dask or Hugging Face write it, or a pattern.

use std::collections::HashSet;
use std::fs;
use std::path::{Path, PathBuf};

use super::error::{Fault, LoadError};
use super::input::folder::{self, Listing, is_lock_file};
use super::input::left_out;
use super::{Dialect, json_shards};

/// The order in which the files of a folder or a pattern are read, which gives their rows their numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum PartOrder {
    /// `part-2` comes before `part-10`, as in Dask.
    Natural,
    /// `part-10` comes before `part-2`, as in pandas and PyArrow.
    Alphabetical,
}

/// The files that a path names.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Files {
    /// In the order of their rows.
    pub paths: Vec<PathBuf>,
    /// What the user should be told, such as files of a folder that are left out.
    pub warnings: Vec<String>,
}

/// The files that [`load`](crate::files::load) reads for a path, in natural order: the path itself, unless it is a
/// folder, or a pattern such as `part-*.csv`.
///
/// # Errors
/// A pattern that matches nothing, and a folder that cannot be listed or read as one table.
pub fn files_of(path: &Path) -> Result<Files, LoadError> {
    let mut warnings = Vec::new();
    let listing = list(path, &Dialect::default(), &mut warnings)
        .map_err(|fault| LoadError { path: path.to_owned(), fault })?;
    let paths = listing.map_or_else(|| vec![path.to_owned()], |listing| listing.parts);
    Ok(Files { paths, warnings })
}

/// The parts in order. `None` if the table is one file.
pub(crate) fn list(
    path: &Path,
    dialect: &Dialect,
    warnings: &mut Vec<String>,
) -> Result<Option<Listing>, Fault> {
    let first = list_one(path, dialect, warnings)?;
    if dialect.more_paths.is_empty() {
        return Ok(first);
    }

    let of_file = |path: &Path| Listing { parts: vec![path.to_owned()], ..Listing::default() };
    let mut all = first.unwrap_or_else(|| of_file(path));
    for other in &dialect.more_paths {
        let listing = list_one(other, dialect, warnings).map_err(|fault| fault.at(other.display()))?;
        let listing = listing.unwrap_or_else(|| of_file(other));
        all.parts.extend(listing.parts);
        all.left_out.extend(listing.left_out);
    }

    let mut seen = HashSet::new();
    for part in &all.parts {
        if !seen.insert(fs::canonicalize(part).unwrap_or_else(|_| part.clone())) {
            return Err(Fault::usage(format!("{} is among the inputs twice", part.display())));
        }
    }
    if let Some(order) = dialect.part_order {
        sort(&mut all.parts, order);
    }
    Ok(Some(all))
}

fn list_one(path: &Path, dialect: &Dialect, warnings: &mut Vec<String>) -> Result<Option<Listing>, Fault> {
    let pattern = path.to_str().filter(|text| text.contains(['*', '?', '[']) && !path.exists());
    let mut listing = match pattern {
        Some(pattern) => matches(pattern)?,
        None if path.is_dir() && path != Path::new("-") => {
            folder::list(path, |json, parts| json_shards::among(json, parts, dialect))?
        }
        None => return Ok(None),
    };
    warnings.extend_from_slice(&listing.left_out);

    let order = dialect.part_order;
    sort(&mut listing.parts, order.unwrap_or(PartOrder::Natural));
    if order.is_none()
        && let Some(pair) = listing.parts.windows(2).find(|pair| pair[0].as_os_str() > pair[1].as_os_str())
    {
        let [first, second] = [0, 1].map(|at| pair[at].trim_prefix(path).display());
        warnings.push(format!(
            "{first} is read before {second}; --part-order alphabetical numbers the rows as pandas does, and \
             --part-order natural keeps this order without a warning"
        ));
    }
    Ok(Some(listing))
}

fn sort(parts: &mut [PathBuf], order: PartOrder) {
    match order {
        PartOrder::Alphabetical => parts.sort_by(|a, b| a.as_os_str().cmp(b.as_os_str())),
        PartOrder::Natural => parts.sort_by_cached_key(|part| (natural_key(part), part.clone())),
    }
}

fn matches(pattern: &str) -> Result<Listing, Fault> {
    let options = glob::MatchOptions { require_literal_leading_dot: true, ..glob::MatchOptions::new() };
    let found = glob::glob_with(pattern, options).map_err(|error| Fault::usage(error.to_string()))?;
    let found = found.collect::<Result<Vec<_>, _>>().map_err(std::io::Error::from)?;
    let (mut folders, mut parts): (Vec<_>, Vec<_>) = found.into_iter().partition(|path| path.is_dir());

    let wants_lock_files = is_lock_file(Path::new(pattern));
    parts.retain(|part| wants_lock_files || !is_lock_file(part));
    if parts.is_empty() {
        let message = "no such file, and none matches it as a pattern";
        return Err(std::io::Error::new(std::io::ErrorKind::NotFound, message).into());
    }

    // `**/*` matches folders and their files.
    let entered: HashSet<&Path> = parts.iter().flat_map(|part| part.ancestors()).collect();
    folders.retain(|folder| !entered.contains(folder.as_path()));
    let mut listing = Listing { parts, ..Listing::default() };
    if !folders.is_empty() {
        let names = left_out::names(&folders, Path::new(""));
        listing.left_out.push(format!("a pattern reads only files, so these folders are left out: {names}"));
    }
    Ok(listing)
}

/// The path with each number padded. A run of digits within a random name, as Spark's have, orders by chance anyway.
fn natural_key(path: &Path) -> Vec<u8> {
    let runs = path.as_os_str().as_encoded_bytes().chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit());
    let padding = |run: &[u8]| if run[0].is_ascii_digit() { 20_usize.saturating_sub(run.len()) } else { 0 };
    runs.flat_map(|run| std::iter::repeat_n(b'0', padding(run)).chain(run.iter().copied())).collect()
}
