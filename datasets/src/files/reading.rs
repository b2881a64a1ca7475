//! What the commands and Python add to [`load`](super::load): threads, progress, and the size of a table in advance.

use std::path::Path;

use tensor_kernels::{Control, Threads};

use super::ReadOptions;

/// How [`load_with`](super::load_with) reads a column of vectors from Parquet, and how a table is copied.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Reading {
    /// The most threads.
    pub threads: Threads,
    /// The bytes that the decoders may hold together. One decoder runs whatever its size.
    pub decoder_memory: u64,
    /// It gets the progress, and can cancel.
    pub control: Control,
}

impl Reading {
    /// With memory for a decoder on each thread.
    #[must_use]
    pub fn new(threads: Threads) -> Self {
        Self { threads, decoder_memory: u64::MAX, control: Control::new() }
    }
}

/// The size of a column of vectors, by the footers of its files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Extent {
    /// Rows of all files.
    pub rows: usize,
    /// Components of the first row.
    pub dim: usize,
    /// The bytes of a row once it is read.
    pub row_bytes: usize,
    /// The bytes of the ids once they are read.
    pub id_bytes: u64,
    /// An estimate of the bytes that one decoder holds.
    pub decoder_bytes: u64,
}

impl Extent {
    /// That of both tables together.
    #[doc(hidden)]
    #[must_use]
    pub fn beside(self, other: Self) -> Self {
        Self {
            rows: self.rows.saturating_add(other.rows),
            dim: self.dim.max(other.dim),
            row_bytes: self.row_bytes.max(other.row_bytes),
            id_bytes: self.id_bytes.saturating_add(other.id_bytes),
            decoder_bytes: self.decoder_bytes.max(other.decoder_bytes),
        }
    }

    /// `None` unless all files are Parquet, and the options choose a column of vectors that is read as it is. Loading
    /// will report any error.
    #[must_use]
    #[cfg_attr(not(feature = "parquet"), expect(unused_variables, reason = "only Parquet has footers"))]
    pub fn of(path: &Path, options: &ReadOptions) -> Option<Self> {
        #[cfg(feature = "parquet")]
        return super::tables::parquet_file::VectorShards::open(path, options).map(|shards| shards.extent);
        #[cfg(not(feature = "parquet"))]
        None
    }

    /// The bytes of all rows.
    #[must_use]
    pub const fn table_bytes(self) -> u64 {
        (self.rows as u64).saturating_mul(self.row_bytes as u64)
    }
}
