//! The error of a statement, with PostgreSQL's codes.

use std::fmt;

use tensor_chain::log::LogError;
use tensor_chain::verdict::Refusal;
use tensor_chain::{
    ChainError, ChangesetError, CommitError, ConflictCause, MissingHistory, Parameters, Rejection,
    StoreError, TensorChain, TransactionFailure, VectorError,
};

/// The result of anything in this crate.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// A five-character error code. The constants have the names of PostgreSQL's appendix A.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct SqlState(pub &'static str);

macro_rules! states {
    ($($name:ident = $code:literal,)*) => {
        impl SqlState {
            $(#[doc = $code] pub const $name: Self = Self($code);)*

            /// The constant with this code.
            #[must_use]
            pub fn known(code: &str) -> Option<Self> {
                [$(Self::$name),*].into_iter().find(|state| state.0 == code)
            }
        }
    };
}

states! {
    SUCCESSFUL_COMPLETION = "00000",
    CONNECTION_FAILURE = "08006",
    PROTOCOL_VIOLATION = "08P01",
    FEATURE_NOT_SUPPORTED = "0A000",
    CARDINALITY_VIOLATION = "21000",
    DATA_EXCEPTION = "22000",
    NUMERIC_VALUE_OUT_OF_RANGE = "22003",
    INVALID_DATETIME_FORMAT = "22007",
    DIVISION_BY_ZERO = "22012",
    INVALID_ROW_COUNT_IN_LIMIT_CLAUSE = "2201W",
    INVALID_ROW_COUNT_IN_RESULT_OFFSET_CLAUSE = "2201X",
    CHARACTER_NOT_IN_REPERTOIRE = "22021",
    INVALID_PARAMETER_VALUE = "22023",
    INVALID_ESCAPE_SEQUENCE = "22025",
    INVALID_TEXT_REPRESENTATION = "22P02",
    NOT_NULL_VIOLATION = "23502",
    UNIQUE_VIOLATION = "23505",
    CHECK_VIOLATION = "23514",
    ACTIVE_SQL_TRANSACTION = "25001",
    READ_ONLY_SQL_TRANSACTION = "25006",
    NO_ACTIVE_SQL_TRANSACTION = "25P01",
    IN_FAILED_SQL_TRANSACTION = "25P02",
    TRANSACTION_TIMEOUT = "25P04",
    INVALID_PASSWORD = "28P01",
    INVALID_SAVEPOINT_SPECIFICATION = "3B001",
    SERIALIZATION_FAILURE = "40001",
    STATEMENT_COMPLETION_UNKNOWN = "40003",
    INSUFFICIENT_PRIVILEGE = "42501",
    SYNTAX_ERROR = "42601",
    DUPLICATE_COLUMN = "42701",
    AMBIGUOUS_COLUMN = "42702",
    UNDEFINED_COLUMN = "42703",
    UNDEFINED_OBJECT = "42704",
    GROUPING_ERROR = "42803",
    DATATYPE_MISMATCH = "42804",
    CANNOT_COERCE = "42846",
    UNDEFINED_FUNCTION = "42883",
    GENERATED_ALWAYS = "428C9",
    UNDEFINED_TABLE = "42P01",
    UNDEFINED_PARAMETER = "42P02",
    INVALID_COLUMN_REFERENCE = "42P10",
    INSUFFICIENT_RESOURCES = "53000",
    DISK_FULL = "53100",
    OUT_OF_MEMORY = "53200",
    TOO_MANY_CONNECTIONS = "53300",
    PROGRAM_LIMIT_EXCEEDED = "54000",
    STATEMENT_TOO_COMPLEX = "54001",
    OBJECT_NOT_IN_PREREQUISITE_STATE = "55000",
    QUERY_CANCELED = "57014",
    ADMIN_SHUTDOWN = "57P01",
    CANNOT_CONNECT_NOW = "57P03",
    IO_ERROR = "58030",
    NO_DATA_FOUND = "P0002",
    INTERNAL_ERROR = "XX000",
    DATA_CORRUPTED = "XX001",
}

impl fmt::Display for SqlState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

/// Why a statement failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
#[non_exhaustive]
pub struct Error {
    /// The code that programs match on.
    pub state: SqlState,
    /// The cause.
    pub message: String,
    /// The remedy.
    pub hint: Option<String>,
    /// Where in the statement's text, in characters from 1.
    pub position: Option<usize>,
}

impl Error {
    /// Creates an error without hint or position.
    pub fn new(state: SqlState, message: impl Into<String>) -> Self {
        Self { state, message: message.into(), hint: None, position: None }
    }

    /// Says that `what` is not supported, and what is.
    pub fn unsupported(what: impl fmt::Display, hint: impl Into<String>) -> Self {
        Self::new(SqlState::FEATURE_NOT_SUPPORTED, format!("{what} is not supported")).with_hint(hint)
    }

    /// Sets the hint.
    #[must_use]
    pub fn with_hint(self, hint: impl Into<String>) -> Self {
        Self { hint: Some(hint.into()), ..self }
    }

    /// Sets the position, in characters from 1.
    #[must_use]
    pub fn at(self, position: usize) -> Self {
        Self { position: Some(position), ..self }
    }

    /// Makes the position relative to a script in which `characters` precede the statement.
    #[must_use]
    pub fn shifted(self, characters: usize) -> Self {
        Self { position: self.position.map(|position| position + characters), ..self }
    }
}

impl Error {
    /// The error for a commit that `chain` has refused. For a conflict of deltas, its hint names the rule and the
    /// remedy.
    #[doc(hidden)]
    #[must_use]
    pub fn of_refusal(refusal: Refusal, chain: &TensorChain) -> Self {
        match (&refusal, chain.params()) {
            (
                &Refusal::Rejected(Rejection::Conflict {
                    cause: ConflictCause::Delta { similarity }, ..
                }),
                Ok(params),
            ) => {
                let advice = Parameters::from(params).conflict_advice(similarity);
                Self::from(refusal).with_hint(format!("Nothing was written. The deltas conflict {advice}."))
            }
            _ => refusal.into(),
        }
    }
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Self {
        let state = match &refusal {
            Refusal::Rejected(Rejection::Conflict { .. } | Rejection::BeginTooOld { .. })
            | Refusal::Locked { .. }
            | Refusal::Aborted(_) => {
                return Self::new(SqlState::SERIALIZATION_FAILURE, refusal.to_string())
                    .with_hint("Nothing was written. Run the transaction again.");
            }
            Refusal::Contract(_) => SqlState::CHECK_VIOLATION,
            Refusal::ClusterTooOld { .. } => SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
            _ => SqlState::DATA_EXCEPTION,
        };
        Self::new(state, refusal.to_string())
    }
}

impl From<ChangesetError> for Error {
    fn from(error: ChangesetError) -> Self {
        Self::new(SqlState::PROGRAM_LIMIT_EXCEEDED, error.to_string())
    }
}

impl From<ChainError> for Error {
    fn from(error: ChainError) -> Self {
        let state = match error {
            ChainError::ConflictDetected { cause, with } => {
                return Refusal::from(Rejection::Conflict { cause, with }).into();
            }
            ChainError::TransactionFailed(TransactionFailure::Rejected(rejection)) => {
                return Refusal::from(rejection).into();
            }
            ChainError::TransactionFailed(TransactionFailure::Refused(refusal)) => return refusal.into(),
            ChainError::TransactionFailed(
                TransactionFailure::Changeset(_) | TransactionFailure::TooManyOperations { .. },
            ) => SqlState::PROGRAM_LIMIT_EXCEEDED,
            ChainError::BlockNotFound(_) => SqlState::INVALID_PARAMETER_VALUE,
            ChainError::MissingHistory(MissingHistory::Pruned { .. }) => SqlState::INVALID_PARAMETER_VALUE,
            ChainError::MissingHistory(_) => SqlState::CANNOT_CONNECT_NOW,
            ChainError::InvalidEmbedding(_) => SqlState::DATA_EXCEPTION,
            ChainError::InvalidTransition { .. } => SqlState::CHECK_VIOLATION,
            ChainError::Replicated => SqlState::READ_ONLY_SQL_TRANSACTION,
            ChainError::NotInitialized | ChainError::CodebookError(_) => {
                SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE
            }
            ChainError::StorageError(ref cause) if is_corruption(cause) => SqlState::DATA_CORRUPTED,
            ChainError::StorageError(_) => SqlState::IO_ERROR,
            ChainError::ValidationFailed { .. } | ChainError::Diverged(_) => SqlState::DATA_CORRUPTED,
            _ => SqlState::INTERNAL_ERROR,
        };
        Self::new(state, error.to_string())
    }
}

const fn is_corruption(error: &StoreError) -> bool {
    matches!(
        error,
        StoreError::Log(LogError::Corrupt { .. })
            | StoreError::Value { .. }
            | StoreError::Block { .. }
            | StoreError::State { .. }
            | StoreError::OtherTip { .. }
    )
}

impl From<CommitError> for Error {
    fn from(error: CommitError) -> Self {
        match error {
            CommitError::Refused(refusal) => refusal.into(),
            other => ChainError::from(other).into(),
        }
    }
}

impl From<VectorError> for Error {
    fn from(error: VectorError) -> Self {
        let state = match error {
            VectorError::Chain(error) => return error.into(),
            VectorError::TooMany { .. } => SqlState::PROGRAM_LIMIT_EXCEEDED,
            VectorError::AboveTip { .. } => SqlState::INVALID_PARAMETER_VALUE,
            _ => SqlState::DATA_EXCEPTION,
        };
        Self::new(state, error.to_string())
    }
}
