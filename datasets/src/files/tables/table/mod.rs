//! The table that rows or texts came from, to read its other columns or to copy some of its rows.
//!
//! It remembers how the file was read, so its rows have the same numbers as those.

#[cfg(feature = "parquet")]
mod arrays;
mod collisions;
mod copy;
mod kept;
mod keys;
mod single_columns;
mod whole;

use std::path::{Path, PathBuf};

use arrow_schema::SchemaRef;
use tensor_kernels::Threads;

pub use self::kept::{KeepableColumns, KeptColumns};
pub use self::keys::Keys;
use super::arrow_file::{self, ArrowFile};
use super::columnar::{self, Columnar};
use super::encoding::{Encoding, Purpose, Visit};
#[cfg(feature = "parquet")]
use super::parquet_file::{Footprint, ParquetFile};
use super::range_index::RangeIndex;
use super::text;
use crate::files::cells::field::{Field, Heading};
use crate::files::error::Fault;
use crate::files::memory::Meter;
use crate::files::rows::dense::Array;
use crate::files::rows::elements::Element;
use crate::files::rows::npy_header::Header;
use crate::files::source::Source;
use crate::files::write::FileFormat;
use crate::files::{LoadError, TextOptions};

const NO_COLUMNS: &str = "an array has no named columns";

/// One file of a table.
#[derive(Debug, Clone)]
pub(crate) struct Part {
    pub(crate) source: Source,
    pub(crate) encoding: Encoding,
}

impl Part {
    /// In JSON Lines, `all` also finds keys that appear after the first rows.
    pub(crate) fn names(&self, all: bool) -> Result<Vec<String>, Fault> {
        match &self.encoding {
            Encoding::Csv(shape) => Ok(shape.names.clone()),
            Encoding::Lines => Ok(vec!["text".to_owned()]),
            Encoding::JsonLines => text::jsonl_names(&self.source, all),
            #[cfg(feature = "parquet")]
            Encoding::Parquet => Ok(columnar::names(&ParquetFile::open(&self.source)?)),
            Encoding::Arrow => Ok(columnar::names(&ArrowFile::open(&self.source)?)),
            Encoding::Npy => Err(Fault::usage(NO_COLUMNS)),
        }
    }

    /// The same file, in which `messages` and `messages.content` are columns whatever its format.
    pub(crate) fn with_inner_columns(&self) -> Self {
        let mut part = self.clone();
        part.source.has_inner_columns = true;
        part
    }

    /// The part from which these texts can be read, and its names. Only options that need them get the inner columns.
    pub(crate) fn for_texts(&self, options: &TextOptions) -> Result<(Self, Vec<String>), Fault> {
        let names = self.names(false)?;
        if options.names_a_column() && options.choose(&names).is_err() {
            let inner = self.with_inner_columns();
            let inner_names = inner.names(false)?;
            if options.choose(&inner_names).is_ok() {
                return Ok((inner, inner_names));
            }
        }
        Ok((self.clone(), names))
    }

    /// The same file, in which a struct, a map or a list of structs is one column.
    pub(crate) fn with_nesting(&self) -> Self {
        let mut part = self.clone();
        part.source.keeps_nesting = true;
        part
    }

    /// `None` for a text format.
    fn schema(&self) -> Result<Option<SchemaRef>, Fault> {
        Ok(match self.encoding {
            #[cfg(feature = "parquet")]
            Encoding::Parquet => Some(ParquetFile::open(&self.source)?.schema()),
            Encoding::Arrow => Some(ArrowFile::open(&self.source)?.schema()),
            _ => None,
        })
    }

    /// The number of rows, if the file states it.
    pub(crate) fn declared_rows(&self) -> Result<Option<usize>, Fault> {
        Ok(match self.encoding {
            #[cfg(feature = "parquet")]
            Encoding::Parquet => Some(Footprint::of(&self.source)?.rows),
            Encoding::Arrow => Some(arrow_file::outline(&self.source)?.rows),
            Encoding::Npy => {
                let header = Header::read(&mut self.source.open()?)?;
                Some(Array::new(Element::of(&header.descr)?, &header.shape, false)?.rows)
            }
            _ => None,
        })
    }

    /// The index that pandas has stored as a range. Damage is reported when the rows are read.
    pub(crate) fn range_index(&self) -> Option<RangeIndex> {
        let range = RangeIndex::of(self.schema().ok()??.metadata())?;
        range.fits(self.declared_rows().ok()??).then_some(range)
    }

    /// Where it has the `wanted` ones of `names`. Parts may order their columns differently, and CSV may repeat a name.
    fn positions(&self, names: &[String], wanted: &[usize]) -> Result<Vec<usize>, Fault> {
        let own = self.names(false)?;
        let position = |&at: &usize| {
            let name = &names[at];
            if own.get(at) == Some(name) {
                return Ok(at);
            }

            let earlier = names[..at].iter().filter(|other| *other == name).count();
            let mut namesakes = (0..own.len()).filter(|&own_at| own[own_at] == *name);
            namesakes.nth(earlier).ok_or_else(|| Fault::column_missing_in_part(name))
        };
        wanted.iter().map(position).collect()
    }

    /// As [`scan`](Self::scan), for a caller that keeps the cells. Other threads may decode them ahead.
    #[cfg_attr(not(feature = "parquet"), expect(unused_variables, reason = "only Parquet takes threads"))]
    pub(crate) fn scan_on(
        &self,
        threads: Threads,
        (names, wanted): (&[String], &[usize]),
        purpose: Purpose,
        warnings: &mut Vec<String>,
        visit: &mut Visit<'_>,
    ) -> Result<(), Fault> {
        #[cfg(feature = "parquet")]
        if matches!(self.encoding, Encoding::Parquet) {
            return super::parquet_file::scan_on(
                threads,
                &self.source,
                &self.positions(names, wanted)?,
                purpose,
                visit,
            );
        }
        self.scan(names, wanted, purpose, warnings, visit)
    }

    /// Reads the `wanted` ones of `names`.
    pub(crate) fn scan(
        &self,
        names: &[String],
        wanted: &[usize],
        purpose: Purpose,
        warnings: &mut Vec<String>,
        visit: &mut Visit<'_>,
    ) -> Result<(), Fault> {
        let positions = || self.positions(names, wanted);
        match &self.encoding {
            Encoding::Csv(shape) => shape.scan(&self.source, &positions()?, purpose, warnings, visit),
            Encoding::Lines => text::scan_lines(&self.source, wanted.len(), visit),
            Encoding::JsonLines => text::scan_jsonl(
                &self.source,
                &wanted.iter().map(|&at| &*names[at]).collect::<Vec<_>>(),
                visit,
            ),
            #[cfg(feature = "parquet")]
            Encoding::Parquet => positions()
                .and_then(|own| columnar::scan(ParquetFile::open(&self.source)?, &own, purpose, visit)),
            Encoding::Arrow => positions()
                .and_then(|own| columnar::scan(ArrowFile::open(&self.source)?, &own, purpose, visit)),
            Encoding::Npy => Err(Fault::usage(NO_COLUMNS)),
        }
    }
}

/// A table that has been read once. Each method reads it again.
#[derive(Debug, Clone)]
pub struct Table {
    path: PathBuf,
    parts: Vec<Part>,
    rows: usize,
}

/// Some columns of a [`Table`], in memory.
#[derive(Debug)]
pub struct Cells {
    headings: Vec<Heading>,
    values: Vec<Option<String>>,
    unknown: Vec<usize>,
}

impl Cells {
    /// The columns.
    #[must_use]
    pub fn headings(&self) -> &[Heading] {
        &self.headings
    }

    /// The rows with the error of a spreadsheet or with a formula that has no result, ascending.
    #[doc(hidden)]
    #[must_use]
    pub fn unknown_rows(&self) -> &[usize] {
        &self.unknown
    }

    /// The cells of a row as text; `None` for a null.
    #[must_use]
    pub fn row(&self, row: usize) -> &[Option<String>] {
        &self.values[row * self.headings.len()..][..self.headings.len()]
    }
}

impl Table {
    pub(crate) fn new(path: &Path, parts: Vec<Part>, rows: usize) -> Option<Self> {
        (!parts.is_empty()).then(|| Self { path: path.to_owned(), parts, rows })
    }

    /// The formats that [`copy`](Self::copy) can write.
    #[must_use]
    pub fn formats(&self) -> Vec<FileFormat> {
        let own = match self.parts[0].encoding {
            Encoding::Lines => Some(FileFormat::Lines),
            Encoding::Arrow => Some(FileFormat::Arrow),
            Encoding::Npy => Some(FileFormat::Npy),
            _ => None,
        };
        FileFormat::TABLES.iter().copied().chain(own).collect()
    }

    /// What [`TableWriter::set_property`](crate::files::write::TableWriter::set_property) has stored in its first file.
    #[doc(hidden)]
    #[must_use]
    #[cfg_attr(not(feature = "parquet"), expect(unused_variables, reason = "only Parquet has properties"))]
    pub fn property(&self, name: &str) -> Option<String> {
        #[cfg(feature = "parquet")]
        if let Some(Part { source, encoding: Encoding::Parquet }) = self.parts.first() {
            return ParquetFile::open(source).ok()?.schema().metadata().get(name).cloned();
        }
        None
    }

    /// The names of all columns.
    pub fn names(&self) -> Result<Vec<String>, LoadError> {
        self.all_names().map_err(|fault| self.error(fault))
    }

    /// For each of the [names](Self::names), its place in a row. Parquet has a column for each field of a struct, whose
    /// path starts with the struct's name. A part of a map or of a list of structs has none.
    #[doc(hidden)]
    pub fn paths(&self) -> Result<Vec<Option<Vec<String>>>, LoadError> {
        #[cfg(feature = "parquet")]
        if let Part { source, encoding: Encoding::Parquet } = &self.parts[0] {
            return ParquetFile::open(source).map(|file| file.paths()).map_err(|fault| self.error(fault));
        }
        Ok(self.names()?.into_iter().map(|name| Some(vec![name])).collect())
    }

    /// Reads columns by name. `flag` is named in the error for one that does not exist.
    pub fn read(&self, flag: &str, columns: &[String]) -> Result<Cells, LoadError> {
        let read = || {
            let names = self.all_names()?;
            let wanted = kept::positions(&names, flag, columns)?;

            let mut values = Vec::new();
            let mut unknown = Vec::new();
            let mut meter = Meter::default();
            let headings = self.scan(&names, &wanted, Purpose::Typed, &mut |fields| {
                if fields.iter().any(Field::is_unknown) {
                    meter.push(&mut unknown, 0, values.len() / fields.len())?;
                }
                fields.iter_mut().try_for_each(|field| {
                    meter.push(&mut values, field.text.as_ref().map_or(0, String::len), field.text.take())
                })
            })?;
            Ok(Cells { headings, values, unknown })
        };
        read().map_err(|fault| self.error(fault))
    }

    fn all_names(&self) -> Result<Vec<String>, Fault> {
        let mut names = self.parts[0].names(true)?;
        for part in &self.parts[1..] {
            let own = part.names(true)?;
            if own != names {
                let new: Vec<String> = own.into_iter().filter(|name| !names.contains(name)).collect();
                names.extend(new);
            }
        }
        Ok(names)
    }

    /// Returns the columns, with their types if that is the purpose. The warnings were given when the table was first
    /// read.
    fn scan(
        &self,
        names: &[String],
        wanted: &[usize],
        purpose: Purpose,
        visit: &mut Visit<'_>,
    ) -> Result<Vec<Heading>, Fault> {
        let heading = |&at: &usize| Heading::new(&names[at]);
        let mut headings: Vec<_> = wanted.iter().map(heading).collect();
        self.scan_parts(names, wanted, purpose, &mut |_, _, fields| {
            if purpose == Purpose::Typed {
                headings.iter_mut().zip(&*fields).for_each(|(column, field)| column.observe(field));
            }
            visit(fields)
        })?;
        Ok(headings)
    }

    /// Visits each row with the position of its part, and its number there.
    fn scan_parts(
        &self,
        names: &[String],
        wanted: &[usize],
        purpose: Purpose,
        visit: &mut impl FnMut(usize, usize, &mut [Field]) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let mut total = 0;
        for (at, part) in self.parts.iter().enumerate() {
            let mut rows = 0;
            let mut numbered = |fields: &mut [Field]| {
                rows += 1;
                visit(at, rows - 1, fields)
            };
            part.scan(names, wanted, purpose, &mut Vec::new(), &mut numbered)
                .map_err(|fault| fault.in_part(&part.source.path, &self.path, None))?;
            total += rows;
        }
        self.check_rows(total)
    }

    fn check_rows(&self, rows: usize) -> Result<(), Fault> {
        match rows == self.rows {
            true => Ok(()),
            false => Err(Fault::content(format!(
                "it had {} rows and now has {rows}; run the command again",
                self.rows
            ))),
        }
    }

    fn error(&self, fault: Fault) -> LoadError {
        LoadError { path: self.path.clone(), fault }
    }
}
