//! The cells of one sheet, after its formulas and merged cells are settled.

use std::collections::BTreeSet;
use std::io::{self, Write};

use calamine::{Data, Dimensions};

use super::formula::{column_name, movable};
use crate::files::changes::Mark;
use crate::files::error::Fault;
use crate::files::field::{Field, NumberFormat, Original};
use crate::files::memory::Meter;

/// The most cells of a sheet, empty ones included. A few cells far apart can span any number.
const MAX_CELLS: u64 = 1 << 30;

/// A row and a column, from 0.
type Position = (u32, u32);

#[derive(Debug)]
pub(in crate::files) struct Sheet {
    /// The cells that hold something, in order.
    cells: Vec<(Position, Field)>,
    /// The columns that hold something. The others are left out.
    columns: Vec<u32>,
    /// Names the other sheets, unless the user chose this one.
    pub(in crate::files) note_on_others: Option<String>,
}

impl Sheet {
    /// The cell in one of the columns that hold something.
    pub(in crate::files) fn cell(&self, row: u64, column: usize) -> Option<&Field> {
        let position = (u32::try_from(row).ok()?, *self.columns.get(column)?);
        Some(&self.cells[find(&self.cells, position)?].1)
    }

    pub(in crate::files) fn has_leading_zeros(&self, column: usize) -> bool {
        self.cells.iter().any(|((_, own), field)| {
            self.columns.get(column) == Some(own) && field.marks.has(Mark::LeadingZeros)
        })
    }

    /// The number of rows from `first` to the last one that has a formula without a result.
    pub(in crate::files) fn rows_to_last_formula(&self, first: u64) -> usize {
        let last = self.cells.iter().rfind(|(_, field)| field.marks.has(Mark::Uncomputed));
        last.map_or(0, |&((row, _), _)| (u64::from(row) + 1).saturating_sub(first) as usize)
    }

    /// Writes one record for each row.
    pub(in crate::files) fn write_csv(&self, out: &mut dyn Write) -> Result<(), Fault> {
        let Some(&((last_row, _), _)) = self.cells.last() else {
            let remedy = self.note_on_others.as_deref().unwrap_or("--sheet names another");
            return Err(Fault::content("the sheet is empty").remedy(remedy));
        };
        if u64::from(last_row) * self.columns.len() as u64 > MAX_CELLS {
            return Err(Fault::content(format!("the sheet spans more than {MAX_CELLS} cells; split it")));
        }
        let (mut writer, mut cells) = (csv::Writer::from_writer(out), self.cells.iter().peekable());
        for row in 0..=last_row {
            let text = |&column: &u32| {
                let cell = cells.next_if(|(position, _)| *position == (row, column));
                cell.and_then(|(_, field)| field.text.as_deref()).unwrap_or_default()
            };
            writer.write_record(self.columns.iter().map(text)).map_err(io::Error::from)?;
        }
        Ok(writer.flush()?)
    }

    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        const COMPUTE: &str = "; open the file in a spreadsheet program, recalculate it and save it";
        let warning = |(mark, what, remedy): (Mark, &str, &str)| {
            let mut cells = self.cells.iter().filter(|(_, field)| field.marks.has(mark));
            let &((row, column), _) = cells.next()?;
            let (count, column, row) = (cells.count() + 1, column_name(column), u64::from(row) + 1);
            Some(format!("{what} ({count} in all, the first in {column}{row}){remedy}"))
        };
        let kinds = [
            (Mark::Uncomputed, "formulas without a saved result are read as empty cells", COMPUTE),
            (Mark::Doubtful, "every formula gives 0, as formulas without a saved result can", COMPUTE),
            (Mark::Error, "error cells are read as missing values", ""),
        ];
        self.note_on_others.clone().into_iter().chain(kinds.into_iter().filter_map(warning))
    }
}

fn find(cells: &[(Position, Field)], position: Position) -> Option<usize> {
    cells.binary_search_by_key(&position, |&(position, _)| position).ok()
}

/// What a file has saved as the result of a formula.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Saved {
    Nothing,
    /// XlsxWriter's placeholder.
    Zero,
    /// xlwt's placeholder.
    EmptyText,
    Error,
    Value,
}

struct Formula {
    position: Position,
    text: String,
    saved: Saved,
    format: NumberFormat,
}

#[derive(Default)]
pub(super) struct Builder {
    cells: Vec<(Position, Field)>,
    formulas: Vec<Formula>,
    meter: Meter,
}

impl Builder {
    pub(super) fn add_cell(&mut self, position: Position, field: Field) -> Result<(), Fault> {
        match field.text.as_ref().map_or(0, String::len) + field.original.as_deref().map_or(0, size_of_val) {
            0 => Ok(()),
            bytes => self.meter.push(&mut self.cells, bytes, (position, field)),
        }
    }

    pub(super) fn add_formula(
        &mut self,
        position: Position,
        text: String,
        result: &Data,
        format: Option<&NumberFormat>,
    ) -> Result<(), Fault> {
        let saved = match result {
            Data::Empty => Saved::Nothing,
            Data::Int(0) | Data::Float(0.0) => Saved::Zero,
            Data::DateTime(time) if time.as_f64() == 0.0 => Saved::Zero,
            Data::String(text) if text.is_empty() => Saved::EmptyText,
            // This is how an error cell is written.
            Data::Error(error) if error.to_string() == text => return Ok(()),
            Data::Error(_) => Saved::Error,
            _ => Saved::Value,
        };
        let format = format.cloned().unwrap_or(NumberFormat::BuiltIn(0));
        self.meter.push(&mut self.formulas, text.len(), Formula { position, text, saved, format })
    }

    pub(super) fn finish(
        mut self,
        merged: &[Dimensions],
        asks_to_compute: bool,
        note_on_others: Option<String>,
    ) -> Result<Sheet, Fault> {
        self.sort();
        let uncomputed = self.take_uncomputed(asks_to_compute);
        let mut columns = BTreeSet::new();
        columns.extend(self.cells.iter().map(|&((_, column), _)| column));
        columns.extend(uncomputed.iter().map(|formula| formula.position.1));
        let columns = Vec::from_iter(columns);
        self.cells.retain(|(_, field)| !field.marks.has(Mark::Uncomputed));
        for Formula { position, text, format, .. } in uncomputed {
            let pieces = movable(&text, position.0, &columns);
            let field = Field::default()
                .marked(Mark::FromSheet)
                .marked(Mark::Uncomputed)
                .marked_if(pieces.is_none(), Mark::Unmovable);
            let original = pieces.map_or_else(
                || Original::Text(format!("={text}")),
                |pieces| Original::Formula(pieces, format),
            );
            self.meter.add(8 * text.len())?;
            self.add_cell(position, Field { original: Some(Box::new(original)), ..field })?;
        }
        self.sort();
        self.fill_down(merged)?;
        self.sort();
        Ok(Sheet { cells: self.cells, columns, note_on_others })
    }

    fn sort(&mut self) {
        self.cells.sort_unstable_by_key(|(position, field)| (*position, field.marks.has(Mark::Merged)));
        self.cells.dedup_by_key(|&mut (position, _)| position);
    }

    /// Marks the results of formulas, and returns the formulas that have only a placeholder.
    fn take_uncomputed(&mut self, asks_to_compute: bool) -> Vec<Formula> {
        let (mut formulas, mut computed_columns) = (std::mem::take(&mut self.formulas), BTreeSet::new());
        computed_columns.extend(
            formulas.iter().filter(|formula| formula.saved == Saved::Value).map(|formula| formula.position.1),
        );
        let [all_zero, all_empty] = [Saved::Zero, Saved::EmptyText]
            .map(|saved| formulas.iter().all(|formula| formula.saved == saved));
        formulas.retain(|&Formula { position, saved, .. }| {
            let is_uncomputed = match saved {
                Saved::Nothing => true,
                Saved::Zero | Saved::EmptyText => {
                    all_empty || (asks_to_compute && !computed_columns.contains(&position.1))
                }
                Saved::Error | Saved::Value => false,
            };
            if let Some(at) = find(&self.cells, position) {
                let marks = &mut self.cells[at].1.marks;
                marks.add_if(true, if is_uncomputed { Mark::Uncomputed } else { Mark::FormulaResult });
                marks.add_if(all_zero, Mark::Doubtful);
            }
            is_uncomputed
        });
        formulas
    }

    /// A merged cell belongs to each of its rows, in its first column. One that has a row to itself and spans several
    /// columns is a title.
    fn fill_down(&mut self, merged: &[Dimensions]) -> Result<(), Fault> {
        let (own, last_row) = (self.cells.len(), self.cells.last().map_or(0, |&((row, _), _)| row));
        for &Dimensions { start, end } in merged {
            let Some(at) = find(&self.cells[..own], start) else { continue };
            for row in (start.0..=end.0.min(last_row)).skip(1) {
                let has_others = self.cells[..own].binary_search_by_key(&row, |&((row, _), _)| row).is_ok();
                if start.1 == end.1 || has_others {
                    self.add_cell((row, start.1), self.cells[at].1.clone().marked(Mark::Merged))?;
                }
            }
        }
        Ok(())
    }
}
