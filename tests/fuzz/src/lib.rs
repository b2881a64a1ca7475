//! What each fuzz target checks. Every function must return, for any bytes, without a panic and within the
//! memory limit of `tests/fuzz.sh`. It returns whether a decoder accepted the bytes.

mod members;
mod peer_seeds;
pub mod seeds;
pub mod sql;
mod two_phase;

use std::path::PathBuf;

use tensor_chain::addition::Merge;
use tensor_chain::contract::Contract;
use tensor_chain::document::Document;
use tensor_chain::encoding::{Decode, Encode};
use tensor_chain::log::{LOG_FILE_NAME, LogReader};
use tensor_chain::replicated::two_phase::{Ended, ShardStatus, StepOutcome};
use tensor_chain::replicated::{CheckpointVote, LogEntry, SnapshotHeader};
use tensor_chain::state_tree::StateProof;
use tensor_chain::verdict::Refusal;
use tensor_chain::{Block, BlockHeader, ChainParams, Changeset, GlobalCodebook, KeyProof, Operation};
use tensor_cluster::ticket::Ticket;
use tensor_datasets::files::{ReadOptions, TextOptions, load, load_texts};
use tensor_gossip::crdt::{Entry, Frontier};
use tensor_gossip::merkle::Position;
use tensor_gossip::repair::{Config, Replicator};
use tensor_gossip::store::{Checkpoint, Store, check_export};
use tensor_kernels::{DeltaSum, DeltaVector, Index, MappedIndex, SparseIndex, wire};

pub use members::members;
pub use two_phase::two_phase;

/// Parquet is left out: its decoder is a library's, which is known to panic and to trust declared lengths.
const ARRAYS: [&str; 9] = ["npy", "npz", "safetensors", "fbin", "ibin", "u8bin", "fvecs", "ivecs", "bvecs"];

/// Binary data files.
pub fn arrays(bytes: &[u8]) -> bool {
    data_file(bytes, &ARRAYS)
}

/// Saved indexes, dense and sparse.
pub fn indexes(bytes: &[u8]) -> bool {
    let (_folder, path) = file("rows.index", bytes);
    let _ = MappedIndex::open(&path).map(|index| index.entry(0).is_ok());
    Index::open(&path).is_ok() || SparseIndex::open(&path).is_ok()
}

/// CSV and JSON Lines.
pub fn tables(bytes: &[u8]) -> bool {
    data_file(bytes, &["csv", "jsonl"])
}

/// Blocks, and what they hold or prove.
pub fn blocks(bytes: &[u8]) -> bool {
    canonical::<Block>(bytes)
        | canonical::<BlockHeader>(bytes)
        | canonical::<ChainParams>(bytes)
        | canonical::<Contract>(bytes)
        | canonical::<GlobalCodebook>(bytes)
        | canonical::<KeyProof>(bytes)
        | canonical::<StateProof>(bytes)
}

/// Changesets, their verdicts, and the Raft entries that carry them.
pub fn changesets(bytes: &[u8]) -> bool {
    canonical::<Changeset>(bytes)
        | canonical::<Operation>(bytes)
        | canonical::<Merge>(bytes)
        | canonical::<Refusal>(bytes)
        | canonical::<Contract>(bytes)
        | canonical::<Document>(bytes)
        | canonical::<LogEntry>(bytes)
        | canonical::<StepOutcome>(bytes)
        | canonical::<ShardStatus>(bytes)
        | canonical::<Ended>(bytes)
        | canonical::<CheckpointVote>(bytes)
}

/// The wire format of vectors, and deltas.
pub fn vectors(bytes: &[u8]) -> bool {
    wire::decode(bytes).is_ok() | canonical::<DeltaVector>(bytes) | canonical::<DeltaSum>(bytes)
}

/// Snapshots and their headers.
pub fn snapshots(bytes: &[u8]) -> bool {
    SnapshotHeader::check(bytes).is_ok() | canonical::<SnapshotHeader>(bytes)
}

/// Join tickets as text, and their body, which the text's checksum would keep the fuzzer from reaching.
pub fn tickets(bytes: &[u8]) -> bool {
    str::from_utf8(bytes).is_ok_and(|text| Ticket::decode(text).is_ok()) | canonical::<Ticket>(bytes)
}

/// The header and the frames of a block log.
pub fn frames(bytes: &[u8]) -> bool {
    let (folder, _) = file(LOG_FILE_NAME, bytes);
    LogReader::open_read_only(folder.path()).is_ok_and(|log| log.frames().all(|frame| frame.is_ok()))
}

/// Frames and hellos between nodes, and the Raft messages in them.
pub fn peers(bytes: &[u8]) -> bool {
    tensor_cluster::fuzz_peer_decoders(bytes)
}

/// Entries of the CRDT store, frontiers, positions in its Merkle tree, checkpoints, exports and repair requests.
pub fn crdt(bytes: &[u8]) -> bool {
    canonical::<Entry>(bytes)
        | canonical::<Frontier>(bytes)
        | canonical::<Position>(bytes)
        | canonical::<Checkpoint>(bytes)
        | tensor_gossip::service::fuzz_messages(bytes)
        | check_export(bytes).is_ok()
        | serves(bytes)
}

fn serves(request: &[u8]) -> bool {
    let replicator = Replicator::new(Config::default(), 0);
    let _response = replicator.respond(&Store::in_memory(0), tensor_chain::NodeId([0; 32]), request, 0);
    replicator.statistics().messages_refused == 0
}

/// What decodes must encode to the same bytes, because hashes and signatures cover the encoding.
fn canonical<T: Decode + Encode>(bytes: &[u8]) -> bool {
    let Ok(value) = T::from_bytes(bytes) else { return false };
    assert_eq!(value.to_bytes(), bytes, "two encodings of one {}", std::any::type_name::<T>());
    true
}

fn data_file(bytes: &[u8], extensions: &[&str]) -> bool {
    let mut with_ids = ReadOptions::default();
    with_ids.id_column = Some("names".to_owned());
    let mut accepted = false;
    for extension in extensions {
        let (_folder, path) = file(&format!("rows.{extension}"), bytes);
        if let Ok(found) = load_texts(&path, &TextOptions::default()) {
            assert!(!found.texts.is_empty());
        }
        for options in [&ReadOptions::default(), &with_ids] {
            let Ok(loaded) = load(&path, options) else { continue };
            assert!(loaded.rows.rows() > 0 && loaded.rows.dim() > 0);
            assert!(loaded.ids.is_none_or(|ids| ids.len() == loaded.rows.rows()));
            accepted = true;
        }
    }
    accepted
}

fn file(name: &str, bytes: &[u8]) -> (tempfile::TempDir, PathBuf) {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let path = folder.path().join(name);
    std::fs::write(&path, bytes).expect("a temporary file");
    (folder, path)
}
