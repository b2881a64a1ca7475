//! The kinds of indexed vectors, and the label that says where each row came from.

use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use crate::primitives::ids::{BlockHash, Height};

/// What the rows of an index are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// The vectors of the chain's dimension that keys hold, or the documents of a collection.
    Keys,
    /// The deltas that callers supplied.
    Deltas,
    /// The delta of each block.
    Blocks,
}

impl Kind {
    /// The name of its directory.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Keys => "keys",
            Self::Deltas => "deltas",
            Self::Blocks => "blocks",
        }
    }
}

/// The origin of a row. The derived order breaks ties between equally near rows.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Label {
    Key { key: Box<str>, height: Height },
    Delta { height: Height, position: u32, keys: Box<[Box<str>]> },
    Block { height: Height, hash: Box<BlockHash> },
}

impl Label {
    pub(super) const fn height(&self) -> Height {
        let (Self::Key { height, .. } | Self::Delta { height, .. } | Self::Block { height, .. }) = self;
        *height
    }

    /// The keys that a prefix is compared with.
    pub(super) fn keys(&self) -> &[Box<str>] {
        match self {
            Self::Key { key, .. } => std::slice::from_ref(key),
            Self::Delta { keys, .. } => keys,
            Self::Block { .. } => &[],
        }
    }

    /// The bytes of a copy of its keys, or of the JSON for them if that is longer.
    pub(super) fn result_bytes(&self) -> usize {
        let escaped = |key: &str| key.bytes().filter(u8::is_ascii_control).count() * r"u0000".len();
        self.keys().iter().map(|key| size_of::<String>() + key.len() + escaped(key)).sum()
    }

    pub(super) fn encode(&self, writer: &mut Writer) {
        self.height().encode(writer);
        match self {
            Self::Key { key, .. } => writer.str(key),
            Self::Delta { position, keys, .. } => {
                writer.u32(*position);
                writer.varint(keys.len() as u64);
                keys.iter().for_each(|key| writer.str(key));
            }
            Self::Block { hash, .. } => hash.encode(writer),
        }
    }

    pub(super) fn decode(kind: Kind, reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let height = Height::decode(reader)?;
        Ok(match kind {
            Kind::Keys => Self::Key { key: reader.str()?.into(), height },
            Kind::Deltas => {
                let position = reader.u32()?;
                let keys = (0..reader.count(1)?).map(|_| reader.str().map(Box::<str>::from));
                Self::Delta { height, position, keys: keys.collect::<Result<_, _>>()? }
            }
            Kind::Blocks => Self::Block { height, hash: Box::new(BlockHash::decode(reader)?) },
        })
    }
}
