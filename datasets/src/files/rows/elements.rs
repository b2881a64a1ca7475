//! Binary numbers of every NumPy type, out of a stream.
//!
//! They are read in pieces of fixed size, so memory grows with what has arrived, never with what was declared.

use std::io::{self, Read};

use half::{bf16, f16};
use tensor_kernels::{HalfKind, NarrowType};

use super::rounding::Number;
use crate::files::error::Fault;
use crate::files::{FileError, memory};

/// Bytes read at a time; a multiple of every element's size.
const PIECE: usize = 1 << 16;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Class {
    Bool,
    Int,
    UInt,
    Float,
    BFloat,
}

/// A type of number and its byte order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Element {
    pub(crate) class: Class,
    /// Bytes of one number.
    pub(crate) size: usize,
    big_endian: bool,
}

impl Element {
    pub(crate) const F32: Self = Self::little(Class::Float, 4);
    pub(crate) const I32: Self = Self::little(Class::Int, 4);
    pub(crate) const I8: Self = Self::little(Class::Int, 1);
    pub(crate) const U8: Self = Self::little(Class::UInt, 1);

    pub(crate) const fn little(class: Class, size: usize) -> Self {
        Self { class, size, big_endian: false }
    }

    /// The type that a `.npy` header names, such as `<f4`.
    pub(crate) fn of(descr: &str) -> Result<Self, Fault> {
        let name = descr.trim_start_matches(['<', '>', '|', '=']);
        let (class, size) = match (name.get(..1), name.get(1..).and_then(|size| size.parse().ok())) {
            (Some("b"), Some(1)) => (Class::Bool, 1),
            (Some("i"), Some(size @ (1 | 2 | 4 | 8))) => (Class::Int, size),
            (Some("u"), Some(size @ (1 | 2 | 4 | 8))) => (Class::UInt, size),
            (Some("f"), Some(size @ (2 | 4 | 8))) => (Class::Float, size),
            // The layout of `longdouble` is that of the machine, for NumPy too.
            (Some("f"), Some(16)) if cfg!(target_arch = "x86_64") => (Class::Float, 16),
            (kind, _) => {
                let remedy = match kind {
                    Some("O") => {
                        "pickled objects are never loaded: save numpy.stack(array), or array.astype(str) for ids"
                    }
                    Some("c") => "save the real and imaginary parts as columns",
                    _ => "save array.astype('float32')",
                };
                let expected = "a real, integer or boolean type";
                return Err(Fault::from(FileError::UnsupportedType { got: descr.to_owned(), expected })
                    .remedy(remedy));
            }
        };
        Ok(Self { class, size, big_endian: size > 1 && descr.starts_with('>') })
    }

    /// The type, if it is narrower than f32 and the kernels read it as it is stored.
    pub(crate) const fn narrow(self) -> Option<NarrowType> {
        match (self.class, self.size) {
            (Class::Int, 1) => Some(NarrowType::Int8),
            (Class::UInt, 1) => Some(NarrowType::UInt8),
            _ if self.big_endian || cfg!(target_endian = "big") => None,
            (Class::Float, 2) => Some(NarrowType::Half(HalfKind::F16)),
            (Class::BFloat, 2) => Some(NarrowType::Half(HalfKind::Bf16)),
            _ => None,
        }
    }

    /// Whether it is f32, in either byte order.
    pub(crate) fn is_single(self) -> bool {
        (self.class, self.size) == (Class::Float, 4)
    }

    /// NumPy's name of the type.
    pub(crate) fn name(self) -> String {
        let class = match self.class {
            Class::Bool => return "bool".to_owned(),
            Class::Int => "int",
            Class::UInt => "uint",
            Class::Float => "float",
            Class::BFloat => "bfloat",
        };
        format!("{class}{}", self.size * 8)
    }

    /// Calls `take` with each of `count` numbers.
    pub(crate) fn stream(
        self,
        reader: &mut dyn Read,
        count: usize,
        mut take: impl FnMut(Number) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        self.pieces(reader, count, |_, bytes| self.decode(bytes, &mut take))
    }

    /// Reads `count` numbers in pieces. `take` gets the position of a piece's first number, and its bytes in
    /// little-endian order.
    pub(crate) fn pieces(
        self,
        reader: &mut dyn Read,
        count: usize,
        mut take: impl FnMut(usize, &[u8]) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let mut piece = vec![0; count.saturating_mul(self.size).min(PIECE)];
        let mut position = 0;
        while position < count {
            let wanted = (count - position).min(PIECE / self.size);
            let bytes = &mut piece[..wanted * self.size];
            reader.read_exact(bytes).map_err(|error| match error.kind() {
                io::ErrorKind::UnexpectedEof => {
                    let (got, expected) = (position as u64, count as u64);
                    FileError::Length { what: "numbers (the data end early)", got, expected }
                }
                _ => error.into(),
            })?;
            if self.big_endian {
                bytes.chunks_exact_mut(self.size).for_each(<[u8]>::reverse);
            }
            take(position, bytes)?;
            position += wanted;
        }
        Ok(())
    }

    /// Calls `take` with each little-endian number in `bytes`.
    pub(crate) fn decode(
        self,
        bytes: &[u8],
        take: impl FnMut(Number) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        use Number::{Double, Int, Single, UInt};
        match (self.class, self.size) {
            (Class::Bool, _) => each(bytes, take, |[byte]| Int((byte != 0).into())),
            (Class::Int, 1) => each(bytes, take, |bytes| Int(i8::from_le_bytes(bytes).into())),
            (Class::Int, 2) => each(bytes, take, |bytes| Int(i16::from_le_bytes(bytes).into())),
            (Class::Int, 4) => each(bytes, take, |bytes| Int(i32::from_le_bytes(bytes).into())),
            (Class::Int, _) => each(bytes, take, |bytes| Int(i64::from_le_bytes(bytes))),
            (Class::UInt, 1) => each(bytes, take, |[byte]| Int(byte.into())),
            (Class::UInt, 2) => each(bytes, take, |bytes| Int(u16::from_le_bytes(bytes).into())),
            (Class::UInt, 4) => each(bytes, take, |bytes| Int(u32::from_le_bytes(bytes).into())),
            (Class::UInt, _) => each(bytes, take, |bytes| UInt(u64::from_le_bytes(bytes))),
            (Class::BFloat, _) => each(bytes, take, |bytes| Single(bf16::from_le_bytes(bytes).to_f32())),
            (Class::Float, 2) => each(bytes, take, |bytes| Single(f16::from_le_bytes(bytes).to_f32())),
            (Class::Float, 4) => each(bytes, take, |bytes| Single(f32::from_le_bytes(bytes))),
            (Class::Float, 8) => each(bytes, take, |bytes| Double(f64::from_le_bytes(bytes))),
            (Class::Float, _) => each(bytes, take, |bytes| Double(extended(u128::from_le_bytes(bytes)))),
        }
    }

    /// Reads `count` numbers as ids.
    pub(crate) fn texts(self, reader: &mut dyn Read, count: usize) -> Result<Vec<String>, Fault> {
        let (mut texts, mut meter) = (Vec::new(), memory::Meter::default());
        self.stream(reader, count, |number| meter.push(&mut texts, 24, number.to_string()))?;
        Ok(texts)
    }
}

fn each<const N: usize>(
    bytes: &[u8],
    mut take: impl FnMut(Number) -> Result<(), Fault>,
    decode: impl Fn([u8; N]) -> Number,
) -> Result<(), Fault> {
    for &number in bytes.as_chunks().0 {
        take(decode(number))?;
    }
    Ok(())
}

/// An x87 extended float: 64 bits of significand, 15 of exponent, the sign, then padding.
fn extended(bits: u128) -> f64 {
    let magnitude = libm::scalbn(bits as u64 as f64, i32::from((bits >> 64) as u16 & 0x7fff) - 16_383 - 63);
    if (bits >> 79) & 1 == 1 { -magnitude } else { magnitude }
}
