//! The JSON Lines, Parquet and Arrow files of a corpus, read in batches that any thread can decode. Shards of `.npy`
//! are only counted and copied.
//!
//! Rows and texts are those of [`load_texts`](crate::files::load_texts), whose parsers are used here too.

mod batch;
mod columnar_shard;
mod columns;
mod lines;
mod listing;

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

pub(crate) use self::batch::{Batch, BatchSink, TextRow};
pub(crate) use self::columns::TextColumns;
pub(crate) use self::lines::Lines;
pub(crate) use self::listing::{Listing, ListingError};
use super::encoding::Encoding;
use super::table::Part;
use super::text;
use crate::files::error::Fault;
use crate::files::{Compression, LoadError};

/// One file of a corpus. It is open only while it is read.
#[derive(Debug)]
pub(crate) struct Shard {
    /// Its path below the folder that holds all shards.
    pub(crate) name: PathBuf,
    pub(crate) compression: Compression,
    /// An estimate of the bytes that its decoder holds.
    pub(crate) decoder_memory: u64,
    /// The file, folder or pattern that the user named.
    given: PathBuf,
    part: Part,
    /// It is named `.json`, but begins as JSON Lines and is read as that.
    is_presumed_lines: bool,
    stamp: Stamp,
}

/// What shows that a file has changed.
#[derive(Debug, PartialEq, Eq)]
struct Stamp {
    bytes: u64,
    modified: Option<SystemTime>,
}

impl Stamp {
    fn of(path: &Path) -> io::Result<Self> {
        let metadata = path.metadata()?;
        Ok(Self { bytes: metadata.len(), modified: metadata.modified().ok() })
    }
}

impl Shard {
    pub(crate) fn path(&self) -> &Path {
        &self.part.source.path
    }

    /// The file as it is stored.
    pub(crate) fn open(&self) -> Result<File, LoadError> {
        File::open(self.path()).map_err(|error| self.error(error.into()))
    }

    /// The size of the file.
    pub(crate) const fn bytes(&self) -> u64 {
        self.stamp.bytes
    }

    pub(crate) const fn has_lines(&self) -> bool {
        matches!(self.part.encoding, Encoding::JsonLines)
    }

    /// Whether it is one JSON document, whose rows are read from a temporary copy in JSON Lines.
    pub(crate) const fn is_document(&self) -> bool {
        self.part.source.converted_from.is_some()
    }

    /// As [`Texts::format`](crate::files::Texts::format).
    pub(crate) const fn format(&self) -> &'static str {
        match self.part.encoding {
            _ if self.is_presumed_lines || self.is_document() => "json",
            Encoding::JsonLines => "jsonl",
            Encoding::Arrow => "arrow",
            Encoding::Npy => "npy",
            _ => "parquet",
        }
    }

    /// Whether its readers have skipped bad lines so far.
    pub(crate) fn has_skipped_lines(&self) -> bool {
        self.part.source.bad_lines.as_ref().is_some_and(|lines| !lines.is_empty())
    }

    /// Whether its lines are read from another encoding than UTF-8.
    pub(crate) fn is_recoded(&self) -> Result<bool, LoadError> {
        text::is_recoded(&self.part.source).map_err(|fault| self.error(fault))
    }

    /// The byte order mark of UTF-8 if the file has one of any encoding, or nothing.
    pub(crate) fn byte_order_mark(&self) -> Result<Vec<u8>, LoadError> {
        let mut mark = Vec::new();
        text::copy_byte_order_mark(&self.part.source, &mut mark).map_err(|fault| self.error(fault))?;
        Ok(mark)
    }

    /// Whether a `.json` with a bad line is valid all the same, since its rows may span or share lines.
    pub(crate) fn is_valid_as_a_whole(&self) -> bool {
        self.is_presumed_lines && text::write_json_lines(&self.part.source, &mut io::sink()).is_ok()
    }

    pub(crate) fn check_unchanged(&self) -> Result<(), LoadError> {
        let stamp = Stamp::of(self.path()).map_err(|error| self.error(error.into()))?;
        if stamp == self.stamp { Ok(()) } else { Err(self.changed()) }
    }

    pub(crate) fn changed(&self) -> LoadError {
        self.error(Fault::content("the file has changed since it was first read; run the command again"))
    }

    fn error(&self, fault: Fault) -> LoadError {
        LoadError { path: self.given.clone(), fault: fault.in_part(self.path(), &self.given, None) }
    }
}
