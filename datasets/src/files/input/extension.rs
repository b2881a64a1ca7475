//! The extension that names a file's format.

use std::path::Path;

use super::compression::Compression;

/// In lower case, and without that of a compression: `csv` for `rows.CSV.gz`.
pub(crate) fn format_extension(path: &Path) -> String {
    if is_compressed(path) { extension(&path.with_extension("")) } else { extension(path) }
}

pub(crate) fn is_compressed(path: &Path) -> bool {
    Compression::of_path(path) != Compression::None
}

/// The last extension, in lower case.
pub(crate) fn extension(path: &Path) -> String {
    path.extension().unwrap_or_default().to_string_lossy().to_ascii_lowercase()
}
