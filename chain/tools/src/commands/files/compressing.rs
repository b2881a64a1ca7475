//! Compresses an output on another thread. The table writers take a `File`, so they get one end of a pipe.

use std::fs::File;
use std::io::{self, BufReader};
use std::panic::resume_unwind;
use std::sync::{Mutex, PoisonError};
use std::thread::{self, JoinHandle};

use tensor_datasets::files::Compression;

use crate::platform;

/// The usual capacity of a pipe.
const BUFFER_BYTES: usize = 64 << 10;

/// The thread that compresses one output, while there is one.
#[derive(Default)]
pub(super) struct Compressing(Mutex<Option<JoinHandle<io::Result<()>>>>);

impl Compressing {
    /// Returns the pipe whose bytes are compressed into `file`. If that fails, the pipe breaks.
    pub(super) fn start(&self, compression: Compression, file: File) -> io::Result<File> {
        let (reader, writer) = io::pipe()?;
        let mut compressor = compression.writer(file)?;
        let thread = thread::Builder::new().name("compress".to_owned()).spawn(move || {
            io::copy(&mut BufReader::with_capacity(BUFFER_BYTES, reader), &mut compressor)?;
            compressor.finish().map(drop)
        })?;

        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(thread);
        platform::duplicate(writer)
    }

    /// Waits until the file is complete, or gives the reason why it is not. The pipe must be closed or broken.
    pub(super) fn finish(&self) -> io::Result<()> {
        let Some(thread) = self.0.lock().unwrap_or_else(PoisonError::into_inner).take() else {
            return Ok(());
        };
        thread.join().unwrap_or_else(|panic| resume_unwind(panic))
    }
}
