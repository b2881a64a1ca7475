//! Chooses the files of a folder that make up its table.

use std::collections::HashSet;
use std::fs;
use std::path::{Path, PathBuf};

use super::extension::{format_extension, unread_compression};
use super::left_out;
use super::managed::{self, DATASET_INFO, DATASET_STATE, Manifest, SPARK_LOG};
use super::signature::is_parquet;
use crate::files::error::Fault;

/// Deeper folders are refused, which also stops a loop of links.
const MAX_DEPTH: usize = 16;

/// A folder is read as the first of these kinds that it holds. The later ones are often its metadata.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Parquet,
    Arrow,
    Npy,
    JsonLines,
    Csv,
    Excel,
    Json,
}

impl Kind {
    /// The extensions of each kind, the usual one first.
    const ALL: [(Self, &[&str]); 7] = [
        (Self::Parquet, &["parquet", "parq", "pq"]),
        (Self::Arrow, &["arrow", "arrows", "feather", "ipc"]),
        (Self::Npy, &["npy"]),
        (Self::JsonLines, &["jsonl", "ndjson"]),
        (Self::Csv, &["csv", "tsv", "tab"]),
        (Self::Excel, &["xlsx", "xlsm", "xls"]),
        (Self::Json, &["json"]),
    ];

    fn of(path: &Path) -> Option<Self> {
        let extension = format_extension(path);
        Self::ALL.iter().find(|(_, extensions)| extensions.contains(&&*extension)).map(|&(kind, _)| kind)
    }

    const fn extension(self) -> &'static str {
        Self::ALL[self as usize].1[0]
    }
}

/// A file or a skipped folder that may hold rows.
struct Entry {
    path: PathBuf,
    /// `None` if it is never read as a part of a folder.
    kind: Option<Kind>,
}

/// The files of a table that is split.
#[derive(Default)]
pub(crate) struct Listing {
    pub(crate) parts: Vec<PathBuf>,
    /// The warnings that name the other files.
    pub(crate) left_out: Vec<String>,
}

/// The parts, in no particular order. Shards of JSON Lines are often named `.json`, and so is their metadata:
/// `json_shards` gets such files and the parts, and returns those that are parts too.
pub(crate) fn list(
    folder: &Path,
    json_shards: impl FnOnce(&[PathBuf], &[PathBuf]) -> Vec<PathBuf>,
) -> Result<Listing, Fault> {
    managed::check_parents(folder)?;
    let mut walk = Walk { root: folder, files: Vec::new(), notes: Vec::new() };
    walk.enter(folder, 0)?;
    let Walk { files, notes, .. } = walk;
    let Some(first) = files.iter().filter_map(|file| file.kind).min() else {
        return Err(Fault::content("the folder holds no Parquet files or other tables; name a file instead"));
    };

    let (parts, mut others): (Vec<_>, Vec<_>) = files.into_iter().partition(|file| file.kind == Some(first));
    let mut parts: Vec<PathBuf> = parts.into_iter().map(|file| file.path).collect();
    let is_json = |file: &&Entry| file.kind == Some(Kind::Json);
    let json: Vec<PathBuf> = others.iter().filter(is_json).map(|file| file.path.clone()).collect();
    if first == Kind::JsonLines && !json.is_empty() {
        parts.sort_unstable();
        let shards: HashSet<PathBuf> = json_shards(&json, &parts).into_iter().collect();
        others.retain(|file| !shards.contains(&file.path));
        parts.extend(shards);
    }

    let mut listing = Listing { parts, left_out: Vec::new() };
    let others: Vec<PathBuf> = others.into_iter().map(|file| file.path).collect();
    if !others.is_empty() {
        listing.left_out.push(format!(
            "only the .{} files are read, and {} more {} left out; a pattern chooses others. Not read: {}",
            first.extension(),
            others.len(),
            if others.len() == 1 { "is" } else { "are" },
            left_out::names(&others, folder),
        ));
    }
    listing.left_out.extend(notes);
    Ok(listing)
}

/// Collects the files below a folder.
struct Walk<'a> {
    root: &'a Path,
    files: Vec<Entry>,
    /// The warnings about files that their writer does not list.
    notes: Vec<String>,
}

impl Walk<'_> {
    fn enter(&mut self, folder: &Path, depth: usize) -> Result<(), Fault> {
        if depth > MAX_DEPTH {
            return Err(Fault::content(format!("folders are nested more than {MAX_DEPTH} deep")));
        }
        let root = self.root;
        let located = |fault: Fault| fault.in_part(folder, root, None);
        managed::check_folder(folder).map_err(located)?;
        if let Some(split) = managed::only_split(folder).map_err(located)? {
            return self.enter(&split, depth + 1);
        }
        let manifest = Manifest::of(folder).map_err(located)?;

        let before = self.files.len();
        let is_hugging_face = folder.join(DATASET_INFO).exists() || folder.join(DATASET_STATE).exists();
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            managed::check_name(&name)?;

            // Hugging Face keeps the results of `map` and `filter` beside the rows.
            let is_cache = is_hugging_face && name.starts_with("cache-");
            let is_metadata = is_cache || [DATASET_INFO, DATASET_STATE, SPARK_LOG].contains(&&*name);
            if manifest.is_some() && is_metadata {
                continue;
            }
            if is_cache || name.starts_with(['_', '.', '~']) {
                self.skip(entry.path(), &name);
            } else {
                self.add(entry.path(), depth)?;
            }
        }
        manifest.map_or(Ok(()), |manifest| self.keep_listed(before, &manifest).map_err(located))
    }

    /// `_temporary` may hold rows. `_SUCCESS`, `.part-0.crc`, `.git` and macOS's `._part-0.csv` do not.
    fn skip(&mut self, path: PathBuf, name: &str) {
        let is_table = Kind::of(&path).is_some() && !is_lock_file(&path) && !name.starts_with("._");
        if is_table || (path.is_dir() && !name.starts_with('.')) {
            self.files.push(Entry { path, kind: None });
        }
    }

    fn add(&mut self, path: PathBuf, depth: usize) -> Result<(), Fault> {
        if path.is_dir() {
            return self.enter(&path, depth + 1);
        }
        let plain = path.with_extension("");
        let kind = match Kind::of(&path) {
            // Such a part is refused when it is read, unless the user has decompressed it.
            None if unread_compression(&path).is_some() && !plain.exists() => Kind::of(&plain),
            None if path.is_file() && is_parquet(&path)? => Some(Kind::Parquet),
            kind => kind,
        };
        self.files.push(Entry { path, kind });
        Ok(())
    }

    /// Of the files from position `first` on, leaves exactly those of the manifest.
    fn keep_listed(&mut self, first: usize, manifest: &Manifest) -> Result<(), Fault> {
        let name_of = |file: &Entry| file.path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let is_unlisted = |file: &mut Entry| !manifest.names.contains(&name_of(file));
        let unlisted: Vec<PathBuf> =
            self.files.extract_if(first.., is_unlisted).map(|file| file.path).collect();

        let found: HashSet<String> = self.files[first..].iter().map(name_of).collect();
        if let Some(missing) = manifest.names.iter().find(|&name| !found.contains(name)) {
            return Err(managed::missing_part(manifest.list, missing));
        }
        if !unlisted.is_empty() {
            let names = left_out::names(&unlisted, self.root);
            self.notes.push(format!(
                "`{}` does not list these files, so they are left out: {names}",
                manifest.list
            ));
        }
        Ok(())
    }
}

/// Excel keeps `~$book.xlsx` beside a workbook that is open.
pub(crate) fn is_lock_file(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"~$"))
}
