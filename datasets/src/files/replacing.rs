//! Keeps an output from replacing a file of another kind.
//!
//! A table or an array is written in the format that its extension names. These outputs may have any name, so a slip
//! in the arguments could destroy the user's data.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::Path;

use tensor_kernels::internal::files::is_index;

use super::format::is_data_extension;
use super::input::extension::{extension, format_extension};
use super::input::signature::{Signature, start_of};

/// An output whose name does not select its format.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OutputKind {
    Report,
    Index,
    Snapshot,
}

impl OutputKind {
    /// Allows a new or an empty file, an earlier output of this kind, and whatever is no regular file.
    ///
    /// # Errors
    /// [`ErrorKind::AlreadyExists`], whose text does not name the path.
    pub fn check_replaces(self, path: &Path) -> io::Result<()> {
        if !path.is_file() {
            return Ok(());
        }
        let start = start_of(File::open(path)?)?;
        let is_index = is_index(&start);
        let (is_same_kind, name) = match self {
            Self::Report => (is_html(path, &start), "HTML page"),
            Self::Index => (is_index, "index"),
            // A damaged backup must give way to a sound one, whatever its first bytes have become.
            Self::Snapshot => (!is_index && !is_data(path, &start), "snapshot"),
        };

        if is_same_kind || start.is_empty() {
            return Ok(());
        }
        let message = format!("the file exists and is no {name}; choose another path, or delete it first");
        Err(io::Error::new(ErrorKind::AlreadyExists, message))
    }
}

fn is_html(path: &Path, start: &[u8]) -> bool {
    let start = start.trim_ascii_start().to_ascii_lowercase();
    matches!(&*extension(path), "html" | "htm")
        || start.starts_with(b"<!doctype html")
        || start.starts_with(b"<html")
}

fn is_data(path: &Path, start: &[u8]) -> bool {
    Signature::of(start).is_some() || is_data_extension(&format_extension(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_replaces_a_damaged_one_but_no_data() {
        let folder = tempfile::tempdir().unwrap();
        for (name, content, is_replaced) in [
            ("backup", "\0\0\0\0", true),
            ("rows.csv.gz", "\u{1f}", false),
            ("part-0", "PAR1", false),
            ("rows", "TCINDEX\0", false),
        ] {
            let path = folder.path().join(name);
            std::fs::write(&path, content).unwrap();
            assert_eq!(OutputKind::Snapshot.check_replaces(&path).is_ok(), is_replaced, "{name}");
        }
    }
}
