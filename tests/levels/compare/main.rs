//! Every kernel gives the reference's answers at each level, on inputs that are small enough for an emulator.
//!
//! `TENSORCHAIN_ISA` selects one level; by default all of this machine's run. `LEVEL_SEEDS` is the number of random
//! cases of each test. The tests use no crate but the kernels, so plain `rustc --test` builds them against any build.
#![forbid(unsafe_code)]

mod approximate;
mod case;
mod conflict;
mod convert;
mod dense;
mod index;
mod kmeans;
mod local_kmeans;
mod random;
mod sparse;
mod values;
