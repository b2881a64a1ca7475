//! Tokens that prove that this machine has Arm's dot products of bytes.

pulp::simd_type! {
    /// Proof of `sdot`.
    pub(crate) struct Dot {
        pub(crate) neon: "neon",
        pub(crate) dotprod: "dotprod",
    }

    /// Proof of `usdot`.
    pub(crate) struct I8mm {
        pub(crate) neon: "neon",
        pub(crate) i8mm: "i8mm",
    }
}
