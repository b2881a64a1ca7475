//! The user's own rows, from a file or a fetched data set.

use std::io;
use std::path::Path;

use tensor_datasets::files::{self, ReadOptions, Rows};
use tensor_datasets::{Name, OpenError, Sha256};
use tensor_kernels::{DenseView, SparseBatch};

use crate::error::BenchError;

/// Rows with their name and digest.
#[derive(Debug)]
pub struct UserData {
    /// Name of the file or data set, followed by `:COLUMN` if a column was chosen.
    pub name: String,
    /// SHA-256 of the file.
    pub sha256: String,
    /// Warnings of the reader, such as precision lost in rounding to f32.
    pub(crate) warnings: Vec<String>,
    rows: Rows,
}

impl UserData {
    /// Reads a file by its path or a fetched data set by its name.
    pub fn open(name_or_path: &str) -> Result<Self, BenchError> {
        Self::open_column(name_or_path, None)
    }

    /// Reads several inputs. Files with the same name are recorded under their paths, to keep their cases apart.
    pub(crate) fn open_all(paths: &[String], column: Option<&str>) -> Result<Vec<Self>, BenchError> {
        let mut all: Vec<Self> = Vec::new();
        for path in paths {
            let mut data = Self::open_column(path, column)?;
            if all.iter().any(|earlier| earlier.name == data.name) {
                data.name.clone_from(path);
            }
            all.push(data);
        }
        Ok(all)
    }

    /// As [`open`](Self::open), with the column or array of a file that holds the vectors.
    pub(crate) fn open_column(name_or_path: &str, column: Option<&str>) -> Result<Self, BenchError> {
        if name_or_path.parse::<Name>().is_err() {
            return Self::load(Path::new(name_or_path), column);
        }
        if column.is_some() {
            return Err(BenchError::NoUseForFlag { command: "a fetched data set", flag: "--column" });
        }
        let data = tensor_datasets::open(name_or_path)?;
        let (name, sha256) = (data.provenance.name, data.provenance.sha256.to_string());
        Ok(Self { name, sha256, warnings: Vec::new(), rows: data.rows })
    }

    fn load(path: &Path, column: Option<&str>) -> Result<Self, BenchError> {
        let failed = |error| OpenError::Io { path: path.to_owned(), error };
        let version = || std::fs::metadata(path).and_then(|file| Ok((file.len(), file.modified()?)));
        let before = version().map_err(failed)?;
        let mut options = ReadOptions::default();
        options.column = column.map(str::to_owned);
        let loaded = files::load(path, &options).map_err(io::Error::other)?;
        let sha256 = match loaded.rows.dense() {
            // A directory of parts has no bytes of its own.
            Some(rows) if path.is_dir() => digest(rows),
            _ => Sha256::of_file(path).map_err(failed)?,
        };
        if version().map_err(failed)? != before {
            return Err(failed(io::Error::other("the file changed while it was being read")).into());
        }
        let name = path.file_name().unwrap_or(path.as_os_str()).to_string_lossy();
        let name = column.map_or_else(|| name.to_string(), |column| format!("{name}:{column}"));
        Ok(Self { name, sha256: sha256.to_string(), warnings: loaded.warnings, rows: loaded.rows })
    }

    /// The rows, if they are dense.
    ///
    /// # Errors
    /// The rows are sparse.
    pub fn dense(&self) -> Result<DenseView<'_>, BenchError> {
        self.rows.dense().ok_or_else(|| self.mismatch("sparse", "dense"))
    }

    /// The rows, if they are sparse.
    ///
    /// # Errors
    /// The rows are dense.
    pub fn sparse(&self) -> Result<&SparseBatch<'static>, BenchError> {
        match &self.rows {
            Rows::Sparse(rows) => Ok(rows),
            _ => Err(self.mismatch("dense", "sparse")),
        }
    }

    /// The error for rows that a workload cannot use.
    pub(crate) fn mismatch(&self, got: &'static str, expected: &'static str) -> BenchError {
        BenchError::KindOfData { name: self.name.clone(), got, expected }
    }
}

/// SHA-256 of the hexadecimal SHA-256 digests of the rows.
fn digest(rows: DenseView<'_>) -> Sha256 {
    let digests: String = rows.iter().map(|row| Sha256::of(bytemuck::cast_slice(row)).to_string()).collect();
    Sha256::of(digests.as_bytes())
}
