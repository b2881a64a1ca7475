//! Opens a text file as UTF-8, whether it is compressed, has a byte order mark, or has a named encoding.
//!
//! Nothing is guessed. UTF-8 passes through unchecked: each reader validates it, and names the line that is invalid.

use std::borrow::Cow;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::sync::Arc;

use encoding_rs::{DecoderResult, Encoding, UTF_8};

use super::bad_lines::GoodLines;
use crate::files::Compression;
use crate::files::error::Fault;
use crate::files::source::Source;

const BUFFER: usize = 1 << 16;
/// These first bytes decide whether a file is text.
const SNIFFED_BYTES: usize = 512;

type Reader = Box<dyn BufRead + Send>;

/// The encoding of a label as browsers or Python spell it.
pub(crate) fn encoding(label: &str) -> Result<&'static Encoding, Fault> {
    let plain = label.to_ascii_lowercase().replace('_', "-");
    let alias = match &*plain {
        "cp932" => "shift_jis",
        "cp936" => "gbk",
        "cp949" => "euc-kr",
        "cp950" => "big5",
        "latin-1" => "latin1",
        "mac-roman" => "macintosh",
        "utf-8-sig" => "utf-8",
        other => other,
    };
    [label, alias].iter().find_map(|label| Encoding::for_label_no_replacement(label.as_bytes())).ok_or_else(
        || {
            Fault::usage(format!(
                "--encoding: {label:?} is unknown; use a name such as windows-1251 or shift_jis"
            ))
        },
    )
}

fn decompressed(source: &Source) -> Result<Reader, Fault> {
    let mut reader = buffered(source.reader()?);
    Ok(Compression::of_content(reader.fill_buf()?).reader(reader)?)
}

/// Begins a copy with the byte order mark of UTF-8 if the file has one of any encoding. Excel recognises UTF-8 by it.
pub(crate) fn copy_byte_order_mark(source: &Source, to: &mut impl Write) -> Result<(), Fault> {
    if Encoding::for_bom(decompressed(source)?.fill_buf()?).is_some() {
        to.write_all("\u{feff}".as_bytes())?;
    }
    Ok(())
}

/// The text, and the byte that ends its lines.
pub(crate) fn open_lines(source: &Source) -> Result<(Reader, u8), Fault> {
    let mut inner = open(source)?;
    let start = inner.fill_buf()?;
    let line_end = if start.contains(&b'\r') && !start.contains(&b'\n') { b'\r' } else { b'\n' };
    if let Some(bad_lines) = &source.bad_lines {
        inner = Box::new(GoodLines::new(inner, line_end, Arc::clone(bad_lines)));
    }
    Ok((inner, line_end))
}

pub(super) fn open(source: &Source) -> Result<Reader, Fault> {
    if source.converted_from.is_some() {
        // It is UTF-8, whatever its first cell looks like.
        return Ok(buffered(source.reader()?));
    }

    let mut reader = decompressed(source)?;
    let (encoding, mark) = encoding_of(reader.fill_buf()?, source);
    reader.consume(mark);
    if encoding != UTF_8 {
        let decoder = encoding.new_decoder_without_bom_handling();
        reader = buffered(Recoded { inner: reader, decoder, end: None, decoded: io::Cursor::default() });
    }
    if has_early_nul(reader.fill_buf()?) {
        return Err(Fault::content(
            "the file is not text in UTF-8; check its extension, save it as UTF-8, or name its encoding, such as \
             --encoding utf-16le",
        ));
    }
    Ok(reader)
}

/// The encoding, and the length of the byte order mark, which overrides a named one.
fn encoding_of(start: &[u8], source: &Source) -> (&'static Encoding, usize) {
    Encoding::for_bom(start).unwrap_or((source.encoding.unwrap_or(UTF_8), 0))
}

/// Whether the file has another encoding than UTF-8.
pub(crate) fn is_recoded(source: &Source) -> Result<bool, Fault> {
    Ok(encoding_of(decompressed(source)?.fill_buf()?, source).0 != UTF_8)
}

/// Whether a NUL lies in the first line, or right after it. UTF-16 and binary data may be valid as UTF-8, but have one.
fn has_early_nul(start: &[u8]) -> bool {
    let start = &start[..start.len().min(SNIFFED_BYTES)];
    memchr::memchr(0, start).is_some_and(|nul| !start[..nul.saturating_sub(1)].contains(&b'\n'))
}

fn buffered(reader: impl Read + Send + 'static) -> Reader {
    Box::new(BufReader::with_capacity(BUFFER, reader))
}

/// Unlike `encoding_rs_io`, which replaces invalid bytes, this fails at them.
struct Recoded {
    inner: Reader,
    decoder: encoding_rs::Decoder,
    decoded: io::Cursor<Vec<u8>>,
    /// Why no more text follows `decoded`. An error waits for that to be read, so that it comes in its own line.
    end: Option<DecoderResult>,
}

impl Read for Recoded {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.decoded.fill_buf()?.is_empty() && self.end.is_none() {
            let bytes = self.inner.fill_buf()?;
            let is_last = bytes.is_empty();
            let mut text = vec![0; BUFFER];
            let (result, read, written) =
                self.decoder.decode_to_utf8_without_replacement(bytes, &mut text, is_last);
            self.inner.consume(read);
            text.truncate(written);
            self.decoded = io::Cursor::new(text);
            self.end = (is_last || matches!(result, DecoderResult::Malformed(..))).then_some(result);
        }

        if self.decoded.fill_buf()?.is_empty() && matches!(self.end, Some(DecoderResult::Malformed(..))) {
            let name = self.decoder.encoding().name().trim_end_matches("LE").trim_end_matches("BE");
            let message =
                format!("invalid {name}; save the file as UTF-8, or name its encoding with --encoding");
            return Err(io::Error::new(io::ErrorKind::InvalidData, message));
        }
        self.decoded.read(buffer)
    }
}

/// [`str::from_utf8`] with SIMD, which is far faster on long texts beyond ASCII.
pub(crate) fn as_utf8(bytes: &[u8]) -> Option<&str> {
    match UTF_8.decode_without_bom_handling_and_without_replacement(bytes) {
        Some(Cow::Borrowed(text)) => Some(text),
        _ => None,
    }
}
