//! The file of a sparse index. `docs/internals/formats.md` gives the layout.

use std::fs::File;
use std::io::{self, BufWriter, Seek, SeekFrom, Write};
use std::path::Path;

use bytemuck::{Zeroable, cast_slice};
use crc32c::{crc32c, crc32c_append};

use super::SparseIndex;
use super::rows::SparseSegmentRows;
use crate::index::IndexError;
use crate::index::files::file::{
    HEADER_BYTES, Header, SPARSE_MAGIC, TRAINED_VERSION, VERSION, WRITE_BUFFER_BYTES, check_len, read_array,
    read_header, read_ids, require_little_endian,
};
use crate::index::files::replacing::save;
use crate::index::segment::Segment;
use crate::types::SparseBatch;

impl SparseIndex {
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
    /// The file cannot be read, is not a sparse index, has a newer format, is truncated or is damaged.
    pub fn open(path: impl AsRef<Path>) -> Result<Self, IndexError> {
        Self::read(path.as_ref())
    }

    fn write(&self, file: &File) -> io::Result<()> {
        let (ids, rows): (Vec<u64>, Vec<_>) = Vec::from_iter(self.segments.ascending()).into_iter().unzip();
        // An index has at most `u32::MAX` rows and values.
        let lens: Vec<u32> = rows.iter().map(|row| row.0.len() as u32).collect();
        let mut header = Header {
            magic: SPARSE_MAGIC,
            version: if self.attachment.is_empty() { VERSION } else { TRAINED_VERSION },
            dim: self.dim(),
            rows: ids.len() as u32,
            nnz: lens.iter().sum(),
            ids_crc: crc32c(cast_slice(&ids)),
            attachment_bytes: self.attachment.len() as u64,
            training_crc: crc32c(&self.attachment),
            ..Header::zeroed()
        };

        let mut out = BufWriter::with_capacity(WRITE_BUFFER_BYTES, file);
        out.seek(SeekFrom::Start(HEADER_BYTES))?;
        let columns = rows.iter().map(|row| cast_slice(row.0));
        let values = rows.iter().map(|row| cast_slice(row.1));
        for bytes in [cast_slice(&lens)].into_iter().chain(columns).chain(values) {
            header.values_crc = crc32c_append(header.values_crc, bytes);
            out.write_all(bytes)?;
        }
        out.write_all(cast_slice(&ids))?;
        out.write_all(&self.attachment)?;

        header.header_crc = header.checksum();
        out.rewind()?;
        out.write_all(bytemuck::bytes_of(&header))?;
        out.flush()
    }

    fn read(path: &Path) -> Result<Self, IndexError> {
        let failed = |error| IndexError::opening(path, error);
        let damaged = |reason| IndexError::Damaged { path: path.to_owned(), reason };
        require_little_endian().map_err(failed)?;
        let file = File::open(path).map_err(failed)?;
        let header = read_header(&file, path, SPARSE_MAGIC)?;
        let mut index = Self::new(header.dim).map_err(|_| damaged("its dimension is 0"))?;

        // The size is checked first, so that nothing is allocated for rows that the file does not have.
        let lens_and_ids = (4 + 8) * u64::from(header.rows);
        let columns_and_values = (4 + 4) * u64::from(header.nnz);
        let attachment_at = HEADER_BYTES + lens_and_ids + columns_and_values;
        check_len(&file, path, attachment_at.saturating_add(header.attachment_bytes))?;

        let lens: Vec<u32> = read_array(&file, header.rows as usize).map_err(failed)?;
        let columns: Vec<u32> = read_array(&file, header.nnz as usize).map_err(failed)?;
        let values: Vec<f32> = read_array(&file, header.nnz as usize).map_err(failed)?;
        let ids = read_ids(&file, path, &header)?;
        index.attachment = read_array(&file, header.attachment_bytes as usize).map_err(failed)?;

        if crc32c(&index.attachment) != header.training_crc {
            return Err(damaged("the checksum of the attachment does not match"));
        }
        let parts = [cast_slice(&lens), cast_slice(&columns), cast_slice(&values)];
        if parts.into_iter().fold(0, crc32c_append) != header.values_crc {
            return Err(damaged("the checksum of the rows does not match"));
        }

        let mut indptr = vec![0usize];
        for (row, len) in lens.into_iter().enumerate() {
            indptr.push(indptr[row].saturating_add(len as usize));
        }
        let rows = SparseBatch::new(header.dim, indptr, columns, values)
            .map_err(|_| damaged("a row has an invalid length, column or value"))?;
        if !ids.is_empty() {
            index.segments.list.push(Segment::new(ids, SparseSegmentRows::of(rows)));
        }
        Ok(index)
    }
}
