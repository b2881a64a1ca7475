//! Instruction-set levels, their detection, and the token that proves one is available.
//!
//! A [`Level`] can only be made on a machine that has it, so code that holds one needs no further
//! check. Dispatch happens once per batch, through [`Level::dispatch`].

use std::fmt;

use crate::platform::cpu_level::CpuLevel;
#[cfg(target_arch = "x86_64")]
use crate::platform::tokens::{Amx, AvxVnni, IceLake, Vnni};
#[cfg(target_arch = "aarch64")]
use crate::platform::tokens_arm::{Dot, I8mm};

/// Name of the environment variable that forces a level.
pub const ISA_ENV: &str = "TENSORCHAIN_ISA";

/// An instruction set, slowest first. [`CpuLevel`] makes finer distinctions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Isa {
    /// Plain loops, one element at a time: the reference backend.
    Scalar,
    /// Arm Advanced SIMD, 128-bit lanes.
    Neon,
    /// x86-64-v3: AVX2 and FMA, 256-bit lanes.
    Avx2,
    /// x86-64-v4: AVX-512 F, BW, CD, DQ and VL, 512-bit lanes.
    Avx512,
    /// `Avx512` and VNNI, VPOPCNTDQ, VBMI, VBMI2 and BITALG: Ice Lake, Zen 4 and later.
    Avx512Vnni,
    /// `Avx512Vnni` and AMX-INT8, tiles of 16 rows × 64 bytes: Sapphire Rapids and later, under Linux.
    Amx,
}

impl Isa {
    /// Every level, slowest first.
    pub const ALL: [Self; 6] =
        [Self::Scalar, Self::Neon, Self::Avx2, Self::Avx512, Self::Avx512Vnni, Self::Amx];

    /// The levels this machine has, slowest first; never empty.
    #[must_use]
    pub fn available() -> Vec<Self> {
        Self::ALL.into_iter().filter(|&isa| CpuLevel::from(isa).is_available()).collect()
    }

    /// The fastest level this machine has.
    #[must_use]
    pub fn best() -> Self {
        Self::available().last().copied().unwrap_or(Self::Scalar)
    }

    /// The name used on the command line and in reports.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Scalar => "scalar",
            Self::Neon => "neon",
            Self::Avx2 => "avx2",
            Self::Avx512 => "avx512",
            Self::Avx512Vnni => "avx512vnni",
            Self::Amx => "amx",
        }
    }
}

impl fmt::Display for Isa {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// Proof that this machine has a SIMD level above the portable one.
///
/// Levels that differ only in how they multiply bytes share their first token, and with it one copy of all generic
/// code.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Level {
    #[cfg(target_arch = "x86_64")]
    Avx2(pulp::x86::V3),
    #[cfg(target_arch = "x86_64")]
    AvxVnni(pulp::x86::V3, AvxVnni),
    #[cfg(target_arch = "x86_64")]
    Avx512(pulp::x86::V4),
    #[cfg(target_arch = "x86_64")]
    CascadeLake(pulp::x86::V4, Vnni),
    #[cfg(target_arch = "x86_64")]
    Avx512Vnni(pulp::x86::V4, Vnni, IceLake),
    #[cfg(target_arch = "x86_64")]
    Amx(pulp::x86::V4, Vnni, IceLake, Amx),
    #[cfg(target_arch = "aarch64")]
    Neon(pulp::aarch64::Neon),
    #[cfg(target_arch = "aarch64")]
    NeonDot(pulp::aarch64::Neon, Dot),
    #[cfg(target_arch = "aarch64")]
    NeonI8mm(pulp::aarch64::Neon, Dot, I8mm),
}

impl Level {
    /// The proof value of a level, or `None` where the machine lacks it (and for `Scalar` and `Portable`, which need
    /// none).
    pub(crate) fn open(level: impl Into<CpuLevel>) -> Option<Self> {
        #[cfg(target_arch = "aarch64")]
        use pulp::aarch64::Neon;
        #[cfg(target_arch = "x86_64")]
        use pulp::x86::{V3, V4};
        Some(match level.into() {
            #[cfg(target_arch = "x86_64")]
            CpuLevel::Avx2 => Self::Avx2(V3::try_new()?),
            #[cfg(target_arch = "x86_64")]
            CpuLevel::AvxVnni => Self::AvxVnni(V3::try_new()?, AvxVnni::try_new()?),
            #[cfg(target_arch = "x86_64")]
            CpuLevel::Avx512 => Self::Avx512(V4::try_new()?),
            #[cfg(target_arch = "x86_64")]
            CpuLevel::CascadeLake => Self::CascadeLake(V4::try_new()?, Vnni::try_new()?),
            #[cfg(target_arch = "x86_64")]
            CpuLevel::Avx512Vnni => Self::Avx512Vnni(V4::try_new()?, Vnni::try_new()?, IceLake::try_new()?),
            #[cfg(target_arch = "x86_64")]
            CpuLevel::Amx => {
                Self::Amx(V4::try_new()?, Vnni::try_new()?, IceLake::try_new()?, Amx::try_new()?)
            }
            #[cfg(target_arch = "aarch64")]
            CpuLevel::Neon => Self::Neon(Neon::try_new()?),
            #[cfg(target_arch = "aarch64")]
            CpuLevel::NeonDot => Self::NeonDot(Neon::try_new()?, Dot::try_new()?),
            #[cfg(target_arch = "aarch64")]
            CpuLevel::NeonI8mm => Self::NeonI8mm(Neon::try_new()?, Dot::try_new()?, I8mm::try_new()?),
            _ => return None,
        })
    }

    /// Every level that this machine has, slowest first.
    #[cfg(test)]
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        CpuLevel::ALL.iter().copied().filter_map(Self::open)
    }

    /// The level's public name.
    pub(crate) const fn cpu_level(self) -> CpuLevel {
        match self {
            #[cfg(target_arch = "x86_64")]
            Self::Avx2(..) => CpuLevel::Avx2,
            #[cfg(target_arch = "x86_64")]
            Self::AvxVnni(..) => CpuLevel::AvxVnni,
            #[cfg(target_arch = "x86_64")]
            Self::Avx512(..) => CpuLevel::Avx512,
            #[cfg(target_arch = "x86_64")]
            Self::CascadeLake(..) => CpuLevel::CascadeLake,
            #[cfg(target_arch = "x86_64")]
            Self::Avx512Vnni(..) => CpuLevel::Avx512Vnni,
            #[cfg(target_arch = "x86_64")]
            Self::Amx(..) => CpuLevel::Amx,
            #[cfg(target_arch = "aarch64")]
            Self::Neon(..) => CpuLevel::Neon,
            #[cfg(target_arch = "aarch64")]
            Self::NeonDot(..) => CpuLevel::NeonDot,
            #[cfg(target_arch = "aarch64")]
            Self::NeonI8mm(..) => CpuLevel::NeonI8mm,
        }
    }

    /// The nearest instruction set.
    pub(crate) const fn isa(self) -> Isa {
        self.cpu_level().isa()
    }

    /// Whether products of bytes are summed in 16 bits, as on x86-64 before VNNI. Smaller codes are then faster.
    pub(crate) const fn sums_in_16_bits(self) -> bool {
        matches!(self.cpu_level(), CpuLevel::Avx2 | CpuLevel::Avx512)
    }

    /// Whether there are registers that multiply whole matrices of bytes.
    pub(crate) const fn has_tiles(self) -> bool {
        matches!(self.cpu_level(), CpuLevel::Amx)
    }

    /// The 32-bit lanes of the widest vectors.
    pub(crate) const fn lanes(self) -> usize {
        self.cpu_level().lanes()
    }

    /// The proof value of AVX2, which every level has.
    #[cfg(target_arch = "x86_64")]
    #[inline(always)]
    pub(crate) fn avx2(self) -> pulp::x86::V3 {
        match self {
            Self::Avx2(token) | Self::AvxVnni(token, _) => token,
            Self::Avx512(token)
            | Self::CascadeLake(token, _)
            | Self::Avx512Vnni(token, ..)
            | Self::Amx(token, ..) => *token,
        }
    }

    /// The level without AVX-512, for code that gains nothing from it. Even a few wide instructions lower the clock of
    /// some processors, and the compiler would use slow gathers.
    #[inline(always)]
    pub(crate) fn narrowed(self) -> Self {
        #[cfg(target_arch = "x86_64")]
        return Self::Avx2(self.avx2());
        #[cfg(not(target_arch = "x86_64"))]
        self
    }

    /// The proof value of AVX-512, where the level has it.
    #[cfg(target_arch = "x86_64")]
    pub(crate) const fn avx512(self) -> Option<pulp::x86::V4> {
        match self {
            Self::Avx2(_) | Self::AvxVnni(..) => None,
            Self::Avx512(token)
            | Self::CascadeLake(token, _)
            | Self::Avx512Vnni(token, ..)
            | Self::Amx(token, ..) => Some(token),
        }
    }

    /// Runs `op` compiled for this level. Plain loops inside `op` that are `#[inline(always)]` vectorise for it too.
    #[inline]
    pub(crate) fn dispatch<Op: pulp::WithSimd>(self, op: Op) -> Op::Output {
        match self {
            #[cfg(target_arch = "x86_64")]
            Self::Avx2(token) | Self::AvxVnni(token, _) => pulp::Simd::vectorize(token, op),
            #[cfg(target_arch = "x86_64")]
            Self::Avx512(token)
            | Self::CascadeLake(token, _)
            | Self::Avx512Vnni(token, ..)
            | Self::Amx(token, ..) => pulp::Simd::vectorize(token, op),
            #[cfg(target_arch = "aarch64")]
            Self::Neon(token) | Self::NeonDot(token, _) | Self::NeonI8mm(token, ..) => {
                pulp::Simd::vectorize(token, op)
            }
        }
    }
}

/// Runs plain code, compiled for the level if there is one. The closure and all that it calls must be
/// `#[inline(always)]`.
#[inline(always)]
pub(crate) fn compiled_for<T>(level: Option<Level>, work: impl FnOnce() -> T) -> T {
    struct Plain<F>(F);

    impl<T, F: FnOnce() -> T> pulp::WithSimd for Plain<F> {
        type Output = T;

        #[inline(always)]
        fn with_simd<S: pulp::Simd>(self, _: S) -> T {
            self.0()
        }
    }

    match level {
        Some(level) => level.dispatch(Plain(work)),
        None => work(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scalar_is_always_available_and_best_is_available() {
        let available = Isa::available();
        assert_eq!(available[0], Isa::Scalar);
        assert!(available.contains(&Isa::best()));
    }
}
