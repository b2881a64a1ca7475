//! The files of a table that is split: a folder as Spark, Dask or Hugging Face write it, or a pattern.

use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

use super::error::Fault;
use super::source::Source;

/// Deeper folders are refused, which also stops a loop of links.
const MAX_DEPTH: usize = 16;
/// A folder is read as the first of these kinds that it holds. The later ones are often its metadata.
const KINDS: [&[&str]; 7] = [
    &["parquet", "parq", "pq"],
    &["arrow", "arrows", "feather", "ipc"],
    &["npy"],
    &["jsonl", "ndjson"],
    &["csv", "tsv", "tab"],
    &["xlsx", "xlsm", "xls"],
    &["json"],
];

/// The order in which the files of a folder or a pattern are read, which gives their rows their numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum PartOrder {
    /// `part-2` comes before `part-10`, as in Dask.
    Natural,
    /// `part-10` comes before `part-2`, as in pandas and PyArrow.
    Alphabetical,
}

/// The files that a path names, in natural order: the path itself, unless it is a folder, or a
/// pattern such as `part-*.csv`.
#[must_use]
pub fn files_of(path: &Path) -> Vec<PathBuf> {
    list(path, None, &mut Vec::new()).ok().flatten().unwrap_or_else(|| vec![path.to_owned()])
}

/// The parts in order. `None` if the path names one file.
pub(super) fn list(
    path: &Path,
    order: Option<PartOrder>,
    warnings: &mut Vec<String>,
) -> Result<Option<Vec<PathBuf>>, Fault> {
    let pattern = path.to_str().filter(|text| text.contains(['*', '?', '[']) && !path.exists());
    let mut parts = match pattern.map(matches) {
        Some(parts) => parts?,
        None if path.is_dir() && path != Path::new("-") => in_folder(path, warnings)?,
        None => return Ok(None),
    };
    match order {
        Some(PartOrder::Alphabetical) => parts.sort_by(|a, b| a.as_os_str().cmp(b.as_os_str())),
        _ => parts.sort_by_cached_key(|part| (natural_key(part), part.clone())),
    }
    if order.is_none()
        && let Some(pair) = parts.windows(2).find(|pair| pair[0].as_os_str() > pair[1].as_os_str())
    {
        let [first, second] = [0, 1].map(|at| pair[at].strip_prefix(path).unwrap_or(&pair[at]).display());
        warnings.push(format!(
            "{first} is read before {second}; --part-order alphabetical numbers the rows as pandas and earlier releases \
             do, and --part-order natural keeps this order without a warning"
        ));
    }
    Ok(Some(parts))
}

fn matches(pattern: &str) -> Result<Vec<PathBuf>, Fault> {
    let options = glob::MatchOptions { require_literal_leading_dot: true, ..glob::MatchOptions::new() };
    let found = glob::glob_with(pattern, options).map_err(|error| Fault::usage(error.to_string()))?;
    let mut parts = found.collect::<Result<Vec<_>, _>>().map_err(std::io::Error::from)?;
    let wants_lock_files = is_lock_file(Path::new(pattern));
    parts.retain(|part| !part.is_dir() && (wants_lock_files || !is_lock_file(part)));
    if parts.is_empty() {
        let message = "no such file, and none matches it as a pattern";
        return Err(std::io::Error::new(std::io::ErrorKind::NotFound, message).into());
    }
    Ok(parts)
}

/// Excel keeps `~$book.xlsx` beside a workbook that is open.
fn is_lock_file(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"~$"))
}

fn in_folder(folder: &Path, warnings: &mut Vec<String>) -> Result<Vec<PathBuf>, Fault> {
    let mut files = Vec::new();
    collect(folder, 0, &mut files)?;
    let Some(first) = files.iter().map(|&(kind, _)| kind).min() else {
        return Err(Fault::content("the folder holds no Parquet files or other tables; name a file instead"));
    };
    let others = files.iter().filter(|&&(kind, _)| kind != first && KINDS[kind] != ["json"]).count();
    if others > 0 {
        let kind = KINDS[first][0];
        warnings.push(format!(
            "only the .{kind} files are read, and {others} more are left out; a pattern chooses others"
        ));
    }
    Ok(files.into_iter().filter(|&(kind, _)| kind == first).map(|(_, path)| path).collect())
}

fn collect(folder: &Path, depth: usize, files: &mut Vec<(usize, PathBuf)>) -> Result<(), Fault> {
    if depth > MAX_DEPTH {
        return Err(Fault::content(format!("folders are nested more than {MAX_DEPTH} deep")));
    }
    let is_hugging_face = ["dataset_info.json", "state.json"].iter().any(|name| folder.join(name).exists());
    let splits = fs::read(folder.join("dataset_dict.json")).unwrap_or_default();
    let splits: serde_json::Value = serde_json::from_slice(&splits).unwrap_or_default();
    if splits["splits"].as_array().is_some_and(|splits| splits.len() > 1) {
        return Err(Fault::usage(format!(
            "the data set has the splits {}; name the folder of one",
            splits["splits"]
        )));
    }
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let path = entry.path();
        let name = entry.file_name().to_string_lossy().into_owned();
        if name == "_delta_log" {
            return Err(Fault::content(
                "a Delta Lake table (it has `_delta_log`) keeps parts with deleted and replaced rows; export the \
                 table as plain Parquet",
            ));
        }
        // Markers, checksums and unfinished output: `_SUCCESS`, `.part-0.crc`, `_temporary`, Excel's `~$book.xlsx`.
        // Hugging Face keeps the results of `map` and `filter` beside the rows.
        if name.starts_with(['_', '.', '~']) || (is_hugging_face && name.starts_with("cache-")) {
            continue;
        }
        let extension = Source::named(&path).extension;
        if path.is_dir() {
            collect(&path, depth + 1, files)?;
        } else if let Some(kind) = KINDS.iter().position(|kind| kind.contains(&&*extension)) {
            files.push((kind, path));
        } else if path.is_file() && is_parquet(&path)? {
            files.push((0, path));
        }
    }
    Ok(())
}

/// Hive writes parts without an extension.
pub(super) fn is_parquet(path: &Path) -> Result<bool, Fault> {
    let mut start = Vec::new();
    File::open(path)?.take(4).read_to_end(&mut start)?;
    Ok(start == b"PAR1")
}

/// The path with each number padded. A run of digits within a random name, as Spark's have, orders by chance anyway.
fn natural_key(path: &Path) -> Vec<u8> {
    let runs = path.as_os_str().as_encoded_bytes().chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit());
    let padding = |run: &[u8]| if run[0].is_ascii_digit() { 20_usize.saturating_sub(run.len()) } else { 0 };
    runs.flat_map(|run| std::iter::repeat_n(b'0', padding(run)).chain(run.iter().copied())).collect()
}
