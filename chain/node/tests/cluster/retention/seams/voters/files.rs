//! Draws a file of a node, and zeroes a sector of it, shortens it, flips a byte or removes it.

use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use crate::disk::files_below;
use crate::retention::flip;
use crate::retention::seams::model::Model;

const SECTOR: u64 = 512;

/// A part of a data directory. It is drawn before the file, because most files belong to the index.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Part {
    RaftLog,
    /// Segments of the block log, and bases.
    Blocks,
    Index,
    Other,
}

impl Part {
    /// The files of this part that hold data, ordered by name.
    fn files(self, dir: &Path) -> Vec<PathBuf> {
        let mut files = files_below(dir);
        files.retain(|file| Self::of(file.strip_prefix(dir).unwrap()) == self && !content(file).is_empty());
        files
    }

    fn of(relative_path: &Path) -> Self {
        match relative_path.to_str().unwrap() {
            path if path.ends_with(".wal") => Self::RaftLog,
            path if path.starts_with("blocks") || path.starts_with("base-") => Self::Blocks,
            path if path.starts_with("index/") => Self::Index,
            _ => Self::Other,
        }
    }
}

/// Where a value begins.
pub struct Location {
    pub file: PathBuf,
    pub offset: u64,
}

/// Finds the first copy of a value.
pub fn locate(dir: &Path, part: Part, value: &str) -> Option<Location> {
    part.files(dir).into_iter().find_map(|file| {
        let offset = content(&file).windows(value.len()).position(|bytes| bytes == value.as_bytes())?;
        Some(Location { file, offset: offset as u64 })
    })
}

/// Damages any file of a part, often at its end.
pub fn damage_any(model: &mut Model, dir: &Path, part: Part) {
    let file = model.pick(&part.files(dir));
    let last_byte = content(&file).len() as u64 - 1;
    damage_up_to(model, &file, last_byte);
}

/// Damages the Raft log at or before the entry of the last value that the node has applied.
///
/// Later entries and votes have left no trace in the chain, so no node could tell their loss from a torn tail.
pub fn damage_raft_log(model: &mut Model, dir: &Path, last_value: &str) {
    let removes_all = model.one_in(6);
    match locate(dir, Part::RaftLog, last_value) {
        Some(Location { file, offset }) if !removes_all => damage_up_to(model, &file, offset),
        _ => {
            model.steps.push("remove raft/".to_owned());
            fs::remove_dir_all(dir.join("raft")).unwrap();
        }
    }
}

/// The damage begins no later than `latest`.
fn damage_up_to(model: &mut Model, path: &Path, latest: u64) {
    let anywhere = model.below(latest + 1);
    let offset = model.pick(&[latest, anywhere]);
    let sector = offset - offset % SECTOR;
    let file = File::options().write(true).open(path).unwrap();
    let len = file.metadata().unwrap().len();

    let action = match model.below(8) {
        0..2 => {
            file.write_all_at(&vec![0; SECTOR.min(len - sector) as usize], sector).unwrap();
            format!("zero the sector at byte {sector} of")
        }
        2 => {
            file.set_len(sector).unwrap();
            file.set_len(len).unwrap();
            format!("zero everything from byte {sector} of")
        }
        3..5 => {
            file.set_len(offset).unwrap();
            format!("keep only {offset} bytes of")
        }
        5 => {
            flip(path, offset);
            format!("flip byte {offset} of")
        }
        _ => {
            fs::remove_file(path).unwrap();
            "remove".to_owned()
        }
    };
    model.steps.push(format!("{action} {} ({len} bytes)", path.display()));
}

/// A file without its trailing zeros. The index's journal is a large sparse file, whose hole is not read.
fn content(path: &Path) -> Vec<u8> {
    let file = File::open(path).unwrap();
    let allocated = file.metadata().unwrap().blocks() * SECTOR;

    let mut bytes = Vec::new();
    file.take(allocated).read_to_end(&mut bytes).unwrap();
    bytes.truncate(bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1));
    bytes
}
