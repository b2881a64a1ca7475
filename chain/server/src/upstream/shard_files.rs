//! The shards in a snapshot file. The snapshot of a sharded cluster is:
//!
//! ```text
//! "TCSNAPSH"   version: u16 = 1   shards: u16   a length: u64 for each shard but 0   their exports   shard 0
//! ```
//!
//! Integers are little-endian. Shard 0 has the form of an [unsharded snapshot](super::crdt_files). It comes last, so
//! that no truncated file looks complete.

use std::fs::File;
use std::io::{self, BufReader, ErrorKind, Read, Seek, SeekFrom, Take};
use std::path::Path;

use tensor_shards::map::{MAX_SHARDS, ShardId};

const MAGIC: &[u8] = b"TCSNAPSH";
const VERSION: u16 = 1;

/// Where one shard's export is in a snapshot file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Section {
    /// The shard.
    pub shard: ShardId,
    /// Its first byte in the file.
    pub offset: u64,
    /// Its length in bytes.
    pub len: u64,
}

/// What precedes the exports of shards 1 and up, which have these lengths.
#[must_use]
pub fn header(lens: &[u64]) -> Vec<u8> {
    let count = lens.len() as u16 + 1; // at most `MAX_SHARDS`
    let mut header = [MAGIC, &VERSION.to_le_bytes(), &count.to_le_bytes()].concat();
    header.extend(lens.iter().flat_map(|len| len.to_le_bytes()));
    header
}

/// Returns the sections of shards 1 and up, none if the snapshot has no shards, and moves to the start of shard 0.
pub fn read_header(file: &mut (impl Read + Seek)) -> io::Result<Vec<Section>> {
    let invalid = |why: String| Err(io::Error::new(ErrorKind::InvalidData, why));
    let end = file.seek(SeekFrom::End(0))?;
    file.rewind()?;
    if read_array::<{ MAGIC.len() }>(file)? != MAGIC {
        return file.rewind().map(|()| Vec::new());
    }
    let (version, count) = (u16::from_le_bytes(read_array(file)?), u16::from_le_bytes(read_array(file)?));
    if version != VERSION {
        return invalid(format!("unknown snapshot version {version}; it may be from a later release"));
    }
    if !(2..=MAX_SHARDS).contains(&count) {
        return invalid(format!("the snapshot is corrupt: it declares {count} shards"));
    }
    let mut offset = file.stream_position()? + 8 * u64::from(count - 1);
    let mut sections = Vec::new();
    for shard in 1..count {
        let len = u64::from_le_bytes(read_array(file)?);
        sections.push(Section { shard, offset, len });
        offset = offset.checked_add(len).filter(|next| *next < end).ok_or(ErrorKind::UnexpectedEof)?;
    }
    file.seek(SeekFrom::Start(offset)).map(|_| sections)
}

pub(crate) fn read_array<const N: usize>(file: &mut impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    file.read_exact(&mut bytes).map(|()| bytes)
}

impl Section {
    /// Opens `file` to read this section alone.
    pub fn open(&self, file: &Path) -> io::Result<Take<BufReader<File>>> {
        let mut file = File::open(file)?;
        file.seek(SeekFrom::Start(self.offset))?;
        Ok(BufReader::new(file).take(self.len))
    }
}

#[cfg(test)]
mod tests {
    use std::io::Cursor;

    use super::*;

    const STORED: &[u8] = b"TCSNAPSH\x01\0\x03\0\x03\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0oneto0";

    #[test]
    fn the_stored_header_is_read_and_no_truncation_is() {
        assert_eq!([&header(&[3, 2])[..], b"oneto0"].concat(), STORED);
        let mut file = Cursor::new(STORED);
        let sections = [Section { shard: 1, offset: 28, len: 3 }, Section { shard: 2, offset: 31, len: 2 }];
        assert_eq!(read_header(&mut file).unwrap(), sections);
        assert_eq!(file.position(), 33);
        for len in 0..STORED.len() {
            assert!(read_header(&mut Cursor::new(&STORED[..len])).is_err(), "{len} bytes");
        }
        for (at, byte) in [(8, 2), (10, 1), (10, 65), (19, 0xff)] {
            let mut damaged = STORED.to_vec();
            damaged[at] = byte;
            assert!(read_header(&mut Cursor::new(damaged)).is_err(), "byte {at}");
        }
    }
}
