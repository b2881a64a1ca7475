//! Verifies a range of an open file again, to tell a file that was only touched from one that was overwritten.

use std::fs::File;
use std::io;
use std::ops::Range;

use crc32c::{crc32c, crc32c_append};

use crate::types::Bytes;

/// Bytes that are mapped at a time, so that verifying takes little address space.
const WINDOW_BYTES: usize = 16 << 20;

/// A range of a file, with the checksum that the file stated for it when it was opened.
#[derive(Debug)]
pub(super) struct CheckedRange {
    bytes: Range<u64>,
    /// If this is set, `crc` is that of the checksums of records of this size.
    record_bytes: Option<usize>,
    crc: u32,
}

impl CheckedRange {
    /// A range with one checksum.
    pub(in crate::index) const fn whole(bytes: Range<u64>, crc: u32) -> Self {
        Self { bytes, record_bytes: None, crc }
    }

    /// Rows or blocks that have a checksum each. `crc` is the checksum of those.
    pub(super) const fn of_records(bytes: Range<u64>, record_bytes: usize, crc: u32) -> Self {
        Self { bytes, record_bytes: Some(record_bytes), crc }
    }

    /// Whether the range, which the file must still have, matches its checksum.
    ///
    /// It is mapped and not read, because other threads and forked processes share the position of the handle.
    pub(super) fn is_intact(&self, file: &File) -> io::Result<bool> {
        let window_bytes = WINDOW_BYTES.next_multiple_of(self.record_bytes.unwrap_or(1));

        let mut crc = 0;
        for start in self.bytes.clone().step_by(window_bytes) {
            let len = (self.bytes.end - start).min(window_bytes as u64);
            let window = Bytes::map(file, start, len)?;
            match self.record_bytes {
                None => crc = crc32c_append(crc, &window),
                Some(record_bytes) => {
                    for record in window.chunks(record_bytes) {
                        crc = crc32c_append(crc, &crc32c(record).to_le_bytes());
                    }
                }
            }
        }
        Ok(crc == self.crc)
    }
}
