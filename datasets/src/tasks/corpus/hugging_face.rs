//! The files that Hugging Face's `save_to_disk` writes beside its shards. `load_from_disk` needs them in a copy too.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use serde_json::Value;
use sha2::{Digest, Sha256};
use tensor_kernels::internal::files::{ignore_unsupported, sync_file};

use super::OutputFolder;
use crate::files::tables::shards::Shard;

const STATE: &str = "state.json";
const INFO: &str = "dataset_info.json";
const SPLITS: &str = "dataset_dict.json";

/// Copies the description of each data set whose shards are all written. `is_kept` has an entry for each row.
pub(super) fn copy_descriptions(
    shards: &[Shard],
    is_kept: impl Iterator<Item = bool> + Clone,
    output: &OutputFolder,
) -> io::Result<()> {
    let mut folders = BTreeMap::<_, (&Shard, BTreeSet<&OsStr>)>::new();
    for shard in shards.iter().filter(|shard| shard.format() == "arrow") {
        let (_, names) = folders.entry(shard.name.parent()).or_insert((shard, BTreeSet::new()));
        names.extend(shard.name.file_name());
    }

    for (shard, names) in folders.into_values() {
        let read = |name| fs::read(shard.path().with_file_name(name)).ok();
        let state = read(STATE).and_then(|state| serde_json::from_slice::<Value>(&state).ok());
        let Some((mut state, info)) = state.zip(read(INFO)) else { continue };
        let Some(listed) = state["_data_files"].as_array() else { continue };
        if !listed
            .iter()
            .all(|file| file["filename"].as_str().is_some_and(|name| names.contains(OsStr::new(name))))
        {
            continue;
        }

        state["_fingerprint"] = fingerprint(&state["_fingerprint"], is_kept.clone()).into();
        write(output, &shard.name.with_file_name(STATE), &serde_json::to_vec_pretty(&state)?)?;
        write(output, &shard.name.with_file_name(INFO), &info)?;
        if let Some((name, splits)) = list_of_one_split(shard) {
            write(output, &name, &splits)?;
        }
    }
    Ok(())
}

/// The name in the output and the content of the list of splits, if that has only the folder of this shard.
fn list_of_one_split(shard: &Shard) -> Option<(PathBuf, Vec<u8>)> {
    let folder = shard.name.parent()?;
    let split = folder.file_name()?.to_str()?;
    let content = fs::read(shard.path().parent()?.with_file_name(SPLITS)).ok()?;
    let listed: Value = serde_json::from_slice(&content).ok()?;
    (listed["splits"] == serde_json::json!([split])).then(|| (folder.with_file_name(SPLITS), content))
}

/// The library caches results by the fingerprint, so other rows need another.
fn fingerprint(original: &Value, is_kept: impl Iterator<Item = bool>) -> String {
    let mut hasher = Sha256::new_with_prefix(original.to_string());
    for (row, _) in (0_u64..).zip(is_kept).filter(|(_, is_kept)| !is_kept) {
        hasher.update(row.to_le_bytes());
    }
    hasher.finalize()[..8].iter().map(|byte| format!("{byte:02x}")).collect()
}

fn write(output: &OutputFolder, name: &Path, content: &[u8]) -> io::Result<()> {
    let mut file = output.create_file(name)?;
    file.write_all(content)?;
    ignore_unsupported(sync_file(&file))
}
