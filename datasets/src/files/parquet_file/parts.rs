//! The parts of a Parquet data set in a folder, as Spark, Dask and PyArrow write it.

use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

use crate::files::error::Fault;
use crate::files::format::extension;

/// Deeper folders are refused, which also stops a loop of links.
const MAX_DEPTH: usize = 16;

/// All parts, sorted by path as pandas and PyArrow read them.
pub(super) fn list(folder: &Path, warnings: &mut Vec<String>) -> Result<Vec<PathBuf>, Fault> {
    let mut parts = Vec::new();
    collect(folder, 0, &mut parts)?;
    parts.sort_by(|a, b| a.as_os_str().cmp(b.as_os_str()));
    if !parts.is_sorted_by_key(|part| part.as_os_str().len()) {
        warnings.push("the parts are read in alphabetical order, in which 10 comes before 2".to_owned());
    }
    Ok(parts)
}

fn collect(folder: &Path, depth: usize, parts: &mut Vec<PathBuf>) -> Result<(), Fault> {
    if depth > MAX_DEPTH {
        return Err(Fault::content(format!("folders are nested more than {MAX_DEPTH} deep")));
    }
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let path = entry.path();
        if entry.file_name() == "_delta_log" {
            return Err(Fault::content(
                "a Delta Lake table (it has `_delta_log`) keeps parts with deleted and replaced rows; export the \
                 table as plain Parquet",
            ));
        }
        // Markers, checksums and unfinished output: `_SUCCESS`, `.part-0.crc`, `_temporary`.
        if entry.file_name().to_string_lossy().starts_with(['_', '.']) {
            continue;
        }
        if path.is_dir() {
            collect(&path, depth + 1, parts)?;
        } else if matches!(&*extension(&path), "parquet" | "parq" | "pq")
            || (path.is_file() && has_magic(&path)?)
        {
            parts.push(path);
        }
    }
    Ok(())
}

/// Hive writes parts without an extension.
fn has_magic(path: &Path) -> Result<bool, Fault> {
    let mut start = Vec::new();
    File::open(path)?.take(4).read_to_end(&mut start)?;
    Ok(start == b"PAR1")
}
