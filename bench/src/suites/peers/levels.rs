//! Restricts the Python peers to the CPU level that was forced on us, if their libraries have a variable for it.

use tensor_kernels::CpuLevel;

const VARIABLES: [&str; 5] = [
    "FAISS_SIMD_LEVEL",
    "OPENBLAS_CORETYPE",
    "MKL_ENABLE_INSTRUCTIONS",
    "ONEDNN_MAX_CPU_ISA",
    "NUMBA_CPU_NAME",
];

/// The environment of a peer. It is empty on Arm, and for AMX, which no peer can exceed.
pub fn environment(level: CpuLevel) -> Vec<(&'static str, &'static str)> {
    let (values, not_for_numpy) = match level {
        CpuLevel::Scalar | CpuLevel::Portable if cfg!(target_arch = "x86_64") => {
            (["NONE", "Nehalem", "SSE4_2", "SSE41", "nehalem"], "X86_V3 X86_V4 AVX512_ICL AVX512_SPR")
        }
        CpuLevel::Avx2 => (["AVX2", "Haswell", "AVX2", "AVX2", "haswell"], "X86_V4 AVX512_ICL AVX512_SPR"),
        CpuLevel::AvxVnni => {
            (["AVX2", "Haswell", "AVX2_E1", "AVX2_VNNI", "haswell"], "X86_V4 AVX512_ICL AVX512_SPR")
        }
        CpuLevel::Avx512 => {
            (["AVX512", "SkylakeX", "AVX512", "AVX512_CORE", "skylake-avx512"], "AVX512_ICL AVX512_SPR")
        }
        CpuLevel::CascadeLake => {
            (["AVX512", "SkylakeX", "AVX512_E1", "AVX512_CORE_VNNI", "cascadelake"], "AVX512_ICL AVX512_SPR")
        }
        CpuLevel::Avx512Vnni => {
            (["AVX512", "SkylakeX", "AVX512_E2", "AVX512_CORE_VNNI", "icelake-client"], "AVX512_SPR")
        }
        _ => return Vec::new(),
    };
    // Numba would add the features of this machine to those of the named processor.
    let others = [("NUMBA_CPU_FEATURES", ""), ("NPY_DISABLE_CPU_FEATURES", not_for_numpy)];
    VARIABLES.into_iter().zip(values).chain(others).collect()
}
