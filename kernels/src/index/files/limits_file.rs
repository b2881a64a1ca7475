//! The last part of an index file of version 6: the limits beyond which a query counts as
//! [remote](crate::index::trained::remoteness), and then their checksum.

use std::fs::File;
use std::io::{self, Seek, SeekFrom, Write};
use std::path::Path;

use bytemuck::cast_slice;
use crc32c::crc32c;

use super::file::{Header, LIMITS_VERSION, damaged, read_array};
use crate::index::IndexError;
use crate::index::trained::remoteness::Remoteness;

pub(super) const fn bytes(header: &Header) -> u64 {
    if header.version != LIMITS_VERSION {
        return 0;
    }
    header.max_k as u64 * size_of::<[f32; 3]>() as u64 + size_of::<u32>() as u64
}

pub(super) fn write(out: &mut impl Write, limits: &[[f32; 3]]) -> io::Result<()> {
    out.write_all(cast_slice(limits))?;
    out.write_all(&crc32c(cast_slice(limits)).to_le_bytes())
}

/// Reads the part, if the file has it. The length of the file has been checked.
pub(super) fn read(mut file: &File, path: &Path, header: &Header) -> Result<Remoteness, IndexError> {
    if header.version != LIMITS_VERSION {
        return Ok(Remoteness::default());
    }
    let failed = |error| IndexError::opening(path, error);
    file.seek(SeekFrom::End(-bytes(header).cast_signed())).map_err(failed)?;
    let limits: Vec<[f32; 3]> = read_array(file, header.max_k as usize).map_err(failed)?;
    let crc: u32 = read_array(file, 1).map_err(failed)?[0];
    if crc32c(cast_slice(&limits)) != crc || !limits.as_flattened().iter().all(|limit| limit.is_finite()) {
        return Err(damaged(path, "the usual distances of its queries are not valid"));
    }
    Ok(Remoteness::Calibrated(limits.into()))
}
