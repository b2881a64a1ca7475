//! The record of `scoreboard --large` and `gpu-jobs`. It grows job by job and run by run, so each job has its own environment.

use std::path::Path;
use std::{fs, io};

use serde::{Deserialize, Serialize};

use super::RecordError;
use super::environment::Environment;

/// Tells this record from a [`Record`](super::Record), which has no `kind`.
const KIND: &str = "large";
/// The version of the layout. Each has a fixture in `bench/tests/fixtures`. Version 2 added the optional fields
/// `answer` and `right_lists`.
const FORMAT: u32 = 2;

#[derive(Debug, Default, Deserialize)]
pub(crate) struct LargeRecord {
    pub jobs: Vec<JobResult>,
}

/// The fields whose meaning no version may change.
#[derive(Deserialize)]
struct Header {
    kind: Option<String>,
    format: u32,
}

/// One job at one scale and thread count.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct JobResult {
    pub job: String,
    pub scale: Scale,
    /// The data, their size and the task's settings.
    pub input: String,
    pub threads: usize,
    pub limit_s: u64,
    pub contenders: Vec<ContenderResult>,
    pub environment: Environment,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Scale {
    Full,
    Tenth,
    /// A smoke test.
    Quick,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct ContenderResult {
    pub name: String,
    pub version: Option<String>,
    pub settings: Option<String>,
    pub ours: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub answer: Option<AnswerReport>,
    #[serde(flatten)]
    pub outcome: Outcome,
}

/// What a run of ours on a chosen device says of its answer.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct AnswerReport {
    /// Of the whole answer, scores included.
    pub sha256: String,
    /// Which side computed it, and why.
    pub device: String,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(tag = "status", rename_all = "snake_case")]
pub(crate) enum Outcome {
    Finished {
        usage: Usage,
        quality: Quality,
    },
    /// Finished on only the first `rows` rows. The whole job is estimated to take `factor` times as long.
    Scaled {
        usage: Usage,
        quality: Quality,
        rows: usize,
        factor: f64,
    },
    /// Stopped at the time limit, with what it had used until then.
    OverLimit {
        usage: Usage,
    },
    Skipped {
        reason: String,
    },
    Failed {
        reason: String,
    },
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Usage {
    pub wall_s: f64,
    /// Of all threads together, in steps of 10 ms.
    pub cpu_s: f64,
    /// The most resident memory of the process, with its input and its libraries.
    pub peak_bytes: u64,
    /// The peak, less the memory in use when the clock started.
    pub added_bytes: u64,
}

/// How good an answer is. A task has only some of the measures.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Quality {
    /// Also `None` if no sampled row has a partner.
    pub recall: Option<f64>,
    /// The share of the sampled lists of neighbours that miss none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub right_lists: Option<f64>,
    /// In the sample, the pairs below the threshold, or the documents that were dropped without a partner.
    pub false_matches: Option<usize>,
    /// The mean squared distance of the held-out rows from their nearest centroids.
    pub held_out_error: Option<f64>,
}

impl LargeRecord {
    /// Reads a file; `None` if it is the record of another command.
    pub fn read(path: &Path) -> Result<Option<Self>, RecordError> {
        let layout = |source| RecordError::Layout { path: path.to_owned(), source };
        let text = fs::read(path).map_err(io_error(path))?;

        let header: Header = serde_json::from_slice(&text).map_err(layout)?;
        if header.kind.as_deref() != Some(KIND) {
            return Ok(None);
        }
        if !(1..=FORMAT).contains(&header.format) {
            return Err(RecordError::Format { path: path.to_owned(), got: header.format, expected: FORMAT });
        }
        serde_json::from_slice(&text).map(Some).map_err(layout)
    }

    /// Fails now if [`add_to_file`](Self::add_to_file) could not write after minutes of measuring.
    pub fn check_writable(path: &Path) -> Result<(), RecordError> {
        let folder = path.with_file_name(".");
        fs::create_dir_all(path.parent().unwrap_or(&folder)).map_err(io_error(path))?;
        tempfile::tempfile_in(folder).map(drop).map_err(io_error(path))
    }

    /// For the other commands, which replace their output files: this kind collects the results of many long runs.
    pub fn refuse_to_overwrite(path: &Path) -> Result<(), RecordError> {
        if path.is_file() && matches!(Self::read(path), Ok(Some(_)) | Err(RecordError::Format { .. })) {
            let reason = "holds the results of scoreboard --large or gpu-jobs; choose another file";
            return Err(io_error(path)(io::Error::other(reason)));
        }
        Ok(())
    }

    /// Replaces the file's result of the same job, scale and thread count, and keeps all others.
    pub fn add_to_file(path: &Path, result: JobResult) -> Result<(), RecordError> {
        let mut record = Self::read_or_empty(path)?;
        match record.jobs.iter_mut().find(|saved| saved.is_same_work(&result)) {
            Some(saved) => *saved = result,
            None => record.jobs.push(result),
        }

        // A write that fails halfway must not destroy the earlier results.
        let partial = path.with_added_extension("partial");
        if let Err(error) = fs::write(&partial, record.to_json()?) {
            let _ = fs::remove_file(&partial);
            return Err(io_error(path)(error));
        }
        fs::rename(&partial, path).map_err(io_error(path))
    }

    /// One JSON document, with one job per line.
    pub fn to_json(&self) -> Result<String, RecordError> {
        let jobs: Result<Vec<String>, _> = self.jobs.iter().map(serde_json::to_string).collect();
        let jobs = jobs.map_err(RecordError::Unwritable)?.join(",\n");
        Ok(format!("{{\"kind\":\"{KIND}\",\"format\":{FORMAT},\n\"jobs\":[\n{jobs}\n]}}\n"))
    }

    /// The run of a full-size job at a tenth of its size, by the same commit on the same processor.
    pub fn tenth_of(&self, job: &JobResult) -> Option<&JobResult> {
        if job.scale != Scale::Full {
            return None;
        }
        self.jobs.iter().find(|other| {
            other.scale == Scale::Tenth
                && other.job == job.job
                && other.threads == job.threads
                && other.environment.commit == job.environment.commit
                && other.environment.cpu == job.environment.cpu
        })
    }

    /// Reads a file that results are to be added to, and that need not exist yet.
    pub fn read_or_empty(path: &Path) -> Result<Self, RecordError> {
        if !path.exists() {
            return Ok(Self::default());
        }
        if path.is_file()
            && let Some(record) = Self::read(path)?
        {
            return Ok(record);
        }
        Err(io_error(path)(io::Error::other(
            "not a record of scoreboard --large or gpu-jobs; choose another --json file",
        )))
    }
}

impl JobResult {
    fn is_same_work(&self, other: &Self) -> bool {
        self.job == other.job && self.scale == other.scale && self.threads == other.threads
    }
}

impl ContenderResult {
    /// Our methods differ only by their settings, whereas a peer's settings change with the job's size.
    pub fn is_same_method(&self, other: &Self) -> bool {
        self.name == other.name
            && self.version == other.version
            && (!self.ours || self.settings == other.settings)
    }
}

fn io_error(path: &Path) -> impl Fn(io::Error) -> RecordError {
    move |source| RecordError::Io { path: path.to_owned(), source }
}
