//! What happened to an addition of an accepted changeset.

use std::fmt;

use tensor_kernels::ConflictClass;

use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};

/// The classes that can merge, by their tags.
const CLASSES: [Option<ConflictClass>; 5] = [
    None,
    Some(ConflictClass::Orthogonal),
    Some(ConflictClass::LowConflict),
    Some(ConflictClass::Opposite),
    Some(ConflictClass::Identical),
];

/// What happened to an addition of an accepted changeset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Merge {
    /// Whether the delta was added. False if it was left out as a duplicate.
    pub applied: bool,
    /// Number of additions to the key that were accepted since the begin height; 0 without a begin height.
    pub concurrent: u32,
    /// Its closest relation to any of those: identical, or else opposite, low conflict or orthogonal. `None` if there
    /// were none.
    pub class: Option<ConflictClass>,
    /// Whether the stored vector differs from the exact sum.
    pub rounded: bool,
}

impl Merge {
    /// Every value of [`name`](Self::name).
    pub const NAMES: [&str; 6] =
        ["applied", "orthogonal", "low_conflict", "opposite", "identical", "deduplicated"];

    /// The name in JSON and metrics: `deduplicated` if it was left out, `applied` if there was nothing to merge with,
    /// and otherwise the name of the class.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self.class {
            _ if !self.applied => "deduplicated",
            None => "applied",
            Some(class) => class.name(),
        }
    }

    /// Orders the classes that can merge by how close a relation they are.
    pub(crate) fn rank(class: Option<ConflictClass>) -> u8 {
        (0..).zip(CLASSES).find_map(|(tag, known)| (known == class).then_some(tag)).unwrap_or(0)
    }
}

impl fmt::Display for Merge {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.class, self.concurrent) {
            _ if !self.applied => f.write_str("left out: an identical addition was accepted first")?,
            (None, _) => f.write_str("applied")?,
            (Some(class), 1) => write!(f, "merged with 1 concurrent addition ({class})")?,
            (Some(class), count) => write!(f, "merged with {count} concurrent additions ({class})")?,
        }
        if self.rounded { f.write_str("; the sum was rounded") } else { Ok(()) }
    }
}

impl Encode for Merge {
    fn encode(&self, writer: &mut Writer) {
        writer.bool(self.applied);
        writer.varint(u64::from(self.concurrent));
        writer.u8(Self::rank(self.class));
        writer.bool(self.rounded);
    }
}

impl Decode for Merge {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let applied = reader.bool()?;
        let concurrent = u32::try_from(reader.varint()?).map_err(|_| DecodeError::Varint)?;
        let got = reader.u8()?;
        let class =
            *CLASSES.get(usize::from(got)).ok_or(DecodeError::UnknownTag { what: "merge class", got })?;
        Ok(Self { applied, concurrent, class, rounded: reader.bool()? })
    }
}
