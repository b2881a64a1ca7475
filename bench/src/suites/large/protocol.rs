//! What the harness and a contender's process exchange: files in the job's folder, and messages.
//!
//! The process loads its input, sends [`Message::Ready`], works, sends [`Message::Done`], writes its answer and ends.
//! A message is a line of JSON on stdout. The harness reads its clocks, and acknowledges it with a line on stdin.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::Path;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tensor_datasets::files::{self, ReadOptions, Rows};
use tensor_kernels::{DenseView, KernelError, SparseBatch};

use super::jobs::Task;

/// The [`Request`].
pub(super) const REQUEST: &str = "job.json";
pub(super) const DENSE_ROWS: &str = "rows.npy";
pub(super) const SPARSE_ROWS: &str = "rows.npz";
/// A folder of JSON Lines, whose documents are in the field [`TEXT_FIELD`].
pub(super) const SHARDS: &str = "shards";
pub(super) const TEXT_FIELD: &str = "text";

/// The folder of one contender's output.
pub(super) const OUT: &str = "out";
pub(super) const STDERR: &str = "out/stderr";
/// For each sampled row, the rows that were found. Neighbours come nearest first. The row itself may be among them.
pub(super) const LISTS: &str = "out/lists.json";
pub(super) const CENTROIDS: &str = "out/centroids.npy";
pub(super) const KEPT: &str = "out/kept.jsonl";
pub(super) const KEPT_SHARDS: &str = "out/kept/";
/// The [`AnswerReport`](crate::record::large::AnswerReport) of a run on a chosen device.
pub(super) const ANSWER: &str = "out/answer.json";
/// An object with the field `row` for each dropped document.
pub(super) const REMOVED: &str = "out/removed.jsonl";

#[derive(Serialize, Deserialize)]
pub(super) struct Request {
    pub task: Task,
    pub threads: usize,
    /// If set, a join of ours gets only so many first rows, and a peer looks up only those.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_rows: Option<usize>,
    pub tuning: BTreeMap<String, f64>,
    /// The rows to report on. A peer may tune itself with their exact answers.
    pub sample: Vec<ExactAnswer>,
}

/// The other rows that an exact method finds for a sampled row.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct ExactAnswer {
    pub row: usize,
    /// Nearest first.
    pub partners: Vec<usize>,
    /// In a search for pairs, the rows with a cosine of 1. Any method finds them, so they add nothing to the recall.
    pub copies: Vec<usize>,
}

impl ExactAnswer {
    /// The answer of a join of only the first `rows` rows, if this row is one of them.
    pub fn among_first(&self, rows: usize) -> Option<Self> {
        if self.row >= rows {
            return None;
        }

        let mut answer = self.clone();
        answer.partners.retain(|&row| row < rows);
        answer.copies.retain(|&row| row < rows);
        Some(answer)
    }
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub(super) enum Message {
    /// Starts the measurement.
    Ready { version: String, settings: String },
    /// Cancels it, because a just-in-time compiler has started. `Ready` will come again.
    Compiling,
    /// Ends it.
    Done,
    /// The contender is not installed.
    Skipped { reason: String },
}

impl Message {
    /// Sends this to the harness, and waits until it has read its clocks.
    pub fn send(&self, out: &mut impl Write) -> io::Result<()> {
        writeln!(out, "{}", serde_json::to_string(self)?)?;
        out.flush()?;

        if io::stdin().read_line(&mut String::new())? == 0 {
            return Err(io::Error::other("the parent process has ended"));
        }
        Ok(())
    }
}

pub(super) fn read_json<T: DeserializeOwned>(path: &Path) -> io::Result<T> {
    Ok(serde_json::from_slice(&fs::read(path)?)?)
}

pub(super) fn write_json(path: &Path, value: &impl Serialize) -> io::Result<()> {
    fs::write(path, serde_json::to_vec(value)?)
}

pub(super) fn read_rows(path: &Path) -> io::Result<Rows> {
    Ok(files::load(path, &ReadOptions::default()).map_err(io::Error::other)?.rows)
}

pub(super) fn dense(rows: &Rows) -> io::Result<DenseView<'_>> {
    rows.dense().ok_or_else(|| io::Error::other("expected dense rows"))
}

/// The first `count` rows and the others, without a copy of their values. `offsets` gets the others' row pointers.
pub(super) fn split_sparse<'a>(
    all: &'a SparseBatch<'_>,
    count: usize,
    offsets: &'a mut Vec<usize>,
) -> Result<[SparseBatch<'a>; 2], KernelError> {
    let middle = all.indptr()[count];
    *offsets = all.indptr()[count..].iter().map(|offset| offset - middle).collect();

    Ok([
        SparseBatch::view(
            all.dim(),
            &all.indptr()[..=count],
            &all.indices()[..middle],
            &all.values()[..middle],
        )?,
        SparseBatch::view(all.dim(), offsets, &all.indices()[middle..], &all.values()[middle..])?,
    ])
}

pub(super) fn write_dense(path: &Path, rows: DenseView<'_>) -> io::Result<()> {
    let mut file = BufWriter::new(File::create(path)?);
    files::write_npy(&mut file, rows)?;
    file.flush()
}
