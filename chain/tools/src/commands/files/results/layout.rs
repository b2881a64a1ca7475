//! The columns of a result: the command's own, then the ids and texts of the rows that those name, and then their kept cells.

use std::fs::File;
use std::io;

use tensor_datasets::files::write::{Cell, Column, ColumnType, FileFormat, TableWriter};
use tensor_datasets::files::{Heading, KeptColumns};

use super::integer;
use crate::commands::files::input::Input;
use crate::exit::{Exit, Failure};

/// A column of the result that names rows of an input. Their ids, texts and kept cells follow in further columns.
#[derive(Clone, Copy)]
pub(in crate::commands::files) struct Side<'a> {
    /// Position of the column.
    pub(in crate::commands::files) column: usize,
    /// The columns of the ids and of the texts. What precedes `id` also precedes the names of kept columns.
    pub(in crate::commands::files) names: [&'static str; 2],
    pub(in crate::commands::files) input: &'a Input,
}

pub(super) struct Layout<'a> {
    /// All but the kept ones.
    pub(super) columns: Vec<Column>,
    sides: Vec<Side<'a>>,
    /// Ids and texts, each with the column that holds their row.
    labels: Vec<(usize, &'a [String])>,
    pub(super) kept: Kept,
}

impl<'a> Layout<'a> {
    pub(super) fn new(
        columns: &[Column],
        sides: &[Side<'a>],
        keep: &[String],
        format: Option<FileFormat>,
    ) -> Result<Self, Failure> {
        let mut columns = columns.to_vec();
        let mut labels = Vec::new();
        for (kind, of) in [Input::ids, Input::texts].into_iter().enumerate() {
            for (side, values) in sides.iter().filter_map(|side| Some((side, of(side.input)?))) {
                columns.push(Column::new(side.names[kind], ColumnType::Text));
                labels.push((side.column, values));
            }
        }
        let kept = Kept::read(keep, sides, &columns, format)?;
        Ok(Self { columns, sides: sides.to_vec(), labels, kept })
    }

    /// Takes the command's own cells. Adds the ids and texts, and gives the rows their numbers in the file.
    pub(super) fn complete(&self, cells: &mut Vec<Cell<'a>>) {
        for &(column, labels) in &self.labels {
            cells.push(Cell::Text(&labels[row_in(cells, column)]));
        }
        for side in &self.sides {
            cells[side.column] = integer(side.input.number(row_in(cells, side.column)));
        }
    }

    /// About the memory that a writer needs for the row whose first cells are these `numbers`.
    #[inline]
    pub(super) fn row_bytes(&self, numbers: &[u32]) -> usize {
        let mut bytes = self.columns.len() * size_of::<u64>();
        for &(column, labels) in &self.labels {
            bytes += labels[numbers[column] as usize].len();
        }
        for &(column, file) in &self.kept.sides {
            let side = self.sides.iter().find(|side| side.column == column);
            let row = side.map_or(0, |side| side.input.number(numbers[column] as usize));
            bytes += self.kept.files[file].row_bytes(row);
        }
        bytes
    }
}

/// The columns of `--keep`.
#[derive(Default)]
pub(super) struct Kept {
    pub(super) headings: Vec<Heading>,
    files: Vec<KeptColumns>,
    /// The column that holds a row's number in its file, and the position of that file.
    sides: Vec<(usize, usize)>,
}

impl Kept {
    /// Of two files, each gives the columns that it has.
    fn read(
        keep: &[String],
        sides: &[Side<'_>],
        taken: &[Column],
        format: Option<FileFormat>,
    ) -> Result<Self, Failure> {
        let mut kept = Self::default();
        let mut unknown = keep.to_vec();
        for (at, side) in sides.iter().enumerate() {
            let Some(table) = side.input.table.as_ref().filter(|_| !keep.is_empty()) else { continue };
            if at == 0 || !std::ptr::eq(side.input, sides[0].input) {
                let columns = table.keepable_columns(keep)?;
                let names = columns.names();
                let is_all = keep == ["all"];
                unknown.retain(|name| !is_all && !names.contains(name));
                // The last file is asked for the names that none has, so that its error lists its columns.
                let is_last = sides[at..].iter().all(|later| std::ptr::eq(later.input, side.input));
                let is_wanted = |name: &&String| names.contains(name) || (is_last && unknown.contains(name));
                let wanted =
                    if is_all { names.clone() } else { keep.iter().filter(is_wanted).cloned().collect() };
                kept.files.push(columns.read(&wanted, format)?);
                unknown.retain(|name| !wanted.contains(name));
            }
            let file = kept.files.len() - 1;
            kept.sides.push((side.column, file));
            let first = kept.headings.len();
            kept.headings.extend_from_slice(kept.files[file].headings());
            let prefix = side.names[0].trim_end_matches("id");
            kept.headings[first..].iter_mut().for_each(|heading| heading.name.insert_str(0, prefix));
        }
        Heading::make_distinct(
            &mut kept.headings,
            &taken.iter().map(|column| column.name).collect::<Vec<_>>(),
        );
        let Some(name) = unknown.first() else { return Ok(kept) };
        let reason =
            if kept.files.is_empty() { "an array has no named columns" } else { "no file has this column" };
        Err(Failure::new(Exit::Usage, format!("--keep {name}: {reason}")))
    }

    pub(super) fn of(&self, cells: &[Cell<'_>]) -> Vec<Option<&str>> {
        if self.sides.is_empty() {
            return Vec::new();
        }
        self.sides.iter().flat_map(|&(column, file)| self.files[file].texts(row_in(cells, column))).collect()
    }

    pub(super) fn shown(&self, cells: &[Cell<'_>]) -> Vec<String> {
        self.sides.iter().flat_map(|&(column, file)| self.files[file].shown(row_in(cells, column))).collect()
    }

    pub(super) fn writer(
        &self,
        file: File,
        format: FileFormat,
        columns: &[Column],
    ) -> io::Result<TableWriter> {
        let sides = Vec::from_iter(self.sides.iter().map(|&(column, file)| (column, &self.files[file])));
        KeptColumns::writer(file, format, columns, &self.headings, &sides)
    }
}

fn row_in(cells: &[Cell<'_>], column: usize) -> usize {
    if let Cell::Integer(row) = cells[column] { row as usize } else { 0 }
}
