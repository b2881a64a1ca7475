//! Removes the duplicates of a corpus that need not fit in memory, for the command and for Python.
//!
//! 1. [`Corpus::find_duplicates`] reads the shards, and stores each row's set of shingles, or its bytes, in scratch
//!    files. No text stays in memory.
//! 2. `sets` finds the rows to drop, which are those that a comparison in memory would drop.
//! 3. The [`FilteredCorpus`] reads the shards again, and writes the kept rows as shards or as one file.
//!
//! [`Corpus::find_contaminated`] and [`Corpus::find_pairs`] take the same first pass, but look each row up among a few other texts.
//!
//! Neither the budget nor the threads change the answer, the output's bytes, or which bad line is reported. Each step
//! reports its progress to a [`Control`](tensor_kernels::Control), and stops when that is cancelled.

mod decontamination;
mod deduplication;
mod error;
mod filtered;
mod frame;
mod hashing;
mod hugging_face;
mod in_memory;
mod labels;
mod lookup;
mod numbering;
mod options;
mod output_folder;
mod pairing;
mod pass;
mod scanned;
mod scheduler;
mod sets;
mod write_file;
mod write_shards;

use std::path::{Path, PathBuf};

pub use self::deduplication::DuplicateRule;
pub use self::error::CorpusError;
pub use self::filtered::{Duplicate, FilteredCorpus};
pub use self::hashing::Summary;
pub(super) use self::in_memory::dropped_among;
pub use self::lookup::SetScore;
pub use self::numbering::{NumberedCorpus, Row};
pub use self::options::{Labels, Resources, ScanOptions, ShingleCriteria};
pub use self::output_folder::OutputFolder;
pub use self::pairing::{PairedRow, Pairing};
pub use self::sets::{BudgetWarning, DroppedRow, DroppedRows};
pub use self::write_file::OutputFile;
use crate::files::tables::shards::{Listing, Shard};
use crate::files::write::FileFormat;
use crate::files::{Dialect, LoadError, Table};

/// The usual share of [`Corpus::find_duplicates`] in a job that also writes the kept rows.
pub const FINDING_SHARE: f64 = 0.75;

/// Shards of JSON Lines, Parquet, Arrow or `.npy`, whose rows are numbered through all of them.
#[derive(Debug)]
pub struct Corpus {
    listing: Listing,
    resources: Resources,
}

impl Corpus {
    /// Lists the shards of some files, folders or patterns. From now on, a change to one of them is an error.
    pub fn open(paths: &[PathBuf], dialect: &Dialect, resources: Resources) -> Result<Self, CorpusError> {
        let [first, others @ ..] = paths else {
            return Err(CorpusError::Usage("name at least one file or folder".to_owned()));
        };
        let dialect = Dialect { more_paths: others.to_vec(), ..dialect.clone() };
        Ok(Self { listing: Listing::new(first, &dialect)?, resources })
    }

    /// The size of all files.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.shards().iter().map(Shard::bytes).sum()
    }

    /// A name for messages: the first path that was given.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.listing.path
    }

    /// The shards, in the order of their rows.
    pub fn files(&self) -> impl Iterator<Item = &Path> {
        self.shards().iter().map(Shard::path)
    }

    /// Whether one file of JSON Lines has the shards' lines as they are: all are JSON, and no folder's name adds a column.
    #[must_use]
    pub fn has_only_lines(&self) -> bool {
        let has_no_partitions = |table: Table| table.partitions().is_empty();
        self.shards().iter().all(Shard::has_lines) && self.all_shards().is_ok_and(has_no_partitions)
    }

    /// Whether the shards are tables, and not `.npy`.
    #[must_use]
    pub fn has_columns(&self) -> bool {
        !self.shards().iter().any(Shard::is_npy)
    }

    /// The formats of one file that the shards can be copied to.
    #[must_use]
    pub fn formats(&self) -> Vec<FileFormat> {
        self.all_shards().map_or_else(|_| FileFormat::TABLES.to_vec(), |table| table.formats())
    }

    /// Refuses, before any work is done, shards whose columns do not fit into one file of this format.
    pub fn check_copy(&self, format: FileFormat) -> Result<(), CorpusError> {
        Ok(self.all_shards()?.check_copy(format)?)
    }

    /// A table whose rows have not been counted.
    fn all_shards(&self) -> Result<Table, LoadError> {
        self.listing.table((0..self.shards().len()).filter(|&at| !self.shards()[at].is_empty_arrow()), 0)
    }

    fn shards(&self) -> &[Shard] {
        &self.listing.shards
    }

    fn check_unchanged(&self) -> Result<(), CorpusError> {
        Ok(self.shards().iter().try_for_each(Shard::check_unchanged)?)
    }

    fn scratch_error(&self, error: std::io::Error) -> CorpusError {
        CorpusError::Scratch { folder: self.resources.scratch.clone(), error }
    }
}
