//! The commands of `tensorchain`, run as a user runs them. Those on data files are tested in `chain/tools`.
#![expect(clippy::unwrap_used, clippy::panic, reason = "a test that cannot go on has failed")]

mod additions;
mod audit;
mod cli;
mod codebook;
mod contracts;
mod crdt;
mod data;
mod demo;
mod deploy;
mod directory;
mod documents;
mod embeddings;
mod import;
mod import_columns;
mod import_values;
mod inputs;
mod ledger;
mod manual;
mod memory_limit;
mod parameters;
mod retention;
mod shards;
mod sql;
mod tx;
mod vectors;
#[path = "../../../tools/tests/commands/workdir.rs"]
mod workdir;

const PROGRAM: &str = env!("CARGO_BIN_EXE_tensorchain");
