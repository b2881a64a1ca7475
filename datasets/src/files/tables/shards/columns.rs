//! Chooses the columns of texts and ids in a shard.

use super::Shard;
use crate::files::cells::row_text::clear_if_missing;
use crate::files::columns::find;
use crate::files::error::Fault;
use crate::files::tables::encoding::{Purpose, Visit};
use crate::files::tables::text;
use crate::files::{CellType, LoadError, TextOptions};

/// The columns that are read from one shard.
#[derive(Debug)]
pub(crate) struct TextColumns {
    /// Those of the text, then that of the preferences, and then that of the ids.
    pub(super) names: Vec<String>,
    pub(super) text_count: usize,
    pub(super) has_preferences: bool,
    /// Each line is an array, which is the only column.
    pub(super) holds_arrays: bool,
}

impl TextColumns {
    fn choose(names: &[String], options: &TextOptions) -> Result<Self, Fault> {
        let (texts, id) = options.choose(names)?;
        let names = texts.iter().chain(&id).map(|&at| names[at].clone()).collect();
        Ok(Self { names, text_count: texts.len(), has_preferences: false, holds_arrays: false })
    }

    pub(crate) fn texts(&self) -> &[String] {
        &self.names[..self.text_count]
    }

    pub(crate) fn id(&self) -> Option<&String> {
        self.names.get(self.compared_count())
    }

    /// Also reads the column of `--prefer`, by the name that the shard has for it.
    pub(crate) fn add_preferences(&mut self, name: String) {
        self.names.insert(self.text_count, name);
        self.has_preferences = true;
    }

    /// The columns that are not spelled as ids.
    const fn compared_count(&self) -> usize {
        self.text_count + self.has_preferences as usize
    }

    fn are_spelled_as(&self, options: &TextOptions) -> bool {
        options.column == Some(self.texts().join(",")) && options.id_column.as_ref() == self.id()
    }
}

impl Shard {
    /// `None` if the shard has no columns at all, and so no rows.
    /// For `admit_long_line`, see [`BatchSink`](super::BatchSink::admit_long_line).
    pub(crate) fn text_columns<E: From<LoadError>>(
        &self,
        options: &TextOptions,
        admit_long_line: impl FnMut() -> Result<(), E>,
    ) -> Result<Option<TextColumns>, E> {
        if self.is_empty_arrow() {
            return Ok(None);
        }

        // The usual sample can be most of a shard. An exact name wins whatever else that holds.
        if let Ok(columns) = TextColumns::choose(&self.names_in_first_line(admit_long_line)?, options)
            && columns.are_spelled_as(options)
        {
            return Ok(Some(columns));
        }
        Ok(self.choose_from_sample(options).map_err(|fault| self.error(fault))?)
    }

    /// Whether [`text_columns`](Self::text_columns) has any to choose from.
    pub(crate) fn has_columns<E: From<LoadError>>(
        &self,
        admit_long_line: impl FnMut() -> Result<(), E>,
    ) -> Result<bool, E> {
        if self.bytes() == 0 {
            return Ok(false);
        }
        if !self.names_in_first_line(admit_long_line)?.is_empty() {
            return Ok(true);
        }
        Ok(!self.part.names(false).map_err(|fault| self.error(fault))?.is_empty())
    }

    /// The name that the shard has for the column of `--prefer`.
    pub(crate) fn preferred_column(&self, wanted: &str) -> Result<String, LoadError> {
        let among = |all: bool| {
            let names = self.part.with_inner_columns().names(all)?;
            let known = Vec::from_iter(names.iter().map(String::as_str));
            find(&known, wanted, "--prefer", "column").map(|at| names[at].clone())
        };
        among(false).or_else(|_| among(true)).map_err(|fault| self.error(fault))
    }

    /// The names of its columns, with the keys that only later lines have.
    pub(crate) fn all_names(&self) -> Result<Vec<String>, LoadError> {
        self.part.with_nesting().names(true).map_err(|fault| self.error(fault))
    }

    /// The type of each column of texts in the first rows. Damage is reported when the shard is read.
    pub(crate) fn sample_types(&self, columns: &TextColumns) -> Vec<CellType> {
        const SAMPLE_ROWS: usize = 100;

        let mut types = vec![CellType::Missing; columns.text_count];
        let mut rows = 0;
        let _ = self.scan(columns, &mut |fields| {
            for (column_type, field) in types.iter_mut().zip(fields) {
                clear_if_missing(field);
                *column_type = column_type.join(field.spell());
            }
            rows += 1;
            // Only a fault can end a scan.
            if rows < SAMPLE_ROWS { Ok(()) } else { Err(Fault::content("stopped")) }
        });
        types
    }

    /// Visits the cells of the columns, row by row, on this thread.
    pub(super) fn scan(&self, columns: &TextColumns, visit: &mut Visit<'_>) -> Result<(), Fault> {
        let part = self.part.with_inner_columns();
        let names = part.names(false)?;
        let known: Vec<&str> = names.iter().map(String::as_str).collect();
        let wanted = columns.names.iter().map(|name| find(&known, name, "--text", "column"));
        let wanted: Vec<usize> = wanted.collect::<Result<_, _>>()?;
        part.scan(&names, &wanted, Purpose::Texts(columns.compared_count()), &mut Vec::new(), visit)
    }

    fn choose_from_sample(&self, options: &TextOptions) -> Result<Option<TextColumns>, Fault> {
        let (_, names) = self.part.for_texts(options)?;
        if names.is_empty() {
            return Ok(None);
        }
        let holds_arrays = self.has_lines() && text::holds_arrays(&self.part.source)? == Some(true);
        Ok(Some(TextColumns { holds_arrays, ..TextColumns::choose(&names, options)? }))
    }
}
