//! The table that rows or texts came from, to read its other columns or to copy some of its rows.
//!
//! It remembers how the file was read, so its rows have the same numbers as those.

mod collisions;
mod copy;
mod keys;

use std::path::{Path, PathBuf};

use self::collisions::Collisions;
pub use self::keys::Keys;
use super::arrow_file::ArrowFile;
use super::columnar;
use super::encoding::{Encoding, Purpose, Visit};
use super::text;
#[cfg(feature = "parquet")]
use super::{columnar::Columnar, parquet_file::ParquetFile};
use crate::files::cells::field::{Field, Heading};
use crate::files::columns::find;
use crate::files::error::Fault;
use crate::files::memory::Meter;
use crate::files::source::Source;
use crate::files::write::FileFormat;
use crate::files::{LoadError, TextOptions};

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

    /// A warning if pandas has stored a named index as a range, which a copy of some rows cannot keep.
    pub(crate) fn lost_index_warning(&self) -> Option<String> {
        let name = match self.encoding {
            #[cfg(feature = "parquet")]
            Encoding::Parquet => columnar::range_index(&ParquetFile::open(&self.source).ok()?),
            Encoding::Arrow => columnar::range_index(&ArrowFile::open(&self.source).ok()?),
            _ => None,
        }?;
        Some(format!(
            "the index `{name}` is stored as a range, and is not copied; save the table with index=True"
        ))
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
            _ => None,
        };
        FileFormat::TABLES.iter().copied().chain(own).collect()
    }

    /// A warning for each thing that other programs take for a column, but that a copy lacks.
    #[must_use]
    pub fn omissions(&self) -> Vec<String> {
        let part = &self.parts[0];
        let folders =
            part.source.path.strip_prefix(&self.path).ok().and_then(Path::parent).into_iter().flatten();
        let partitions = folders.filter_map(|folder| Some(folder.to_str()?.split_once('=')?.0));
        let warnings =
            partitions.map(|name| format!("`{name}` is only in the names of folders, and is not copied"));
        warnings.chain(part.lost_index_warning()).collect()
    }

    /// The same table, in which a struct, a map or a list of structs is one column of JSON. By default, Parquet and
    /// Arrow have a column for each field.
    #[must_use]
    pub fn with_nesting(mut self) -> Self {
        self.parts.iter_mut().for_each(|part| part.source.keeps_nesting = true);
        self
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
            let known: Vec<&str> = names.iter().map(String::as_str).collect();
            let wanted = columns.iter().map(|name| find(&known, name, flag, "column"));
            let wanted: Vec<usize> = if *columns == names {
                (0..names.len()).collect()
            } else {
                wanted.collect::<Result<_, _>>()?
            };

            let mut values = Vec::new();
            let mut unknown = Vec::new();
            let mut meter = Meter::default();
            let mut collisions = Collisions::new(wanted.len());
            let mut headings = self.scan(&names, &wanted, Purpose::Typed, &mut |fields| {
                collisions.collect(fields);
                if fields.iter().any(Field::is_unknown) {
                    meter.push(&mut unknown, 0, values.len() / fields.len())?;
                }
                fields.iter_mut().try_for_each(|field| {
                    meter.push(&mut values, field.text.as_ref().map_or(0, String::len), field.text.take())
                })
            })?;

            for row in values.chunks(wanted.len().max(1)) {
                collisions.compare(row.iter().map(Option::as_deref));
            }
            collisions.mark(&mut headings);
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
        let mut rows = 0;
        for part in &self.parts {
            let mut typed = |fields: &mut [Field]| {
                if purpose == Purpose::Typed {
                    headings.iter_mut().zip(&*fields).for_each(|(column, field)| column.observe(field));
                }
                rows += 1;
                visit(fields)
            };
            part.scan(names, wanted, purpose, &mut Vec::new(), &mut typed)
                .map_err(|fault| fault.in_part(&part.source.path, &self.path, None))?;
        }
        self.check_rows(rows).map(|()| headings)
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
