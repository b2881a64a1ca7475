//! The cells of one sheet, after its formulas and merged cells are settled.

use std::collections::BTreeSet;
use std::io::{self, Write};

use calamine::{Data, Dimensions};

use super::formula::{column_name, movable};
use super::layout::Layout;
use crate::files::cells::field::{Field, NumberFormat, Original};
use crate::files::cells::marks::{Mark, Marks};
use crate::files::error::Fault;
use crate::files::memory::Meter;

/// The most cells of a sheet, empty ones included. A few cells far apart can span any number.
const MAX_CELLS: u64 = 1 << 30;

/// A row and a column, from 0.
type Position = (u32, u32);

#[derive(Debug)]
pub(crate) struct Sheet {
    /// The cells that hold something, in order.
    cells: Vec<(Position, Field)>,
    /// The columns that hold something. The others are left out.
    columns: Vec<u32>,
    /// The marks of all cells in each of these columns, including the empty ones.
    column_marks: Vec<Marks>,
    /// Those that hold something.
    hidden_rows: Vec<u32>,
    /// Names the other sheets, unless the user chose this one.
    pub(crate) note_on_others: Option<String>,
}

impl Sheet {
    /// The cell in one of the columns that hold something.
    pub(crate) fn cell(&self, row: u64, column: usize) -> Field {
        let Some(position) = u32::try_from(row).ok().zip(self.columns.get(column).copied()) else {
            return Field::default();
        };
        let mut field = find(&self.cells, position).map(|at| self.cells[at].1.clone()).unwrap_or_default();
        field.marks |= self.column_marks[column];
        field
    }

    /// The number of rows from `first` to the last one that has a formula without a result.
    pub(crate) fn rows_to_last_formula(&self, first: u64) -> usize {
        let last = self.cells.iter().rfind(|(_, field)| field.marks.has(Mark::Uncomputed));
        last.map_or(0, |&((row, _), _)| (u64::from(row) + 1).saturating_sub(first) as usize)
    }

    /// Writes one record for each row.
    pub(crate) fn write_csv(&self, out: &mut dyn Write) -> Result<(), Fault> {
        let Some(&((last_row, _), _)) = self.cells.last() else {
            let remedy = self.note_on_others.as_deref().unwrap_or("--sheet names another");
            return Err(Fault::content("the sheet is empty").remedy(remedy));
        };
        if u64::from(last_row) * self.columns.len() as u64 > MAX_CELLS {
            return Err(Fault::content(format!("the sheet spans more than {MAX_CELLS} cells; split it")));
        }

        let mut writer = csv::Writer::from_writer(out);
        let mut cells = self.cells.iter().peekable();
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
        const COMPUTE: &str = "open the file in a spreadsheet program, recalculate it and save it";
        let uncomputed = self.locate(Mark::Uncomputed).map(|cells| {
            format!("formulas without a saved result are read as empty cells ({cells}); {COMPUTE}")
        });
        let doubtful = self.locate(Mark::Doubtful).map(|cells| {
            format!("every formula gives 0, as formulas without a saved result can ({cells}); if 0 is wrong, {COMPUTE}")
        });
        let errors =
            self.locate(Mark::Error).map(|cells| format!("error cells are read as missing values ({cells})"));
        let hidden = self.hidden_rows.first().map(|&first| {
            format!(
                "hidden rows are read too ({} in all, the first on line {}); a copy shows them, and can keep one in \
                 place of its visible duplicate",
                self.hidden_rows.len(),
                u64::from(first) + 1
            )
        });
        [self.note_on_others.clone(), uncomputed, doubtful, errors, hidden].into_iter().flatten()
    }

    /// Says how many cells have a mark, and where the first one is.
    fn locate(&self, mark: Mark) -> Option<String> {
        let mut cells = self.cells.iter().filter(|(_, field)| field.marks.has(mark));
        let &((row, column), _) = cells.next()?;
        Some(format!(
            "{} in all, the first in {}{}",
            cells.count() + 1,
            column_name(column),
            u64::from(row) + 1
        ))
    }
}

fn has_row(cells: &[(Position, Field)], row: u32) -> bool {
    cells.binary_search_by_key(&row, |&((row, _), _)| row).is_ok()
}

fn find(cells: &[(Position, Field)], position: Position) -> Option<usize> {
    cells.binary_search_by_key(&position, |&(position, _)| position).ok()
}

/// What a file has saved as the result of a formula.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Saved {
    Nothing,
    Zero,
    EmptyText,
    Error,
    Value,
}

/// Which saved results are mere placeholders. That depends on what wrote the file.
#[derive(Clone, Copy)]
pub(super) enum Placeholders {
    /// A spreadsheet program has computed them.
    None,
    /// Zeros and empty texts in a column without another result, as XlsxWriter saves them.
    BlankColumns,
    /// Empty texts in a sheet without another result, as xlwt saves them.
    EmptySheet,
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
        layout: Layout,
        placeholders: Placeholders,
        note_on_others: Option<String>,
    ) -> Result<Sheet, Fault> {
        self.sort();
        let uncomputed = self.take_uncomputed(placeholders);
        let mut columns = BTreeSet::new();
        columns.extend(self.cells.iter().map(|&((_, column), _)| column));
        columns.extend(uncomputed.iter().map(|formula| formula.position.1));
        let columns = Vec::from_iter(columns);
        let column_marks = self.column_marks(&columns, &layout);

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
        self.fill_down(&layout.merged)?;
        self.sort();

        let mut hidden_rows = layout.hidden_rows;
        hidden_rows.retain(|&row| has_row(&self.cells, row));
        Ok(Sheet { cells: self.cells, columns, column_marks, hidden_rows, note_on_others })
    }

    fn column_marks(&self, columns: &[u32], layout: &Layout) -> Vec<Marks> {
        let mut marks: Vec<Marks> = columns.iter().map(|&column| layout.marks_of(column)).collect();
        for formula in &self.formulas {
            if let Ok(at) = columns.binary_search(&formula.position.1) {
                marks[at].add_if(true, Mark::FormulaResult);
            }
        }
        for own in &mut marks {
            own.add_if(true, Mark::FromSheet);
        }
        marks
    }

    fn sort(&mut self) {
        self.cells.sort_unstable_by_key(|(position, field)| (*position, field.marks.has(Mark::Merged)));
        self.cells.dedup_by_key(|&mut (position, _)| position);
    }

    /// Removes the formulas that have only a placeholder, and marks their cells and the doubtful results.
    fn take_uncomputed(&mut self, placeholders: Placeholders) -> Vec<Formula> {
        let with_values = self.formulas.iter().filter(|formula| formula.saved == Saved::Value);
        let mut computed_columns = BTreeSet::new();
        computed_columns.extend(with_values.map(|formula| formula.position.1));
        let all_zero = self.formulas.iter().all(|formula| formula.saved == Saved::Zero);
        let all_empty = self.formulas.iter().all(|formula| formula.saved == Saved::EmptyText);
        let is_uncomputed = |formula: &Formula| match formula.saved {
            Saved::Nothing => true,
            Saved::Error | Saved::Value => false,
            Saved::Zero | Saved::EmptyText => match placeholders {
                Placeholders::None => false,
                Placeholders::BlankColumns => !computed_columns.contains(&formula.position.1),
                Placeholders::EmptySheet => all_empty,
            },
        };

        for formula in &self.formulas {
            if let Some(at) = find(&self.cells, formula.position) {
                let marks = &mut self.cells[at].1.marks;
                marks.add_if(is_uncomputed(formula), Mark::Uncomputed);
                // A program can save XlsxWriter's zeros again without computing them.
                marks.add_if(all_zero, Mark::Doubtful);
            }
        }
        self.formulas.extract_if(.., |formula| is_uncomputed(formula)).collect()
    }

    /// A merged cell belongs to each of its rows, in its first column. One that has a row to itself and spans several
    /// columns is a title.
    fn fill_down(&mut self, merged: &[Dimensions]) -> Result<(), Fault> {
        let own = self.cells.len();
        let last_row = self.cells.last().map_or(0, |&((row, _), _)| row);
        for &Dimensions { start, end } in merged {
            let Some(at) = find(&self.cells[..own], start) else { continue };
            for row in (start.0..=end.0.min(last_row)).skip(1) {
                if start.1 == end.1 || has_row(&self.cells[..own], row) {
                    self.add_cell((row, start.1), self.cells[at].1.clone().marked(Mark::Merged))?;
                }
            }
        }
        Ok(())
    }
}
