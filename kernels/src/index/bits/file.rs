//! The file of an index of bits. `docs/internals/formats.md` gives the layout.

use std::fs::File;
use std::io::{self, BufWriter, Seek, SeekFrom, Write};
use std::path::Path;

use bytemuck::{Zeroable, bytes_of, cast_slice};
use crc32c::{crc32c, crc32c_append};

use super::BitIndex;
use super::rows::BitSegmentRows;
use crate::index::IndexError;
use crate::index::files::file::{
    BITS_MAGIC, HEADER_BYTES, Header, VERSION, WRITE_BUFFER_BYTES, check_len, damaged, read_array,
    read_header, read_ids, require_little_endian,
};
use crate::index::files::replacing::save;
use crate::index::segment::Segment;

impl BitIndex {
    /// Writes the index to `path` atomically, as [`Index::save`](crate::Index::save) does.
    ///
    /// # Errors
    /// [`IndexError::Io`]. The file keeps its old content, unless only the final sync of its directory failed.
    pub fn save(&self, path: impl AsRef<Path>) -> Result<(), IndexError> {
        save(path.as_ref(), &|file| self.write(file))
    }

    /// Reads a saved index into memory and verifies it. Changes stay in memory until [`save`](Self::save).
    ///
    /// # Errors
    /// The file cannot be read, is not an index of bits, has a newer format, is truncated or is damaged.
    pub fn open(path: impl AsRef<Path>) -> Result<Self, IndexError> {
        Self::read(path.as_ref())
    }

    fn write(&self, file: &File) -> io::Result<()> {
        let mut header = Header {
            magic: BITS_MAGIC,
            version: VERSION,
            dim: self.width() as u32,
            rows: self.len() as u32,
            ..Header::zeroed()
        };

        let mut out = BufWriter::with_capacity(WRITE_BUFFER_BYTES, file);
        out.seek(SeekFrom::Start(HEADER_BYTES))?;
        let mut ids = Vec::with_capacity(self.len());
        for (id, row) in self.segments.ascending() {
            header.values_crc = crc32c_append(header.values_crc, row);
            out.write_all(row)?;
            ids.push(id);
        }
        header.ids_crc = crc32c(cast_slice(&ids));
        out.write_all(cast_slice(&ids))?;

        header.header_crc = header.checksum();
        out.rewind()?;
        out.write_all(bytes_of(&header))?;
        out.flush()
    }

    fn read(path: &Path) -> Result<Self, IndexError> {
        let failed = |error| IndexError::opening(path, error);
        require_little_endian().map_err(failed)?;
        let file = File::open(path).map_err(failed)?;
        let header = read_header(&file, path, BITS_MAGIC)?;
        let width = header.dim as usize;
        let mut index = Self::new(width).map_err(|_| damaged(path, "the width of its rows is not valid"))?;

        // The size is checked first, so that nothing is allocated for rows that the file does not have.
        check_len(&file, path, HEADER_BYTES + u64::from(header.rows) * (u64::from(header.dim) + 8))?;

        let bytes: Vec<u8> = read_array(&file, header.rows as usize * width).map_err(failed)?;
        if crc32c(&bytes) != header.values_crc {
            return Err(damaged(path, "the checksum of the rows does not match"));
        }
        let ids = read_ids(&file, path, &header)?;
        if !ids.is_empty() {
            index.segments.list.push(Segment::new(ids, BitSegmentRows::new(bytes, width)));
        }
        Ok(index)
    }
}
