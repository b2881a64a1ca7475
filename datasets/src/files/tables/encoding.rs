//! What a reader tells a table about its file, and the callbacks through which it serves that table later.

use super::text;
use crate::files::cells::field::Field;
use crate::files::error::Fault;

/// Gets the chosen cells of each row, and may take them.
pub(crate) type Visit<'a> = dyn FnMut(&mut [Field]) -> Result<(), Fault> + 'a;
/// Says of each row in turn whether it is copied.
pub(crate) type Keep<'a> = dyn FnMut() -> bool + 'a;

/// What cells are read for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// Their texts and their types.
    Typed,
    /// Only their texts, so that the types of CSV need not be inferred.
    Untyped,
    /// So many cells that are compared, and then cells that are spelled as ids.
    Texts(usize),
    /// So many cells as they are stored, and then cells that are spelled as ids.
    Stored(usize),
}

#[derive(Debug, Clone)]
pub(crate) enum Encoding {
    Csv(text::Shape),
    Lines,
    JsonLines,
    #[cfg(feature = "parquet")]
    Parquet,
    Arrow,
    /// Only a shard of vectors, whose rows are counted and copied. It has no columns.
    Npy,
}
