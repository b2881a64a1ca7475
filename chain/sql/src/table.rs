//! The five tables.

use crate::value::{Column, Type};

/// The position of `key` in every table that has it.
pub(crate) const KEY: usize = 0;
/// The position of `value` in `kv`, and of `embedding` in `vectors`.
pub(crate) const CONTENT: usize = 1;
/// The position of `height` in `kv` and `vectors`.
pub(crate) const HEIGHT: usize = 2;

/// One of the fixed tables.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Table {
    /// The keys whose value is not a vector.
    Kv,
    /// The keys whose value is a vector.
    Vectors,
    /// Every operation of every block. Read-only.
    History,
    /// The block headers. Read-only.
    Blocks,
    /// The documents of all collections. Read-only.
    Documents,
}

impl Table {
    /// The tables of keys and blocks, by name. [`all`](Self::all) also has `documents`.
    pub const ALL: [Self; 4] = [Self::Blocks, Self::History, Self::Kv, Self::Vectors];

    /// All tables.
    pub fn all() -> impl Iterator<Item = Self> {
        Self::ALL.into_iter().chain([Self::Documents])
    }

    /// The table with this name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::all().find(|table| table.name() == name)
    }

    /// Its name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Kv => "kv",
            Self::Vectors => "vectors",
            Self::History => "history",
            Self::Blocks => "blocks",
            Self::Documents => "documents",
        }
    }

    /// Whether it can be written. These tables have the primary key `key`, and the chain fills in their `height`.
    #[must_use]
    pub const fn is_writable(self) -> bool {
        matches!(self, Self::Kv | Self::Vectors)
    }

    /// Its columns, in order.
    #[must_use]
    pub fn columns(self) -> Vec<Column> {
        self.fields().iter().map(|&(name, ty)| Column::new(name, ty)).collect()
    }

    pub(crate) const fn height_column(self) -> usize {
        match self {
            Self::Kv | Self::Vectors => HEIGHT,
            Self::History => 1,
            Self::Blocks => 0,
            Self::Documents => 5,
        }
    }

    pub(crate) const fn fields(self) -> &'static [(&'static str, Type)] {
        match self {
            Self::Kv => &[("key", Type::Text), ("value", Type::Text), ("height", Type::Int8)],
            Self::Vectors => &[("key", Type::Text), ("embedding", Type::Vector), ("height", Type::Int8)],
            Self::History => &[
                ("key", Type::Text),
                ("height", Type::Int8),
                ("time", Type::Timestamptz),
                ("operation", Type::Text),
                ("value", Type::Text),
                ("embedding", Type::Vector),
            ],
            // The released `Type` has no jsonb, so the metadata is its text.
            Self::Documents => &[
                ("collection", Type::Text),
                ("id", Type::Text),
                ("content", Type::Text),
                ("metadata", Type::Text),
                ("embedding", Type::Vector),
                ("height", Type::Int8),
            ],
            Self::Blocks => &[
                ("height", Type::Int8),
                ("hash", Type::Text),
                ("previous_hash", Type::Text),
                ("time", Type::Timestamptz),
                ("proposer", Type::Text),
                ("transactions", Type::Int8),
                ("operations", Type::Int8),
                ("state_root", Type::Text),
            ],
        }
    }
}
