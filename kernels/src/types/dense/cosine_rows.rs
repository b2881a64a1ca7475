//! Dense rows of any element type, for comparison by cosine.

use crate::types::{ByteView, DeltaBatch, DenseView, SearchRows};

/// Rows to be compared by direction: each row is a vector of the real numbers it denotes.
#[derive(Debug, Clone, Copy)]
pub enum CosineRows<'a> {
    /// f32 components.
    F32(DenseView<'a>),
    /// Bytes. A symmetric scale does not affect a row's direction. uint8 and codes with offsets are copied to f32.
    Bytes(ByteView<'a>),
    /// Deltas, expanded to all their positions.
    Deltas(&'a DeltaBatch),
}

impl<'a> CosineRows<'a> {
    /// The rows as the kernels need them: bytes whose int8 codes point elsewhere are copied to `buffer`.
    pub(crate) fn widen_if_needed(self, buffer: &'a mut Vec<f32>) -> Self {
        match self {
            Self::Bytes(bytes) if !bytes.is_along_codes() => {
                let rows = SearchRows::Bytes(bytes);
                *buffer = rows.gather(0..rows.rows());
                Self::F32(rows.view_of(buffer))
            }
            _ => self,
        }
    }

    /// Number of rows.
    #[must_use]
    pub fn rows(&self) -> usize {
        match self {
            Self::F32(rows) => rows.rows(),
            Self::Bytes(rows) => rows.rows(),
            Self::Deltas(rows) => rows.rows(),
        }
    }

    /// Components of each row.
    #[must_use]
    pub fn dim(&self) -> usize {
        match self {
            Self::F32(rows) => rows.dim(),
            Self::Bytes(rows) => rows.dim(),
            Self::Deltas(rows) => rows.dim() as usize,
        }
    }
}

impl<'a> From<DenseView<'a>> for CosineRows<'a> {
    fn from(rows: DenseView<'a>) -> Self {
        Self::F32(rows)
    }
}

impl<'a> From<ByteView<'a>> for CosineRows<'a> {
    fn from(rows: ByteView<'a>) -> Self {
        Self::Bytes(rows)
    }
}

impl<'a> From<&'a DeltaBatch> for CosineRows<'a> {
    fn from(rows: &'a DeltaBatch) -> Self {
        Self::Deltas(rows)
    }
}
