//! Tokens that prove that this machine has VNNI or AMX, and their detection.

use std::sync::OnceLock;

pulp::simd_type! {
    /// Proof of AVX-512 VNNI, which came with Cascade Lake.
    pub(crate) struct Vnni {
        pub(crate) avx512f: "avx512f",
        pub(crate) avx512bw: "avx512bw",
        pub(crate) avx512vl: "avx512vl",
        pub(crate) avx512vnni: "avx512vnni",
    }

    /// Proof of the AVX-512 sets that came with Ice Lake and Zen 4.
    pub(crate) struct IceLake {
        pub(crate) avx512f: "avx512f",
        pub(crate) avx512bw: "avx512bw",
        pub(crate) avx512vl: "avx512vl",
        pub(crate) avx512vnni: "avx512vnni",
        pub(crate) avx512vbmi: "avx512vbmi",
        pub(crate) avx512vbmi2: "avx512vbmi2",
        pub(crate) avx512bitalg: "avx512bitalg",
        pub(crate) avx512vpopcntdq: "avx512vpopcntdq",
    }
}

/// Proof of AVX2 and AVX-VNNI, for which pulp has no token.
#[derive(Debug, Clone, Copy)]
pub(crate) struct AvxVnni(());

impl AvxVnni {
    /// The proof value, or `None`.
    pub(crate) fn try_new() -> Option<Self> {
        (is_x86_feature_detected!("avx2") && is_x86_feature_detected!("avxvnni")).then_some(Self(()))
    }
}

/// Proof that the processor has AMX-INT8, and that the system lets this process use it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Amx(());

impl Amx {
    /// The proof value, or `None`.
    pub(crate) fn try_new() -> Option<Self> {
        static AVAILABLE: OnceLock<bool> = OnceLock::new();
        AVAILABLE.get_or_init(|| processor_has_it() && system_allows_it()).then_some(Self(()))
    }
}

/// CPUID leaf 7: AMX-TILE and AMX-INT8.
fn processor_has_it() -> bool {
    let features = std::arch::x86_64::__cpuid_count(7, 0).edx;
    features & (1 << 24) != 0 && features & (1 << 25) != 0
}

/// Asks Linux for the tile registers' state, which a process gets only on request.
#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "tile state is granted only through a system call")]
fn system_allows_it() -> bool {
    const ARCH_REQ_XCOMP_PERM: libc::c_long = 0x1023;
    const XFEATURE_XTILEDATA: libc::c_long = 18;
    // SAFETY: this call takes two integers and touches no memory of ours.
    unsafe { libc::syscall(libc::SYS_arch_prctl, ARCH_REQ_XCOMP_PERM, XFEATURE_XTILEDATA) == 0 }
}

/// Other systems are not asked to enable the AMX state, so tiles are not used there.
#[cfg(not(target_os = "linux"))]
fn system_allows_it() -> bool {
    false
}
