//! The canonical binary encoding of everything that is hashed, signed or stored.
//!
//! Encoding cannot fail. Each value has exactly one encoding, and decoders reject any other: overlong varints, flags
//! other than 0 and 1, and trailing bytes. A [`Reader`] checks each declared length against the remaining input
//! *before* allocating.

#[cfg(test)]
mod tests;

use tensor_kernels::KernelError;

/// A value with a canonical encoding.
pub trait Encode {
    /// Appends the canonical bytes.
    fn encode(&self, writer: &mut Writer);

    /// An estimate of the encoded size, used to preallocate the buffer.
    fn size_hint(&self) -> usize {
        0
    }

    /// The canonical bytes.
    fn to_bytes(&self) -> Vec<u8> {
        let mut writer = Writer::with_capacity(self.size_hint());
        self.encode(&mut writer);
        writer.into_bytes()
    }
}

/// A value that can be decoded from its canonical encoding.
pub trait Decode: Sized {
    /// Decodes one value and advances the reader past it.
    ///
    /// # Errors
    /// The input is not a canonical encoding of this type.
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError>;

    /// Decodes a value that spans all of `bytes`.
    ///
    /// # Errors
    /// There are trailing bytes. Otherwise the same as [`decode`](Self::decode).
    fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        let value = Self::decode(&mut reader)?;
        reader.finish()?;
        Ok(value)
    }
}

/// Why input is not a valid canonical encoding.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum DecodeError {
    /// The input ends too early, or a declared length exceeds it.
    #[error("unexpected end of input: {needed} bytes needed, {left} left")]
    UnexpectedEnd {
        /// Minimum number of bytes needed.
        needed: u64,
        /// Number of bytes remaining.
        left: usize,
    },
    /// There are bytes after the end of the value.
    #[error("{left} bytes left over")]
    TrailingBytes {
        /// Number of trailing bytes.
        left: usize,
    },
    /// A variable-length integer is longer than needed or too large for its type.
    #[error("variable-length integer is not minimal or out of range")]
    Varint,
    /// A tag byte matches no variant.
    #[error("{what}: unknown tag {got}")]
    UnknownTag {
        /// What was being decoded.
        what: &'static str,
        /// The byte found.
        got: u8,
    },
    /// A string is not valid UTF-8.
    #[error("text is not UTF-8")]
    NotUtf8,
    /// The value is well-formed but violates an invariant of its type.
    #[error("invalid {what}")]
    Invalid {
        /// Which value.
        what: &'static str,
    },
    /// The kernels rejected a decoded vector.
    #[error("vector: {0}")]
    Vector(#[from] KernelError),
}

/// A buffer for writing canonical encodings. Fixed-width integers are little-endian.
#[derive(Debug, Clone, Default)]
pub struct Writer {
    bytes: Vec<u8>,
}

macro_rules! write_fixed {
    ($($int:ident)*) => {$(
        #[doc = concat!("Appends an ", stringify!($int), ".")]
        pub fn $int(&mut self, value: $int) {
            self.raw(&value.to_le_bytes());
        }
    )*};
}

impl Writer {
    /// An empty writer.
    #[must_use]
    pub const fn new() -> Self {
        Self { bytes: Vec::new() }
    }

    /// An empty writer with capacity for `bytes` bytes.
    #[must_use]
    pub fn with_capacity(bytes: usize) -> Self {
        Self { bytes: Vec::with_capacity(bytes) }
    }

    write_fixed!(u8 u16 u32 u64 i8 i16 i64 i128);

    /// Appends a flag: one byte, 0 or 1. An optional value is a flag and, if set, the value.
    pub fn bool(&mut self, value: bool) {
        self.u8(u8::from(value));
    }

    /// Appends an unsigned LEB128 integer: seven bits a byte, lowest first.
    pub fn varint(&mut self, value: u64) {
        self.leb128(u128::from(value));
    }

    /// Appends a signed integer as the LEB128 of its zigzag form (0, -1, 1, -2 → 0, 1, 2, 3).
    pub fn zigzag(&mut self, value: i128) {
        self.leb128(((value << 1) ^ (value >> 127)).cast_unsigned());
    }

    /// Appends a length (varint) and the bytes.
    pub fn bytes(&mut self, bytes: &[u8]) {
        self.varint(bytes.len() as u64);
        self.raw(bytes);
    }

    /// Appends text as its UTF-8 [`bytes`](Self::bytes).
    pub fn str(&mut self, text: &str) {
        self.bytes(text.as_bytes());
    }

    /// Appends bytes without a length prefix.
    pub fn raw(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    /// Appends zeros, and returns them to be filled.
    pub(crate) fn zeros(&mut self, len: usize) -> &mut [u8] {
        let start = self.bytes.len();
        self.bytes.resize(start + len, 0);
        &mut self.bytes[start..]
    }

    /// Forgets the bytes, and keeps their memory.
    pub(crate) fn clear(&mut self) {
        self.bytes.clear();
    }

    /// The bytes collected so far.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Consumes the writer and returns its bytes.
    #[must_use]
    pub fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }

    fn leb128(&mut self, mut value: u128) {
        while value >= 0x80 {
            self.bytes.push((value & 0x7f) as u8 | 0x80);
            value >>= 7;
        }
        self.bytes.push(value as u8); // below 0x80
    }
}

/// A bounds-checked cursor for reading canonical encodings.
#[derive(Debug, Clone)]
pub struct Reader<'a> {
    left: &'a [u8],
}

macro_rules! read_fixed {
    ($($int:ident)*) => {$(
        #[doc = concat!("Reads an ", stringify!($int), ".\n\n# Errors\nToo few bytes.")]
        pub fn $int(&mut self) -> Result<$int, DecodeError> {
            self.array().map($int::from_le_bytes)
        }
    )*};
}

impl<'a> Reader<'a> {
    /// Reads from the start of `bytes`.
    #[must_use]
    pub const fn new(bytes: &'a [u8]) -> Self {
        Self { left: bytes }
    }

    read_fixed!(u8 u16 u32 u64 i8 i16 i64 i128);

    /// Reads a flag.
    ///
    /// # Errors
    /// The byte is neither 0 nor 1, or the input has ended.
    pub fn bool(&mut self) -> Result<bool, DecodeError> {
        match self.u8()? {
            0 => Ok(false),
            1 => Ok(true),
            got => Err(DecodeError::UnknownTag { what: "flag", got }),
        }
    }

    /// Reads an unsigned LEB128 integer.
    ///
    /// # Errors
    /// The encoding is overlong, exceeds 64 bits, or is truncated.
    pub fn varint(&mut self) -> Result<u64, DecodeError> {
        u64::try_from(self.leb128()?).map_err(|_| DecodeError::Varint)
    }

    /// Reads a signed zigzag LEB128 integer.
    ///
    /// # Errors
    /// The encoding is overlong, exceeds 128 bits, or is truncated.
    pub fn zigzag(&mut self) -> Result<i128, DecodeError> {
        let value = self.leb128()?;
        Ok((value >> 1).cast_signed() ^ -(value & 1).cast_signed())
    }

    /// Reads the number of items that follow, each at least `min_item_bytes` long. The count is checked against the
    /// remaining input, so it is safe to allocate for.
    ///
    /// # Errors
    /// The remaining input is too short for that many items, or the varint is invalid.
    pub fn count(&mut self, min_item_bytes: usize) -> Result<usize, DecodeError> {
        let declared = self.varint()?;
        let needed = declared.saturating_mul(min_item_bytes as u64);
        match usize::try_from(declared) {
            Ok(count) if needed <= self.left.len() as u64 => Ok(count),
            _ => Err(DecodeError::UnexpectedEnd { needed, left: self.left.len() }),
        }
    }

    /// Reads length-prefixed bytes, without copying them.
    ///
    /// # Errors
    /// The length exceeds the remaining input, or the varint is invalid.
    pub fn bytes(&mut self) -> Result<&'a [u8], DecodeError> {
        let len = self.count(1)?;
        self.raw(len)
    }

    /// Reads length-prefixed UTF-8 text, without copying it.
    ///
    /// # Errors
    /// The bytes are not UTF-8. Otherwise the same as [`bytes`](Self::bytes).
    pub fn str(&mut self) -> Result<&'a str, DecodeError> {
        std::str::from_utf8(self.bytes()?).map_err(|_| DecodeError::NotUtf8)
    }

    /// Reads `len` bytes, without copying them.
    ///
    /// # Errors
    /// The input is too short.
    pub fn raw(&mut self, len: usize) -> Result<&'a [u8], DecodeError> {
        let end = DecodeError::UnexpectedEnd { needed: len as u64, left: self.left.len() };
        let (read, left) = self.left.split_at_checked(len).ok_or(end)?;
        self.left = left;
        Ok(read)
    }

    /// Reads `N` bytes into an array.
    ///
    /// # Errors
    /// The input is too short.
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        let end = DecodeError::UnexpectedEnd { needed: N as u64, left: self.left.len() };
        let (read, left) = self.left.split_first_chunk().ok_or(end)?;
        self.left = left;
        Ok(*read)
    }

    /// Number of bytes left.
    #[must_use]
    pub const fn remaining(&self) -> usize {
        self.left.len()
    }

    /// Checks that all input was consumed.
    ///
    /// # Errors
    /// There are trailing bytes.
    pub const fn finish(self) -> Result<(), DecodeError> {
        match self.left.len() {
            0 => Ok(()),
            left => Err(DecodeError::TrailingBytes { left }),
        }
    }

    fn leb128(&mut self) -> Result<u128, DecodeError> {
        let (mut value, mut shift) = (0_u128, 0);
        loop {
            let byte = self.u8()?;
            let bits = u128::from(byte & 0x7f);
            // 18 full groups make 126 bits: the 19th may hold two.
            if shift > 126 || (shift == 126 && bits > 3) {
                return Err(DecodeError::Varint);
            }
            value |= bits << shift;
            shift += 7;
            match byte {
                0 if shift > 7 => return Err(DecodeError::Varint), // the byte before it could have ended it
                0..0x80 => return Ok(value),
                _ => {}
            }
        }
    }
}
