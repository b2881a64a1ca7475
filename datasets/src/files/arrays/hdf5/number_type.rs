//! The type of a dataset's numbers. HDF5 describes it by bit fields, so its size alone does not identify it.

use hdf5_reader::io::Cursor;
use hdf5_reader::{Dataset, Datatype};

use super::error::{damaged, no_numbers, unreadable, unsupported};
use crate::files::error::Fault;
use crate::files::memory;
use crate::files::rows::elements::{Class, Element};

// The classes and flags of a datatype message.
const CLASS_MASK: u8 = 0x0f;
const CLASS_FLOAT: u8 = 1;
const CLASS_ENUM: u8 = 8;
const BIG_ENDIAN: u8 = 0x01;
const SIGNED: u8 = 0x08;
const NORMALIZATION_MASK: u8 = 0x30;
const IMPLIED_LEADING_ONE: u8 = 0x20;
const VAX_ORDER: u8 = 0x40;

const FLOAT16: Float = Float::ieee(5, 10);
const BFLOAT16: Float = Float::ieee(8, 7);
const FLOAT32: Float = Float::ieee(8, 23);
const FLOAT64: Float = Float::ieee(11, 52);

pub(super) fn is_number(datatype: &Datatype) -> bool {
    // h5py stores Booleans as an enumeration.
    let stored = if let Datatype::Enum { base, .. } = datatype { base } else { datatype };
    matches!(
        stored,
        Datatype::FixedPoint { size: 1 | 2 | 4 | 8, .. } | Datatype::FloatingPoint { size: 2 | 4 | 8, .. }
    )
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct BitField {
    offset: u32,
    width: u32,
}

impl BitField {
    const fn fits(self, bytes: usize) -> bool {
        self.width > 0 && (self.offset + self.width) as usize <= 8 * bytes
    }

    const fn unsigned(self, word: u64) -> u64 {
        (word << (u64::BITS - self.offset - self.width)) >> (u64::BITS - self.width)
    }

    const fn signed(self, word: u64) -> i64 {
        (word << (u64::BITS - self.offset - self.width)).cast_signed() >> (u64::BITS - self.width)
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Float {
    sign: BitField,
    exponent: BitField,
    mantissa: BitField,
    bias: u32,
}

impl Float {
    const fn ieee(exponent_bits: u32, mantissa_bits: u32) -> Self {
        Self {
            sign: BitField { offset: mantissa_bits + exponent_bits, width: 1 },
            exponent: BitField { offset: mantissa_bits, width: exponent_bits },
            mantissa: BitField { offset: 0, width: mantissa_bits },
            bias: (1 << (exponent_bits - 1)) - 1,
        }
    }

    fn value(self, word: u64) -> f64 {
        let exponent = self.exponent.unsigned(word);
        let mantissa = self.mantissa.unsigned(word);
        if exponent == self.exponent.unsigned(u64::MAX) && mantissa != 0 {
            return f64::NAN;
        }

        let magnitude = if exponent == self.exponent.unsigned(u64::MAX) {
            f64::INFINITY
        } else {
            let leading_one = u64::from(exponent > 0) << self.mantissa.width;
            let power = (exponent.max(1) as i32)
                .saturating_sub_unsigned(self.bias.saturating_add(self.mantissa.width));
            libm::scalbn((leading_one | mantissa) as f64, power)
        };
        if self.sign.unsigned(word) == 0 { magnitude } else { -magnitude }
    }
}

/// The fields of a datatype message for an integer or a float.
struct Message {
    flags: u8,
    size: usize,
    /// The bits that are not padding.
    significant: BitField,
    float: Option<Float>,
}

impl Message {
    fn parse(cursor: &mut Cursor<'_>) -> hdf5_reader::error::Result<Self> {
        let [class, flags, sign_offset, _] = cursor.read_u32_le()?.to_le_bytes();
        let size = cursor.read_u32_le()? as usize;
        if class & CLASS_MASK == CLASS_ENUM {
            // The message of the base type follows.
            return Self::parse(cursor);
        }

        let significant =
            BitField { offset: cursor.read_u16_le()?.into(), width: cursor.read_u16_le()?.into() };
        let float = match class & CLASS_MASK {
            CLASS_FLOAT => Some(Float {
                sign: BitField { offset: sign_offset.into(), width: 1 },
                exponent: BitField { offset: cursor.read_u8()?.into(), width: cursor.read_u8()?.into() },
                mantissa: BitField { offset: cursor.read_u8()?.into(), width: cursor.read_u8()?.into() },
                bias: cursor.read_u32_le()?,
            }),
            _ => None,
        };
        Ok(Self { flags, size, significant, float })
    }
}

#[derive(Clone, Copy)]
enum Representation {
    /// The bits are those of an [`Element`].
    Standard,
    PaddedInteger(BitField),
    /// Widened to float64.
    CustomFloat(Float),
}

/// Converts stored numbers to a little-endian type that the other readers know.
#[derive(Clone, Copy)]
pub(super) struct NumberType {
    /// The type after the conversion.
    pub(super) element: Element,
    stored_size: usize,
    big_endian: bool,
    representation: Representation,
}

impl NumberType {
    pub(super) fn of(dataset: &Dataset) -> Result<Self, Fault> {
        match dataset.dtype() {
            datatype if is_number(datatype) => {}
            Datatype::FixedPoint { size, .. } | Datatype::FloatingPoint { size, .. } => {
                return Err(unsupported(format_args!("its numbers have {} bits", 8 * u32::from(*size))));
            }
            _ => return Err(no_numbers()),
        }
        let bytes = dataset.raw_datatype().map_err(unreadable)?;
        let message = Message::parse(&mut Cursor::new(&bytes)).map_err(unreadable)?;

        let (element, representation) = match message.float {
            Some(float) => float_type(&message, float)?,
            None => integer_type(&message)?,
        };
        Ok(Self {
            element,
            stored_size: message.size,
            big_endian: message.flags & BIG_ENDIAN != 0,
            representation,
        })
    }

    pub(super) fn convert(self, bytes: &mut Vec<u8>) -> Result<(), Fault> {
        let size = self.stored_size;
        if self.big_endian {
            bytes.chunks_exact_mut(size).for_each(<[u8]>::reverse);
        }

        match self.representation {
            Representation::Standard => {}
            Representation::PaddedInteger(field) => {
                for number in bytes.chunks_exact_mut(size) {
                    let value = match self.element.class {
                        Class::Int => field.signed(word(number)).to_le_bytes(),
                        _ => field.unsigned(word(number)).to_le_bytes(),
                    };
                    number.copy_from_slice(&value[..size]);
                }
            }
            Representation::CustomFloat(float) => {
                memory::check((bytes.len() / size * size_of::<f64>()) as u64)?;
                *bytes = bytes
                    .chunks_exact(size)
                    .flat_map(|number| float.value(word(number)).to_le_bytes())
                    .collect();
            }
        }
        Ok(())
    }
}

fn integer_type(message: &Message) -> Result<(Element, Representation), Fault> {
    if !message.significant.fits(message.size) {
        return Err(damaged("the bits of an integer lie outside its bytes"));
    }

    let class = if message.flags & SIGNED == 0 { Class::UInt } else { Class::Int };
    let representation = if message.significant.width as usize == 8 * message.size {
        Representation::Standard
    } else {
        Representation::PaddedInteger(message.significant)
    };
    Ok((Element::little(class, message.size), representation))
}

fn float_type(message: &Message, float: Float) -> Result<(Element, Representation), Fault> {
    if ![float.sign, float.exponent, float.mantissa].iter().all(|field| field.fits(message.size)) {
        return Err(damaged("the bits of a float lie outside its bytes"));
    }
    if message.flags & (NORMALIZATION_MASK | VAX_ORDER) != IMPLIED_LEADING_ONE {
        return Err(unsupported("its floats are not normalised or ordered as in IEEE 754"));
    }
    if float.exponent.width > FLOAT64.exponent.width || float.mantissa.width > FLOAT64.mantissa.width {
        return Err(unsupported("its floats do not fit float64"));
    }

    Ok(match (message.size, float) {
        (2, FLOAT16) | (4, FLOAT32) | (8, FLOAT64) => {
            (Element::little(Class::Float, message.size), Representation::Standard)
        }
        (2, BFLOAT16) => (Element::little(Class::BFloat, message.size), Representation::Standard),
        _ => (Element::little(Class::Float, size_of::<f64>()), Representation::CustomFloat(float)),
    })
}

/// A little-endian number of up to eight bytes.
fn word(bytes: &[u8]) -> u64 {
    let mut word = [0; size_of::<u64>()];
    word[..bytes.len()].copy_from_slice(bytes);
    u64::from_le_bytes(word)
}
