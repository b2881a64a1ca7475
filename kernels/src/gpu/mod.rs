//! Kernels on a graphics processor, through wgpu.
//!
//! The GPU only filters: it lists candidate pairs and rows, and the CPU decides each with the exact predicates that
//! every backend uses. The exception is k-means on codes, whose initial centroids and assignments are used after
//! checksums and a sample of 16 rows. Three checks guard against missing candidates: known-answer tests
//! (`known_answers.rs`, `first_use.rs`) on opening or first use, random checksums of every run (`checksum.rs`,
//! `tile_rows.rs`), and counts of the work done and written. The CPU also computes every int8 code and the code of every
//! delta itself, and makes every comparison of a [verified](crate::ConflictInput::verified) call. After any fault
//! the result is discarded and the CPU computes. The [`Gpu`] is then disabled permanently, unless it ran out of memory
//! for the first time. A program opens one and shares it.
//!
//! ```no_run
//! use std::sync::Arc;
//! use tensor_kernels::gpu::{Gpu, Options};
//! use tensor_kernels::{ByteView, Kernels, Thresholds};
//! let kernels = Kernels::detect()?.with_accelerator(Arc::new(Gpu::open(0, Options::default())?));
//! let codes = vec![1i8; 4_096 * 384];
//! let run = kernels.cosine_conflicts(ByteView::new(&codes, 4_096, 384)?, &Thresholds::default());
//! println!("{} pairs by {}", run.value.pairs().len(), run.info); // `gpu`, or who else and why
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! To use it only where it is measured to be faster, and to open it only when that may pay off:
//!
//! ```no_run
//! use std::sync::Arc;
//! use tensor_kernels::gpu::{LazyGpu, Options};
//! use tensor_kernels::{Kernels, Selector};
//! let kernels = Kernels::detect()?
//!     .with_accelerator(Arc::new(LazyGpu::new(Options::default(), false)))
//!     .with_selector(Selector::new("this CPU", None));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! | file | what it holds |
//! |---|---|
//! | `adapters.rs` | which adapters there are |
//! | `device.rs`, `passed.rs`, `lazy.rs` | an open device with its limits, faults and passed tests; opening on demand |
//! | `accelerator.rs` | the entry point of each operation |
//! | `accepts.rs`, `link.rs`, `rate.rs` | supported requests; latency and bandwidth; the size of a submission |
//! | `level.rs`, `host_costs.rs` | the host's instruction set, and the time of its loops |
//! | `memory.rs`, `staged.rs`, `pipelines.rs`, `submit.rs` | buffers, rows that may not fit, compiled kernels, submissions |
//! | `coded_rows.rs`, `resident_rows.rs` | rows as int8 planes, and rows cached on the device |
//! | `candidates.rs`, `regions.rs`, `checksum.rs` | candidate pairs by region, and the checksum of each row |
//! | `verified.rs`, `verifier.rs` | the same pairs from sums that the CPU checks and compares, for the ledger's verdicts |
//! | `tile_rows.rs` | rows of bytes and of bits, and checksums of whole runs |
//! | `pair_lists.rs`, `unit_rows.rs` | lists of the pairs above a threshold; directions as rows of bytes |
//! | `dense_join.rs`, `sparse_join.rs`, `check_regions.rs` | the operations on those lists |
//! | `conflict_matrix.rs`, `cosine_classes.rs`, `search.rs`, `kmeans.rs`, `all_pairs.rs` | the operations |
//! | `int8.rs`, `quantize.rs`, `nearest.rs` | int8 codes; codebook lookup, and the filter that it shares with f32 k-means |

mod accelerator;
mod accepts;
mod adapters;
mod all_pairs;
mod candidates;
mod check_regions;
mod checksum;
mod coded_rows;
mod conflict_matrix;
mod cosine_classes;
mod dense_join;
mod device;
mod fault;
mod first_use;
mod host_costs;
mod int8;
mod kmeans;
mod known_answers;
mod lazy;
mod level;
mod link;
mod memory;
mod nearest;
mod pair_lists;
mod passed;
mod pipelines;
mod quantize;
mod rate;
mod regions;
mod resident_rows;
mod search;
mod sparse_join;
mod staged;
mod submit;
#[cfg(test)]
mod tests;
mod tile_rows;
mod unit_rows;
mod verified;
mod verifier;

pub use adapters::{Adapter, AdapterKind, adapters};
pub use device::{Gpu, OpenError, Options};
pub use fault::Fault;
pub use lazy::{ALLOW_SOFTWARE_ENV, LazyGpu};
