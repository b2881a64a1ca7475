//! A block log that is read without the directory's lock, and never written.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::{Base, BlockBytes, BlockLog, FileLog, Frame, LogError, LogReader};
use crate::primitives::ids::{BlockHash, Height};

/// The blocks that a log had when it was opened. The log is append-only, so a concurrent writer cannot change them.
#[derive(Debug)]
pub(crate) struct ReadOnlyLog {
    log: FileLog,
    path: PathBuf,
}

impl ReadOnlyLog {
    /// Opens the log in a directory and verifies its last segment. A torn tail is skipped and left in place.
    pub(crate) fn open(dir: &Path) -> Result<Self, LogError> {
        let reader = LogReader::open_read_only(dir)?;
        let path = reader.path().to_owned();
        let (end, next_height, _) = reader.find_end()?;
        reader.sync()?;
        let file = File::open(&path).map_err(|error| LogError::io(&path, error))?;
        Ok(Self { log: FileLog::over(file, dir, &reader, end, next_height), path })
    }

    fn refusal(&self) -> LogError {
        let source = io::Error::new(io::ErrorKind::ReadOnlyFilesystem, "the chain was opened read-only");
        LogError::Io { file: self.path.clone(), source }
    }
}

impl BlockBytes for ReadOnlyLog {
    fn read_part(&self, offset: u64, range: Range<u32>) -> Result<Vec<u8>, LogError> {
        self.log.read_part(offset, range)
    }

    fn base(&self) -> Option<Arc<Base>> {
        self.log.base()
    }
}

impl BlockLog for ReadOnlyLog {
    fn params(&self) -> &[u8] {
        self.log.params()
    }

    fn append(&self, _height: Height, _payload: &[u8]) -> Result<u64, LogError> {
        Err(self.refusal())
    }

    fn append_unsynced(&self, _height: Height, _payload: &[u8]) -> Result<u64, LogError> {
        Err(self.refusal())
    }

    fn sync(&self) -> Result<(), LogError> {
        Ok(())
    }

    fn read(&self, offset: u64) -> Result<Frame, LogError> {
        self.log.read(offset)
    }

    fn start(&self) -> u64 {
        self.log.start()
    }

    fn end(&self) -> u64 {
        self.log.end()
    }

    fn tip(&self) -> Option<Height> {
        self.log.tip()
    }

    fn close(&self, _tip_hash: BlockHash) -> Result<(), LogError> {
        Ok(())
    }
}
