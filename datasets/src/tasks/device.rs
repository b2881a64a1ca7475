//! The names of the compute devices.

use std::str::FromStr;

/// The compute device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Device {
    /// The fastest available device for each operation.
    Auto,
    /// The scalar reference implementation.
    Scalar,
    /// The CPU's vector units, named `cpu` or `simd`.
    Simd,
    /// A GPU, by its number.
    Gpu(u32),
}

impl FromStr for Device {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        match text {
            "auto" => Ok(Self::Auto),
            "scalar" => Ok(Self::Scalar),
            "cpu" | "simd" => Ok(Self::Simd),
            "gpu" => Ok(Self::Gpu(0)),
            _ => text.strip_prefix("gpu:").and_then(|n| n.parse().ok()).map(Self::Gpu).ok_or(()),
        }
    }
}
