//! Errors in reading a file of vectors. Each variant carries the actual and the expected value.

use std::error::Error;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::{fmt, io};

use tensor_kernels::{KernelError, MapError};

/// A file that was refused.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum FileError {
    /// The system cannot read or write it.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// An extension that stands for no format known here.
    #[error("cannot tell the format by the extension {got:?}: expected {}", expected_extensions())]
    UnknownFormat {
        /// The extension.
        got: String,
    },
    /// A file whose values do not lie in it as finite f32, row by row.
    #[error("{got} cannot be mapped: only little-endian f32 rows in .npy, .fbin or .safetensors can")]
    NotMappable {
        /// What was to be mapped.
        got: String,
    },
    /// Not the first bytes of the format.
    #[error("begins with {got:02x?}, expected {expected:02x?}")]
    BadMagic {
        /// The bytes there.
        got: Vec<u8>,
        /// The bytes of the format.
        expected: &'static [u8],
    },
    /// A version of the format that is not read here.
    #[error("format version {got}, expected 1 to 3")]
    UnknownVersion {
        /// The major version.
        got: u8,
    },
    /// A header that does not describe an array.
    #[error("header {got:?}: expected {expected}")]
    BadHeader {
        /// The header, or its length where that is what is wrong.
        got: String,
        /// What was looked for.
        expected: &'static str,
    },
    /// Values of a type that does not fit their use.
    #[error("values of type {got:?}, expected {expected}")]
    UnsupportedType {
        /// The type as the file names it.
        got: String,
        /// Types that are read there.
        expected: &'static str,
    },
    /// An array stored column by column, which cannot be mapped.
    #[error(
        "stored column by column (Fortran order): save it row by row, as numpy.ascontiguousarray gives it"
    )]
    FortranOrder,
    /// Another number of dimensions than the use has.
    #[error("{what} has {got} dimensions, expected {expected}")]
    Dimensions {
        /// Which array.
        what: &'static str,
        /// Its dimensions.
        got: usize,
        /// Dimensions needed.
        expected: usize,
    },
    /// The number of bytes or elements does not follow from what was declared.
    #[error("{what}: {got}, expected {expected}")]
    Length {
        /// What was counted.
        what: &'static str,
        /// Counted.
        got: u64,
        /// Declared.
        expected: u64,
    },
    /// A shape whose size does not fit the address space.
    #[error("a shape of {rows} × {dim} is larger than any memory")]
    TooLarge {
        /// Rows declared.
        rows: u64,
        /// Components declared.
        dim: u64,
    },
    /// A number that is not finite, or that f32 (an index: u32) cannot hold.
    #[error("{what} {position} is {got}, expected {expected}")]
    Value {
        /// What kind of number.
        what: &'static str,
        /// Position in its array.
        position: usize,
        /// The number.
        got: String,
        /// What would do.
        expected: &'static str,
    },
    /// An archive that is not a zip, is damaged, or lacks an array.
    #[error("{what}: {error}")]
    Zip {
        /// What was being read or written.
        what: &'static str,
        /// The archive's error.
        #[source]
        error: Box<dyn Error + Send + Sync>,
    },
    /// Sparse rows in a layout that is not read here.
    #[error("a sparse matrix in the format {got:?}, expected \"csr\", \"csc\" or \"coo\"")]
    NotCsr {
        /// The format as the file names it.
        got: String,
    },
    /// Not a parquet file, or one that is damaged.
    #[cfg(feature = "parquet")]
    #[error(transparent)]
    Parquet(Box<dyn Error + Send + Sync>),
    /// A kernel type refused the rows.
    #[error(transparent)]
    Rows(#[from] KernelError),
    /// The rows cannot be mapped.
    #[error(transparent)]
    Map(#[from] MapError),
    /// Content that cannot be read as rows, or not in one way only.
    #[error("{message}")]
    #[non_exhaustive]
    Content {
        /// Where, why and what to do.
        message: String,
    },
}

const fn expected_extensions() -> &'static str {
    if cfg!(feature = "parquet") {
        ".npy, .npz, .parquet, .csv, .tsv, .txt, .jsonl, .json, .xlsx, .arrow, .vec, .safetensors, .fvecs, .bvecs, \
         .ivecs, .hdf5, .f16bin, .i8bin, .fbin, .ibin or .u8bin"
    } else {
        ".npy, .npz, .csv, .tsv, .txt, .jsonl, .json, .xlsx, .arrow, .vec, .safetensors, .fvecs, .bvecs, .ivecs, \
         .hdf5, .f16bin, .i8bin, .fbin, .ibin or .u8bin (.parquet takes a build with the feature `parquet`)"
    }
}

/// Why [`load`](super::load) refused a file. The text names the file, the row and column, and the remedy.
#[derive(Debug)]
pub struct LoadError {
    pub(crate) path: PathBuf,
    pub(crate) fault: Fault,
}

impl LoadError {
    /// Whether one of the [`ReadOptions`](super::ReadOptions) is wrong or missing, rather than the file.
    #[must_use]
    pub fn is_usage(&self) -> bool {
        self.fault.0.usage
    }

    /// Names `--skip-bad-lines` if that would get past the error. Not every command has that flag.
    #[doc(hidden)]
    #[must_use]
    pub fn with_advice_to_skip(mut self) -> Self {
        if std::mem::take(&mut self.fault.0.is_bad_line) {
            self.fault = self.fault.remedy("--skip-bad-lines leaves such lines out");
        }
        self
    }

    /// The system's error, if the file is sound but its rows could not be written to
    /// [`ReadOptions::spill`](super::ReadOptions::spill).
    #[doc(hidden)]
    pub fn into_spill_error(self) -> Result<io::Error, Self> {
        match self.fault.0.error {
            FileError::Io(error) if self.fault.0.in_spill => Ok(error),
            _ => Err(self),
        }
    }

    /// The file or folder.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The error as [`read`](super::read) reports it, for callers that match on its kind.
    #[must_use]
    pub fn kind(&self) -> &FileError {
        &self.fault.0.error
    }
}

impl fmt::Display for LoadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.path.display(), self.fault.0.message)
    }
}

impl Error for LoadError {}

/// What the decoders fail with: the typed error that `read` and `map` return, and the fuller text of `load`.
/// Boxed, because a result is returned for every value.
#[derive(Debug)]
pub(crate) struct Fault(Box<Details>);

#[derive(Debug)]
struct Details {
    error: FileError,
    message: String,
    usage: bool,
    in_spill: bool,
    is_bad_line: bool,
}

impl Fault {
    pub(crate) fn new(error: impl Into<FileError>, message: impl Into<String>) -> Self {
        Self(Box::new(Details {
            error: error.into(),
            message: message.into(),
            usage: false,
            in_spill: false,
            is_bad_line: false,
        }))
    }

    /// A fault in the file that no other variant of [`FileError`] describes.
    pub(crate) fn content(message: impl Into<String>) -> Self {
        let message = message.into();
        Self::new(FileError::Content { message: message.clone() }, message)
    }

    /// A line that is no row of JSON Lines.
    pub(crate) fn bad_line(message: impl Into<String>) -> Self {
        let mut fault = Self::content(message);
        fault.0.is_bad_line = true;
        fault
    }

    /// An option is wrong or missing.
    pub(crate) fn usage(message: impl Into<String>) -> Self {
        let mut fault = Self::content(message);
        fault.0.usage = true;
        fault
    }

    pub(crate) fn column_missing_in_part(name: &str) -> Self {
        Self::content(format!("column `{name}` is missing; all parts must have the same columns"))
    }

    pub(crate) fn column_only_in_part(name: &str) -> Self {
        Self::content(format!("the first part has no column `{name}`; all parts must have the same columns"))
    }

    pub(crate) fn column_differs_in_part(name: &str) -> Self {
        Self::content(format!("column `{name}` has another type in the parts before; write another format"))
    }

    /// Rows that were read could not be written to their temporary file.
    pub(crate) fn spill(error: io::Error) -> Self {
        let mut fault = Self::from(error);
        fault.0.in_spill = true;
        fault
    }

    /// Puts a place, such as a line, before the message.
    pub(crate) fn at(self, place: impl fmt::Display) -> Self {
        let message = format!("{place}: {}", self.0.message);
        self.with_message(message)
    }

    /// Names the part of a folder or pattern, and the number of its first row.
    pub(crate) fn in_part(self, part: &Path, whole: &Path, first_row: Option<usize>) -> Self {
        let name = part.trim_prefix(whole).display();
        match first_row {
            _ if part == whole => self,
            Some(row) => self.at(format_args!("part {name} (from row {row})")),
            None => self.at(format_args!("part {name}")),
        }
    }

    pub(crate) fn is(&self, message: &str) -> bool {
        self.0.message == message
    }

    pub(crate) fn is_usage(&self) -> bool {
        self.0.usage
    }

    pub(crate) fn is_shortage(&self) -> bool {
        matches!(&self.0.error, FileError::Io(error) if error.kind() == io::ErrorKind::OutOfMemory)
    }

    /// For work that reads `input` and writes. An error of the system keeps its kind, which shows a full disk.
    pub(crate) fn into_io_error(self, input: &Path) -> io::Error {
        let is_full = |error: &io::Error| {
            matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
        };
        match self.0.error {
            FileError::Io(error) if error.raw_os_error().is_some() || is_full(&error) => error,
            _ => io::Error::other(LoadError { path: input.to_owned(), fault: self }),
        }
    }

    /// Puts a remedy after the message.
    pub(crate) fn remedy(self, remedy: &str) -> Self {
        let message = format!("{}; {remedy}", self.0.message);
        self.with_message(message)
    }

    pub(crate) fn remedy_if_any(self, remedy: Option<String>) -> Self {
        match remedy {
            Some(remedy) => self.remedy(&remedy),
            None => self,
        }
    }

    pub(crate) fn with_message(mut self, message: String) -> Self {
        if let FileError::Content { message: inner } = &mut self.0.error {
            inner.clone_from(&message);
        }
        self.0.message = message;
        self
    }

    pub(crate) fn with_error(mut self, error: FileError) -> Self {
        self.0.error = error;
        self
    }

    pub(crate) fn into_error(self) -> FileError {
        self.0.error
    }
}

/// The remedy for a file that is shorter than it says, or fails a checksum.
pub(crate) const DAMAGED: &str = "the file is truncated or damaged: copy or save it again";

/// The remedy for an error that a sound file may cause too, by a feature that the library does not know.
pub(crate) const MAYBE_UNSUPPORTED: &str = "if another program reads the file, it uses a feature that is not supported \
                                            here: save it again with that program's defaults. Otherwise copy it again";

/// Some damaged files make the libraries panic, and so do some unknown features.
pub(crate) fn without_panic<T>(decode: impl FnOnce() -> Result<T, Fault>) -> Result<T, Fault> {
    catch_unwind(AssertUnwindSafe(decode))
        .unwrap_or_else(|_| Err(Fault::content(format!("the decoder has failed; {MAYBE_UNSUPPORTED}"))))
}

/// The library has one type for nearly all errors, so only the text shows those that no sound file has.
#[cfg(feature = "parquet")]
fn remedy_for_parquet(message: &str) -> &'static str {
    let signs = ["Corrupt footer", "file too small", "checksum mismatch"];
    if signs.iter().any(|sign| message.contains(sign)) { DAMAGED } else { MAYBE_UNSUPPORTED }
}

/// Such as one with a password, or with another compression than Deflate.
fn is_unsupported_archive(error: &(dyn Error + 'static)) -> bool {
    use zip::result::ZipError::{CompressionMethodNotSupported, UnsupportedArchive};
    matches!(error.downcast_ref(), Some(UnsupportedArchive(_) | CompressionMethodNotSupported(_)))
}

#[cfg(feature = "parquet")]
impl From<::parquet::errors::ParquetError> for Fault {
    fn from(error: ::parquet::errors::ParquetError) -> Self {
        FileError::Parquet(error.into()).into()
    }
}

impl<E: Into<FileError>> From<E> for Fault {
    fn from(error: E) -> Self {
        let error = error.into();
        let message = match &error {
            FileError::Io(io) if io.kind() == io::ErrorKind::UnexpectedEof => DAMAGED.to_owned(),
            FileError::Zip { error: cause, .. } if is_unsupported_archive(&**cause) => {
                format!("{error}; save the arrays again with numpy.savez or numpy.savez_compressed")
            }
            FileError::Length { .. } | FileError::Zip { .. } => format!("{error}; {DAMAGED}"),
            #[cfg(feature = "parquet")]
            FileError::Parquet(_) => format!("{error}; {}", remedy_for_parquet(&error.to_string())),
            _ => error.to_string(),
        };
        Self::new(error, message)
    }
}
