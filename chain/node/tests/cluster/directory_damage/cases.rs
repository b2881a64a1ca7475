//! Lists the kinds of files and folders in a data directory, and damages one of each.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng;

use super::contents::MARKED_VALUE;

/// The unit in which a file's allocated size is given.
const BLOCK_BYTES: u64 = 512;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Damage {
    Remove,
    /// A file keeps no byte, and a folder no entry.
    Empty,
    Shorten,
    FlipBit,
}

/// One damage to one file or folder.
#[derive(Debug, Clone)]
pub struct Case {
    /// The path with `N` for its numbers, and with a slash after a folder.
    pub kind: String,
    /// Relative to the data directory.
    pub path: PathBuf,
    pub damage: Damage,
}

/// Every damage that applies, to one path of each kind. That is the one with the marked value, or else the newest.
pub fn list(dir: &Path) -> Vec<Case> {
    let mut kinds = BTreeMap::<String, Vec<PathBuf>>::new();
    for path in paths_below(dir) {
        kinds.entry(kind_of(dir, &path)).or_default().push(path);
    }

    let mut cases = Vec::new();
    for (kind, paths) in kinds {
        let rank = |path: &PathBuf| (marked_offset(path).is_some(), path.as_os_str().len(), path.clone());
        let path = paths.into_iter().max_by_key(rank).unwrap();
        let damages: &[Damage] = match path.read_dir() {
            Ok(mut entries) => entries.next().map_or(&[Damage::Remove], |_| &[Damage::Remove, Damage::Empty]),
            Err(_) if content(&path).is_empty() => &[Damage::Remove],
            Err(_) => &[Damage::Remove, Damage::Empty, Damage::Shorten, Damage::FlipBit],
        };
        let path = path.strip_prefix(dir).unwrap();
        cases.extend(damages.iter().map(|&damage| Case {
            kind: kind.clone(),
            path: path.to_owned(),
            damage,
        }));
    }
    cases
}

impl Case {
    /// Damages the path in a data directory, and returns the offset at which the damage begins.
    pub fn inflict(&self, dir: &Path, random: &mut ChaCha8Rng) -> u64 {
        let path = dir.join(&self.path);
        if path.is_dir() {
            fs::remove_dir_all(&path).unwrap();
            if self.damage == Damage::Empty {
                fs::create_dir(&path).unwrap();
            }
            return 0;
        }

        let content = content(&path);
        let anywhere = random.next_u64() % content.len().max(1) as u64;
        let file = File::options().write(true).open(&path).unwrap();
        match self.damage {
            Damage::Remove => fs::remove_file(&path).map(|()| 0),
            Damage::Empty => file.set_len(0).map(|()| 0),
            Damage::Shorten => file.set_len(anywhere).map(|()| anywhere),
            Damage::FlipBit => {
                // A read is sure to meet the marked value.
                let offset = marked_offset(&path).unwrap_or(anywhere);
                let flipped = content[offset as usize] ^ (1 << (random.next_u32() % 8));
                file.write_all_at(&[flipped], offset).map(|()| offset)
            }
        }
        .unwrap()
    }
}

fn paths_below(dir: &Path) -> Vec<PathBuf> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            paths.extend(paths_below(&path));
        }
        paths.push(path);
    }
    paths
}

fn kind_of(dir: &Path, path: &Path) -> String {
    let mut names = Vec::<String>::new();
    for name in path.strip_prefix(dir).unwrap().iter().map(|name| name.to_str().unwrap()) {
        names.push(match names.last().map(String::as_str) {
            Some("seen-members") => "ID".to_owned(),
            // One keyspace describes the other, which has the entries.
            Some("keyspaces") => name.to_owned(),
            _ => without_numbers(name),
        });
    }
    names.join("/") + if path.is_dir() { "/" } else { "" }
}

/// Replaces each run of digits and underscores with `N`, unless it has only underscores.
fn without_numbers(name: &str) -> String {
    let is_numeric = |byte: &u8| byte.is_ascii_digit() || *byte == b'_';
    let runs = name.as_bytes().chunk_by(|one, next| is_numeric(one) == is_numeric(next));
    runs.map(|run| if run.iter().any(u8::is_ascii_digit) { "N" } else { str::from_utf8(run).unwrap() })
        .collect()
}

fn marked_offset(path: &Path) -> Option<u64> {
    let content = path.is_file().then(|| content(path))?;
    let offset = content.windows(MARKED_VALUE.len()).position(|bytes| bytes == MARKED_VALUE.as_bytes())?;
    Some(offset as u64)
}

/// A file without its trailing zeros. The index's journal is a large sparse file, whose hole is not read.
fn content(path: &Path) -> Vec<u8> {
    let file = File::open(path).unwrap();
    let allocated = file.metadata().unwrap().blocks() * BLOCK_BYTES;

    let mut bytes = Vec::new();
    file.take(allocated).read_to_end(&mut bytes).unwrap();
    bytes.truncate(bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1));
    bytes
}
