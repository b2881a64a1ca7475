//! SHA-256 of many messages at once.

use std::time::Instant;

use super::Kernels;
use crate::platform::cpu_level::CpuLevel;
use crate::platform::isa::Level;
use crate::run::Run;
use crate::simd;

/// SHA-256 of many messages at once, on the caller's thread. It is [`Kernels::sha256`] without a thread pool or a
/// report.
///
/// ```
/// let digests = tensor_kernels::Sha256::detect().digests(b"a", &[b"bc", b""]);
/// assert_eq!((digests[0][..2].to_vec(), digests[1][..2].to_vec()), (vec![0xba, 0x78], vec![0xca, 0x97]));
/// ```
#[derive(Debug, Clone, Copy)]
pub struct Sha256 {
    /// `None` for the reference.
    level: Option<Level>,
}

impl Sha256 {
    /// The fastest level of this machine, or the one that `TENSORCHAIN_ISA` forces. A value of that variable that
    /// [`Kernels::detect`] refuses gives the reference.
    #[must_use]
    pub fn detect() -> Self {
        let level = CpuLevel::from_env().ok().map(|forced| forced.unwrap_or_else(CpuLevel::best));
        Self { level: level.and_then(Level::open) }
    }

    /// The digest of `prefix` followed by each of the bodies, which may differ in length.
    #[must_use]
    pub fn digests(self, prefix: &[u8], bodies: &[&[u8]]) -> Vec<[u8; 32]> {
        let mut digests = vec![[0; 32]; bodies.len()];
        simd::sha256::sha256(self.level, prefix, bodies, &mut digests);
        digests
    }
}

impl Kernels {
    /// SHA-256 of `prefix` followed by each of the bodies, on the caller's thread. On x86-64, 8 or 16 messages are
    /// hashed side by side, unless the processor's SHA instructions are faster.
    ///
    /// Agreement: exact. Cost: O(bytes).
    #[must_use]
    pub fn sha256(&self, prefix: &[u8], bodies: &[&[u8]]) -> Run<Vec<[u8; 32]>> {
        let began = Instant::now();
        self.ran(Sha256 { level: self.engine.simd() }.digests(prefix, bodies), began)
    }
}
