//! The exit codes of a cluster's errors. Those of files and directories are in [`tensor_tools::exit`].

use std::fmt::Display;
use std::path::Path;

use tensor_chain::atomic_io::AtomicIoError;
use tensor_chain::{ChainError, CommitError, StoreError, VectorError};
use tensor_client::answers::QueryError;
use tensor_client::wire::{Problem, Refused};
use tensor_client::{AttemptError, ClientError, LedgerError};
use tensor_cluster::ReplicaError;
use tensor_datasets::fetch::FetchError;
use tensor_datasets::files::LoadError;
use tensor_datasets::{CacheError, EcbFxError, Name};
use tensor_kernels::{IndexError, KernelError};
pub(crate) use tensor_tools::exit::of_io;
pub use tensor_tools::exit::{Exit, OutputError};
use tensor_tools::exit::{Failure as LocalFailure, of_chain};

/// Why a command failed, and the code that says so.
///
/// It wraps the type of `tensor-tools`, which cannot convert errors of crates that it does not depend on.
#[derive(Debug)]
pub struct Failure(LocalFailure);

impl Failure {
    /// A failure with a message for stderr.
    #[must_use]
    pub fn new(exit: Exit, message: impl Display) -> Self {
        Self(LocalFailure::new(exit, message))
    }

    /// A failure that has already been reported.
    #[must_use]
    pub const fn silent(exit: Exit) -> Self {
        Self(LocalFailure::silent(exit))
    }

    /// A file that could not be written.
    #[must_use]
    pub fn of_file(file: &Path, error: &AtomicIoError) -> Self {
        Self(LocalFailure::of_file(file, error))
    }

    /// A data set that could not be fetched.
    #[must_use]
    pub fn of_fetch(name: Name, error: &FetchError) -> Self {
        Self(LocalFailure::of_fetch(name, error))
    }

    /// A replica that did not start or has stopped.
    #[must_use]
    pub fn of_replica(error: &ReplicaError) -> Self {
        let exit = match error {
            ReplicaError::Chain(error) => of_chain(error),
            ReplicaError::Log(error) | ReplicaError::Snapshot(error) => of_io(error),
            // Whatever else the disk says to a write, it has not confirmed it.
            ReplicaError::LogWrite(error) => match of_io(error) {
                Exit::NoSpace => Exit::NoSpace,
                _ => Exit::SyncFailed,
            },
            ReplicaError::Config(_) => Exit::BadConfig,
            ReplicaError::Raft(_) => Exit::Failed,
            ReplicaError::Start(first) => return Self::of_replica(first),
        };
        Self::new(exit, error)
    }

    /// A write with a begin height that a cluster did not commit. A key conflict counts as a failed compare.
    pub(crate) fn of_transaction(error: LedgerError) -> Self {
        match error.problem() {
            Some(Problem::KeyConflict { .. }) => Self::new(Exit::Unexpected, error),
            _ => error.into(),
        }
    }

    /// The code.
    #[must_use]
    pub const fn exit(&self) -> Exit {
        self.0.exit()
    }

    /// The message, unless it has already been reported.
    #[must_use]
    pub fn message(&self) -> Option<&str> {
        self.0.message()
    }
}

impl From<Failure> for LocalFailure {
    fn from(failure: Failure) -> Self {
        failure.0
    }
}

macro_rules! from_local {
    ($($error:ty),*) => {$(
        impl From<$error> for Failure {
            fn from(error: $error) -> Self {
                Self(error.into())
            }
        }
    )*};
}
from_local!(LocalFailure, OutputError, KernelError, IndexError, LoadError, CacheError, EcbFxError);
from_local!(ChainError, CommitError, StoreError, VectorError);

impl From<QueryError> for Failure {
    fn from(error: QueryError) -> Self {
        match error {
            QueryError::Chain(error) => error.into(),
            QueryError::NoSuchRule(_) => Self::new(Exit::Unexpected, error),
            error => Self::new(Exit::Failed, error),
        }
    }
}

impl From<ReplicaError> for Failure {
    fn from(error: ReplicaError) -> Self {
        Self::of_replica(&error)
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        LedgerError::from(error).into()
    }
}

impl From<LedgerError> for Failure {
    fn from(error: LedgerError) -> Self {
        let error = match error {
            LedgerError::Cluster(error) => *error,
            LedgerError::Chain(error) => return error.into(),
            LedgerError::Commit(error) => return error.into(),
            LedgerError::Vector(error) => return error.into(),
            LedgerError::Codebook(error) => return error.into(),
            LedgerError::Audit(error) => return error.into(),
            LedgerError::Contract(error) => return error.into(),
            error => return Self::new(Exit::Failed, error),
        };
        if let ClientError::Refused { problem: Problem::InvalidRequest { what, reason }, .. } = &error
            && what == "shard"
        {
            return Self::new(Exit::Usage, reason);
        }
        let exit = match &error {
            ClientError::BadEndpoint { .. } | ClientError::NoEndpoint => Exit::BadConfig,
            _ if error.is_tls_failure() => Exit::BadConfig,
            ClientError::Unavailable { .. } => Exit::Unavailable,
            ClientError::Unknown { .. } => Exit::Timeout,
            ClientError::Refused {
                problem:
                    Problem::NoValue { .. }
                    | Problem::KeyAbsent { .. }
                    | Problem::ValueDiffers { .. }
                    | Problem::LongValueDiffers { .. },
                ..
            } => Exit::Unexpected,
            ClientError::Batch(_) | ClientError::Refused { .. } | ClientError::Runtime(_) => Exit::Failed,
        };
        match error.refused() {
            Some(refused @ Refused::Unauthenticated) => {
                let remedy = "give a valid one with --token-file or TENSORCHAIN_TOKEN \
                              (the nodes' admin token: TENSORCHAIN_ADMIN_TOKEN)";
                Self::new(exit, format!("{refused}; {remedy}"))
            }
            Some(refused @ Refused::OtherUser) => {
                Self::new(exit, format!("{refused}; give it with --token-file or TENSORCHAIN_TOKEN"))
            }
            Some(Refused::Forbidden { needs }) => {
                let remedy =
                    format!("an admin creates one with `tensorchain token create NAME --role {needs}`");
                Self::new(exit, format!("the request needs a token with the role {needs}; {remedy}"))
            }
            _ if is_explained_by_status(&error) => {
                Self::new(exit, format!("{error}; `tensorchain cluster status` names the nodes at fault"))
            }
            _ => Self::new(exit, error),
        }
    }
}

/// The cause of a missing leader may be the node's own disk, and a full disk may be another voter's.
const fn is_explained_by_status(error: &ClientError) -> bool {
    matches!(
        error,
        ClientError::Unavailable {
            last: AttemptError::Problem { problem: Problem::NoLeader | Problem::DiskFull { .. }, .. }
        }
    )
}

#[cfg(test)]
mod tests {
    use std::io::{self, ErrorKind};

    use tensor_chain::dir::DirError;
    use tensor_chain::replicated::SnapshotError;

    use super::*;

    #[test]
    fn a_full_disk_is_one_however_deep_the_error_lies() {
        let full = || {
            let source = io::Error::from(ErrorKind::StorageFull).into();
            ChainError::from(StoreError::from(DirError::Io { dir: "dir".into(), source }))
        };
        let wrapped = [io::Error::other(full()), io::Error::other(SnapshotError::from(full()))];
        for error in wrapped.map(ReplicaError::Snapshot).into_iter().chain([full().into()]) {
            assert_eq!(Failure::of_replica(&error).exit(), Exit::NoSpace, "{error:?}");
        }
    }
}
