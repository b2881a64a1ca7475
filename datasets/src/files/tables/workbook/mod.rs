//! Excel workbooks. A sheet is written as CSV, in which the header, the columns and the vectors are found by the usual
//! rules. Its cells stay in memory with their types and formats, for texts and copies.

mod cell;
mod formula;
mod layout;
mod sheet;

use std::fmt::Display;
use std::fs::File;
use std::io::{BufReader, Read, Seek};

use calamine::{Reader, SheetType, SheetVisible, WorkbookProperties, Xls, Xlsx};

use self::layout::Layout;
use self::sheet::Placeholders;
pub(crate) use self::sheet::Sheet;
use crate::files::cells::marks::Mark;
use crate::files::columns::{find, list};
use crate::files::error::{Fault, without_panic};
use crate::files::memory;

pub(crate) fn read(
    file: &File,
    is_xls: bool,
    wanted: Option<&str>,
    warnings: &mut Vec<String>,
) -> Result<Sheet, Fault> {
    let sheet =
        without_panic(|| if is_xls { read_xls(file, wanted) } else { read_xlsx(file, wanted, warnings) })?;
    warnings.extend(sheet.warnings());
    Ok(sheet)
}

fn read_xls(file: &File, wanted: Option<&str>) -> Result<Sheet, Fault> {
    // The library holds all sheets in memory.
    memory::check(file.metadata()?.len() * 12)?;
    let mut book = Xls::new(BufReader::new(file)).map_err(unreadable)?;
    let (name, others) = choose(book.sheets_metadata(), wanted)?;

    let mut sheet = sheet::Builder::default();
    let values = book.worksheet_range(&name).map_err(unreadable)?;
    let (top, left) = values.start().unwrap_or_default();
    for (row, column, value) in values.used_cells() {
        let field = cell::field(value, None, book.has_1904_epoch());
        let is_number = field.kind.is_json() || field.original.is_some();
        sheet.add_cell(
            (top + row as u32, left + column as u32),
            field.marked_if(is_number, Mark::UnreadFormat),
        )?;
    }

    let formulas = book.worksheet_formula(&name).map_err(unreadable)?;
    let (top, left) = formulas.start().unwrap_or_default();
    for (row, column, text) in formulas.used_cells() {
        let position = (top + row as u32, left + column as u32);
        sheet.add_formula(
            position,
            text.clone(),
            values.get_value(position).unwrap_or(&calamine::Data::Empty),
            None,
        )?;
    }

    // Spreadsheet programs save properties such as a date, and xlwt saves none.
    let has_properties = book.workbook_properties().is_ok_and(|own| own != WorkbookProperties::default());
    let placeholders = if has_properties { Placeholders::None } else { Placeholders::EmptySheet };
    let merged = book.merge_cells_by_sheet_name(&name).map_err(unreadable)?;
    sheet.finish(Layout::of_merged_cells(merged), placeholders, others)
}

fn read_xlsx(mut file: &File, wanted: Option<&str>, warnings: &mut Vec<String>) -> Result<Sheet, Fault> {
    let asks_to_compute = inspect(file)?;
    file.rewind()?;
    let mut book = Xlsx::new(BufReader::new(file)).map_err(unreadable)?;
    let (name, others) = choose(book.sheets_metadata(), wanted)?;
    let is_1904 = book.has_1904_epoch();

    // The library gives a cell with its style or with its formula, so the styles take a pass of their own.
    let mut reader = book.worksheet_cells_reader(&name).map_err(unreadable)?;
    let mut styled = Vec::new();
    let formats: Vec<_> = reader.styles().iter().map(cell::number_format).collect();
    let has_formats = formats.iter().any(Option::is_some);
    while has_formats && let Some((row, column, style)) = reader.next_style_id().map_err(unreadable)? {
        if let Some(format) = &formats[style] {
            memory::push(&mut styled, ((row, column), format))?;
        }
    }
    drop(reader);

    let mut sheet = sheet::Builder::default();
    let mut styled = styled.into_iter().peekable();
    // `worksheet_range` would allocate the empty cells too.
    let mut reader = book.worksheet_cells_reader(&name).map_err(unreadable)?;
    while let Some(cell) = reader.next_cell_with_formula().map_err(unreadable)? {
        let format = styled.next_if(|(position, _)| *position == cell.pos).map(|(_, format)| format);
        let value = cell.value.into();
        sheet.add_cell(cell.pos, cell::field(&value, format, is_1904))?;
        if let Some(text) = cell.formula {
            sheet.add_formula(cell.pos, text, &value, format)?;
        }
    }
    drop(reader);

    let layout = match Layout::read(file, &name) {
        Ok(layout) => layout,
        // The values are sound all the same.
        Err(fault) => {
            warnings
                .push(format!("hidden cells, links and comments are not detected ({})", fault.into_error()));
            Layout::of_merged_cells(book.merge_cells_by_sheet_name(&name).map_err(unreadable)?)
        }
    };
    let placeholders = if asks_to_compute { Placeholders::BlankColumns } else { Placeholders::None };
    sheet.finish(layout, placeholders, others)
}

/// Checks that the shared texts fit in memory, and returns whether the workbook asks to be computed when it is opened.
/// Libraries that cannot compute formulas ask for that. Damage is left for the reader to report.
fn inspect(file: &File) -> Result<bool, Fault> {
    let Ok(mut archive) = zip::ZipArchive::new(BufReader::new(file)) else { return Ok(false) };
    memory::check(archive.by_name("xl/sharedStrings.xml").map_or(0, |texts| texts.size().saturating_mul(3)))?;
    let mut xml = String::new();
    let is_read = archive
        .by_name("xl/workbook.xml")
        .is_ok_and(|entry| entry.take(1 << 20).read_to_string(&mut xml).is_ok());
    Ok(is_read && ["fullCalcOnLoad=\"1\"", "fullCalcOnLoad=\"true\""].iter().any(|flag| xml.contains(flag)))
}

fn unreadable(error: impl Display) -> Fault {
    Fault::content(format!("cannot read the workbook ({error}); save it again as .xlsx, without a password"))
}

/// The sheet that `--sheet` names, or else the first visible one with a note on the others.
fn choose(sheets: &[calamine::Sheet], wanted: Option<&str>) -> Result<(String, Option<String>), Fault> {
    let is_offered = |sheet: &&calamine::Sheet| {
        sheet.typ == SheetType::WorkSheet && (wanted.is_some() || sheet.visible == SheetVisible::Visible)
    };
    let names: Vec<&str> = sheets.iter().filter(is_offered).map(|sheet| &*sheet.name).collect();
    let at = wanted.map_or(Ok(0), |wanted| find(&names, wanted, "--sheet", "sheet"))?;
    let name = names.get(at).ok_or_else(|| Fault::content("the workbook has no visible sheet"))?;
    let note = format!(
        "only the sheet `{name}` is read; --sheet names another: {}",
        list(names[1..].iter().copied())
    );
    Ok(((*name).to_owned(), (wanted.is_none() && names.len() > 1).then_some(note)))
}
