//! Turns a path into something that a decoder can open as often as it needs, and names its format.
//!
//! Standard input is copied to a temporary file. So are a workbook, as CSV, and JSON, as JSON Lines: the rules for
//! headers and columns then exist once.

use std::fs::File;
use std::io::{self, BufWriter, Read, Seek, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use encoding_rs::Encoding;

use super::error::Fault;
use super::workbook::{self, Sheet};
use super::{PartOrder, text};

/// What a file does not say about itself. By default the readers find it out.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Dialect {
    /// The encoding of a text file, such as `windows-1251` or `shift_jis` (`--encoding`).
    pub encoding: Option<String>,
    /// In CSV and TSV, `"` is an ordinary character (`--no-quotes`).
    pub no_quotes: bool,
    /// The sheet of a workbook (`--sheet`).
    pub sheet: Option<String>,
    /// The character between the cells of CSV, or `tab` (`--delimiter`).
    pub delimiter: Option<String>,
    /// The order of the files of a folder or a pattern (`--part-order`). By default it is natural, with a warning where
    /// the orders differ.
    pub part_order: Option<PartOrder>,
}

/// One file.
#[derive(Debug, Clone)]
pub(super) struct Source {
    pub(super) path: PathBuf,
    /// Read in place of the path. It has no name, so nothing is left of it however the process ends.
    copy: Option<Arc<File>>,
    /// The extension of the format that [`open`](Self::open) gives, in lower case and without that of a compression.
    pub(super) extension: String,
    pub(super) is_compressed: bool,
    /// The format that the copy was converted from.
    pub(super) converted_from: Option<&'static str>,
    pub(super) encoding: Option<&'static Encoding>,
    pub(super) no_quotes: bool,
    /// The delimiter that the user named.
    pub(super) given_delimiter: Option<u8>,
    /// The cells of a workbook. The copy has a record for each of their rows.
    pub(super) sheet: Option<Arc<Sheet>>,
    /// A struct of Parquet or Arrow is one column, and not a column for each field.
    pub(super) keeps_nesting: bool,
}

impl Source {
    pub(super) fn new(path: &Path, dialect: &Dialect, warnings: &mut Vec<String>) -> Result<Self, Fault> {
        let mut source = Self { no_quotes: dialect.no_quotes, ..Self::named(path) };
        if let Some(label) = &dialect.encoding {
            source.encoding = Some(text::encoding(label)?);
        }
        source.given_delimiter = dialect.delimiter.as_deref().map(delimiter).transpose()?;
        if source.is_standard_input() {
            source.copy = Some(standard_input()?);
            source.sniff()?.clone_into(&mut source.extension);
        } else if !path.metadata()?.is_file() {
            return Err(Fault::content(
                "not a regular file; save the data to a file first, or pipe it to `-`",
            ));
        }
        match &*source.extension {
            "xlsx" | "xlsm" | "xls" if !source.is_compressed => {
                let from = if source.extension == "xls" { "xls" } else { "xlsx" };
                let sheet =
                    workbook::read(&source.open()?, from == "xls", dialect.sheet.as_deref(), warnings)?;
                let copy = source.convert(from, "csv", |out| sheet.write_csv(out))?;
                Ok(Self { sheet: Some(Arc::new(sheet)), ..copy })
            }
            _ if dialect.sheet.is_some() => Err(Fault::usage("the file is no workbook; leave out --sheet")),
            "json" => source.convert("json", "jsonl", |out| text::write_json_lines(&source, out)),
            _ => Ok(source),
        }
    }

    /// A file that is read as it is.
    pub(super) fn named(path: &Path) -> Self {
        let outer = extension(path);
        let is_compressed = matches!(&*outer, "gz" | "zst" | "zstd");
        Self {
            path: path.to_owned(),
            copy: None,
            extension: if is_compressed { extension(&path.with_extension("")) } else { outer },
            is_compressed,
            converted_from: None,
            encoding: None,
            no_quotes: false,
            given_delimiter: None,
            sheet: None,
            keeps_nesting: false,
        }
    }

    /// The file, at its start. The handles of a copy share their position, so use one at a time.
    pub(super) fn open(&self) -> io::Result<File> {
        let Some(copy) = &self.copy else { return File::open(&self.path) };
        let mut file = copy.try_clone()?;
        file.rewind()?;
        Ok(file)
    }

    /// The first 64 bytes, or all of a shorter file.
    pub(super) fn start(&self) -> io::Result<Vec<u8>> {
        let mut start = Vec::new();
        self.open()?.take(64).read_to_end(&mut start)?;
        Ok(start)
    }

    pub(super) fn without_quotes(&self) -> Self {
        Self { no_quotes: true, ..self.clone() }
    }

    /// The delimiter, where it need not be guessed.
    pub(super) fn delimiter(&self) -> Option<u8> {
        self.converted_from
            .map(|_| b',')
            .or(self.given_delimiter)
            .or((self.extension == "vec").then_some(b' '))
    }

    fn is_standard_input(&self) -> bool {
        self.path == Path::new("-")
    }

    /// The extension that the content suggests.
    fn sniff(&self) -> Result<&'static str, Fault> {
        let start = self.start()?;
        Ok(if start.starts_with(b"\x93NUMPY") {
            "npy"
        } else if start.starts_with(b"\x89HDF") {
            "hdf5"
        } else if start.starts_with(b"PAR1") {
            "parquet"
        } else if start.starts_with(b"ARROW1") || start.starts_with(&[0xff; 4]) {
            "arrow"
        } else if start.starts_with(b"PK\x03\x04") {
            if start.windows(4).any(|name| name == b".npy") { "npz" } else { "xlsx" }
        } else if text::is_json(self)? {
            "json"
        } else {
            "txt"
        })
    }

    fn convert(
        &self,
        from: &'static str,
        to: &str,
        write: impl FnOnce(&mut dyn Write) -> Result<(), Fault>,
    ) -> Result<Self, Fault> {
        let copy = temporary()?;
        let mut out = BufWriter::with_capacity(1 << 16, &copy);
        write(&mut out)?;
        out.flush()?;
        drop(out);
        let (copy, converted_from) = (Some(Arc::new(copy)), Some(from));
        Ok(Self { copy, converted_from, extension: to.to_owned(), ..Self::named(&self.path) })
    }
}

fn delimiter(name: &str) -> Result<u8, Fault> {
    match name.as_bytes() {
        b"tab" | b"\\t" => Ok(b'\t'),
        &[byte] if !matches!(byte, b'"' | b'\r' | b'\n') => Ok(byte),
        _ => Err(Fault::usage(format!(
            "--delimiter: got {name:?}, expected `tab`, or one ASCII character other than a quote or a line break"
        ))),
    }
}

pub(super) fn extension(path: &Path) -> String {
    path.extension().unwrap_or_default().to_string_lossy().to_ascii_lowercase()
}

/// A copy of standard input. A command may read a file several times, so the first copy is kept.
fn standard_input() -> Result<Arc<File>, Fault> {
    static COPY: Mutex<Option<Arc<File>>> = Mutex::new(None);
    let mut copy = COPY.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(copy) = &*copy {
        return Ok(Arc::clone(copy));
    }
    let mut file = temporary()?;
    io::copy(&mut io::stdin().lock(), &mut file)?;
    Ok(Arc::clone(copy.insert(Arc::new(file))))
}

fn temporary() -> Result<File, Fault> {
    tempfile::tempfile()
        .map_err(|error| Fault::from(error).at("cannot create a temporary file").remedy("set TMPDIR"))
}
