//! Kernels on a graphics processor, through wgpu.
//!
//! The GPU only filters: it lists candidate pairs and rows, and the CPU decides each with the exact predicates that
//! every backend uses. The exception is k-means on codes, whose initial centroids are used after
//! checksums and a sample of 16 rows. Three checks guard against missing candidates: known-answer tests
//! on opening or first use, checksums or bounds in every run, and counts of the work done and
//! written. The CPU also computes every int8 code and the code of every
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
//! # The stages of a call
//!
//! Each operation enters through `accelerator` and has a module of its own name.
//!
//! 1. **Accept.** `accepts` decides from the shape alone whether the device supports the call.
//! 2. **Self-test.** `first_use` compares the shader with its kernel's `reference`, once for each device (`passed`).
//!    The conflict filter has passed `known_answers` on opening.
//! 3. **Code.** The host turns the rows into float16, bytes or bits, and bounds what rounding loses.
//! 4. **Filter.** The device multiplies, and lists all that the bound cannot rule out.
//! 5. **Refine.** The host checks the lists, and decides each candidate exactly.
//!
//! | operations | coding | filter | checks |
//! |---|---|---|---|
//! | `conflict_matrix`, `cosine_classes` | `coded_rows`, `resident_rows` | `candidates`, `pair_blocks` | `checksum` |
//! | `conflict_matrix`, verified | the same | `verified` | `verifier` |
//! | `search`, `dense_join`, `quantize`, `kmeans::assign` | `lists::space` | `lists` | `lists::batch`, a `secret` sample |
//! | `sparse_join`, `check_regions` | `tile_rows`, `unit_rows` | `pair_lists` | `tile_rows` |
//! | `kmeans::seeding` | `tile_rows` | none | `tile_rows`, a `secret` sample |
//! | `int8` | none | none | every code is recomputed |
//!
//! The machinery that all operations share is in `device`, the layouts and their checksums are in `rows`, and the
//! self-tests and verified calls are in `checks`. `lazy` opens a device on demand, `level` is the host's instruction
//! set, and `host_costs` times the host's loops.

mod accelerator;
mod accepts;
mod candidates;
mod check_regions;
mod checks;
mod conflict_matrix;
mod cosine_classes;
mod dense_join;
mod device;
mod host_costs;
mod int8;
mod kmeans;
mod lazy;
mod level;
mod lists;
mod pair_blocks;
mod pair_lists;
mod quantize;
mod rows;
mod search;
mod sparse_join;
#[cfg(test)]
mod tests;

pub use device::adapters::{Adapter, AdapterKind, adapters, are_drivers_inherited, driver_advice};
#[doc(hidden)]
pub use device::counts::ListCounts;
pub use device::fault::Fault;
pub use device::options::Options;
pub use device::{Gpu, OpenError};
pub use lazy::{ALLOW_SOFTWARE_ENV, LazyGpu};
