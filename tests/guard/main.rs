//! Tests that no operation accesses memory outside its slices, at any level and alignment.
//!
//! Inputs and outputs are placed next to guard pages, and results are compared with the oracle's on ordinary memory.
//! `tests/asan.sh` covers the memory that an operation allocates itself.
#![cfg(unix)]
#![deny(unsafe_code)]

mod dense;
mod inputs;
mod memory;
mod sparse;
mod sweep;
