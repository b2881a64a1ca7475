//! Handles Ctrl-C: removes unfinished temporary files and exits.

use std::fs;
use std::io::{IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::notice;

static IN_THE_MAKING: Mutex<Vec<PathBuf>> = Mutex::new(Vec::new());
static REPORT: Mutex<Option<String>> = Mutex::new(None);
/// Attempts to remove a directory, in which other threads may still be creating files.
const ATTEMPTS: usize = 100;

/// A file or directory that is removed when the program is interrupted, until this is dropped.
#[derive(Debug)]
pub struct InTheMaking(PathBuf);

impl InTheMaking {
    pub fn new(path: &Path) -> Self {
        paths().push(path.to_owned());
        Self(path.to_owned())
    }

    /// Creates a file and registers its path in one step, so that Ctrl-C cannot come between the two.
    pub fn create<T, E>(create: impl FnOnce() -> Result<(T, PathBuf), E>) -> Result<(T, Self), E> {
        let mut paths = paths();
        let (file, path) = create()?;
        paths.push(path.clone());
        Ok((file, Self(path)))
    }

    pub fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for InTheMaking {
    fn drop(&mut self) {
        paths().retain(|path| *path != self.0);
    }
}

fn paths() -> MutexGuard<'static, Vec<PathBuf>> {
    IN_THE_MAKING.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Sets the message that tells how far the command came, should it be interrupted.
pub fn set_report(config: &Config, message: Option<String>) {
    let line = message.map(|message| notice::line(config, "WARN", "", message));
    *REPORT.lock().unwrap_or_else(PoisonError::into_inner) = line;
}

/// Makes Ctrl-C call [`end`].
pub fn install() -> Result<(), Failure> {
    ctrlc::set_handler(|| end())
        .map_err(|error| Failure::new(Exit::Failed, format!("cannot install the Ctrl-C handler: {error}")))
}

/// Ends the program at once. Every write is acknowledged only after it is durable, so that is always safe.
pub fn end() -> ! {
    // The lock is held until the exit, so that other threads cannot register or finish a file meanwhile.
    let paths = paths();
    paths.iter().for_each(|path| remove(path));
    print(REPORT.lock().unwrap_or_else(PoisonError::into_inner).as_deref());
    std::process::exit(Exit::Interrupted.code().into())
}

/// What [`end`] does before it exits, for a thread that has no memory and may hold one of this module's locks.
pub(crate) fn clean_up_without_waiting() {
    if let Ok(report) = REPORT.try_lock() {
        print(report.as_deref());
    }
    if let Ok(paths) = IN_THE_MAKING.try_lock() {
        for path in paths.iter() {
            #[cfg(target_os = "linux")]
            let _ = remove_files_in(path);
            if fs::remove_dir(path).is_err() {
                remove(path);
            }
        }
    }
}

/// Unlike `fs::remove_dir_all`, this allocates no memory, unless the path is long.
#[cfg(target_os = "linux")]
fn remove_files_in(folder: &Path) -> rustix::io::Result<()> {
    use rustix::fs::{AtFlags, Mode, OFlags, RawDir, open, unlinkat};

    let folder = open(folder, OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty())?;
    let mut buffer = [std::mem::MaybeUninit::uninit(); 1_024];
    let mut entries = RawDir::new(&folder, &mut buffer);
    while let Some(entry) = entries.next() {
        // This fails for folders, such as `.` and `..`.
        let _ = unlinkat(&folder, entry?.file_name(), AtFlags::empty());
    }
    Ok(())
}

fn remove(path: &Path) {
    let gone = |_: &usize| fs::remove_file(path).or_else(|_| fs::remove_dir_all(path)).is_ok();
    let _ = (0..ATTEMPTS).find(gone);
}

fn print(report: Option<&str>) {
    if let Some(line) = report {
        // A progress bar may be on the current line.
        let start = if std::io::stderr().is_terminal() { "\n" } else { "" };
        let _ = writeln!(std::io::stderr(), "{start}{line}");
    }
}
