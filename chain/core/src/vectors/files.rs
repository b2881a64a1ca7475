//! The files of sealed parts. `docs/internals/formats.md` gives the layout.

use std::error::Error;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crc32c::crc32c;
use tensor_kernels::{Index, IndexError, SparseVec};

use super::columns::Columns;
use super::label::{Kind, Label};
use super::part::{End, Part, Span};
use crate::primitives::atomic_io::atomic_write;
use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use crate::primitives::ids::{BlockHash, Height};
use crate::primitives::private_files::settle_data_dir;

const MAGIC: &[u8] = b"TCVECTOR";
const VERSION: u32 = 2;
const LABELS: &str = "labels";
const ROWS: &str = "rows";
/// The header of an [`Index`] file, which has the checksums of its content.
const ROWS_HEADER_BYTES: u64 = 64;

/// Why a part was not saved or loaded. It is only logged, because the block log has the same data.
pub(super) type Failure = Box<dyn Error>;

/// The mapped file of a part, as it was when its checksums were verified.
#[derive(Debug)]
pub(super) struct Saved {
    path: PathBuf,
    stamp: (u64, SystemTime),
}

impl Saved {
    /// Whether the file has been written to, so that its mapping must not be read. A deleted file stays mapped.
    pub(super) fn has_changed(&self) -> bool {
        stamp(&self.path).is_ok_and(|now| now != self.stamp)
    }
}

/// The directory of one kind of index.
#[derive(Debug)]
pub(super) struct Files {
    pub(super) kind: Kind,
    pub(super) dir: PathBuf,
    pub(super) is_writable: bool,
}

impl Files {
    /// The heights that the files are named after: by first height, and the longest run first.
    pub(super) fn list(&self) -> Vec<(Height, Height)> {
        let heights = |path: PathBuf| {
            let (first, last) = path.file_name()?.to_str()?.strip_suffix(".labels")?.split_once('-')?;
            Some((Height(first.parse().ok()?), Height(last.parse().ok()?)))
        };
        let mut found: Vec<(Height, Height)> = self.paths().filter_map(heights).collect();
        found.sort_unstable_by_key(|&(first, last)| (first, std::cmp::Reverse(last)));
        found
    }

    /// Removes every file but those of `kept`. One that stays is ignored or replaced later.
    pub(super) fn remove_others(&self, kept: impl Iterator<Item = Span>) {
        if self.is_writable {
            let kept: Vec<PathBuf> =
                kept.flat_map(|span| [LABELS, ROWS].map(|end| self.path(span, end))).collect();
            for path in self.paths().filter(|path| !kept.contains(path)) {
                if let Err(error) = fs::remove_file(&path) {
                    tracing::debug!(file = %path.display(), %error, "unused vector index file not removed");
                }
            }
        }
    }

    pub(super) fn remove_all(&self) {
        self.remove_others(std::iter::empty());
        drop(fs::remove_dir(&self.dir));
    }

    /// Writes a part and replaces its dense rows by a mapping of their file. Long terms of its columns stay in theirs.
    pub(super) fn save(&self, part: &mut Part) -> Result<(), Failure> {
        settle_data_dir(&self.dir)?;
        let (mut rows_header, path) = (Vec::new(), self.path(part.span, ROWS));
        if part.dense.is_empty() {
            // The same span may have had rows before.
            path.exists().then(|| fs::remove_file(path)).transpose()?;
        } else {
            if Index::open_lazily(&path).is_err_and(|error| matches!(error, IndexError::NotAnIndex { .. })) {
                // Only damage leaves such a file here, and saving would refuse to replace it.
                fs::remove_file(&path)?;
            }
            part.dense.save(&path)?;
            rows_header = header_of(&path)?;
            let (dense, saved) = open_rows(path)?;
            (part.dense, part.saved) = (dense, Some(saved));
        }
        let (mut writer, path) = (encode(self.kind, part, &rows_header), self.path(part.span, LABELS));
        let start = writer.as_bytes().len();
        part.columns.encode(&mut writer)?;
        let (end, checksum) = (writer.as_bytes().len(), crc32c(writer.as_bytes()));
        writer.raw(&checksum.to_le_bytes());
        atomic_write(&path, writer.as_bytes())?;
        let reader = &mut Reader::new(&writer.as_bytes()[start..end]);
        part.columns = Columns::decode(reader, part.labels.len(), (File::open(path)?, end))?;
        Ok(())
    }

    /// Reads and verifies the part of `span`. Its ends are not applied.
    pub(super) fn load(&self, span: Span, dim: usize) -> Result<Part, Failure> {
        let (mut file, mut bytes) = (File::open(self.path(span, LABELS))?, Vec::new());
        file.read_to_end(&mut bytes)?;
        let content = without_checksum(&bytes)?;
        let reader = &mut Reader::new(content);
        let (magic, version) = (reader.raw(MAGIC.len())?, reader.u32()?);
        if magic != MAGIC || !(1..=VERSION).contains(&version) {
            return Err("the file has another format version".into());
        }
        let (name, first, last) = (reader.str()?, Height::decode(reader)?, Height::decode(reader)?);
        if name != self.kind.name() || (Span { first, last, hash: BlockHash::decode(reader)? }) != span {
            return Err("the file was built from other blocks".into());
        }
        let rows_header = reader.bytes()?;
        let labels = list(reader, |reader| Label::decode(self.kind, reader))?;
        let sparse = list(reader, |reader| {
            let row = reader.u32()?;
            let entries = list(reader, |reader| Ok((reader.u32()?, f32::from_bits(reader.u32()?))))?;
            let (indices, values) = entries.into_iter().unzip();
            Ok((row, SparseVec::new(dim as u32, indices, values)?))
        })?;
        let ends =
            list(reader, |reader| Ok(End { key: reader.str()?.into(), height: Height::decode(reader)? }))?;
        let (dropped_to, columns) = if version > 1 {
            let dropped_to = (Height::decode(reader)?, BlockHash::decode(reader)?);
            (dropped_to, Columns::decode(reader, labels.len(), (file, content.len()))?)
        } else {
            Default::default()
        };
        let (dense, saved) = if rows_header.is_empty() {
            (Index::new(dim)?, None)
        } else {
            let path = self.path(span, ROWS);
            if header_of(&path)? != rows_header {
                return Err("the rows belong to another part".into());
            }
            let (dense, saved) = open_rows(path)?;
            (dense, Some(saved))
        };
        let mut part = Part::new(span, labels, dense, (sparse, columns), ends);
        let rows = part.labels.len();
        let is_complete =
            part.dense.len() + part.sparse.len() == rows && (0..rows).all(|row| part.values(row).is_some());
        if !is_complete || part.dense.dim() != dim {
            return Err("the rows do not match their labels".into());
        }
        (part.saved, part.is_sealed, part.dropped_to) = (saved, true, dropped_to);
        Ok(part)
    }

    /// Verifies the files of a part again. One that has been deleted is no damage: it stays open or mapped.
    pub(super) fn check(&self, span: Span) -> Result<(), Failure> {
        let check_file = |extension, check: fn(&Path) -> Result<(), Failure>| {
            let path = self.path(span, extension);
            check(&path).or_else(|error| if path.exists() { Err(error) } else { Ok(()) })
        };
        check_file(LABELS, |path| without_checksum(&fs::read(path)?).map(drop))?;
        check_file(ROWS, |path| Ok(Index::open_unwatched(path).map(drop)?))
    }

    fn path(&self, span: Span, extension: &str) -> PathBuf {
        self.dir.join(format!("{}-{}.{extension}", span.first.0, span.last.0))
    }

    fn paths(&self) -> impl Iterator<Item = PathBuf> {
        fs::read_dir(&self.dir).into_iter().flatten().flatten().map(|entry| entry.path())
    }
}

/// The content of a file of labels, if the checksum at its end matches.
fn without_checksum(bytes: &[u8]) -> Result<&[u8], Failure> {
    let (content, checksum) = bytes.split_last_chunk::<4>().ok_or("the file is truncated")?;
    if crc32c(content) != u32::from_le_bytes(*checksum) {
        return Err("the checksum does not match".into());
    }
    Ok(content)
}

/// All before the columns.
fn encode(kind: Kind, part: &Part, rows_header: &[u8]) -> Writer {
    let mut writer = Writer::new();
    writer.raw(MAGIC);
    writer.u32(VERSION);
    writer.str(kind.name());
    part.span.first.encode(&mut writer);
    part.span.last.encode(&mut writer);
    part.span.hash.encode(&mut writer);
    writer.bytes(rows_header);
    writer.varint(part.labels.len() as u64);
    part.labels.iter().for_each(|label| label.encode(&mut writer));
    writer.varint(part.sparse.len() as u64);
    for (row, vector) in &part.sparse {
        writer.u32(*row);
        writer.varint(vector.nnz() as u64);
        for (index, value) in vector.iter() {
            writer.u32(index);
            writer.u32(value.to_bits());
        }
    }
    writer.varint(part.ends.len() as u64);
    for end in &part.ends {
        writer.str(&end.key);
        end.height.encode(&mut writer);
    }
    part.dropped_to.0.encode(&mut writer);
    part.dropped_to.1.encode(&mut writer);
    writer
}

fn list<T>(
    reader: &mut Reader<'_>,
    mut item: impl FnMut(&mut Reader<'_>) -> Result<T, DecodeError>,
) -> Result<Vec<T>, DecodeError> {
    let mut items = (0..reader.count(1)?).map(|_| item(reader)).collect::<Result<Vec<T>, _>>()?;
    items.shrink_to_fit();
    Ok(items)
}

fn open_rows(path: PathBuf) -> Result<(Index, Saved), Failure> {
    let stamp = stamp(&path)?;
    Ok((Index::open_unwatched(&path)?, Saved { path, stamp }))
}

fn header_of(path: &Path) -> io::Result<Vec<u8>> {
    let mut header = Vec::new();
    File::open(path)?.take(ROWS_HEADER_BYTES).read_to_end(&mut header)?;
    Ok(header)
}

fn stamp(path: &Path) -> io::Result<(u64, SystemTime)> {
    let metadata = fs::metadata(path)?;
    Ok((metadata.len(), metadata.modified()?))
}
