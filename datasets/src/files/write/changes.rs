//! What a format cannot hold of a column. A copied cell comes out as it went in, or one of these warnings names its
//! column.
//!
//! The readers mark each cell whose text and type do not say everything about it. A [`Heading`] collects the marks of
//! its cells, and [`changes`] says what they mean in the format of the output.

use super::excel_table::fits_excel;
use super::{FileFormat, looks_like_formula};
use crate::files::cells::field::{Field, Heading, Scalar};
use crate::files::cells::marks::Mark;

impl Heading {
    /// Widens the column's type to hold a cell, and collects its marks.
    pub(crate) fn observe(&mut self, Field { kind, text, marks, .. }: &Field) {
        self.kind = self.kind.join(*kind);
        self.marks |= *marks;
        let Some(text) = text else { return };
        let is_text = !kind.is_list && matches!(kind.scalar, Scalar::Null | Scalar::Text);
        self.marks.add_if(!is_text && !marks.has(Mark::Inferred), Mark::Typed);
        self.marks.add_if(text.is_empty(), Mark::EmptyText);
        self.marks.add_if(looks_like_formula(text) && !marks.has(Mark::NotFinite), Mark::LooksLikeFormula);
        self.marks
            .add_if(!is_text && !marks.has(Mark::Nested) && !fits_excel(*kind, text), Mark::BeyondExcel);
    }

    /// Gives the column a type in which `format` rounds no integer. The other formats write digits.
    pub(crate) fn keep_digits_in(&mut self, format: FileFormat) {
        if format == FileFormat::Parquet
            && self.kind.scalar == Scalar::Double
            && self.marks.has(Mark::LongInteger)
        {
            self.kind = Scalar::Json.into();
        }
    }

    /// Warnings that name the columns whose cells `format` does not hold as they are, and say what changes.
    #[must_use]
    pub fn warnings(headings: &[Self], format: FileFormat) -> Vec<String> {
        warnings(headings, format, false)
    }
}

/// With `keeps_sheet`, the cells of a workbook are written to another with their own types and formats.
pub(crate) fn warnings(headings: &[Heading], format: FileFormat, keeps_sheet: bool) -> Vec<String> {
    let mut groups: Vec<(&str, Vec<String>)> = Vec::new();
    for heading in headings {
        for change in changes(heading, format, keeps_sheet && heading.marks.has(Mark::FromSheet)) {
            let name = format!("`{}`", heading.name);
            match groups.iter_mut().find(|(known, _)| *known == change) {
                Some((_, names)) => names.push(name),
                None => groups.push((change, vec![name])),
            }
        }
    }
    let warning = |change: &str, names: &[String]| {
        format!("column{} {}: {change}", if names.len() > 1 { "s" } else { "" }, names.join(", "))
    };
    groups.iter().map(|(change, names)| warning(change, names)).collect()
}

#[rustfmt::skip] // a table
fn changes(heading: &Heading, format: FileFormat, keeps_sheet: bool) -> impl Iterator<Item = &'static str> {
    use Mark::*;
    let has = |mark| heading.marks.has(mark);
    let scalar = heading.kind.scalar;
    let csv = matches!(format, FileFormat::Csv | FileFormat::Tsv);
    let [json, parquet, excel] = [FileFormat::JsonLines, FileFormat::Parquet, FileFormat::Excel].map(|own| own == format);
    // Whether the output has types, and gives one to the whole column.
    let typed = !csv && !keeps_sheet;
    let is_text = !heading.kind.is_list && matches!(scalar, Scalar::Null | Scalar::Text);
    [
        (has(Renamed), "the name is taken by another column, so `_` is appended"),
        (has(Map), "maps are written as lists of keys and values"),
        (has(Nested) && (csv || excel || (parquet && scalar == Scalar::Json)), "lists and objects are written as JSON text"),
        (has(Typed) && typed && is_text, "the cells have several types, and all are written as text"),
        (!has(Nested) && parquet && scalar == Scalar::Json, "decimals and long numbers are written as text, to keep every digit"),
        (has(BeyondExcel) && excel && typed && !is_text, "numbers and times that Excel cannot hold exactly are written as text"),
        (has(NotFinite) && (json || has(Nested)), "NaN and infinity are written as null"),
        (has(NotAvailable) && typed && !is_text, "`NA` is written as a missing value"),
        (has(EmptyText) && (csv || excel), "empty texts are written as empty cells, like missing values"),
        (csv && (has(LooksLikeFormula) || looks_like_formula(&heading.name)),
            "texts that a spreadsheet would run as formulas get a leading apostrophe; .xlsx keeps them as they are"),
        (has(OtherTime) && typed || has(Typed) && json && scalar.is_time(), "dates, times or durations are written as text, in ISO 8601"),
        (has(Zoned), "timestamps with a time zone are written in UTC"),
        (has(Bytes), "bytes are written as text, in hexadecimal unless they are UTF-8"),
        (has(Escaped), "texts with half of a surrogate pair are written as JSON, with their quotes and escapes"),
        (has(Uuid) && parquet, "UUIDs are written as text"),
        (has(Stored), "values of a special type are written as they are stored, without that type"),
        (has(FormulaResult), "formulas are replaced by their saved results"),
        (has(Uncomputed) && !keeps_sheet, "formulas without a saved result are written as missing values"),
        (has(Unmovable) && keeps_sheet, "formulas without a saved result that may depend on other rows are written as text"),
        (has(Error) && typed && !is_text, "error cells are written as missing values"),
        (has(Error) && typed && is_text, "error cells are written as text"),
        (has(NumberFormat) && !keeps_sheet, "numbers are written without their number format"),
        (has(LeadingZeros) && typed, "numbers that are shown with leading zeros are written as text"),
        (has(UnreadFormat), "number formats such as leading zeros are not read from .xls; save the file as .xlsx"),
        (has(Merged), "a merged cell is repeated in each of its rows"),
        (has(HiddenColumn) && keeps_sheet, "hidden cells are copied, and stay hidden"),
        (has(HiddenColumn) && !keeps_sheet, "hidden cells are copied, and become visible"),
        (has(Link), "links are written as their text, without their address"),
        (has(Comment), "comments are not copied"),
        (has(Collision), "the numbers are written as text, because distinct ones would become equal, as 1.10 and 1.1 do"),
    ]
    .into_iter()
    .filter_map(|(applies, change)| applies.then_some(change))
}
