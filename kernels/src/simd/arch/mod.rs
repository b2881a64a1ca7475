//! The intrinsics, by instruction set, and the macros that choose among them.
//!
//! Each macro takes a level and `|simd| body`. It compiles the body once for each implementation of its trait, and runs
//! the one for that level. A new instruction set needs a module here, and an arm in the macros that it serves.

#[cfg(target_arch = "x86_64")]
mod amx;
#[cfg(target_arch = "x86_64")]
pub(crate) mod avx2;
#[cfg(target_arch = "x86_64")]
pub(crate) mod avx512;
#[cfg(target_arch = "aarch64")]
pub(crate) mod neon;
pub(crate) mod paired;
pub(crate) mod portable;
#[cfg(target_arch = "x86_64")]
pub(super) mod sse2;

#[cfg(not(target_arch = "x86_64"))]
pub(super) use self::portable::f32x8;
#[cfg(target_arch = "x86_64")]
pub(super) use self::{amx::Configured, avx2::f32x8};

/// A `match` whose arms give implementations of a trait, with each of which the body is compiled.
macro_rules! dispatch {
    ($family:path, |$simd:pat_param| $body:expr, match ($level:expr) {
        $($(#[$only:meta])? $pattern:pat => $token:expr,)*
    }) => {
        match $level {$(
            $(#[$only])?
            $pattern => {
                let token = $token;
                let $simd = token;
                <_ as $family>::run(token, #[inline(always)] || $body)
            }
        )*}
    };
}

/// Runs the body with the [`IntegerSimd`](super::IntegerSimd) of a level. `None` stands for the portable one.
macro_rules! with_integers {
    ($level:expr, |$simd:pat_param| $body:expr) => {{
        use $crate::{platform::isa::Level, simd::arch};
        arch::dispatch!(
            $crate::simd::IntegerSimd,
            |$simd| $body,
            match (Option::<Level>::from($level)) {
                None => arch::portable::Portable,
                #[cfg(target_arch = "x86_64")]
                Some(Level::Avx2(base)) => arch::avx2::Avx2::new(base),
                #[cfg(target_arch = "x86_64")]
                Some(Level::AvxVnni(base, vnni)) => arch::avx2::Avx2::with_vnni(base, vnni),
                #[cfg(target_arch = "x86_64")]
                Some(Level::Avx512(base)) => arch::avx512::Avx512::new(base),
                #[cfg(target_arch = "x86_64")]
                Some(
                    Level::CascadeLake(base, vnni)
                    | Level::Avx512Vnni(base, vnni, _)
                    | Level::Amx(base, vnni, ..),
                ) => arch::avx512::Avx512::with_vnni(base, vnni),
                #[cfg(target_arch = "aarch64")]
                Some(Level::Neon(base)) => arch::neon::Neon(base),
                #[cfg(target_arch = "aarch64")]
                Some(Level::NeonDot(_, dot)) => arch::neon::Neon(dot),
                #[cfg(target_arch = "aarch64")]
                Some(Level::NeonI8mm(.., i8mm)) => arch::neon::Neon(i8mm),
            }
        )
    }};
}

/// The same with at most eight lanes and without VNNI, for loops that wait for memory. They gain nothing from either,
/// and even a few wide instructions lower the clock of some processors.
macro_rules! with_narrow_integers {
    ($level:expr, |$simd:pat_param| $body:expr) => {{
        use $crate::{platform::isa::Level, simd::arch};
        arch::dispatch!(
            $crate::simd::IntegerSimd,
            |$simd| $body,
            match (Option::<Level>::from($level)) {
                None => arch::portable::Portable,
                #[cfg(target_arch = "x86_64")]
                Some(level) => arch::avx2::Avx2::new(level.avx2()),
                #[cfg(target_arch = "aarch64")]
                Some(Level::Neon(base)) => arch::neon::Neon(base),
                #[cfg(target_arch = "aarch64")]
                Some(Level::NeonDot(_, dot) | Level::NeonI8mm(_, dot, _)) => arch::neon::Neon(dot),
            }
        )
    }};
}

/// Runs the body with the [`FloatSimd`](super::FloatSimd) of a level.
macro_rules! with_floats {
    ($level:expr, |$simd:pat_param| $body:expr) => {{
        use $crate::{platform::isa::Level, simd::arch, simd::f32x8::Cpu};
        let level: Level = $level;
        arch::dispatch!(
            $crate::simd::FloatSimd,
            |$simd| $body,
            match (level) {
                #[cfg(target_arch = "x86_64")]
                Level::Avx512(base)
                | Level::CascadeLake(base, _)
                | Level::Avx512Vnni(base, ..)
                | Level::Amx(base, ..) => arch::avx512::FloatVectors(base),
                _ => arch::paired::Paired(Cpu::of(level)),
            }
        )
    }};
}

/// Runs the body with the [`BitCounter`](super::bit_count::BitCounter) of a level. Plain loops over `count_ones` in it
/// get the level's best instruction too.
macro_rules! with_bit_counter {
    ($level:expr, |$simd:pat_param| $body:expr) => {{
        use $crate::{platform::isa::Level, simd::arch};
        arch::dispatch!(
            $crate::simd::bit_count::BitCounter,
            |$simd| $body,
            match (Option::<Level>::from($level)) {
                #[cfg(target_arch = "x86_64")]
                Some(Level::Avx2(base) | Level::AvxVnni(base, _)) => arch::avx2::Avx2::new(base),
                #[cfg(target_arch = "x86_64")]
                Some(Level::Avx512(base) | Level::CascadeLake(base, _)) => arch::avx512::Avx512::new(base),
                #[cfg(target_arch = "x86_64")]
                Some(Level::Avx512Vnni(base, _, ice_lake) | Level::Amx(base, _, ice_lake, _)) =>
                    arch::avx512::Popcount::new(base, ice_lake),
                _ => arch::portable::Portable,
            }
        )
    }};
}

pub(crate) use {dispatch, with_bit_counter, with_floats, with_integers, with_narrow_integers};
