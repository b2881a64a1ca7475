//! Exit codes, and the mapping from errors to them.

use std::fmt::Display;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::process::ExitCode;

use tensor_chain::atomic_io::AtomicIoError;
use tensor_chain::dir::DirError;
use tensor_chain::identity::IdentityError;
use tensor_chain::index::IndexError;
use tensor_chain::log::{LogError, Poison};
use tensor_chain::replicated::SnapshotError;
use tensor_chain::verdict::Refusal;
use tensor_chain::{
    ChainError, CommitError, ConflictCause, Rejection, StoreError, TransactionFailure, VectorError,
};
use tensor_datasets::fetch::FetchError;
use tensor_datasets::files::{FileError, LoadError};
use tensor_datasets::{CacheError, EcbFxError, Name};
use tensor_kernels::KernelError;

use crate::stderr;

/// How a command ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    /// Success.
    Ok = 0,
    /// It failed for a reason with no code of its own.
    Failed = 1,
    /// The arguments are wrong.
    Usage = 2,
    /// Some members of the cluster are unreachable or unhealthy.
    Degraded = 3,
    /// No node could serve the request; nothing was changed.
    Unavailable = 4,
    /// Verification failed.
    Mismatch = 5,
    /// The requested device or instruction set is not available.
    NoDevice = 6,
    /// A wait timed out, or the outcome of a write is unknown.
    Timeout = 7,
    /// Key not found, or compare-and-swap failed.
    Unexpected = 8,
    /// The configuration is wrong.
    BadConfig = 10,
    /// Stored data are damaged.
    Corruption = 20,
    /// An fsync failed.
    SyncFailed = 21,
    /// The disk is full.
    NoSpace = 22,
    /// The local chain differs from the one that the cluster's voters signed.
    Divergence = 30,
    /// Ctrl-C.
    Interrupted = 130,
}

impl Exit {
    /// The number.
    #[must_use]
    pub const fn code(self) -> u8 {
        self as u8
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit.code())
    }
}

/// Why a command failed, and the code that says so.
#[derive(Debug)]
pub struct Failure {
    exit: Exit,
    message: Option<String>,
}

impl Failure {
    /// Writes the message to stderr, and returns the exit code.
    pub(crate) fn print(&self, program: &str) -> Exit {
        if let Some(message) = self.message() {
            stderr::print_line(stderr::printable(format_args!("{program}: {message}")));
        }
        self.exit()
    }

    /// A failure with a message for stderr.
    #[must_use]
    pub fn new(exit: Exit, message: impl Display) -> Self {
        Self { exit, message: Some(message.to_string()) }
    }

    /// A failure that has already been reported.
    #[must_use]
    pub const fn silent(exit: Exit) -> Self {
        Self { exit, message: None }
    }

    /// A file that could not be written.
    #[must_use]
    pub fn of_file(file: &Path, error: &AtomicIoError) -> Self {
        Self::new(of_file(error), format!("{}: {error}", file.display()))
    }

    /// A data set that could not be fetched.
    #[must_use]
    pub fn of_fetch(name: Name, error: &FetchError) -> Self {
        let exit = match error {
            FetchError::Cache(error) => of_cache(error),
            FetchError::Hash { .. } => Exit::Mismatch,
            FetchError::Unpack { error, .. } => of_io(error),
            _ => Exit::Failed,
        };
        Self::new(exit, format!("{name}: {error}"))
    }

    /// The code.
    #[must_use]
    pub const fn exit(&self) -> Exit {
        self.exit
    }

    /// The message, unless it has already been reported.
    #[must_use]
    pub fn message(&self) -> Option<&str> {
        self.message.as_deref()
    }
}

/// Prints the message of a failure, and returns the code with which `program` ends.
pub fn report(program: &str, outcome: Result<(), impl Into<Failure>>) -> ExitCode {
    let Err(failure) = outcome.map_err(Into::into) else { return Exit::Ok.into() };
    failure.print(program).into()
}

impl From<ChainError> for Failure {
    fn from(error: ChainError) -> Self {
        Self::new(of_chain(&error), error)
    }
}

impl From<CommitError> for Failure {
    fn from(error: CommitError) -> Self {
        match error {
            CommitError::Refused(Refusal::Rejected(Rejection::Conflict {
                cause: ConflictCause::Key { .. },
                ..
            })) => Self::new(Exit::Unexpected, ChainError::from(error)),
            CommitError::Refused(Refusal::Rejected(_)) | CommitError::Failed(_) => {
                ChainError::from(error).into()
            }
            error => Self::new(Exit::Failed, error),
        }
    }
}

impl From<VectorError> for Failure {
    fn from(error: VectorError) -> Self {
        match error {
            VectorError::Chain(error) => error.into(),
            error => Self::new(Exit::Failed, error),
        }
    }
}

/// The code for an error of a chain.
pub fn of_chain(error: &ChainError) -> Exit {
    match error {
        ChainError::StorageError(storage) => of_storage(storage),
        ChainError::Diverged(_) => Exit::Divergence,
        // The bytes are as they were written, and what they say does not hold.
        ChainError::ValidationFailed { .. } => Exit::Mismatch,
        ChainError::TransactionFailed(TransactionFailure::Rejected(
            Rejection::KeyAbsent { .. } | Rejection::ValueDiffers { .. } | Rejection::LongValueDiffers { .. },
        )) => Exit::Unexpected,
        _ => Exit::Failed,
    }
}

/// What an operator has to do about storage: restore, replace, make room.
fn of_storage(error: &StoreError) -> Exit {
    match error {
        StoreError::Log(LogError::Corrupt { .. } | LogError::UnknownVersion { .. })
        | StoreError::Index(IndexError::Corrupt { .. } | IndexError::Damaged(_) | IndexError::NotAsClosed)
        | StoreError::Block { .. }
        | StoreError::State { .. }
        | StoreError::Value { .. }
        | StoreError::Misplaced { .. }
        | StoreError::Params(_)
        | StoreError::Finality(_)
        | StoreError::OtherTip { .. }
        | StoreError::Session(_)
        | StoreError::Applied(_)
        | StoreError::Dir(DirError::UnknownFormat { .. }) => Exit::Corruption,
        StoreError::Quarantined { .. } => Exit::Divergence,
        StoreError::Log(LogError::Fsync { .. } | LogError::Poisoned { by: Poison::Fsync, .. })
        | StoreError::Index(IndexError::Fsync(_)) => Exit::SyncFailed,
        StoreError::Log(LogError::NoSpace { .. } | LogError::Poisoned { by: Poison::NoSpace, .. })
        | StoreError::Index(IndexError::NoSpace(_)) => Exit::NoSpace,
        StoreError::Dir(DirError::Io { source, .. }) => of_file(source),
        StoreError::Identity(IdentityError::CorruptFile { .. }) => Exit::Corruption,
        StoreError::Identity(IdentityError::Io { source, .. }) => of_file(source),
        _ => Exit::Failed,
    }
}

fn of_file(error: &AtomicIoError) -> Exit {
    match error {
        AtomicIoError::Fsync(_) => Exit::SyncFailed,
        AtomicIoError::Io(source) => of_io(source),
        AtomicIoError::NoParentDir(_) => Exit::Failed,
    }
}

/// The code for an error of the system, or for the error that it wraps.
pub fn of_io(error: &io::Error) -> Exit {
    let inner = error.get_ref();
    if let Some(error) = inner.and_then(|inner| inner.downcast_ref()) {
        return of_file(error);
    }
    if let Some(error) = inner.and_then(|inner| inner.downcast_ref()) {
        return of_snapshot(error);
    }
    if let Some(error) = inner.and_then(|inner| inner.downcast_ref()) {
        return of_chain(error);
    }
    match error.kind() {
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => Exit::NoSpace,
        ErrorKind::InvalidData => Exit::Corruption,
        _ if tensor_chain::is_disk_failure(error) => Exit::SyncFailed,
        _ => Exit::Failed,
    }
}

fn of_snapshot(error: &SnapshotError) -> Exit {
    match error {
        SnapshotError::Chain(error) => of_chain(error),
        SnapshotError::Io(error) if error.kind() == ErrorKind::UnexpectedEof => Exit::Corruption,
        SnapshotError::Io(error) => of_io(error),
        SnapshotError::Header(_)
        | SnapshotError::TooLong { .. }
        | SnapshotError::Digest
        | SnapshotError::Tip { .. } => Exit::Corruption,
    }
}

fn of_cache(error: &CacheError) -> Exit {
    match error {
        CacheError::Io { error, .. } | CacheError::File { error: FileError::Io(error), .. } => of_io(error),
        CacheError::Unexpected { .. } => Exit::Mismatch,
        _ => Exit::Failed,
    }
}

impl From<CacheError> for Failure {
    fn from(error: CacheError) -> Self {
        Self::new(of_cache(&error), error)
    }
}

impl From<tensor_kernels::IndexError> for Failure {
    fn from(error: tensor_kernels::IndexError) -> Self {
        use tensor_kernels::IndexError::{Damaged, DamagedCodes, InvalidRecall, Io, Truncated, Untrainable};
        let exit = match &error {
            Io { error, .. } => of_io(error),
            Damaged { .. } | DamagedCodes { .. } | Truncated { .. } => Exit::Corruption,
            InvalidRecall { .. } | Untrainable { .. } => Exit::Usage,
            _ => Exit::Failed,
        };
        Self::new(exit, error)
    }
}

impl From<StoreError> for Failure {
    fn from(error: StoreError) -> Self {
        ChainError::from(error).into()
    }
}

impl From<KernelError> for Failure {
    fn from(error: KernelError) -> Self {
        Self::new(Exit::Failed, error)
    }
}

impl From<LoadError> for Failure {
    fn from(error: LoadError) -> Self {
        Self::new(if error.is_usage() { Exit::Usage } else { Exit::Failed }, error)
    }
}

impl From<EcbFxError> for Failure {
    fn from(error: EcbFxError) -> Self {
        Self::new(Exit::Failed, error)
    }
}

/// An answer that could not be written.
#[derive(Debug, thiserror::Error)]
pub enum OutputError {
    /// The reader closed the pipe.
    #[error("stdout was closed")]
    ReaderGone,
    /// Stdout refused it.
    #[error("cannot write to stdout: {0}")]
    Io(io::Error),
    /// The answer has no JSON form.
    #[error("cannot encode the result as JSON: {0}")]
    Json(serde_json::Error),
}

impl From<OutputError> for Failure {
    fn from(error: OutputError) -> Self {
        match error {
            // The reader closed the pipe, as in `tensorchain list | head`.
            OutputError::ReaderGone => Self { exit: Exit::Ok, message: None },
            error @ (OutputError::Io(_) | OutputError::Json(_)) => Self::new(Exit::Failed, error),
        }
    }
}
