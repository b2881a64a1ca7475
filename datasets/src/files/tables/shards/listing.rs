//! Finds the shards that some paths name, with their formats and their names relative to each other.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Component, Path, PathBuf};

use super::{Shard, Stamp};
use crate::files::error::Fault;
use crate::files::input::folder;
#[cfg(feature = "parquet")]
use crate::files::input::signature;
use crate::files::input::spool::Spool;
use crate::files::parts;
use crate::files::source::Source;
use crate::files::tables::encoding::Encoding;
use crate::files::tables::table::Part;
use crate::files::tables::{arrow_file, text};
use crate::files::{Compression, Dialect, LoadError, NO_ROWS, Table};

/// The largest window of Zstandard without `--long` or `--ultra`.
const USUAL_WINDOW_BYTES: u64 = 8 << 20;

/// All shards of a corpus, in the order of their rows.
#[derive(Debug)]
pub(crate) struct Listing {
    /// The first path that was given.
    pub(crate) path: PathBuf,
    /// Those of the given paths that are folders.
    pub(crate) folders: Vec<PathBuf>,
    pub(crate) shards: Vec<Shard>,
    pub(crate) warnings: Vec<String>,
    left_out: Vec<String>,
}

pub(crate) enum ListingError {
    /// Why the paths are no shards.
    Unsupported(String),
    Input(LoadError),
}

impl Listing {
    /// Lists `path` and [`Dialect::more_paths`].
    pub(crate) fn new(path: &Path, dialect: &Dialect) -> Result<Self, ListingError> {
        let refuse = |fault| ListingError::Input(LoadError { path: path.to_owned(), fault });
        let mut warnings = Vec::new();
        let listed = parts::list(path, dialect, &mut warnings).map_err(refuse)?;
        let is_split = listed.is_some();
        let folder::Listing { parts, left_out } =
            listed.unwrap_or_else(|| folder::Listing { parts: vec![path.to_owned()], left_out: Vec::new() });

        let mut opener = Opener { given: path, dialect, is_split, spool: Spool::default() };
        let mut shards = Vec::new();
        for part in parts {
            if part == Path::new("-") {
                return Err(ListingError::Unsupported("it is standard input".to_owned()));
            }
            let Some(shard) = opener.open(&part).map_err(|fault| refuse(fault.in_part(&part, path, None)))?
            else {
                let reason = format!("{} is not JSON Lines, Parquet, Arrow or .npy", part.display());
                return Err(ListingError::Unsupported(reason));
            };
            if dialect.id_spelling.is_some() && matches!(shard.part.encoding, Encoding::Arrow) {
                return Err(ListingError::Unsupported("--id-spelling is given for Arrow".to_owned()));
            }
            shards.push(shard);
        }

        let mut folders = vec![path.to_owned()];
        folders.extend_from_slice(&dialect.more_paths);
        folders.retain(|given| given.is_dir());
        make_names_relative(&mut shards, &folders).map_err(refuse)?;
        Ok(Self { path: path.to_owned(), folders, shards, warnings, left_out })
    }

    /// A column may be missing in the first shard because a folder's metadata was taken for its table.
    pub(crate) fn mention_left_out(&self, error: LoadError) -> LoadError {
        match self.left_out.first() {
            Some(note) if error.is_usage() => LoadError { path: error.path, fault: error.fault.remedy(note) },
            _ => error,
        }
    }

    /// The table that the chosen shards make, which have `rows` together.
    pub(crate) fn table(&self, chosen: impl Iterator<Item = usize>, rows: usize) -> Result<Table, LoadError> {
        let parts = chosen.map(|at| self.shards[at].part.clone()).collect();
        Table::new(&self.path, parts, rows).ok_or_else(|| self.no_rows())
    }

    /// The warning about skipped lines, once all shards have been read.
    pub(crate) fn bad_lines_warning(&self) -> Option<String> {
        let skipping = self.shards.iter().filter_map(|shard| {
            let name = if self.shards.len() == 1 { Path::new("") } else { &shard.name };
            Some((name, shard.part.source.bad_lines.as_deref()?))
        });
        text::BadLines::warning(skipping)
    }

    /// It names the skipped lines, which may be the cause.
    pub(crate) fn no_rows(&self) -> LoadError {
        let fault = Fault::content(NO_ROWS).remedy_if_any(self.bad_lines_warning());
        LoadError { path: self.path.clone(), fault }
    }

    pub(crate) fn error(&self, message: &str) -> LoadError {
        LoadError { path: self.path.clone(), fault: Fault::content(message) }
    }
}

struct Opener<'a> {
    given: &'a Path,
    dialect: &'a Dialect,
    /// Only a part of a folder or a pattern may be Parquet without an extension.
    #[cfg_attr(not(feature = "parquet"), expect(dead_code, reason = "it only concerns Parquet"))]
    is_split: bool,
    spool: Spool,
}

impl Opener<'_> {
    /// `None` for another format. The shard's name is still its whole path.
    fn open(&mut self, path: &Path) -> Result<Option<Shard>, Fault> {
        let stamp = Stamp::of(path)?;
        let mut source = Source::unconverted(path, self.dialect)?;
        let start = source.start()?;
        let encoding = match &*source.extension {
            "jsonl" | "ndjson" | "json" => Encoding::JsonLines,
            #[cfg(feature = "parquet")]
            "parquet" | "parq" | "pq" => Encoding::Parquet,
            "arrow" | "arrows" | "feather" | "ipc" if !source.is_compressed => Encoding::Arrow,
            "npy" if !source.is_compressed => Encoding::Npy,
            #[cfg(feature = "parquet")]
            _ if self.is_split && signature::is_parquet(path)? => Encoding::Parquet,
            _ => return Ok(None),
        };

        let is_presumed_lines = source.extension == "json" && text::begins_as_json_lines(&source);
        if is_presumed_lines {
            "jsonl".clone_into(&mut source.extension);
        }
        let source = source.convert(self.dialect, &mut self.spool, &mut Vec::new())?;

        let compression = Compression::of_content(&start);
        let decoder_memory = match encoding {
            #[cfg(feature = "parquet")]
            Encoding::Parquet if stamp.bytes > 0 => {
                crate::files::tables::parquet_file::Footprint::of(&source)?.memory
            }
            // A batch is held as it was read, filtered and encoded. Damage is reported when the shard is read.
            Encoding::Arrow => arrow_file::outline(&source).map_or(0, |outline| 3 * outline.message_bytes),
            _ if compression == Compression::Zstd => zstd_window(&first_frame(path)?),
            _ => 0,
        };
        Ok(Some(Shard {
            name: normalized(path)?,
            compression,
            decoder_memory,
            given: self.given.to_owned(),
            part: Part { source, encoding },
            is_presumed_lines,
            stamp,
        }))
    }
}

/// The start of the first frame that has content. `pzstd` writes one to skip before each.
fn first_frame(path: &Path) -> io::Result<Vec<u8>> {
    const MAX_HEADER_BYTES: u64 = 18;

    let mut file = File::open(path)?;
    let mut offset = 0;
    loop {
        let mut start = Vec::new();
        file.seek(SeekFrom::Start(offset))?;
        (&file).take(MAX_HEADER_BYTES).read_to_end(&mut start)?;
        match *start {
            [0x50..=0x5f, 0x2a, 0x4d, 0x18, a, b, c, d, ..] => {
                offset += 8 + u64::from(u32::from_le_bytes([a, b, c, d]))
            }
            _ => return Ok(start),
        }
    }
}

/// The window that a frame declares (RFC 8878, section 3.1.1.1).
fn zstd_window(start: &[u8]) -> u64 {
    const SINGLE_SEGMENT: u8 = 1 << 5;

    let [0x28, 0xb5, 0x2f, 0xfd, flags, window, ..] = *start else { return USUAL_WINDOW_BYTES };
    if flags & SINGLE_SEGMENT != 0 {
        return zstd::zstd_safe::get_frame_content_size(start).ok().flatten().unwrap_or(USUAL_WINDOW_BYTES);
    }
    let base = 1_u64 << (10 + (window >> 3));
    base + base / 8 * u64::from(window & 7)
}

/// The absolute path without `..`. Links stay, since a cache may link readable names to hashes.
fn normalized(path: &Path) -> Result<PathBuf, Fault> {
    let mut normal = PathBuf::new();
    for part in std::path::absolute(path)?.components() {
        if part == Component::ParentDir {
            normal.pop();
        } else {
            normal.push(part);
        }
    }
    Ok(normal)
}

/// Removes from each name the deepest folder that holds all shards and all `folders`.
fn make_names_relative(shards: &mut [Shard], folders: &[PathBuf]) -> Result<(), Fault> {
    let folders: Vec<PathBuf> = folders.iter().map(|folder| normalized(folder)).collect::<Result<_, _>>()?;
    let parents = shards.iter().filter_map(|shard| shard.name.parent());
    let depth = common_ancestor(parents.chain(folders.iter().map(PathBuf::as_path))).components().count();
    for shard in shards {
        // Paths on different drives have no common folder.
        let below = shard.name.components().skip(depth);
        shard.name = below.filter(|part| matches!(part, Component::Normal(_))).collect();
    }
    Ok(())
}

fn common_ancestor<'a>(mut folders: impl Iterator<Item = &'a Path>) -> &'a Path {
    let mut common = folders.next().unwrap_or(Path::new(""));
    for folder in folders {
        common = common.ancestors().find(|ancestor| folder.starts_with(ancestor)).unwrap_or(Path::new(""));
    }
    common
}
