//! The commands of `tensorchain`, run as a user runs them.
#![expect(clippy::unwrap_used, clippy::panic, reason = "a test that cannot go on has failed")]

mod additions;
mod audit;
mod cleaning;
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
mod files;
mod import;
mod import_columns;
mod import_values;
mod index;
mod inputs;
mod kmeans;
mod ledger;
mod manual;
mod matching;
mod memory_limit;
mod merge;
mod parameters;
mod retention;
mod shards;
mod sql;
mod tx;
mod vectors;
mod workdir;
