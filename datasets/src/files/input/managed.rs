//! Folders whose writer keeps a list of its files, and leaves deleted rows and unfinished files beside them.
//!
//! The lists of Hugging Face and of Spark's streams are followed. Table formats also delete rows within a file, so they
//! are refused.

use std::collections::BTreeSet;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use serde::Deserialize;

use crate::files::error::Fault;

/// The files that `save_to_disk` writes beside the rows.
pub(super) const DATASET_INFO: &str = "dataset_info.json";
pub(super) const DATASET_STATE: &str = "state.json";
pub(super) const DATASET_DICT: &str = "dataset_dict.json";
pub(super) const SPARK_LOG: &str = "_spark_metadata";

/// Each table format, with what shows its folder.
type Marker = (&'static str, &'static str, fn(&Path) -> bool);
const TABLE_FORMATS: [Marker; 5] = [
    ("a Delta Lake", "_delta_log", |_| true),
    ("a Hudi", ".hoodie", |_| true),
    ("an Iceberg", "metadata", |folder| has_file(folder, "snap-", ".avro")),
    ("a Lance", "_versions", |folder| has_file(folder, "", ".manifest")),
    ("a Paimon", "manifest", |folder| has_file(folder, "manifest-list-", "")),
];

fn has_file(folder: &Path, prefix: &str, suffix: &str) -> bool {
    let mut names = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.file_name());
    names.any(|name| name.to_str().is_some_and(|name| name.starts_with(prefix) && name.ends_with(suffix)))
}

fn refusal(format: &str, sign: &str) -> Fault {
    Fault::content(format!(
        "{format} table (it has `{sign}`) keeps parts with deleted and replaced rows; export the table as plain \
         Parquet"
    ))
}

/// Refuses the folder of a table format.
pub(super) fn check_folder(folder: &Path) -> Result<(), Fault> {
    for (format, name, is_sign) in TABLE_FORMATS {
        let sign = folder.join(name);
        if sign.is_dir() && is_sign(&sign) {
            return Err(refusal(format, name));
        }
    }
    Ok(())
}

/// Refuses a partition of such a table, or its folder of data.
pub(super) fn check_parents(folder: &Path) -> Result<(), Fault> {
    let is_inner = |folder: &&Path| {
        let name = folder.file_name().unwrap_or_default().to_string_lossy();
        name == "data" || name.contains('=') || name.starts_with("bucket-")
    };
    let folder = fs::canonicalize(folder)?;
    for table in folder.ancestors().take_while(is_inner).filter_map(Path::parent) {
        check_folder(table).map_err(|fault| fault.at(format_args!("it lies in {}", table.display())))?;
    }
    Ok(())
}

/// Refuses an entry of a table whose list is in a database, and not in its folder.
pub(super) fn check_name(name: &str) -> Result<(), Fault> {
    const UUID_LENGTH: usize = 36;
    const WRITE_ID_DIGITS: usize = 7;

    if name.strip_circumfix("ducklake-", ".parquet").is_some_and(|id| id.len() >= UUID_LENGTH) {
        return Err(refusal("a DuckLake", name));
    }

    let is_write_id = |id: &str| id.len() == WRITE_ID_DIGITS && id.bytes().all(|byte| byte.is_ascii_digit());
    match *name.splitn(4, '_').collect::<Vec<_>>() {
        ["delta", first, last, ..] if is_write_id(first) && is_write_id(last) => {}
        ["base", id, ..] if is_write_id(id) => {}
        _ => return Ok(()),
    }
    Err(refusal("a transactional Hive", name))
}

/// The JSON of a file that Hugging Face may have written. `None` if there is no such file, or it has another form.
fn description<T: for<'a> Deserialize<'a>>(folder: &Path, name: &str) -> Result<Option<T>, Fault> {
    match fs::read(folder.join(name)) {
        Ok(bytes) => Ok(serde_json::from_slice(&bytes).ok()),
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::IsADirectory) => Ok(None),
        Err(error) => Err(Fault::from(error).at(name)),
    }
}

fn unreadable_list(list: &str) -> Fault {
    Fault::content(format!(
        "cannot read the list of parts in `{list}`; save the table again, or name its files with a pattern"
    ))
}

pub(super) fn missing_part(list: &str, part: &str) -> Fault {
    Fault::content(format!("`{list}` lists {part}, which is missing; copy or save the folder again"))
}

/// The folder of the only split of a `DatasetDict`. Several are refused, since training and test rows would be mixed.
pub(super) fn only_split(folder: &Path) -> Result<Option<PathBuf>, Fault> {
    #[derive(Deserialize)]
    struct Dict {
        splits: Vec<String>,
    }

    let Some(Dict { splits }) = description(folder, DATASET_DICT)? else {
        return if folder.join(DATASET_DICT).exists() {
            Err(unreadable_list(DATASET_DICT))
        } else {
            Ok(None)
        };
    };
    match &*splits {
        [only] if folder.join(only).is_dir() => Ok(Some(folder.join(only))),
        [only] => Err(missing_part(DATASET_DICT, only)),
        _ => Err(Fault::usage(format!(
            "the data set has the splits {}; name the folder of one",
            serde_json::json!(splits)
        ))),
    }
}

/// The names of the files below a folder that hold its rows.
pub(super) struct Manifest {
    /// The file or folder that lists them.
    pub(super) list: &'static str,
    pub(super) names: BTreeSet<String>,
}

impl Manifest {
    /// `None` for an ordinary folder.
    pub(super) fn of(folder: &Path) -> Result<Option<Self>, Fault> {
        if folder.join(SPARK_LOG).is_dir() {
            return Ok(Some(Self { list: SPARK_LOG, names: streamed_files(&folder.join(SPARK_LOG))? }));
        }
        Ok(saved_shards(folder)?.map(|names| Self { list: DATASET_STATE, names }))
    }
}

/// The shards of Hugging Face's `save_to_disk`.
fn saved_shards(folder: &Path) -> Result<Option<BTreeSet<String>>, Fault> {
    #[derive(Deserialize)]
    struct Shard {
        filename: String,
    }
    #[derive(Deserialize)]
    struct State {
        #[serde(rename = "_data_files")]
        shards: Vec<Shard>,
        /// Early versions saved a selection as the numbers of its rows.
        #[serde(rename = "_indices_data_files")]
        selections: Option<Vec<Shard>>,
    }

    match description::<State>(folder, DATASET_STATE)? {
        Some(state) if state.selections.as_ref().is_some_and(|files| !files.is_empty()) => {
            Err(Fault::content("the data set selects rows by a file of indices; load it and save it again"))
        }
        Some(state) => Ok(Some(state.shards.into_iter().map(|shard| shard.filename).collect())),
        None if [DATASET_INFO, DATASET_STATE].iter().all(|name| folder.join(name).exists()) => {
            Err(unreadable_list(DATASET_STATE))
        }
        None => Ok(None),
    }
}

/// The files that a stream of Spark has committed. Each batch has a log, and a `.compact` one replaces all before it.
///
/// The logs have absolute paths, which a copy of the folder outdates. But each file's name has a UUID.
fn streamed_files(logs: &Path) -> Result<BTreeSet<String>, Fault> {
    #[derive(Deserialize)]
    struct Change {
        path: String,
        action: String,
    }

    let mut batches = Vec::new();
    for entry in fs::read_dir(logs)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        let number = name.trim_suffix(".compact").parse::<u64>();
        batches.extend(number.ok().map(|number| (number, name)));
    }
    batches.sort_unstable();

    let compact = batches.iter().rposition(|(_, name)| name.ends_with(".compact"));
    let first = compact.map_or(0, |at| batches[at].0);
    let mut names = BTreeSet::new();
    for (expected, (number, name)) in (first..).zip(&batches[compact.unwrap_or(0)..]) {
        let unreadable = || unreadable_list(&format!("{SPARK_LOG}/{expected}"));
        let log = fs::read_to_string(logs.join(name))?;
        let mut lines = log.lines();
        if *number != expected || lines.next() != Some("v1") {
            return Err(unreadable());
        }

        for line in lines {
            let Change { path, action } = serde_json::from_str(line).map_err(|_| unreadable())?;
            let file = path.rsplit('/').next().unwrap_or_default();
            if action == "add" {
                names.insert(file.to_owned());
            } else {
                names.remove(file);
            }
        }
    }
    Ok(names)
}
