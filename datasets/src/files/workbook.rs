//! Excel workbooks. A sheet becomes CSV with one line for each of its rows.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::io::{self, BufReader, Write};

use calamine::{Data, DataRef, Dimensions, Reader, Sheet, SheetType, SheetVisible, Xls, Xlsx};

use super::columns::{find, list};
use super::error::{Fault, without_panic};
use super::memory::Meter;
use super::source::Source;

/// The most cells of a sheet, empty ones included. A few cells far apart can span any number.
const MAX_CELLS: u64 = 1 << 30;

/// The cells that hold something, by row and column.
#[derive(Default)]
struct Cells {
    cells: Vec<((u32, u32), String)>,
    meter: Meter,
}

pub(super) fn write_csv(
    source: &Source,
    sheet: Option<&str>,
    out: &mut dyn Write,
    warnings: &mut Vec<String>,
) -> Result<(), Fault> {
    let (file, mut cells) = (BufReader::new(source.open()?), Cells::default());
    without_panic(|| {
        if source.extension == "xls" {
            let mut book = Xls::new(file).map_err(unreadable)?;
            let name = choose(book.sheets_metadata(), sheet, warnings)?;
            let range = book.worksheet_range(&name).map_err(unreadable)?;
            let (top, left) = range.start().unwrap_or_default();
            for (row, column, value) in range.used_cells() {
                cells.push((top + row as u32, left + column as u32), value)?;
            }
            return cells.fill_down(book.merge_cells_by_sheet_name(&name).map_err(unreadable)?);
        }
        let mut book = Xlsx::new(file).map_err(unreadable)?;
        let name = choose(book.sheets_metadata(), sheet, warnings)?;
        // `worksheet_range` would allocate the empty cells too.
        let mut reader = book.worksheet_cells_reader(&name).map_err(unreadable)?;
        let (mut formulas, mut has_results) = (0, false);
        while let Some(cell) = reader.next_cell_with_formula_metadata().map_err(unreadable)? {
            if cell.formula.is_some() {
                (formulas, has_results) = (formulas + 1, has_results || cell.value != DataRef::Empty);
            }
            cells.push(cell.pos, &cell.value.into())?;
        }
        if formulas > 0 && !has_results {
            warnings.push(format!(
                "formulas without a saved result are read as empty cells ({formulas} in all); open the file in a \
                 spreadsheet program and save it"
            ));
        }
        drop(reader);
        cells.fill_down(book.merge_cells_by_sheet_name(&name).map_err(unreadable)?)
    })?;
    cells.write(out)
}

fn unreadable(error: impl Display) -> Fault {
    Fault::content(format!("cannot read the workbook ({error}); save it again as .xlsx, without a password"))
}

/// The sheet that `--sheet` names, or else the first visible one.
fn choose(sheets: &[Sheet], wanted: Option<&str>, warnings: &mut Vec<String>) -> Result<String, Fault> {
    let is_offered = |sheet: &&Sheet| {
        sheet.typ == SheetType::WorkSheet && (wanted.is_some() || sheet.visible == SheetVisible::Visible)
    };
    let names: Vec<&str> = sheets.iter().filter(is_offered).map(|sheet| &*sheet.name).collect();
    let at = wanted.map_or(Ok(0), |wanted| find(&names, wanted, "--sheet", "sheet"))?;
    let name = names.get(at).ok_or_else(|| Fault::content("the workbook has no visible sheet"))?;
    if wanted.is_none() && names.len() > 1 {
        let others = list(names[1..].iter().copied());
        warnings.push(format!("only the sheet `{name}` is read; --sheet names another: {others}"));
    }
    Ok((*name).to_owned())
}

impl Cells {
    fn push(&mut self, position: (u32, u32), value: &Data) -> Result<(), Fault> {
        let text = match value {
            Data::DateTime(time) => {
                let (year, month, day, hour, minute, second, milli) = time.to_ymd_hms_milli();
                let fraction = if milli > 0 { format!(".{milli:03}") } else { String::new() };
                let (date, clock) =
                    (format!("{year:04}-{month:02}-{day:02}"), format!("{minute:02}:{second:02}{fraction}"));
                match time.as_f64() {
                    days if days < 0.0 => days.to_string(),
                    days if days < 1.0 || !time.is_datetime() => {
                        format!("{:02}:{clock}", (days * 86_400_000.0).round() as u64 / 3_600_000)
                    }
                    _ if (hour, minute, second, milli) == (0, 0, 0, 0) => date,
                    _ => format!("{date} {hour:02}:{clock}"),
                }
            }
            other => other.to_string(),
        };
        if text.is_empty() { Ok(()) } else { self.meter.push(&mut self.cells, text.len(), (position, text)) }
    }

    /// A cell that is merged with those below it belongs to each of their rows. One merged sideways is a title.
    fn fill_down(&mut self, merged: Vec<Dimensions>) -> Result<(), Fault> {
        self.cells.sort_unstable_by_key(|&(position, _)| position);
        let (own, last_row) = (self.cells.len(), self.cells.last().map_or(0, |&((row, _), _)| row));
        for Dimensions { start, end } in merged.into_iter().filter(|range| range.start.1 == range.end.1) {
            let Ok(at) = self.cells[..own].binary_search_by_key(&start, |&(position, _)| position) else {
                continue;
            };
            for row in (start.0..=end.0.min(last_row)).skip(1) {
                let text = self.cells[at].1.clone();
                self.meter.push(&mut self.cells, text.len(), ((row, start.1), text))?;
            }
        }
        Ok(())
    }

    /// Leaves out the columns that hold nothing.
    fn write(mut self, out: &mut dyn Write) -> Result<(), Fault> {
        self.cells.sort_unstable_by_key(|&(position, _)| position);
        self.cells.dedup_by_key(|&mut (position, _)| position);
        let columns: BTreeSet<u32> = self.cells.iter().map(|&((_, column), _)| column).collect();
        let Some(&((last_row, _), _)) = self.cells.last() else {
            return Err(Fault::content("the sheet is empty; --sheet names another"));
        };
        if u64::from(last_row) * columns.len() as u64 > MAX_CELLS {
            return Err(Fault::content(format!("the sheet spans more than {MAX_CELLS} cells; split it")));
        }
        let (mut writer, mut cells) = (csv::Writer::from_writer(out), self.cells.iter().peekable());
        for row in 0..=last_row {
            let cell =
                |&column: &u32| cells.next_if(|(at, _)| *at == (row, column)).map_or("", |(_, text)| text);
            writer.write_record(columns.iter().map(cell)).map_err(io::Error::from)?;
        }
        Ok(writer.flush()?)
    }
}
