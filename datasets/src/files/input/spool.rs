//! Temporary files for input. The converted parts of a table share one, since a process may open only a few hundred.

use std::fs::File;
use std::io::{self, BufWriter, Read, Seek, SeekFrom, Write};
use std::sync::{Arc, Mutex, PoisonError};

use crate::files::error::Fault;

const BUFFER_BYTES: usize = 1 << 16;

/// A temporary file that is created on first use. It has no name, so nothing is left of it however the process ends.
#[derive(Debug, Default)]
pub(crate) struct Spool(Option<Arc<Mutex<File>>>);

impl Spool {
    pub(crate) fn append(
        &mut self,
        write: impl FnOnce(&mut dyn Write) -> Result<(), Fault>,
    ) -> Result<Segment, Fault> {
        let shared = match &mut self.0 {
            Some(shared) => shared,
            empty => empty.insert(Arc::new(Mutex::new(create()?))),
        };
        let mut file = shared.lock().unwrap_or_else(PoisonError::into_inner);
        let position = file.seek(SeekFrom::End(0))?;

        let mut out = BufWriter::with_capacity(BUFFER_BYTES, TemporaryWriter(&file));
        write(&mut out)?;
        out.flush()?;
        drop(out);

        Ok(Segment { file: Arc::clone(shared), position, end: file.stream_position()? })
    }
}

/// Reads what one [`Spool::append`] has written. Each clone has its own position.
#[derive(Debug, Clone)]
pub(crate) struct Segment {
    file: Arc<Mutex<File>>,
    position: u64,
    end: u64,
}

impl Read for Segment {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut file = self.file.lock().unwrap_or_else(PoisonError::into_inner);
        file.seek(SeekFrom::Start(self.position))?;
        let length = (&*file).take(self.end - self.position).read(buffer)?;
        self.position += length as u64;
        Ok(length)
    }
}

/// A copy of standard input. A command may read a file several times, so the first copy is kept.
pub(crate) fn standard_input() -> io::Result<Arc<File>> {
    static COPY: Mutex<Option<Arc<File>>> = Mutex::new(None);
    let mut copy = COPY.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(copy) = &*copy {
        return Ok(Arc::clone(copy));
    }

    let file = create()?;
    let mut out = BufWriter::with_capacity(BUFFER_BYTES, TemporaryWriter(&file));
    io::copy(&mut io::stdin().lock(), &mut out)?;
    out.flush()?;
    drop(out);
    Ok(Arc::clone(copy.insert(Arc::new(file))))
}

fn create() -> io::Result<File> {
    tempfile::tempfile().map_err(temporary_file_error)
}

/// Names the temporary folder, which is often on another disk than the user's file.
pub(crate) fn temporary_file_error(error: io::Error) -> io::Error {
    let folder = std::env::temp_dir();
    let variable = if cfg!(windows) { "TMP" } else { "TMPDIR" };
    let remedy = match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => "free some space, or set",
        _ => "set",
    };
    let message =
        format!("cannot write a temporary file in {}: {error}; {remedy} {variable}", folder.display());
    io::Error::new(error.kind(), message)
}

/// Tells errors in writing a temporary file from those in reading its source.
struct TemporaryWriter<'a>(&'a File);

impl Write for TemporaryWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes).map_err(temporary_file_error)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush().map_err(temporary_file_error)
    }
}
