//! Keeps write errors from the `zip` library, which prints its own debug text on stderr if it cannot close an archive.

use std::io::{self, Read, Seek, SeekFrom, Write};

/// Lets `write` write an archive to `inner`. An error of `inner` is reported only afterwards, and takes precedence.
pub(crate) fn write_zip<W: Write, T, E: From<io::Error>>(
    inner: W,
    write: impl FnOnce(&mut ZipOutput<W>) -> Result<T, E>,
) -> Result<T, E> {
    let mut output = ZipOutput { inner, error: None, position: 0, end: 0 };
    let result = write(&mut output);
    output.attempt(W::flush);
    match output.error {
        Some(error) => Err(error.into()),
        None => result,
    }
}

/// After its first error it discards all bytes, but still counts them: the library computes sizes from positions.
pub(crate) struct ZipOutput<W> {
    inner: W,
    error: Option<io::Error>,
    position: u64,
    end: u64,
}

impl<W> ZipOutput<W> {
    fn attempt<T>(&mut self, operation: impl FnOnce(&mut W) -> io::Result<T>) -> Option<T> {
        if self.error.is_some() {
            return None;
        }
        match operation(&mut self.inner) {
            Ok(value) => Some(value),
            Err(error) => {
                self.error = Some(error);
                None
            }
        }
    }

    fn move_to(&mut self, position: u64) {
        self.position = position;
        self.end = self.end.max(position);
    }
}

impl<W: Write> Write for ZipOutput<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.attempt(|inner| inner.write_all(bytes));
        self.move_to(self.position + bytes.len() as u64);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.attempt(W::flush);
        Ok(())
    }
}

impl<W: Seek> Seek for ZipOutput<W> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let counted = match to {
            SeekFrom::Start(position) => position,
            SeekFrom::Current(offset) => self.position.saturating_add_signed(offset),
            SeekFrom::End(offset) => self.end.saturating_add_signed(offset),
        };
        let position = self.attempt(|inner| inner.seek(to)).unwrap_or(counted);
        self.move_to(position);
        Ok(position)
    }
}

/// Appending to an archive reads its directory first.
impl<W: Read> Read for ZipOutput<W> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.inner.read(buffer)?;
        self.move_to(self.position + length as u64);
        Ok(length)
    }
}
