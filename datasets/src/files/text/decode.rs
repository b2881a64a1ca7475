//! Opens a text file as UTF-8, whether it is gzipped, has a byte order mark, or is UTF-16.

use std::borrow::Cow;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;

use flate2::bufread::MultiGzDecoder;

use crate::files::error::Fault;

const BUFFER: usize = 1 << 16;

pub(super) fn open(path: &Path) -> Result<Box<dyn BufRead>, Fault> {
    let mut reader: Box<dyn BufRead> = Box::new(BufReader::with_capacity(BUFFER, File::open(path)?));
    if reader.fill_buf()?.starts_with(&[0x1f, 0x8b]) {
        reader = Box::new(BufReader::with_capacity(BUFFER, MultiGzDecoder::new(reader)));
    }
    // The length of the mark, and for UTF-16 whether it is big-endian.
    let (mark, utf16) = match *reader.fill_buf()? {
        [0xef, 0xbb, 0xbf, ..] => (3, None),
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => {
            return Err(Fault::content("the file is UTF-32; save it as UTF-8"));
        }
        [0xff, 0xfe, ..] => (2, Some(false)),
        [0xfe, 0xff, ..] => (2, Some(true)),
        [1..=255, 0, 1..=255, 0, ..] => (0, Some(false)),
        [0, 1..=255, 0, 1..=255, ..] => (0, Some(true)),
        _ => (0, None),
    };
    reader.consume(mark);
    if let Some(big_endian) = utf16 {
        let decoder = Utf16 { inner: reader, big_endian, decoded: io::Cursor::default() };
        reader = Box::new(BufReader::with_capacity(BUFFER, decoder));
    }
    if reader.fill_buf()?.iter().take(512).any(|&byte| byte == 0) {
        return Err(Fault::content("the file is not text; check its extension"));
    }
    Ok(reader)
}

struct Utf16 {
    inner: Box<dyn BufRead>,
    big_endian: bool,
    decoded: io::Cursor<Vec<u8>>,
}

impl Utf16 {
    fn refill(&mut self) -> io::Result<()> {
        let unit = if self.big_endian { u16::from_be_bytes } else { u16::from_le_bytes };
        let mut bytes = Vec::new();
        self.inner.by_ref().take(BUFFER as u64).read_to_end(&mut bytes)?;
        // A surrogate pair must not be split between two pieces.
        if bytes.last_chunk().is_some_and(|&last| (0xd800..0xdc00).contains(&unit(last))) {
            self.inner.by_ref().take(2).read_to_end(&mut bytes)?;
        }
        let (units, rest) = bytes.as_chunks();
        let text: Result<String, _> = char::decode_utf16(units.iter().map(|&bytes| unit(bytes))).collect();
        let text = text.ok().filter(|_| rest.is_empty());
        let text = text.ok_or_else(|| {
            io::Error::new(io::ErrorKind::InvalidData, "invalid UTF-16; save the file as UTF-8")
        })?;
        self.decoded = io::Cursor::new(text.into_bytes());
        Ok(())
    }
}

impl Read for Utf16 {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.decoded.fill_buf()?.is_empty() {
            self.refill()?;
        }
        self.decoded.read(buffer)
    }
}

/// A cell as text. What is not UTF-8 is taken as Windows-1252, Excel's default, and is returned owned.
pub(super) fn text(bytes: &[u8]) -> Cow<'_, str> {
    /// The characters of 0x80 to 0x9f; all other bytes are their own code point.
    const HIGH: &str = "€\u{81}‚ƒ„…†‡ˆ‰Š‹Œ\u{8d}Ž\u{8f}\u{90}‘’“”•–—˜™š›œ\u{9d}žŸ";
    let character =
        |&byte: &u8| byte.checked_sub(0x80).and_then(|at| HIGH.chars().nth(at.into())).unwrap_or(byte.into());
    str::from_utf8(bytes).map_or_else(|_| bytes.iter().map(character).collect(), Cow::Borrowed)
}
