//! What is compared, and what the work may use.

use std::path::PathBuf;

use tensor_kernels::{Threads, Threshold};

use crate::files::TextOptions;
use crate::text::ShingleOptions;

/// None of these changes a result.
#[derive(Debug, Clone)]
pub struct Resources {
    /// The most threads. A small budget allows fewer.
    pub threads: Threads,
    /// Bytes of memory, beside a few for each row. One decoder and one row are held whatever their size.
    pub budget: u64,
    /// The folder for scratch files. They have no names, so they vanish however the process ends.
    pub scratch: PathBuf,
}

/// When two texts are near copies, or a pair.
#[derive(Debug, Clone, Copy)]
pub struct ShingleCriteria {
    pub shingles: ShingleOptions,
    /// The least score of a pair. For duplicates that is a Jaccard index.
    pub threshold: Threshold,
}

/// What is read of each row of a corpus. The default compares the only column, and collects no labels.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct ScanOptions {
    /// As [`TextOptions::column`](crate::files::TextOptions::column).
    pub column: Option<String>,
    pub id_column: Option<String>,
    /// Of two duplicates, the one with the higher value in this column stays.
    pub prefer: Option<String>,
    pub labels: Labels,
    /// Only so many of the first dropped rows get labels.
    pub labeled_rows: Option<usize>,
}

impl ScanOptions {
    pub(super) fn text_options(&self) -> TextOptions {
        TextOptions {
            column: self.column.clone(),
            id_column: self.id_column.clone(),
            ..TextOptions::default()
        }
    }
}

/// What [`FilteredCorpus::dropped_rows`](super::FilteredCorpus::dropped_rows) tells of a row beside its place.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Labels {
    #[default]
    None,
    Ids,
    IdsAndTexts,
}
