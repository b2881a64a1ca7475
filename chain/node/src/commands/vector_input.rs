//! Reads one vector from an argument, a file or standard input.

use std::fmt;
use std::io;
use std::path::Path;

use tensor_datasets::files::write::FileFormat;
use tensor_datasets::files::{ReadOptions, Rows, load};
use tensor_kernels::SparseVec;

use super::json_input::{check_dim, decode_text, parse_vector, read_text, read_up_to};
use crate::exit::{Exit, Failure};

/// Limit of standard input. A vector of the largest dimension needs less, also in UTF-16.
const MAX_STDIN_BYTES: usize = 8 << 20;

/// Reads the value of `--vector`: JSON, the path of a file, or `-`.
pub(super) fn argument(text: &str) -> Result<SparseVec, Failure> {
    value_of("--vector", text)
}

/// The value of `--delta`: a file, or else JSON.
pub(super) fn delta(value: &Path) -> Result<SparseVec, Failure> {
    match value.to_str().filter(|text| (*text == "-" || text.starts_with(['[', '{', '"'])) && !value.exists())
    {
        Some(json) => value_of("--delta", json),
        None => read_vector(value),
    }
}

/// Like [`argument`], for any flag that takes a vector.
pub(super) fn value_of(flag: &str, text: &str) -> Result<SparseVec, Failure> {
    let invalid = |error: &dyn fmt::Display| Failure::new(Exit::Usage, format!("{flag}: {error}"));
    let vector = if text == "-" {
        parse_vector(&read_stdin().map_err(|error| invalid(&error))?)
    } else if text.trim_start().starts_with(['[', '{', '"']) {
        parse_vector(text)
    } else if Path::new(text).exists() {
        return read_vector(Path::new(text));
    } else {
        return Err(invalid(&format!("{text:?} is neither JSON, such as [1, 0], nor an existing file")));
    };
    let vector = vector.map_err(|error| invalid(&error))?;
    check_dim(vector.dim() as usize).map_err(|error| invalid(&error))?;
    Ok(vector)
}

fn read_stdin() -> io::Result<String> {
    let bytes = read_up_to(Path::new("-"), MAX_STDIN_BYTES as u64 + 1)?;
    if bytes.len() > MAX_STDIN_BYTES {
        return Err(io::Error::other(format!("standard input has more than {MAX_STDIN_BYTES} bytes")));
    }
    decode_text(bytes)
}

/// Reads a vector from a JSON file, or from a NumPy file with one row.
pub(super) fn read_vector(path: &Path) -> Result<SparseVec, Failure> {
    let failed =
        |error: &dyn fmt::Display| Failure::new(Exit::Failed, format!("{}: {error}", path.display()));
    let vector = if matches!(FileFormat::of(path), Some(FileFormat::Npy | FileFormat::Npz)) {
        let rows =
            load(path, &ReadOptions::default()).map_err(|error| Failure::new(Exit::Failed, error))?.rows;
        match (&rows, rows.dense()) {
            (_, Some(dense)) if dense.rows() == 1 => SparseVec::from_dense(dense.row(0))?,
            (Rows::Sparse(sparse), _) if sparse.rows() == 1 => {
                SparseVec::new(sparse.dim(), sparse.indices().to_vec(), sparse.values().to_vec())?
            }
            _ => return Err(failed(&format!("expected one vector, found {} rows", rows.rows()))),
        }
    } else {
        let text = read_text(path).map_err(|error| failed(&error))?;
        parse_vector(&text).map_err(|error| failed(&error))?
    };
    check_dim(vector.dim() as usize).map_err(|error| failed(&error))?;
    Ok(vector)
}
