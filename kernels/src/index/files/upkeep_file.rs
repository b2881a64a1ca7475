//! The last part of an index file of version 4: what the index remembers for its refreshes.

use std::fs::File;
use std::io::{self, Seek, SeekFrom, Write};
use std::num::NonZeroU32;
use std::path::Path;

use bytemuck::{Pod, Zeroable, bytes_of, cast_slice};
use crc32c::crc32c;

use super::file::{damaged, read_array, read_part_header};
use crate::index::IndexError;
use crate::index::trained::refresh::Upkeep;
use crate::index::trained::training::Training;
use crate::types::Metric;

/// It is followed by the queries.
#[derive(Clone, Copy, Zeroable, Pod)]
#[repr(C)]
pub(super) struct UpkeepHeader {
    /// 0 for never.
    refresh_every: u32,
    unmeasured_rows: u32,
    removed_rows: u32,
    queries: u32,
    queries_crc: u32,
    head_crc: u32,
}

impl Training {
    /// Whether its file needs version 4, and so this part.
    pub(super) fn has_upkeep(&self) -> bool {
        self.upkeep != Upkeep::default() || self.metric() == Metric::Dot
    }
}

pub(in crate::index) fn write(out: &mut impl Write, training: &Training, dim: usize) -> io::Result<()> {
    let upkeep = &training.upkeep;
    let mut head = UpkeepHeader {
        refresh_every: upkeep.refresh_every.map_or(0, NonZeroU32::get),
        unmeasured_rows: upkeep.unmeasured_rows,
        removed_rows: upkeep.removed_rows,
        queries: (upkeep.queries.len() / dim) as u32,
        queries_crc: crc32c(cast_slice(&upkeep.queries)),
        head_crc: 0,
    };
    head.head_crc = head.checksum();
    out.write_all(bytes_of(&head))?;
    out.write_all(cast_slice(&upkeep.queries))
}

impl UpkeepHeader {
    fn checksum(&self) -> u32 {
        crc32c(&bytes_of(self)[..std::mem::offset_of!(Self, head_crc)])
    }

    pub(in crate::index) fn read(file: &File, path: &Path, offset: u64) -> Result<Self, IndexError> {
        let head: Self = read_part_header(file, path, offset)?;
        if head.checksum() != head.head_crc {
            return Err(damaged(path, "the checksum of the settings for refreshes does not match"));
        }
        Ok(head)
    }

    /// Its own bytes and those that follow it.
    pub(in crate::index) fn bytes(&self, dim: u32) -> u64 {
        (u64::from(self.queries) * u64::from(dim)).saturating_mul(4).saturating_add(size_of::<Self>() as u64)
    }

    /// Reads and verifies the queries of the part at this offset, and completes a training with all of it.
    pub(super) fn read_into(
        &self,
        mut file: &File,
        path: &Path,
        offset: u64,
        dim: usize,
        training: &mut Training,
    ) -> Result<(), IndexError> {
        let failed = |error| IndexError::opening(path, error);
        file.seek(SeekFrom::Start(offset + size_of::<Self>() as u64)).map_err(failed)?;
        let queries: Vec<f32> = read_array(file, self.queries as usize * dim).map_err(failed)?;
        if crc32c(cast_slice(&queries)) != self.queries_crc || !queries.iter().all(|x| x.is_finite()) {
            return Err(damaged(path, "its calibration queries are not valid"));
        }

        let Self { refresh_every, unmeasured_rows, removed_rows, .. } = *self;
        training.upkeep =
            Upkeep { refresh_every: NonZeroU32::new(refresh_every), queries, unmeasured_rows, removed_rows };
        Ok(())
    }
}
