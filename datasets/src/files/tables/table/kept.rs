//! The columns of an input that a result repeats beside its own (`--keep`).
//!
//! From Parquet or Arrow to Parquet, they pass as Arrow arrays. Text formats give and take texts.

use std::fs::File;
use std::io;
#[cfg(feature = "parquet")]
use std::sync::Arc;

use super::Table;
use super::whole::WholeTable;
use crate::files::columns::find;
use crate::files::error::Fault;
use crate::files::memory::Meter;
#[cfg(feature = "parquet")]
use crate::files::tables::columnar;
#[cfg(feature = "parquet")]
use crate::files::write::ArrayColumn;
use crate::files::write::{Column, FileFormat, TableWriter};
use crate::files::{Heading, LoadError};

/// All columns of a [`Table`] that can be kept.
#[doc(hidden)]
#[derive(Debug)]
pub struct KeepableColumns(WholeTable);

/// Some of them, in memory.
#[doc(hidden)]
#[derive(Debug)]
pub struct KeptColumns {
    headings: Vec<Heading>,
    values: Vec<Values>,
    /// The cells of the columns of texts, row by row.
    texts: Vec<Option<String>>,
    text_columns: usize,
}

#[derive(Debug)]
enum Values {
    /// Its position among the columns of texts.
    Texts(usize),
    #[cfg(feature = "parquet")]
    Arrays(Arc<ArrayColumn>),
}

impl Table {
    /// The columns of a copy. If one of the `wanted` names is not among them, also the fields within them.
    #[doc(hidden)]
    pub fn keepable_columns(&self, wanted: &[String]) -> Result<KeepableColumns, LoadError> {
        let open = || {
            let whole = WholeTable::new(self)?;
            let names = whole.names();
            let names_a_field = wanted.iter().any(|name| name.contains('.') && !names.contains(name));
            if names_a_field { whole.with_inner_columns() } else { Ok(whole) }
        };
        open().map(KeepableColumns).map_err(|fault| self.error(fault))
    }
}

impl KeepableColumns {
    #[must_use]
    pub fn names(&self) -> Vec<String> {
        self.0.names()
    }

    /// Reads columns by name, for a result in this format. `None` is for a result that is only shown.
    pub fn read(&self, columns: &[String], format: Option<FileFormat>) -> Result<KeptColumns, LoadError> {
        self.read_for(columns, format.unwrap_or(FileFormat::Parquet))
            .map_err(|fault| self.0.table.error(fault))
    }

    fn read_for(&self, columns: &[String], format: FileFormat) -> Result<KeptColumns, Fault> {
        let Self(table) = self;
        let names = table.names();
        let wanted = positions(&names, "--keep", columns)?;
        let arrays = self.arrays(&wanted, format)?;

        let of_texts = wanted.iter().zip(&arrays).filter(|(_, arrays)| arrays.is_none());
        let of_texts: Vec<usize> = of_texts.map(|(&at, _)| at).collect();
        let mut texts = Vec::new();
        let mut text_headings = Vec::new();
        if !of_texts.is_empty() {
            let mut meter = Meter::default();
            text_headings = table.scan_types(&of_texts, format, &mut |fields| {
                fields.iter_mut().try_for_each(|field| {
                    meter.push(&mut texts, field.text.as_ref().map_or(0, String::len), field.text.take())
                })
            })?;
        }

        let mut text_headings = text_headings.into_iter().enumerate();
        let column = |(&at, arrays): (&usize, Option<Values>)| match arrays {
            Some(arrays) => Some((Heading::new(&names[at]), arrays)),
            None => text_headings.next().map(|(at, heading)| (heading, Values::Texts(at))),
        };
        let (headings, values) = wanted.iter().zip(arrays).filter_map(column).unzip();
        Ok(KeptColumns { headings, values, texts, text_columns: of_texts.len() })
    }

    /// `None` for each column that must pass as texts.
    #[cfg_attr(not(feature = "parquet"), expect(unused_variables, reason = "only Parquet takes arrays"))]
    fn arrays(&self, wanted: &[usize], format: FileFormat) -> Result<Vec<Option<Values>>, Fault> {
        #[cfg(feature = "parquet")]
        if format == FileFormat::Parquet {
            let columns = self.0.read_arrays(wanted)?.into_iter();
            return Ok(columns.map(|column| Some(Values::Arrays(Arc::new(column?)))).collect());
        }
        Ok(wanted.iter().map(|_| None).collect())
    }
}

/// Where a table with these `names` has some `columns`. Asking for all of them also gives those whose name is repeated.
pub(super) fn positions(names: &[String], flag: &str, columns: &[String]) -> Result<Vec<usize>, Fault> {
    if columns == names {
        return Ok((0..names.len()).collect());
    }
    let known: Vec<&str> = names.iter().map(String::as_str).collect();
    columns.iter().map(|name| find(&known, name, flag, "column")).collect()
}

impl KeptColumns {
    #[must_use]
    pub fn headings(&self) -> &[Heading] {
        &self.headings
    }

    /// The cells of a row for [`TableWriter::row_with`]. The writer takes those of arrays itself.
    pub fn texts(&self, row: usize) -> impl Iterator<Item = Option<&str>> {
        self.values.iter().map(move |values| match values {
            Values::Texts(at) => self.texts[row * self.text_columns + at].as_deref(),
            #[cfg(feature = "parquet")]
            Values::Arrays(_) => None,
        })
    }

    /// About the memory that a writer needs for the cells of a row.
    #[must_use]
    pub fn row_bytes(&self, row: usize) -> usize {
        let bytes = |(values, text): (&Values, Option<&str>)| match values {
            Values::Texts(_) => size_of::<String>() + text.map_or(0, str::len),
            #[cfg(feature = "parquet")]
            Values::Arrays(column) => column.average_row_bytes(),
        };
        self.values.iter().zip(self.texts(row)).map(bytes).sum()
    }

    /// All cells of a row as a person reads them.
    pub fn shown(&self, row: usize) -> impl Iterator<Item = String> {
        self.values.iter().zip(self.texts(row)).map(move |(values, text)| match values {
            Values::Texts(_) => text.unwrap_or_default().to_owned(),
            #[cfg(feature = "parquet")]
            Values::Arrays(column) => {
                let (batch, at) = column.position(row);
                columnar::text_of(&column.kind.field, &column.batches[batch], at).unwrap_or_default()
            }
        })
    }

    /// Starts a table whose `headings` are those of the `sides` in turn. Each side comes with the one of the `columns`
    /// that holds the numbers of its rows.
    #[cfg_attr(not(feature = "parquet"), expect(unused_variables, reason = "only Parquet takes arrays"))]
    pub fn writer(
        file: File,
        format: FileFormat,
        columns: &[Column],
        headings: &[Heading],
        sides: &[(usize, &Self)],
    ) -> io::Result<TableWriter> {
        #[cfg(feature = "parquet")]
        if format == FileFormat::Parquet {
            let mut arrays = Vec::new();
            for &(numbers, side) in sides {
                arrays.extend(side.values.iter().map(|values| match values {
                    Values::Texts(_) => None,
                    Values::Arrays(column) => Some((numbers, Arc::clone(column))),
                }));
            }
            return TableWriter::with_arrays(file, columns, headings, &arrays);
        }
        TableWriter::with_headings(file, format, columns, headings)
    }
}
