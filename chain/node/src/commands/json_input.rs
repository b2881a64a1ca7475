//! Reads the JSON that users pass to commands: proofs and vectors.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use serde::Deserialize;
use tensor_chain::MAX_EMBEDDING_DIM;
use tensor_client::wire::{InvalidVector, Vector};
use tensor_kernels::{KernelError, SparseVec};

/// Reads a text file in UTF-8 or UTF-16. Windows editors add a byte order mark, and PowerShell's `>` writes UTF-16.
pub(super) fn read_text(path: &Path) -> io::Result<String> {
    decode_text(std::fs::read(path)?)
}

/// Reads at most `limit` bytes of a file, or of standard input where the file is `-`.
pub(super) fn read_up_to(path: &Path, limit: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    match path == Path::new("-") {
        true => io::stdin().lock().take(limit).read_to_end(&mut bytes)?,
        false => File::open(path)?.take(limit).read_to_end(&mut bytes)?,
    };
    Ok(bytes)
}

/// Decodes the content of a text file, as [`read_text`] does.
pub(super) fn decode_text(bytes: Vec<u8>) -> io::Result<String> {
    // JSON starts with an ASCII character, so a zero byte shows UTF-16 without a byte order mark.
    let text = match bytes[..] {
        [0xFF, 0xFE, ..] | [_, 0, ..] => String::from_utf16le(&bytes).ok(),
        [0xFE, 0xFF, ..] | [0, _, ..] => String::from_utf16be(&bytes).ok(),
        _ => String::from_utf8(bytes).ok(),
    };
    let text = text.ok_or_else(|| io::Error::new(ErrorKind::InvalidData, "not UTF-8 or UTF-16 text"))?;
    Ok(text.trim_start_matches('\u{feff}').to_owned())
}

/// Why a vector was refused.
#[derive(Debug, thiserror::Error)]
pub(super) enum VectorError {
    #[error("expected a JSON array of numbers: {0}")]
    Dense(serde_json::Error),
    #[error("expected a JSON array of numbers, or an object with dim, indices and values: {0}")]
    Sparse(serde_json::Error),
    #[error("expected one vector, found {0} rows")]
    Rows(usize),
    #[error("{0} components: expected 1 to {MAX_EMBEDDING_DIM}")]
    Dimension(usize),
    #[error("expected a JSON string in base64: {0}")]
    String(serde_json::Error),
    #[error(transparent)]
    Base64(#[from] InvalidVector),
    #[error(transparent)]
    Vector(#[from] KernelError),
}

/// The form in which `dump` prints a delta.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Sparse {
    dim: usize,
    indices: Vec<u32>,
    values: Vec<f32>,
}

/// Parses `[1, 0, 0]`, `[[1, 0, 0]]`, `{"dim": 3, "indices": [0], "values": [1]}` or, in base64, `"AACAPwAAAAAAAAAA"`.
pub(super) fn parse_vector(text: &str) -> Result<SparseVec, VectorError> {
    if text.trim_start().starts_with('{') {
        let Sparse { dim, indices, values } = serde_json::from_str(text).map_err(VectorError::Sparse)?;
        return Ok(SparseVec::new(check_dim(dim)?, indices, values)?);
    }
    if text.trim_start().starts_with('"') {
        return Ok(Vector::Base64(serde_json::from_str(text).map_err(VectorError::String)?).into_sparse()?);
    }
    // A model gives a matrix of one row for one text.
    let is_matrix =
        text.trim_start().strip_prefix('[').is_some_and(|rest| rest.trim_start().starts_with('['));
    let dense: Vec<f32> = match is_matrix {
        true => {
            let rows: Vec<Vec<f32>> = serde_json::from_str(text).map_err(VectorError::Dense)?;
            <[_; 1]>::try_from(rows).map(|[row]| row).map_err(|rows| VectorError::Rows(rows.len()))?
        }
        false => serde_json::from_str(text).map_err(VectorError::Dense)?,
    };
    Ok(SparseVec::from_dense(&dense)?)
}

/// Refuses a dimension that no chain can have.
pub(super) fn check_dim(dim: usize) -> Result<u32, VectorError> {
    u32::try_from(dim)
        .ok()
        .filter(|dim| (1..=MAX_EMBEDDING_DIM).contains(dim))
        .ok_or(VectorError::Dimension(dim))
}
