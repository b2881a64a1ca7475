//! The file formats that can be written, chosen by extension.

use std::io;
use std::path::Path;

use super::excel_table;

/// A file format that can be written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum FileFormat {
    /// Comma-separated text with a header line.
    Csv,
    /// Tab-separated text with a header line.
    Tsv,
    /// One JSON object per line.
    JsonLines,
    /// Parquet, compressed with Snappy unless it is a copy of Parquet. Writing it needs the feature `parquet`.
    Parquet,
    /// One NumPy array. For matrices only.
    Npy,
    /// An archive of NumPy arrays. For matrices only.
    Npz,
    /// One text on each line. For copies of such a file only.
    Lines,
    /// Arrow IPC. For copies of such a file only.
    Arrow,
    /// An Excel workbook of one sheet.
    Excel,
}

impl FileFormat {
    /// The formats that can hold a table.
    pub const TABLES: &[Self] = &[Self::Csv, Self::Tsv, Self::Parquet, Self::JsonLines, Self::Excel];
    /// The formats that can hold a matrix.
    pub const MATRICES: &[Self] =
        &[Self::Npy, Self::Npz, Self::Csv, Self::Tsv, Self::Parquet, Self::JsonLines, Self::Excel];

    /// The format that the extension of `path` names, in upper or lower case.
    #[must_use]
    pub fn of(path: &Path) -> Option<Self> {
        let extension = path.extension()?;
        Self::MATRICES.iter().copied().find(|format| extension.eq_ignore_ascii_case(format.extension()))
    }

    /// Refuses more rows than the format holds, so that a caller who knows their number need not write them first.
    #[doc(hidden)]
    pub fn check_rows(self, rows: usize) -> io::Result<()> {
        if self == Self::Excel { excel_table::check_rows(rows) } else { Ok(()) }
    }

    /// The extension, without the dot.
    #[must_use]
    pub const fn extension(self) -> &'static str {
        match self {
            Self::Csv => "csv",
            Self::Tsv => "tsv",
            Self::JsonLines => "jsonl",
            Self::Parquet => "parquet",
            Self::Npy => "npy",
            Self::Npz => "npz",
            Self::Lines => "txt",
            Self::Arrow => "arrow",
            Self::Excel => "xlsx",
        }
    }
}
