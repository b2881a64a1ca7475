//! The table that rows or texts came from, to read its other columns or to copy some of its rows.
//!
//! It remembers how the file was read, so its rows have the same numbers as those.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use super::columns::find;
use super::encoding::{Encoding, Keep, Visit};
use super::error::Fault;
use super::field::{Field, Heading};
use super::memory::Meter;
use super::source::Source;
use super::write::{FileFormat, TableWriter};
use super::{LoadError, arrow_file, text};

/// One file of a table.
#[derive(Debug, Clone)]
pub(super) struct Part {
    pub(super) source: Source,
    pub(super) encoding: Encoding,
}

impl Part {
    /// In JSON Lines, `all` also finds keys that appear after the first rows.
    pub(super) fn names(&self, all: bool) -> Result<Vec<String>, Fault> {
        match &self.encoding {
            Encoding::Csv(shape) => Ok(shape.names.clone()),
            Encoding::Lines => Ok(vec!["text".to_owned()]),
            Encoding::JsonLines => text::jsonl_names(&self.source, all),
            #[cfg(feature = "parquet")]
            Encoding::Parquet => super::parquet_file::names(&self.source),
            Encoding::Arrow => arrow_file::names(&self.source),
        }
    }

    /// Reads the `wanted` ones of `names`. `as_ids` gives decimals and times the form that they have as ids.
    pub(super) fn scan(
        &self,
        names: &[String],
        wanted: &[usize],
        #[cfg_attr(
            not(feature = "parquet"),
            expect(unused_variables, reason = "only Parquet has two forms")
        )]
        as_ids: bool,
        warnings: &mut Vec<String>,
        visit: &mut Visit<'_>,
    ) -> Result<(), Fault> {
        // Parts may order their columns differently, and CSV may repeat a name.
        let positions = || {
            let own = self.names(false)?;
            let position = |&at: &usize| {
                let earlier = || names[..at].iter().filter(|name| **name == names[at]).count();
                let find = || (0..own.len()).filter(|&own_at| own[own_at] == names[at]).nth(earlier());
                (own.get(at) == Some(&names[at])).then_some(at).or_else(find).ok_or_else(|| {
                    Fault::content(format!(
                        "column `{}` is missing; all parts must have the same columns",
                        names[at]
                    ))
                })
            };
            wanted.iter().map(position).collect::<Result<Vec<_>, _>>()
        };
        match &self.encoding {
            Encoding::Csv(shape) => shape.scan(&self.source, &positions()?, warnings, visit),
            Encoding::Lines => text::scan_lines(&self.source, wanted.len(), warnings, visit),
            Encoding::JsonLines => text::scan_jsonl(
                &self.source,
                &wanted.iter().map(|&at| &*names[at]).collect::<Vec<_>>(),
                visit,
            ),
            #[cfg(feature = "parquet")]
            Encoding::Parquet => super::parquet_file::scan(&self.source, &positions()?, as_ids, visit),
            Encoding::Arrow => arrow_file::scan(&self.source, &positions()?, visit),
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
}

impl Cells {
    /// The columns.
    #[must_use]
    pub fn headings(&self) -> &[Heading] {
        &self.headings
    }

    /// The cells of a row as text; `None` for a null.
    #[must_use]
    pub fn row(&self, row: usize) -> &[Option<String>] {
        &self.values[row * self.headings.len()..][..self.headings.len()]
    }
}

impl Table {
    pub(super) fn new(path: &Path, parts: Vec<Part>, rows: usize) -> Option<Self> {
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
        #[cfg(feature = "parquet")]
        let warnings = warnings.chain(
            matches!(part.encoding, Encoding::Parquet).then(|| super::parquet_file::range_index(&part.source)).flatten().map(
                |name| format!("the index `{name}` is stored as a range, and is not copied; save the table with index=True"),
            ),
        );
        warnings.collect()
    }

    /// What [`TableWriter::set_property`] has stored in its first file.
    #[doc(hidden)]
    #[must_use]
    #[cfg_attr(not(feature = "parquet"), expect(unused_variables, reason = "only Parquet has properties"))]
    pub fn property(&self, name: &str) -> Option<String> {
        #[cfg(feature = "parquet")]
        if let Some(Part { source, encoding: Encoding::Parquet }) = self.parts.first() {
            return super::parquet_file::property(source, name);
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
            return super::parquet_file::paths(source).map_err(|fault| self.error(fault));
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
            let (mut values, mut meter) = (Vec::new(), Meter::default());
            let headings = self.scan(&names, &wanted, &mut |fields| {
                fields.iter_mut().try_for_each(|field| {
                    meter.push(&mut values, field.text.as_ref().map_or(0, String::len), field.text.take())
                })
            })?;
            Ok(Cells { headings, values })
        };
        read().map_err(|fault| self.error(fault))
    }

    /// Writes the rows for which `keep` is true, with all columns.
    ///
    /// Within one format the values stay exactly as they are. Between formats each column gets the nearest type.
    pub fn copy(&self, keep: &dyn Fn(usize) -> bool, file: File, format: FileFormat) -> io::Result<()> {
        let mut row = 0;
        let mut next = || {
            row += 1;
            row <= self.rows && keep(row - 1)
        };
        let copied = self.copy_rows(&mut next, file, format).and_then(|()| self.check_rows(row));
        copied.map_err(|fault| fault.into_io_error(&self.path))
    }

    fn copy_rows(&self, keep: &mut Keep<'_>, file: File, format: FileFormat) -> Result<(), Fault> {
        let sources: Vec<&Source> = self.parts.iter().map(|part| &part.source).collect();
        let all_are = |is: fn(&Encoding) -> bool| self.parts.iter().all(|part| is(&part.encoding));
        let is_delimited =
            |part: &Part| part.source.converted_from.is_none() && matches!(part.encoding, Encoding::Csv(_));
        match (format, &self.parts[0].encoding) {
            #[cfg(feature = "parquet")]
            (FileFormat::Parquet, _) if all_are(|part| matches!(part, Encoding::Parquet)) => {
                super::parquet_file::copy(&sources, keep, file)
            }
            (FileFormat::Arrow, _) if all_are(|part| matches!(part, Encoding::Arrow)) => {
                arrow_file::copy(&sources, keep, file)
            }
            (FileFormat::JsonLines, _) if all_are(|part| matches!(part, Encoding::JsonLines)) => {
                text::copy_lines(&sources, true, keep, file)
            }
            (FileFormat::Lines, Encoding::Lines) => text::copy_lines(&sources, false, keep, file),
            (FileFormat::Csv | FileFormat::Tsv, Encoding::Csv(shape))
                if self.parts.iter().all(is_delimited) =>
            {
                let delimiter = match (format, shape.delimiter) {
                    (FileFormat::Tsv, _) => b'\t',
                    // Its numbers may have decimal commas.
                    (_, b';') => b';',
                    _ => b',',
                };
                self.copy_cells(shape.has_header, delimiter, keep, file)
            }
            _ => self.convert(keep, file, format),
        }
    }

    fn copy_cells(
        &self,
        has_header: bool,
        delimiter: u8,
        keep: &mut Keep<'_>,
        file: File,
    ) -> Result<(), Fault> {
        let (names, mut file) =
            (self.all_names()?, csv::WriterBuilder::new().delimiter(delimiter).from_writer(file));
        let mut write = |cells: &mut dyn Iterator<Item = &str>| {
            file.write_record(cells).map_err(|error| match error.into_kind() {
                csv::ErrorKind::Io(error) => error,
                other => io::Error::other(format!("{other:?}")),
            })
        };
        if has_header {
            write(&mut names.iter().map(String::as_str))?;
        }
        self.scan(&names, &(0..names.len()).collect::<Vec<_>>(), &mut |fields| match keep() {
            true => Ok(write(&mut fields.iter().map(|field| field.text.as_deref().unwrap_or_default()))?),
            false => Ok(()),
        })?;
        Ok(file.flush()?)
    }

    /// A first pass finds the types.
    fn convert(&self, keep: &mut Keep<'_>, file: File, format: FileFormat) -> Result<(), Fault> {
        let names = self.all_names()?;
        let all: Vec<usize> = (0..names.len()).collect();
        let mut headings = self.scan(&names, &all, &mut |_| Ok(()))?;
        Heading::make_distinct(&mut headings, &[]);
        let mut table = TableWriter::with_headings(file, format, &[], &headings)?;
        self.scan(&names, &all, &mut |fields| match keep() {
            true => {
                Ok(table
                    .row_with(&[], &fields.iter().map(|field| field.text.as_deref()).collect::<Vec<_>>())?)
            }
            false => Ok(()),
        })?;
        Ok(table.finish()?)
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

    /// Returns the columns with their types. The warnings were given when the table was first read.
    fn scan(&self, names: &[String], wanted: &[usize], visit: &mut Visit<'_>) -> Result<Vec<Heading>, Fault> {
        let heading = |&at: &usize| Heading { name: names[at].clone(), kind: Default::default() };
        let (mut headings, mut rows) = (wanted.iter().map(heading).collect::<Vec<_>>(), 0);
        for part in &self.parts {
            let mut typed = |fields: &mut [Field]| {
                headings
                    .iter_mut()
                    .zip(&*fields)
                    .for_each(|(column, field)| column.kind = column.kind.join(field.kind));
                rows += 1;
                visit(fields)
            };
            part.scan(names, wanted, false, &mut Vec::new(), &mut typed)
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
