//! The JSON types of the HTTP API. Node and client share these definitions, and the node's OpenAPI document
//! is derived from them.
//!
//! A value is sent as raw bytes when it is the whole body, and as [`Data`](crate::text::Data) inside JSON.

mod additions;
mod answers;
mod audit;
mod cluster;
mod codebook;
mod contract;
mod crdt;
mod crdt_log;
mod crdt_search;
mod crdt_status;
mod device;
mod documents;
mod drift;
mod local_codebook;
mod members;
mod node;
mod parameters;
mod past;
mod problem;
mod readable;
mod receipt;
mod refused;
mod requests;
mod retention;
mod rule;
mod scope;
mod search;
mod shards;
mod sql;
mod tokens;
mod transactions;
mod vector;
mod version;
mod write_batch;

pub use additions::{Add, Added, Merge};
pub use answers::{
    Block, BlockOperation, BlockSeen, Change, CodebookUsed, Drift, History, Keys, Near, Proof, Session,
    Similar,
};
pub use audit::{SignerKey, SignerKeys};
pub use cluster::{ClusterView, MemberView};
pub use codebook::{Codebook, CodebookEntry, CodebookFile, Installed, TrainQuery, Trained};
pub use contract::{Contract, ContractCheck, ContractQuery, Finding, RuleTally};
pub use crdt::{
    CrdtKey, CrdtKeys, CrdtReceipt, CrdtValue, CrdtWrite, Pattern, PatternVersion, Resolution, pattern_key,
};
pub use crdt_log::{CrdtChange, CrdtChanges, CrdtLog, CrdtLogEntry, CrdtTrim};
pub use crdt_search::{Duplicate, Duplicates, NearPattern, NearestPatterns, PatternQuery};
pub use crdt_status::{CRDT_CHECKPOINT_KEY, CrdtCheckpoint, CrdtStatus, Healing};
pub use device::DeviceUse;
pub use documents::{
    Collection, Collections, Deleted, Document, DocumentCount, DocumentDeletion, DocumentPage,
    DocumentSearch, DocumentSelection, DocumentUpdate, DropCollection, NearDocuments, NewCollection,
    NewDocument,
};
pub use drift::{Analysis, DriftChange, DriftPoint, DriftSeries, InvalidTransition, Percentile};
pub use local_codebook::{LocalCodebook, LocalEntry};
pub use members::{GossipMember, MemberState, Members, Partition};
pub use node::{
    Band, Check, Finalized, Health, IssuedTicket, Leader, Member, Peer, Status, TicketInfo, TicketList,
};
pub use parameters::{Conflict, Parameters};
pub use past::HeightAtTime;
pub use problem::{Kind, Problem, ProblemBody, ProblemDetail};
pub use readable::DocumentContents;
pub use receipt::{Outcome, Outcomes, Receipt};
pub use refused::Refused;
pub use requests::{BatchError, Cas, OperationName, parse_vector};
pub use retention::{Pruning, PruningReport, Usage};
pub use rule::{InvalidRule, Rule, RuleBody, Shape, Subject};
pub use scope::{Errors, Scanned, Scope, VectorKind};
pub use search::{
    DeltaQuery, MetricName, NearKey, NearTransaction, Nearest, NearestQuery, PutVector, SimilarBy,
    SimilarTransactions, VectorValue, When,
};
pub use shards::{LeftKey, RepairedKeys, Route, RouteQuery, ShardInfo, ShardMap, ShardedGenesis};
pub use sql::{SqlColumn, SqlError, SqlEvent, SqlRequest, SqlResponse, SqlResult};
pub use tokens::{CreatedToken, TokenInfo, TokenLimits, TokenList};
pub use transactions::{Begin, PendingTx, PendingTxs, Tx};
pub use vector::{InvalidVector, SparseVector, Vector};
pub use version::{MemberVersion, Versions};
pub(crate) use write_batch::fixed_point;
pub use write_batch::{WriteBatch, WriteBatches, WriteOperation};

/// Request header of a write: the session's client id.
pub const CLIENT_ID_HEADER: &str = "x-client-id";
/// Request header of a write: its sequence number in the session. A repeated number returns the earlier
/// result and is not applied again.
pub const SEQUENCE_HEADER: &str = "x-sequence";
/// Request header of a write to the CRDT store. A node applies a write with the same value only once.
pub const IDEMPOTENCY_KEY_HEADER: &str = "idempotency-key";
/// Response header of the CRDT store's routes, always `false`: the response does not come from the ledger.
pub const LEDGER_HEADER: &str = "x-ledger";
/// Response header: the height of the state that was read, or of the block that contains the write.
pub const HEIGHT_HEADER: &str = "x-height";
/// Response header: the index of the last log entry that the node had applied.
pub const APPLIED_INDEX_HEADER: &str = "x-applied-index";
/// Response header of a write: the index of the log entry that contains it.
pub const LOG_INDEX_HEADER: &str = "x-log-index";
/// Response header on a sharded cluster: the shard that the response's heights refer to.
pub const SHARD_HEADER: &str = "x-shard";
