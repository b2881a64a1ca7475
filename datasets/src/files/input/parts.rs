//! The files of a table that is split: a folder as Spark, Dask or Hugging Face write it, or a pattern.

use std::collections::HashSet;
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

use super::extension::format_extension;
use super::left_out;
use crate::files::Dialect;
use crate::files::error::{Fault, LoadError};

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
/// What Hugging Face's `save_to_disk` writes beside the rows.
const HUGGING_FACE_FILES: [&str; 2] = ["dataset_info.json", "state.json"];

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

/// The files of a table that is split.
#[derive(Default)]
pub(crate) struct Listing {
    pub(crate) parts: Vec<PathBuf>,
    /// The warnings that name the other files.
    pub(crate) left_out: Vec<String>,
}

/// The parts in order. `None` if the table is one file.
pub(crate) fn list(
    path: &Path,
    dialect: &Dialect,
    warnings: &mut Vec<String>,
) -> Result<Option<Listing>, Fault> {
    let order = dialect.part_order;
    let first = list_one(path, order, warnings)?;
    if dialect.more_paths.is_empty() {
        return Ok(first);
    }

    let of_file = |path: &Path| Listing { parts: vec![path.to_owned()], ..Listing::default() };
    let mut all = first.unwrap_or_else(|| of_file(path));
    for other in &dialect.more_paths {
        let listing = list_one(other, order, warnings).map_err(|fault| fault.at(other.display()))?;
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
    if let Some(order) = order {
        sort(&mut all.parts, order);
    }
    Ok(Some(all))
}

fn list_one(
    path: &Path,
    order: Option<PartOrder>,
    warnings: &mut Vec<String>,
) -> Result<Option<Listing>, Fault> {
    let pattern = path.to_str().filter(|text| text.contains(['*', '?', '[']) && !path.exists());
    let mut listing = match pattern {
        Some(pattern) => matches(pattern)?,
        None if path.is_dir() && path != Path::new("-") => in_folder(path)?,
        None => return Ok(None),
    };
    warnings.extend_from_slice(&listing.left_out);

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

/// Excel keeps `~$book.xlsx` beside a workbook that is open.
fn is_lock_file(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"~$"))
}

/// Which files are read must never change: their order numbers the rows, by which an import resumes.
fn in_folder(folder: &Path) -> Result<Listing, Fault> {
    let mut files = Vec::new();
    collect(folder, 0, &mut files)?;
    let Some(first) = files.iter().filter_map(|file| file.kind).min() else {
        return Err(Fault::content("the folder holds no Parquet files or other tables; name a file instead"));
    };

    let mut listing = Listing::default();
    let mut others = Vec::new();
    for Entry { path, kind } in files {
        if kind == Some(first) { listing.parts.push(path) } else { others.push(path) }
    }
    if !others.is_empty() {
        listing.left_out.push(format!(
            "only the .{} files are read, and {} more {} left out; a pattern chooses others. Not read: {}",
            KINDS[first][0],
            others.len(),
            if others.len() == 1 { "is" } else { "are" },
            left_out::names(&others, folder),
        ));
    }
    Ok(listing)
}

/// A file or a skipped folder that may hold rows.
struct Entry {
    path: PathBuf,
    /// Its position in [`KINDS`]. `None` if it is never read as a part of a folder.
    kind: Option<usize>,
}

fn collect(folder: &Path, depth: usize, files: &mut Vec<Entry>) -> Result<(), Fault> {
    if depth > MAX_DEPTH {
        return Err(Fault::content(format!("folders are nested more than {MAX_DEPTH} deep")));
    }
    check_splits(folder)?;

    let is_hugging_face = HUGGING_FACE_FILES.iter().any(|name| folder.join(name).exists());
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

        let extension = format_extension(&path);
        let kind = KINDS.iter().position(|kind| kind.contains(&&*extension));
        // Hugging Face keeps the results of `map` and `filter` beside the rows.
        if name.starts_with(['_', '.', '~']) || (is_hugging_face && name.starts_with("cache-")) {
            // `_temporary` may hold rows. `_SUCCESS`, `.part-0.crc`, `.git` and macOS's `._part-0.csv` do not.
            let is_table = kind.is_some() && !is_lock_file(&path) && !name.starts_with("._");
            if is_table || (path.is_dir() && !name.starts_with('.')) {
                files.push(Entry { path, kind: None });
            }
        } else if path.is_dir() {
            collect(&path, depth + 1, files)?;
        } else if kind.is_none() && path.is_file() && is_parquet(&path)? {
            files.push(Entry { path, kind: Some(0) });
        } else {
            files.push(Entry { path, kind });
        }
    }
    Ok(())
}

/// Refuses a data set of Hugging Face whose training and test rows would be mixed.
fn check_splits(folder: &Path) -> Result<(), Fault> {
    let description = fs::read(folder.join("dataset_dict.json")).unwrap_or_default();
    let description: serde_json::Value = serde_json::from_slice(&description).unwrap_or_default();
    let splits = &description["splits"];
    if splits.as_array().is_some_and(|splits| splits.len() > 1) {
        return Err(Fault::usage(format!("the data set has the splits {splits}; name the folder of one")));
    }
    Ok(())
}

/// Hive writes parts without an extension.
pub(crate) fn is_parquet(path: &Path) -> Result<bool, Fault> {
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
