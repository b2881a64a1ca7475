//! Lists the kinds of files and folders in a data directory, and damages one of each.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng;
use rustix::fs::{CWD, RenameFlags, renameat_with};

use super::contents::MARKED_VALUE;
use super::image::copy;

/// The unit in which a file's allocated size is given.
const BLOCK_BYTES: u64 = 512;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Damage {
    Remove,
    /// A file keeps no byte, and a folder no entry.
    Empty,
    Shorten,
    FlipBit,
    /// A folder changes places with its like in another shard.
    Exchange,
    /// A folder is as it was at an earlier stop.
    EarlierSelf,
    /// A folder is missing, and the directory is as a release without an inventory left it.
    RemoveBeforeUpgrade,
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
/// `earlier` is an earlier image of the directory.
pub fn list(dir: &Path, earlier: &Path) -> Vec<Case> {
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
        let misplacements = [
            (Damage::Exchange, sibling(dir, path).is_some()),
            (Damage::EarlierSelf, earlier.join(path).is_dir()),
            (Damage::RemoveBeforeUpgrade, ["shards/", "shards/N/", "crdt/"].contains(&kind.as_str())),
        ];
        let misplacements =
            misplacements.into_iter().filter_map(|(damage, applies)| applies.then_some(damage));
        let case = |damage| Case { kind: kind.clone(), path: path.to_owned(), damage };
        cases.extend(damages.iter().copied().chain(misplacements).map(case));
    }
    cases
}

/// The folder that could be mounted in the place of this one.
fn sibling(dir: &Path, path: &Path) -> Option<PathBuf> {
    let sibling = match path.strip_prefix("shards/1").or_else(|_| path.strip_prefix("shards/2")) {
        Ok(inner) if path.starts_with("shards/1") => dir.join("shards/2").join(inner),
        Ok(inner) => dir.join("shards/1").join(inner),
        Err(_) if path == Path::new("crdt") => dir.join("shards/1"),
        Err(_) => dir.join("shards/1").join(path),
    };
    sibling.is_dir().then(|| sibling.components().collect())
}

pub fn exchange(one: &Path, other: &Path) {
    renameat_with(CWD, one, CWD, other, RenameFlags::EXCHANGE).unwrap();
}

/// Removes what the releases up to 0.1.4 did not write.
pub fn remove_identities(dir: &Path) {
    fs::remove_dir_all(dir.join("inventory")).unwrap();
    for label in paths_below(dir).iter().filter(|path| path.ends_with("LABEL") || path.ends_with("CHAIN")) {
        fs::remove_file(label).unwrap();
    }
}

impl Case {
    /// Damages the path in a data directory, and returns the offset at which the damage begins.
    pub fn inflict(&self, dir: &Path, earlier: &Path, random: &mut ChaCha8Rng) -> u64 {
        let path = dir.join(&self.path);
        if self.damage == Damage::Exchange {
            exchange(&path, &sibling(dir, &self.path).unwrap());
            return 0;
        }
        if path.is_dir() {
            fs::remove_dir_all(&path).unwrap();
            match self.damage {
                Damage::Empty => fs::create_dir(&path).unwrap(),
                Damage::EarlierSelf => copy(&earlier.join(&self.path), &path),
                Damage::RemoveBeforeUpgrade => remove_identities(dir),
                _ => {}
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
            damage => panic!("{damage:?} is for folders"),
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
