//! The first bytes of the binary formats.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// A format that its first bytes show.
pub(crate) struct Signature {
    magic: &'static [u8],
    pub(crate) extension: &'static str,
    /// What such a file is, and how to name it.
    pub(crate) advice: &'static str,
}

const SIGNATURES: [Signature; 6] = [
    Signature { magic: b"\x89HDF", extension: "hdf5", advice: "HDF5: rename it to .hdf5" },
    Signature { magic: b"\x93NUMPY", extension: "npy", advice: "a single NumPy array: rename it to .npy" },
    Signature {
        magic: b"PK\x03\x04",
        extension: "npz",
        advice: "a zip archive: rename it to .npz, or to .xlsx if it is a workbook",
    },
    Signature { magic: b"PAR1", extension: "parquet", advice: "Parquet: rename it to .parquet" },
    Signature { magic: b"ARROW1", extension: "arrow", advice: "Arrow: rename it to .arrow" },
    Signature { magic: &[0xff; 4], extension: "arrow", advice: "an Arrow stream: rename it to .arrow" },
];

impl Signature {
    pub(crate) fn of(start: &[u8]) -> Option<&'static Self> {
        SIGNATURES.iter().find(|signature| start.starts_with(signature.magic))
    }
}

/// The first 64 bytes, or all of a shorter file.
pub(crate) fn start_of(file: impl Read) -> io::Result<Vec<u8>> {
    let mut start = Vec::new();
    file.take(64).read_to_end(&mut start)?;
    Ok(start)
}

/// Hive writes parts without an extension.
pub(crate) fn is_parquet(path: &Path) -> io::Result<bool> {
    Ok(Signature::of(&start_of(File::open(path)?)?).is_some_and(|format| format.extension == "parquet"))
}
