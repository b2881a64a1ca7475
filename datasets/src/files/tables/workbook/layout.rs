//! What a sheet of an `.xlsx` has beside its values: merged cells, hidden rows and columns, links and comments.
//!
//! The library reads neither comments nor what is hidden, and would parse the sheet again for each of the others.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufReader};

use calamine::Dimensions;
use quick_xml::XmlVersion;
use quick_xml::events::{BytesStart, Event};
use zip::ZipArchive;

use super::formula::column_number;
use crate::files::cells::marks::{Mark, Marks};
use crate::files::error::Fault;
use crate::files::memory;

/// Rows and columns count from 0.
#[derive(Debug, Default)]
pub(super) struct Layout {
    pub(super) merged: Vec<Dimensions>,
    pub(super) hidden_rows: Vec<u32>,
    hidden_columns: Columns,
    columns_with_links: Columns,
    columns_with_comments: Columns,
}

/// The first and the last column of some ranges.
type Columns = BTreeSet<(u32, u32)>;

impl Layout {
    pub(super) fn of_merged_cells(merged: Vec<Dimensions>) -> Self {
        Self { merged, ..Self::default() }
    }

    pub(super) fn read(file: &File, sheet: &str) -> Result<Self, Fault> {
        let mut package = Package(ZipArchive::new(BufReader::new(file)).map_err(io::Error::from)?);
        let part = package.sheet_part(sheet)?;
        let mut layout = Self::default();

        let mut row_number = 0_u32;
        package.for_each_element(&part, |element| {
            match element.local_name().into_inner() {
                "row" => {
                    row_number = number(element, "r").unwrap_or(row_number.saturating_add(1));
                    if is_hidden(element, "ht") {
                        memory::push(&mut layout.hidden_rows, row_number.saturating_sub(1))?;
                    }
                }
                "col" if is_hidden(element, "width") => {
                    let column = |name| number(element, name)?.checked_sub(1);
                    layout.hidden_columns.extend(column("min").zip(column("max")));
                }
                "mergeCell" => memory::push(&mut layout.merged, range(element)?)?,
                "hyperlink" => add_columns(&mut layout.columns_with_links, element)?,
                _ => {}
            }
            Ok(())
        })?;

        // Threaded comments are listed here too, for older programs.
        if let Some(comments) = package.related_part(&part, |relation| has_type(relation, "/comments"))? {
            package.for_each_element(&comments, |element| match element.local_name().into_inner() {
                "comment" => add_columns(&mut layout.columns_with_comments, element),
                _ => Ok(()),
            })?;
        }
        Ok(layout)
    }

    pub(super) fn marks_of(&self, column: u32) -> Marks {
        let is_in = |ranges: &Columns| ranges.iter().any(|&(first, last)| (first..=last).contains(&column));
        let mut marks = Marks::default();
        marks.add_if(is_in(&self.hidden_columns), Mark::HiddenColumn);
        marks.add_if(is_in(&self.columns_with_links), Mark::Link);
        marks.add_if(is_in(&self.columns_with_comments), Mark::Comment);
        marks
    }
}

/// The archive of a workbook. Its files are called parts, and find each other through lists of relationships.
struct Package<'a>(ZipArchive<BufReader<&'a File>>);

impl Package<'_> {
    fn sheet_part(&mut self, sheet: &str) -> Result<String, Fault> {
        let workbook = self.related_part("", |relation| has_type(relation, "/officeDocument"))?;
        let workbook = workbook.as_deref().unwrap_or("xl/workbook.xml");

        let mut id = None;
        self.for_each_element(workbook, |element| {
            if element.local_name().into_inner() == "sheet"
                && attribute(element, "name").as_deref() == Some(sheet)
            {
                id = attribute(element, "id");
            }
            Ok(())
        })?;

        let part = self.related_part(workbook, |relation| attribute(relation, "Id") == id)?;
        part.ok_or_else(|| Fault::content(format!("the sheet `{sheet}` is not listed")))
    }

    fn related_part(
        &mut self,
        part: &str,
        is_wanted: impl Fn(&BytesStart<'_>) -> bool,
    ) -> Result<Option<String>, Fault> {
        let (folder, name) = part.rsplit_once('/').unwrap_or(("", part));
        let list = resolve(folder, &format!("_rels/{name}.rels"));
        if self.find(&list).is_none() {
            return Ok(None);
        }

        let mut target = None;
        self.for_each_element(&list, |relation| {
            if is_wanted(relation) {
                target = attribute(relation, "Target");
            }
            Ok(())
        })?;
        Ok(target.map(|target| resolve(folder, &target)))
    }

    fn find(&self, part: &str) -> Option<usize> {
        self.0
            .file_names()
            .position(|name| name.is_ok_and(|name| resolve("", &name).eq_ignore_ascii_case(part)))
    }

    fn for_each_element(
        &mut self,
        part: &str,
        mut visit: impl FnMut(&BytesStart<'_>) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let index = self.find(part).ok_or_else(|| Fault::content(format!("{part} is missing")))?;
        let entry = self.0.by_index(index).map_err(io::Error::from)?;
        let mut reader = quick_xml::Reader::from_reader(BufReader::new(entry));
        reader.config_mut().check_end_names = false;

        let mut buffer = Vec::new();
        loop {
            buffer.clear();
            match reader.read_event_into(&mut buffer) {
                Ok(Event::Start(element) | Event::Empty(element)) => visit(&element)?,
                Ok(Event::Eof) => return Ok(()),
                Ok(_) => {}
                Err(error) => return Err(Fault::content(format!("{part}: {error}"))),
            }
        }
    }
}

/// The name in the archive of a path that is absolute, or relative to `folder`.
fn resolve(folder: &str, path: &str) -> String {
    let start = if path.starts_with('/') { "" } else { folder };
    let mut names = Vec::new();
    for name in start.split('/').chain(path.split(['/', '\\'])) {
        match name {
            "" | "." => {}
            ".." => _ = names.pop(),
            name => names.push(name),
        }
    }
    names.join("/")
}

fn attribute(element: &BytesStart<'_>, name: &str) -> Option<String> {
    let mut attributes = element.attributes();
    let found =
        attributes.with_checks(false).flatten().find(|own| own.key.local_name().into_inner() == name)?;
    Some(found.normalized_value(XmlVersion::Implicit1_0).ok()?.into_owned())
}

fn number(element: &BytesStart<'_>, name: &str) -> Option<u32> {
    attribute(element, name)?.parse().ok()
}

fn has_type(relation: &BytesStart<'_>, suffix: &str) -> bool {
    attribute(relation, "Type").is_some_and(|own| own.ends_with(suffix))
}

/// `size` names the attribute with the height or the width.
fn is_hidden(element: &BytesStart<'_>, size: &str) -> bool {
    matches!(attribute(element, "hidden").as_deref(), Some("1" | "true"))
        || attribute(element, size).is_some_and(|size| size.parse() == Ok(0.0))
}

fn add_columns(columns: &mut Columns, element: &BytesStart<'_>) -> Result<(), Fault> {
    let Dimensions { start: (_, first), end: (_, last) } = range(element)?;
    columns.insert((first, last));
    Ok(())
}

/// The cells that an element refers to, such as `B2` or `B2:C7`.
fn range(element: &BytesStart<'_>) -> Result<Dimensions, Fault> {
    let text = attribute(element, "ref").unwrap_or_default().replace('$', "").to_ascii_uppercase();
    let position = |cell: &str| {
        let (letters, digits) = cell.split_at(cell.find(|c: char| c.is_ascii_digit())?);
        Some((digits.parse::<u32>().ok()?.checked_sub(1)?, column_number(letters)?))
    };
    let (first, last) = text.split_once(':').unwrap_or((&text, &text));
    match position(first).zip(position(last)) {
        Some((start, end)) => Ok(Dimensions { start, end }),
        None => Err(Fault::content(format!("`{text:.40}` is no range of cells"))),
    }
}
