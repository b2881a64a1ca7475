//! The levels that the kernels have code for. They are finer than [`Isa`], which can get no further variants.

use std::fmt;

use crate::platform::isa::{Isa, Level};

/// A set of CPU instructions and the kernels written for it, slowest first. All levels give the same results.
///
/// ```
/// use tensor_kernels::{CpuLevel, Isa, Kernels, Threads};
/// let kernels = Kernels::at_level(CpuLevel::Portable, Threads::Auto)?;
/// assert_eq!((kernels.level(), kernels.isa()), (CpuLevel::Portable, Isa::Scalar));
/// # Ok::<(), tensor_kernels::KernelError>(())
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum CpuLevel {
    /// Plain loops, one element at a time: the reference backend.
    Scalar,
    /// The 128-bit vectors that the compiler's target guarantees, such as SSE2, for
    /// [some operations](Self::vectorizes).
    Portable,
    /// Arm Advanced SIMD: Cortex-A53 and A72.
    Neon,
    /// `Neon` and `sdot`: Apple M1, Graviton 2, Cortex-A76.
    NeonDot,
    /// `NeonDot` and `usdot`: Apple M2, Graviton 3 and later.
    NeonI8mm,
    /// x86-64-v3: AVX2 and FMA.
    Avx2,
    /// `Avx2` and AVX-VNNI: Alder Lake and later.
    AvxVnni,
    /// x86-64-v4: AVX-512 F, BW, CD, DQ and VL.
    Avx512,
    /// `Avx512` and VNNI: Cascade Lake and Cooper Lake.
    CascadeLake,
    /// `CascadeLake` and VPOPCNTDQ, VBMI, VBMI2 and BITALG: Ice Lake, Zen 4 and later.
    Avx512Vnni,
    /// `Avx512Vnni` and AMX-INT8: Sapphire Rapids and later, under Linux.
    Amx,
}

impl CpuLevel {
    /// Every level, slowest first.
    pub const ALL: &[Self] = &[
        Self::Scalar,
        Self::Portable,
        Self::Neon,
        Self::NeonDot,
        Self::NeonI8mm,
        Self::Avx2,
        Self::AvxVnni,
        Self::Avx512,
        Self::CascadeLake,
        Self::Avx512Vnni,
        Self::Amx,
    ];

    /// Whether this machine has the level. Every machine has `Scalar` and `Portable`.
    #[must_use]
    pub fn is_available(self) -> bool {
        self <= Self::Portable || Level::open(self).is_some()
    }

    /// The levels that this machine has, slowest first.
    #[must_use]
    pub fn available() -> Vec<Self> {
        Self::ALL.iter().copied().filter(|level| level.is_available()).collect()
    }

    /// The fastest level that this machine has.
    #[must_use]
    pub fn best() -> Self {
        Self::ALL.iter().copied().rfind(|level| level.is_available()).unwrap_or(Self::Portable)
    }

    /// The level that runs when a caller asks for `isa`: the fastest level if `isa` is this machine's best, so that
    /// `Isa::best()` stays the best choice. `Isa::Scalar` is always the reference backend.
    pub(crate) fn serving(isa: Isa) -> Self {
        let best = Self::best();
        if best.isa() == isa && isa != Isa::Scalar { best } else { isa.into() }
    }

    /// The nearest [`Isa`]: the greatest one whose instructions this level includes.
    #[must_use]
    pub const fn isa(self) -> Isa {
        match self {
            Self::Scalar | Self::Portable => Isa::Scalar,
            Self::Neon | Self::NeonDot | Self::NeonI8mm => Isa::Neon,
            Self::Avx2 | Self::AvxVnni => Isa::Avx2,
            Self::Avx512 | Self::CascadeLake => Isa::Avx512,
            Self::Avx512Vnni => Isa::Avx512Vnni,
            Self::Amx => Isa::Amx,
        }
    }

    /// The 32-bit lanes of the widest vectors.
    pub(crate) const fn lanes(self) -> usize {
        match self.isa() {
            Isa::Scalar | Isa::Neon => 4,
            Isa::Avx2 => 8,
            Isa::Avx512 | Isa::Avx512Vnni | Isa::Amx => 16,
        }
    }

    /// Whether the level uses vectors for the operation of this name, which has a SIMD version.
    /// Otherwise it runs the reference backend's loop.
    #[must_use]
    pub fn vectorizes(self, operation: &str) -> bool {
        match self {
            Self::Scalar => false,
            Self::Portable => matches!(operation, "search" | "quantize" | "kmeans" | "conflict_window"),
            Self::Neon | Self::NeonDot | Self::NeonI8mm => operation != "sha256",
            _ => true,
        }
    }

    /// The name used on the command line and in reports.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Portable => "portable",
            Self::NeonDot => "neondot",
            Self::NeonI8mm => "neoni8mm",
            Self::AvxVnni => "avxvnni",
            Self::CascadeLake => "cascadelake",
            _ => self.isa().name(),
        }
    }
}

impl From<Isa> for CpuLevel {
    /// The level of the same name.
    fn from(isa: Isa) -> Self {
        match isa {
            Isa::Scalar => Self::Scalar,
            Isa::Neon => Self::Neon,
            Isa::Avx2 => Self::Avx2,
            Isa::Avx512 => Self::Avx512,
            Isa::Avx512Vnni => Self::Avx512Vnni,
            Isa::Amx => Self::Amx,
        }
    }
}

impl fmt::Display for CpuLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_refine_the_instruction_sets() {
        assert!(CpuLevel::ALL.is_sorted() && CpuLevel::ALL.iter().map(|level| level.isa()).is_sorted());
        for isa in Isa::ALL {
            assert_eq!((CpuLevel::from(isa).isa(), CpuLevel::from(isa).name()), (isa, isa.name()));
            assert_eq!(CpuLevel::serving(isa).isa(), isa);
        }
        let mut coarse: Vec<Isa> = CpuLevel::available().into_iter().map(CpuLevel::isa).collect();
        coarse.dedup();
        assert_eq!(coarse, Isa::available());
        assert_eq!(CpuLevel::serving(Isa::Scalar), CpuLevel::Scalar);
    }

    #[test]
    fn an_opened_level_is_the_one_asked_for() {
        for &level in CpuLevel::ALL {
            assert!(Level::open(level).is_none_or(|opened| opened.cpu_level() == level), "{level}");
        }
    }
}
