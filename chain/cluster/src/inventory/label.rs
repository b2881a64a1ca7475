//! The identity of a replica or a store, as its folder and the inventory hold it.

use std::io::{self, ErrorKind};
use std::path::Path;
use std::{fmt, fs};

use tensor_chain::ChainId;

use super::Item;

const FIRST_LINE: &str = "tensor-chain label, format 1";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Label {
    pub(super) item: Item,
    pub(super) cluster: ChainId,
    /// Random. It tells two replicas of one shard apart.
    id: u64,
    /// Counts the starts and the clean stops. It tells a folder from its earlier images.
    generation: u64,
}

impl Label {
    pub(super) fn new(item: Item, cluster: ChainId) -> io::Result<Self> {
        Ok(Self { item, cluster, id: getrandom::u64().map_err(io::Error::other)?, generation: 0 })
    }

    pub(super) const fn next(self, cluster: ChainId) -> Self {
        Self { cluster, generation: self.generation.saturating_add(1), ..self }
    }

    /// Whether this is the same label as `earlier`, or one that followed it.
    pub(super) const fn continues(&self, earlier: &Self) -> bool {
        self.id == earlier.id && self.generation >= earlier.generation
    }

    /// `None` if the file is missing, empty or damaged.
    pub(super) fn read(file: &Path) -> io::Result<Option<Self>> {
        match fs::read(file) {
            Ok(bytes) => Ok(str::from_utf8(&bytes).ok().and_then(Self::parse)),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(io::Error::new(error.kind(), format!("{}: {error}", file.display()))),
        }
    }

    pub(super) fn parse(text: &str) -> Option<Self> {
        let mut lines = text.lines().skip(1);
        let label = Self {
            item: Item::named(lines.next()?)?,
            cluster: lines.next()?.parse().ok()?,
            id: u64::from_str_radix(lines.next()?, 16).ok()?,
            generation: lines.next()?.parse().ok()?,
        };
        // There is one way to write it, so this also compares the format and the checksum.
        (label.to_string() == text).then_some(label)
    }
}

impl fmt::Display for Label {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { item, cluster, id, generation } = self;
        let text = format!("{FIRST_LINE}\n{}\n{cluster}\n{id:016x}\n{generation}\n", item.name());
        writeln!(f, "{text}{:08x}", crc32c::crc32c(text.as_bytes()))
    }
}
