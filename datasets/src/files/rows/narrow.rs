//! Maps or reads an array of one or two bytes a value without widening it.

use std::fs::File;
use std::io::Read;

use tensor_kernels::{AlignedBuf, MapError, NarrowRows, NarrowType};

use super::dense::Array;
use crate::files::error::Fault;
use crate::files::{Context, memory};

/// A smaller array is copied, which costs little and is safe from changes to its file.
const MAP_FROM: u64 = 16 << 20;

/// Where a file holds the numbers of an array, uncompressed.
#[derive(Clone, Copy)]
pub(crate) struct Location<'a> {
    pub(crate) file: &'a File,
    pub(crate) offset: u64,
}

impl Array {
    /// The narrow type that the array stays in, if any.
    pub(crate) fn kept_type(&self, context: &Context<'_>) -> Option<NarrowType> {
        self.element.narrow().filter(|_| context.keeps_narrow() && self.bytes() > 0)
    }

    /// Maps the array at its `location` if that is possible and pays, and otherwise takes it from `reader`.
    pub(crate) fn load_narrow(
        &self,
        stored: NarrowType,
        reader: &mut dyn Read,
        location: Option<Location<'_>>,
        context: &mut Context<'_>,
    ) -> Result<NarrowRows, Fault> {
        context.element_type = self.element.name();

        if let Some(Location { file, offset }) = location
            && !self.column_major
            && (self.bytes() >= MAP_FROM || memory::check(self.bytes()).is_err())
        {
            match NarrowRows::map(stored.clone(), file, offset, self.rows, self.dim) {
                Ok(rows) => return Ok(rows),
                // Some file systems cannot map, and a zip does not align its entries.
                Err(MapError::Io(_) | MapError::Misaligned { .. }) => {}
                Err(error) => return Err(self.locate(error)),
            }
        }

        let bytes = self.read_row_major(reader)?;
        NarrowRows::new(stored, bytes, self.rows, self.dim).map_err(|error| self.locate(error.into()))
    }

    fn read_row_major(&self, reader: &mut dyn Read) -> Result<AlignedBuf<u8>, Fault> {
        let Self { element, rows, dim, column_major } = *self;
        let size = element.size;
        memory::check_narrow(self.bytes())?;

        let mut bytes = AlignedBuf::zeroed(rows * dim * size);
        element.pieces(reader, rows * dim, |start, piece| {
            if column_major {
                for (at, value) in (start..).zip(piece.chunks_exact(size)) {
                    let position = at % rows * dim + at / rows;
                    bytes[position * size..][..size].copy_from_slice(value);
                }
            } else {
                bytes[start * size..][..piece.len()].copy_from_slice(piece);
            }
            Ok(())
        })?;
        Ok(bytes)
    }
}
