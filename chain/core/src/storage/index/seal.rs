//! The seal of a closed index: checksums of fjall's own files.
//!
//! fjall verifies the blocks of its tables but trusts its journals and version files, where one flipped bit can abort
//! the process or resurrect an old value. So their checksums are recorded on close and verified on open, before fjall
//! reads them. After a crash there is no seal, and fjall runs its normal recovery.
//!
//! An index in which a read has found damage gets an empty seal. That matches no files, so every release rebuilds it.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::primitives::atomic_io::{AtomicIoError, atomic_write, sync_dir};
use crate::primitives::encoding::Writer;
use crate::primitives::platform;

/// What the seal says of the files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    /// They are as they were left.
    Intact,
    /// There is no seal.
    Unsealed,
    /// They are not as they were left.
    Broken,
    /// Damage was found while the index was open.
    Damaged,
}

/// Compares the files of a directory with what the seal says of them.
pub(super) fn check(files: &Path, seal: &Path) -> io::Result<Verdict> {
    match fs::read(seal) {
        Ok(sealed) if sealed.is_empty() => Ok(Verdict::Damaged),
        Ok(sealed) if sealed == seal_of(files)? => Ok(Verdict::Intact),
        Ok(_) => Ok(Verdict::Broken),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Verdict::Unsealed),
        Err(error) => Err(error),
    }
}

/// Takes the seal away: from here on the files may change. Durably, or a power loss would cost a rebuild.
pub(super) fn remove(seal: &Path) -> io::Result<()> {
    fs::remove_file(seal)?;
    seal.parent().map_or(Ok(()), |dir| sync_dir(dir).map_err(io::Error::from))
}

/// Writes the seal when it is dropped: to be dropped after the database that it seals.
#[derive(Debug)]
pub(super) struct SealOnDrop {
    files: PathBuf,
    seal: PathBuf,
    is_discarded: AtomicBool,
    empties_journals: bool,
    /// The first damage that was found in the open database.
    damage: OnceLock<String>,
}

impl SealOnDrop {
    pub(super) const fn new(files: PathBuf, seal: PathBuf) -> Self {
        Self {
            files,
            seal,
            is_discarded: AtomicBool::new(false),
            empties_journals: false,
            damage: OnceLock::new(),
        }
    }

    /// Has the next open rebuild the index, even after a crash. Only the first call counts.
    pub(super) fn mark_damaged(&self, damage: String) {
        if self.damage.set(damage).is_ok() {
            let index = self.files.display();
            tracing::error!(%index, damage = self.damage(), "the index is damaged; it is rebuilt when it is opened again");
            self.write_empty_seal();
        }
    }

    pub(super) fn damage(&self) -> Option<&str> {
        self.damage.get().map(String::as_str)
    }

    fn write_empty_seal(&self) {
        if let Err(error) = atomic_write(&self.seal, &[]) {
            tracing::warn!(index = %self.files.display(), %error, "cannot mark the index for a rebuild");
        }
    }

    /// What the journals that the next opening would read take on the disk. A new one is sparse.
    pub(super) fn journal_bytes(&self) -> u64 {
        self.journals()
            .iter()
            .filter_map(|path| path.metadata().ok())
            .map(|file| platform::allocated_bytes(&file))
            .sum()
    }

    /// Has the journals emptied before the files are sealed. All that they hold must be in tables.
    pub(super) const fn empty_journals_first(&mut self) {
        self.empties_journals = true;
    }

    /// Oldest first.
    fn journals(&self) -> Vec<PathBuf> {
        let number = |path: &PathBuf| path.file_name()?.to_str()?.strip_suffix(".jnl")?.parse::<u64>().ok();
        let paths = fs::read_dir(&self.files).into_iter().flatten().flatten().map(|entry| entry.path());
        let mut journals: Vec<_> = paths.filter(|path| number(path).is_some()).collect();
        journals.sort_by_key(number);
        journals
    }

    /// The newest stays as an empty file: without any, fjall would not recover its sequence number from the tables.
    fn empty_journals(&self) -> io::Result<()> {
        let mut journals = self.journals();
        let Some(newest) = journals.pop() else { return Ok(()) };
        journals.iter().try_for_each(fs::remove_file)?;
        sync_dir(&self.files)?;
        // A new file: after a failed write, fjall may still flush the rest of its buffer to the old one.
        Ok(atomic_write(newest, &[])?)
    }

    pub(super) fn is_discarded(&self) -> bool {
        self.is_discarded.load(Ordering::Relaxed)
    }

    /// Has the files removed instead.
    pub(super) fn discard(&self) {
        self.is_discarded.store(true, Ordering::Relaxed);
    }
}

impl Drop for SealOnDrop {
    fn drop(&mut self) {
        if *self.is_discarded.get_mut() {
            if let Err(error) = fs::remove_dir_all(&self.files) {
                tracing::warn!(index = %self.files.display(), %error, "old index files stay until the next open");
            }
            // Its own directory, unless later generations are in it.
            drop(self.files.parent().map(fs::remove_dir));
            return;
        }
        // The first attempt may have met a full disk.
        if self.damage().is_some() {
            return self.write_empty_seal();
        }
        let emptied = if self.empties_journals { self.empty_journals() } else { Ok(()) };
        let sealed = emptied.and_then(|()| seal_of(&self.files)).map_err(AtomicIoError::from);
        if let Err(error) = sealed.and_then(|seal| atomic_write(&self.seal, &seal)) {
            tracing::warn!(index = %self.files.display(), %error, "index closed without a seal");
        }
    }
}

/// Names, lengths and checksums of all files but the tables, in order.
fn seal_of(dir: &Path) -> io::Result<Vec<u8>> {
    let mut writer = Writer::new();
    write_dir(dir, &mut writer)?;
    Ok(writer.into_bytes())
}

fn write_dir(dir: &Path, writer: &mut Writer) -> io::Result<()> {
    let mut entries = fs::read_dir(dir)?.collect::<io::Result<Vec<_>>>()?;
    entries.sort_by_key(fs::DirEntry::file_name);
    for entry in entries {
        let name = entry.file_name();
        let path = entry.path();
        writer.bytes(name.as_encoded_bytes());
        if !entry.file_type()?.is_dir() {
            let (len, crc) = checksum(&path)?;
            writer.u64(len);
            writer.u32(crc);
        } else if name != "tables" {
            write_dir(&path, writer)?;
        }
    }
    Ok(())
}

fn checksum(path: &Path) -> io::Result<(u64, u32)> {
    let mut file = File::open(path)?;
    let mut buffer = vec![0; 1 << 18];
    let mut len = 0;
    let mut crc = 0;
    loop {
        let read = file.read(&mut buffer)?;
        if read == 0 {
            return Ok((len, crc));
        }
        len += read as u64;
        crc = crc32c::crc32c_append(crc, &buffer[..read]);
    }
}
