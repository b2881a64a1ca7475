//! The values of a dataset, as a stream of numbers or as texts.

use std::io::{self, Read};

use hdf5_reader::{Dataset, Datatype, Hdf5File, StringPadding, StringSize, VarLenKind};

use super::error::unreadable;
use super::number_type::{NumberType, is_number};
use super::slices::Slices;
use crate::files::error::Fault;
use crate::files::memory;
use crate::files::rows::elements::Element;

/// Calls `read` with the type of the numbers, and their bytes in row order.
pub(super) fn with_numbers<T>(
    file: &Hdf5File,
    dataset: &Dataset,
    read: impl FnOnce(Element, &mut dyn Read) -> Result<T, Fault>,
) -> Result<T, Fault> {
    let number_type = NumberType::of(dataset)?;
    let slices = Slices::new(file, dataset)?;
    let mut reader = NumberReader { slices, number_type, slice: io::Cursor::default(), fault: None };
    // The caller's check of memory must count the slice.
    reader.advance()?;

    read(number_type.element, &mut reader).map_err(|fault| reader.fault.unwrap_or(fault))
}

struct NumberReader<'a> {
    slices: Slices<'a>,
    number_type: NumberType,
    slice: io::Cursor<Vec<u8>>,
    /// Why a read failed. As an [`io::Error`], a damaged file would look like a failing disk.
    fault: Option<Fault>,
}

impl NumberReader<'_> {
    fn advance(&mut self) -> Result<(), Fault> {
        self.slice.set_position(0);
        self.slices.read_next(self.slice.get_mut())?;
        self.number_type.convert(self.slice.get_mut())
    }
}

impl Read for NumberReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let is_used_up = self.slice.position() == self.slice.get_ref().len() as u64;
        if is_used_up && let Err(fault) = self.advance() {
            self.fault = Some(fault);
            return Err(io::ErrorKind::InvalidData.into());
        }
        self.slice.read(buffer)
    }
}

/// Strings or numbers, as ids.
pub(super) fn texts(file: &Hdf5File, dataset: &Dataset) -> Result<Vec<String>, Fault> {
    match *dataset.dtype() {
        Datatype::String { size: StringSize::Fixed(_), padding, .. } => {
            strings(file, dataset, |bytes| decode(bytes, padding))
        }
        Datatype::String { padding, .. } | Datatype::VarLen { kind: VarLenKind::String, padding, .. } => {
            strings(file, dataset, |reference| {
                decode(&dataset.resolve_vlen_reference_bytes(reference, 1).map_err(unreadable)?, padding)
            })
        }
        _ if is_number(dataset.dtype()) => {
            let count = dataset.num_elements().map_err(unreadable)? as usize;
            with_numbers(file, dataset, |element, reader| element.texts(reader, count))
        }
        _ => Err(Fault::content("it holds neither strings nor plain numbers")),
    }
}

fn strings(
    file: &Hdf5File,
    dataset: &Dataset,
    decode: impl Fn(&[u8]) -> Result<String, Fault>,
) -> Result<Vec<String>, Fault> {
    let element_size = dataset.raw_element_size().map_err(unreadable)?;
    let mut slices = Slices::new(file, dataset)?;
    let mut slice = Vec::new();
    let mut texts = Vec::new();
    let mut meter = memory::Meter::default();

    loop {
        slices.read_next(&mut slice)?;
        if slice.is_empty() {
            return Ok(texts);
        }
        for element in slice.chunks_exact(element_size) {
            let text = decode(element).map_err(|fault| fault.at(format_args!("row {}", texts.len())))?;
            meter.push(&mut texts, text.len(), text)?;
        }
    }
}

fn decode(bytes: &[u8], padding: StringPadding) -> Result<String, Fault> {
    let length_without = |pad| bytes.iter().rposition(|&byte| byte != pad).map_or(0, |last| last + 1);
    let length = match padding {
        StringPadding::NullTerminate => bytes.iter().position(|&byte| byte == 0).unwrap_or(bytes.len()),
        StringPadding::NullPad => length_without(0),
        StringPadding::SpacePad => length_without(b' '),
    };
    String::from_utf8(bytes[..length].to_vec()).map_err(|_| Fault::content("the string is not UTF-8"))
}
