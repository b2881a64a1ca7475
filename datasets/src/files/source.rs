//! Turns a path into something that a decoder can open as often as it needs, and names its format.
//!
//! Standard input is copied to a temporary file. So are a workbook, as CSV, and JSON, as JSON Lines: the rules for
//! headers and columns then exist once.

use std::fs::File;
use std::io::{self, Read, Seek};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use encoding_rs::Encoding;

use super::error::Fault;
use super::input::extension::{format_extension, is_compressed, unread_compression};
use super::input::signature::{self, Signature};
use super::input::spool::{self, Segment, Spool};
use super::tables::text;
use super::tables::workbook::{self, Sheet};
use super::{IdSpelling, PartOrder};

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
    /// The spelling of ids and values from Arrow and Excel (`--id-spelling`). By default it is the newest, with a
    /// warning where the spellings differ.
    pub id_spelling: Option<IdSpelling>,
    /// In JSON Lines, a line that is no valid row is left out with a warning, and gets no row number
    /// (`--skip-bad-lines`). By default it is an error.
    pub skip_bad_lines: bool,
    /// Further files, folders or patterns of the same table, as a shell makes them of `part-*`. They are read in this
    /// order, unless `part_order` is given.
    #[doc(hidden)]
    pub more_paths: Vec<PathBuf>,
}

/// One file.
#[derive(Debug, Clone)]
pub(crate) struct Source {
    pub(crate) path: PathBuf,
    /// An open file that is read in place of the path, such as the copy of standard input.
    handle: Option<Arc<File>>,
    /// A workbook as CSV, or JSON as JSON Lines.
    converted: Option<Segment>,
    /// The extension of the format that [`reader`](Self::reader) gives, in lower case and without that of a compression.
    pub(crate) extension: String,
    pub(crate) is_compressed: bool,
    /// The format that the copy was converted from.
    pub(crate) converted_from: Option<&'static str>,
    pub(crate) encoding: Option<&'static Encoding>,
    pub(crate) no_quotes: bool,
    /// The delimiter that the user named.
    pub(crate) given_delimiter: Option<u8>,
    /// The cells of a workbook. The copy has a record for each of their rows.
    pub(crate) sheet: Option<Arc<Sheet>>,
    /// A struct of Parquet or Arrow is one column, and not a column for each field.
    pub(crate) keeps_nesting: bool,
    /// Each list, object and field within them is a column too, under the name that it has in every format.
    pub(crate) has_inner_columns: bool,
    /// Present if the file is JSON Lines whose bad lines are skipped. All clones share it.
    pub(crate) bad_lines: Option<Arc<text::BadLines>>,
}

impl Source {
    pub(crate) fn new(path: &Path, dialect: &Dialect, warnings: &mut Vec<String>) -> Result<Self, Fault> {
        Self::with_spool(path, dialect, &mut Spool::default(), warnings)
    }

    /// Like [`new`](Self::new), for one of several files.
    pub(crate) fn with_spool(
        path: &Path,
        dialect: &Dialect,
        spool: &mut Spool,
        warnings: &mut Vec<String>,
    ) -> Result<Self, Fault> {
        Self::unconverted(path, dialect)?.convert(dialect, spool, warnings)
    }

    /// A file as it is, even if it is a workbook or JSON.
    pub(crate) fn unconverted(path: &Path, dialect: &Dialect) -> Result<Self, Fault> {
        let mut source = Self { no_quotes: dialect.no_quotes, ..Self::named(path) };
        if let Some(label) = &dialect.encoding {
            source.encoding = Some(text::encoding(label)?);
        }
        source.given_delimiter = dialect.delimiter.as_deref().map(delimiter).transpose()?;
        if source.is_standard_input() {
            source.handle = Some(spool::standard_input()?);
            source.sniff()?.clone_into(&mut source.extension);
        } else if !path.metadata()?.is_file() {
            return Err(Fault::content(
                "not a regular file; save the data to a file first, or pipe it to `-`",
            ));
        } else if let Some(name) = unread_compression(path)
            && !signature::is_parquet(path)?
        {
            return Err(Fault::content(format!(
                "the file is compressed with {name}, but only gzip and Zstandard are read; decompress it first"
            )));
        }
        Ok(source)
    }

    /// Copies a workbook as CSV, and JSON as JSON Lines. Any other file stays as it is.
    pub(crate) fn convert(
        self,
        dialect: &Dialect,
        spool: &mut Spool,
        warnings: &mut Vec<String>,
    ) -> Result<Self, Fault> {
        match &*self.extension {
            "xlsx" | "xlsm" | "xls" if !self.is_compressed => {
                let from = if self.extension == "xls" { "xls" } else { "xlsx" };
                let sheet = workbook::read(&self.open()?, from == "xls", dialect.sheet.as_deref(), warnings)?;
                let copy = spool.append(|out| sheet.write_csv(out))?;
                Ok(Self { sheet: Some(Arc::new(sheet)), ..self.converted(from, "csv", copy) })
            }
            _ if dialect.sheet.is_some() => Err(Fault::usage("the file is no workbook; leave out --sheet")),
            "jsonl" | "ndjson" if dialect.skip_bad_lines => {
                Ok(Self { bad_lines: Some(Arc::default()), ..self })
            }
            "json" if dialect.skip_bad_lines && self.has_bad_json_lines() => {
                Ok(Self { extension: "jsonl".to_owned(), bad_lines: Some(Arc::default()), ..self })
            }
            "json" => {
                let copy = spool.append(|out| text::write_json_lines(&self, out))?;
                Ok(self.converted("json", "jsonl", copy))
            }
            _ => Ok(self),
        }
    }

    /// Whether a `.json` begins as JSON Lines, and is not valid as a whole. Valid rows may span lines.
    fn has_bad_json_lines(&self) -> bool {
        text::begins_as_json_lines(self) && text::write_json_lines(self, &mut io::sink()).is_err()
    }

    /// A file that is read as it is.
    pub(crate) fn named(path: &Path) -> Self {
        Self {
            path: path.to_owned(),
            handle: None,
            converted: None,
            extension: format_extension(path),
            is_compressed: is_compressed(path),
            converted_from: None,
            encoding: None,
            no_quotes: false,
            given_delimiter: None,
            sheet: None,
            keeps_nesting: false,
            has_inner_columns: false,
            bad_lines: None,
        }
    }

    /// A file that was not converted, at its start. The handles of standard input share their position, so use one
    /// at a time.
    pub(crate) fn open(&self) -> io::Result<File> {
        let Some(copy) = &self.handle else { return File::open(&self.path) };
        let mut file = copy.try_clone()?;
        file.rewind()?;
        Ok(file)
    }

    /// Whether each call of [`open`](Self::open) gives a position of its own.
    #[cfg(feature = "parquet")]
    pub(crate) const fn can_be_shared(&self) -> bool {
        self.handle.is_none()
    }

    /// The same source for one reader, and a handle whose position shows how far that has come.
    pub(crate) fn held_open(&self) -> io::Result<(Self, Arc<File>)> {
        let file = Arc::new(self.open()?);
        Ok((Self { handle: Some(Arc::clone(&file)), ..self.clone() }, file))
    }

    /// The content of any file, after its conversion.
    pub(crate) fn reader(&self) -> io::Result<Box<dyn Read + Send>> {
        match &self.converted {
            Some(segment) => Ok(Box::new(segment.clone())),
            None => Ok(Box::new(self.open()?)),
        }
    }

    /// The first 64 bytes, or all of a shorter file.
    pub(crate) fn start(&self) -> io::Result<Vec<u8>> {
        signature::start_of(self.reader()?)
    }

    pub(crate) fn without_quotes(&self) -> Self {
        Self { no_quotes: true, ..self.clone() }
    }

    /// The delimiter, where it need not be guessed.
    pub(crate) fn delimiter(&self) -> Option<u8> {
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
        Ok(match Signature::of(&start).map(|format| format.extension) {
            Some("npz") if !start.windows(4).any(|name| name == b".npy") => "xlsx",
            Some(extension) => extension,
            None if text::is_json(self)? => "json",
            None => "txt",
        })
    }

    fn converted(&self, from: &'static str, to: &str, copy: Segment) -> Self {
        Self {
            converted: Some(copy),
            converted_from: Some(from),
            extension: to.to_owned(),
            ..Self::named(&self.path)
        }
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
