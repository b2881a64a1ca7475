//! What the machine provides: instruction-set levels and their tokens, aligned memory, the thread pool.

pub(crate) mod aligned;
pub(crate) mod allocator;
pub(crate) mod bit_count;
pub(crate) mod byte_dots;
pub(crate) mod cpu_level;
pub(crate) mod files;
pub(crate) mod i16x16;
pub(crate) mod isa;
pub(crate) mod memory;
pub(crate) mod plane;
pub(crate) mod pool;
#[cfg(target_arch = "x86_64")]
pub(crate) mod tokens;
#[cfg(target_arch = "aarch64")]
pub(crate) mod tokens_arm;
pub(crate) mod vectors;
