//! WGSL sources and binding layouts of the GPU kernels. Independent of any graphics library.
//!
//! A kernel is a [`Shader`]: its source, composed of preludes and one file from `wgsl/`, and the layout that the host
//! needs. The tests check these declarations against the source and translate every shader for each operating system,
//! so a broken shader fails even on a machine without a GPU.
//!
//! Only the [`lists`] of candidates compute with floats, under an error bound. Everything else is integer arithmetic, which
//! WGSL defines to the bit; any other shader with a float in it fails the tests.
//!
//! Shaders are compiled without loop bounding and without zeroing of workgroup memory. So every loop must end whatever
//! the storage buffers hold, and a shader must write workgroup memory before it reads it.
#![forbid(unsafe_code)]

pub mod all_pairs;
pub mod conflict_matrix;
pub mod int8;
pub mod kmeans_seeding;
pub mod lists;
pub mod pair_sums;
pub mod sparse_join;
pub mod tile;

/// One kernel, or several that work on the same buffers.
#[derive(Debug, Clone, Copy)]
pub struct Shader {
    /// The operation it belongs to.
    pub name: &'static str,
    /// WGSL, complete.
    pub source: &'static str,
    /// What can be dispatched.
    pub entries: &'static [Entry],
    /// The buffers of group 0 in the order of their numbers, at most [`MAX_BINDINGS`].
    pub bindings: &'static [Binding],
}

/// An entry point.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Entry {
    /// Its name in the source.
    pub name: &'static str,
    /// Invocations of a workgroup by dimension, at most [`MAX_INVOCATIONS`] in all.
    pub workgroup: [u32; 3],
}

/// A buffer that a shader reads or writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Binding {
    /// Its name in the source.
    pub name: &'static str,
    /// What the shader does with it.
    pub access: Access,
    /// Bytes of the uniform, or of one element of the array.
    pub bytes: usize,
}

/// What a shader does with a buffer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// Reads one value, the same for all invocations.
    Uniform,
    /// Reads an array.
    Read,
    /// Reads and writes an array.
    Write,
}

/// Maximum buffers of a shader; every adapter supports this many.
pub const MAX_BINDINGS: usize = 8;
/// Maximum invocations of a workgroup.
pub const MAX_INVOCATIONS: u32 = 256;
/// Maximum bytes of workgroup memory, for the shaders that every adapter must run.
pub const MAX_SHARED_BYTES: u32 = 16 << 10;

/// Every shader.
pub const SHADERS: &[&Shader] = &[
    &conflict_matrix::SHADER,
    &kmeans_seeding::SHADER,
    &all_pairs::SHADER,
    &int8::SHADER,
    &sparse_join::SHADER,
    &pair_sums::SHADER,
    &lists::PLAIN,
    &lists::MATRICES[0].shader,
    &lists::MATRICES[1].shader,
    &lists::SELECT,
];

/// A hash of all sources (FNV-1a, 64 bits), so that a calibration is discarded when the kernels change.
#[must_use]
pub fn fingerprint() -> u64 {
    let bytes = SHADERS.iter().flat_map(|shader| shader.source.bytes());
    bytes.fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
}

impl Binding {
    const fn uniform<T>(name: &'static str) -> Self {
        Self { name, access: Access::Uniform, bytes: size_of::<T>() }
    }

    const fn read<T>(name: &'static str) -> Self {
        Self { name, access: Access::Read, bytes: size_of::<T>() }
    }

    const fn write<T>(name: &'static str) -> Self {
        Self { name, access: Access::Write, bytes: size_of::<T>() }
    }
}

/// The files of `wgsl/` with these names, one after the other.
macro_rules! compose {
    ($($name:literal),+) => {
        concat!($(include_str!(concat!("../wgsl/", $name, ".wgsl"))),+)
    };
}
pub(crate) use compose;
