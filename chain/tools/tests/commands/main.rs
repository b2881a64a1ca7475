//! The commands of `tensor-tools`, run as a user runs them. `tensorchain` has the same code for them.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod cleaning;
mod curation;
mod files;
mod gpu;
mod index;
mod kmeans;
mod matching;
mod merge;
mod program;
mod workdir;

const PROGRAM: &str = env!("CARGO_BIN_EXE_tensor-tools");
