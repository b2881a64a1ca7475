//! Files of arrays: NumPy, HDF5, safetensors, and the formats of benchmarks.
//!
//! `files/format.rs` picks the decoder. Each finds the shape and the type of its array, and leaves the numbers to `rows`.

pub(super) mod bin;
pub(super) mod hdf5;
pub(super) mod npy;
pub(super) mod npy_copy;
pub(super) mod npz;
pub(super) mod other_arrays;
pub(super) mod quantized;
pub(super) mod safetensors;
