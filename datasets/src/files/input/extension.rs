//! The extension that names a file's format.

use std::path::{Path, PathBuf};

use super::compression::Compression;

/// In lower case, and without that of a compression: `csv` for `rows.CSV.gz`.
pub(crate) fn format_extension(path: &Path) -> String {
    if is_compressed(path) { extension(&path.with_extension("")) } else { extension(path) }
}

pub(crate) fn is_compressed(path: &Path) -> bool {
    Compression::of_path(path) != Compression::None
}

/// `rows` for `rows.csv.gz`.
pub(crate) fn without_extensions(path: &Path) -> PathBuf {
    if is_compressed(path) { path.with_extension("").with_extension("") } else { path.with_extension("") }
}

/// The name of a compression that no reader undoes, if the last extension is one.
pub(crate) fn unread_compression(path: &Path) -> Option<&'static str> {
    Some(match &*extension(path) {
        "xz" => "xz",
        "lzma" => "LZMA",
        "bz2" => "bzip2",
        "lz4" => "LZ4",
        "br" => "Brotli",
        "zip" => "zip",
        "7z" => "7-Zip",
        _ => return None,
    })
}

/// The last extension, in lower case.
pub(crate) fn extension(path: &Path) -> String {
    path.extension().unwrap_or_default().to_string_lossy().to_ascii_lowercase()
}
