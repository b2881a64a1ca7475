//! Finds the delimiter, the header and the notation of a CSV file in a sample of its records.

use std::collections::BTreeMap;

use super::cell::{Cell, Notation, excerpt, kind, usable_kind};
use crate::files::columns::{Column, Kind, is_id};
use crate::files::error::Fault;
use crate::files::{Context, NO_ROWS, ReadOptions};

/// A record of the sample, with trimmed cells.
#[derive(Debug)]
pub(super) struct Record {
    pub(super) line: u64,
    pub(super) texts: Vec<String>,
    cells: Vec<Cell>,
}

impl Record {
    pub(super) fn new(line: u64, texts: Vec<String>) -> Self {
        Self { line, cells: texts.iter().map(|text| Cell::of(text)).collect(), texts }
    }

    /// The delimiter that Excel's first line `sep=;` declares. The line must not have been split at it.
    pub(super) fn declared_delimiter(&self) -> Option<u8> {
        match self.texts.first()?.strip_prefix("sep=")?.as_bytes() {
            &[delimiter] => Some(delimiter),
            _ => None,
        }
    }

    /// Cells up to the last that is not empty.
    fn width(&self) -> usize {
        self.cells.iter().rposition(|&cell| cell != Cell::Empty).map_or(0, |last| last + 1)
    }

    fn cell(&self, column: usize) -> Cell {
        self.cells.get(column).copied().unwrap_or(Cell::Empty)
    }

    fn is_data(&self) -> bool {
        self.cells.iter().any(|cell| cell.is_numeric()) || !self.cells.contains(&Cell::Text)
    }

    pub(super) fn is_remark(&self) -> bool {
        self.texts[0].starts_with('#') || self.texts[0].starts_with("sep=")
    }
}

/// The most common width of the records that hold numbers; the larger of two as common.
fn common_width(sample: &[Record], width_of: fn(&Record) -> usize) -> Option<usize> {
    let mut counts = BTreeMap::new();
    for record in sample.iter().filter(|record| record.is_data()) {
        *counts.entry(width_of(record)).or_insert(0_usize) += 1;
    }
    counts.into_iter().max_by_key(|&(_, count)| count).map(|(width, _)| width)
}

/// How well a delimiter splits the sample: the records of the common width, if that is 2 or more.
pub(super) fn score(sample: &[Record]) -> usize {
    // A last column with gaps is regular only if empty cells count; stray delimiters, only if they do not.
    score_by(sample, |record| record.texts.len()).max(score_by(sample, Record::width))
}

fn score_by(sample: &[Record], width_of: fn(&Record) -> usize) -> usize {
    let Some(width) = common_width(sample, width_of).filter(|&width| width > 1) else { return 0 };
    let data = sample.iter().filter(|record| record.is_data()).count();
    // A title or a text with this character in it does not make it the delimiter.
    let others = sample.len() - data;
    if others > data.max(20) { 0 } else { sample.iter().filter(|&record| width_of(record) == width).count() }
}

/// Whether the last record of the sample is a vector, whose spaces and commas are no delimiters.
pub(super) fn ends_in_vector(sample: &[Record]) -> bool {
    sample.last().is_some_and(|record| matches!(record.cell(0), Cell::Vector { .. }))
}

/// The number of rows that the first line of a word2vec or fastText file declares, before the number of components.
pub(super) fn word_count(sample: &[Record]) -> Option<usize> {
    let [first, rows @ ..] = sample else { return None };
    let [count, dim] = &*first.texts else { return None };
    let (count, dim) = (count.parse().ok()?, dim.parse::<usize>().ok()?);
    let has_words = rows.iter().any(|row| row.cell(0) == Cell::Text);
    (has_words && rows.first()?.texts.len() - 1 == dim).then_some(count)
}

/// Whether each row begins with a name of its own that the header has no cell for, as R's `write.table` saves it.
///
/// The names must count from 1, or with `are_texts` be no numbers: an unquoted delimiter also adds a cell.
pub(super) fn has_row_names(header: &Record, rows: &[Record], are_texts: bool) -> bool {
    let counts = || (1..).zip(rows).all(|(number, row): (usize, _)| row.texts[0] == number.to_string());
    !rows.is_empty()
        && rows.iter().all(|row| row.texts.len() == header.texts.len() + 1)
        && rows.iter().any(|row| row.width() > header.texts.len())
        && ((rows.len() > 1 && counts()) || (are_texts && rows.iter().all(|row| row.cell(0) == Cell::Text)))
}

#[derive(Debug)]
pub(super) struct Layout {
    /// Records before the first row.
    pub(super) skip: usize,
    /// Cells that every row must have.
    pub(super) width: usize,
    pub(super) columns: Vec<Column>,
    /// The names as the file has them. Without a header the columns are named by position.
    pub(super) header: Option<Vec<String>>,
}

impl Layout {
    pub(super) fn find(sample: &[Record], is_sheet: bool, context: &mut Context<'_>) -> Result<Self, Fault> {
        let Some(width) = common_width(sample, Record::width) else {
            return Err(Fault::content(match sample.get(1).and(sample.last()) {
                None => NO_ROWS.to_owned(),
                Some(Record { line, texts, .. }) => {
                    format!(
                        "no column holds numbers or vectors; line {line} begins with {}",
                        excerpt(&texts[0])
                    )
                }
            }));
        };
        let full = sample.iter().position(|record| record.is_data() && record.width() >= width).unwrap_or(0);
        // Of several lines of text, the header has the most names. Units come after it, and a title, which is
        // as wide as the header only in a narrow table, before it.
        let rank = |&at: &usize| {
            let names = || sample[at].texts.iter().filter(|text| text.contains(char::is_alphanumeric));
            (names().count(), names().any(|name| is_id_name(name)), if width > 2 { full - at } else { at })
        };
        let is_prose = |at: usize| sample[at].is_remark() && sample[at].width() > sample[full].texts.len();
        let header = (0..full).filter(|&at| sample[at].width() >= width && !is_prose(at)).max_by_key(rank);
        let header = header.or_else(|| is_named_by(&sample[full], context.options).then_some(full));
        let header =
            header.or_else(|| is_numeric_header(&sample[full..], &mut context.warnings).then_some(full));
        // A first row that lacks values must give an error, and not be skipped as a title or as units.
        let is_row = |at: usize| {
            let record = &sample[at];
            let has_unit = (0..width)
                .any(|column| record.cell(column) == Cell::Text && sample[full].cell(column).is_numeric());
            match header {
                Some(_) => record.is_data() || !(has_unit || record.is_remark()),
                None => at >= full || !record.cells.contains(&Cell::Text),
            }
        };
        let skip = (header.map_or(0, |header| header + 1)..sample.len())
            .find(|&at| is_row(at))
            .unwrap_or(sample.len());
        let short_header = skip.checked_sub(1).filter(|&last| {
            header.is_none()
                && !sample[last].is_remark()
                && width > 2
                && has_row_names(&sample[last], &sample[skip..], true)
        });
        let header = header.or(short_header);
        if let (None, Some(last)) = (header, sample[..skip].last())
            && last.width() > 1
            && !last.is_remark()
        {
            return Err(Fault::content(format!(
                "line {} has {} cells, but the rows have {width}; give every column a name, and quote cells that \
                 contain the delimiter",
                last.line,
                last.width()
            )));
        }
        let skipped = (0..skip).filter(|&at| Some(at) != header && !sample[at].is_remark());
        let skipped: Vec<&Record> = skipped.map(|at| &sample[at]).collect();
        if let Some(Record { line, texts, .. }) = skipped.first() {
            let more =
                if skipped.len() > 1 { format!(" and {} more", skipped.len() - 1) } else { String::new() };
            context
                .warnings
                .push(format!("skipped above the rows: line {line} ({}){more}", excerpt(&texts.join(" "))));
        }
        let header: Option<Vec<String>> = header.map(|at| {
            let mut names = sample[at].texts[..sample[at].width()].to_vec();
            if let Some(first) = names.first_mut()
                && !is_sheet
            {
                remove_comment_sign(first);
            }
            short_header.map(|_| String::new()).into_iter().chain(names).collect()
        });
        let column = |at: usize| {
            let given = header.as_ref().map(|names| &*names[at]);
            let name = match given {
                None => at.to_string(),
                // pandas' name for a column without one.
                Some("") => format!("Unnamed: {at}"),
                Some(name) => name.to_owned(),
            };
            let kind = usable_kind(sample[skip..].iter().map(|record| record.cell(at)), context.options);
            let is_spacer = kind == Kind::Other("no values") && given.is_none_or(str::is_empty);
            let is_round = |record: &Record| record.texts.get(at).is_some_and(|text| text.starts_with('('));
            let is_text = matches!(kind, Kind::Vector { .. }) && sample[skip..].iter().any(is_round);
            Column { name, kind, on_request: is_spacer, is_text }
        };
        let columns = (0..header.as_ref().map_or(width, Vec::len)).map(column).collect();
        Ok(Self { skip, width, columns, header })
    }
}

/// `numpy.savetxt` begins its header with `# `. In `# of units`, the sign is a word.
fn remove_comment_sign(name: &mut String) {
    if let Some(rest) = name.strip_prefix("# ")
        && !rest.to_ascii_lowercase().starts_with("of ")
    {
        *name = rest.to_owned();
    }
}

/// Whether a cell is the name of an id column. `id_7` is more likely an id.
fn is_id_name(text: &str) -> bool {
    is_id(text) && text.contains(char::is_alphabetic) && !text.contains(char::is_numeric)
}

/// Whether an option names a text cell of the record, which makes it the header.
fn is_named_by(record: &Record, options: &ReadOptions) -> bool {
    options.columns.iter().chain(&options.column).chain(&options.id_column).chain(&options.value_column).any(
        |name| {
            let mut cells = record.texts.iter().zip(&record.cells);
            cells.any(|(text, &cell)| cell == Cell::Text && text.eq_ignore_ascii_case(name.trim()))
        },
    )
}

/// Whether the first record, which holds numbers, is a header all the same, such as pandas' `,0,1,2`.
fn is_numeric_header(records: &[Record], warnings: &mut Vec<String>) -> bool {
    let [first, body @ ..] = records else { return false };
    let is_name = |cell: &Cell| matches!(cell, Cell::Text | Cell::Empty | Cell::Number { integer: true });
    if body.is_empty() || !first.cells.iter().all(is_name) {
        return false;
    }
    let below = |at: usize| kind(body.iter().map(|record| record.cell(at)));
    let numbers: Vec<usize> = (0..first.width()).filter(|&at| first.cell(at).is_numeric()).collect();
    let counts = numbers.iter().enumerate().all(|(n, &at)| first.texts[at] == n.to_string());
    let over_floats = numbers.iter().all(|&at| below(at) == Kind::Number { integer: false });
    let has_name = (0..first.width()).any(|at| match first.cell(at) {
        Cell::Text => is_id_name(&first.texts[at]) || !matches!(below(at), Kind::Other(_)),
        Cell::Empty => at == 0 && (counts || over_floats) && below(at) != Kind::Other("no values"),
        _ => false,
    });
    let (line, text) = (first.line, excerpt(&first.texts.join(",")));
    // A short `0,1` or the start of `arange` may well be a row.
    let only_floats = body.len() >= 3
        && body.iter().all(|row| numbers.iter().all(|&at| row.cell(at) != Cell::Number { integer: true }));
    let is_long = numbers.len() >= 8 && body[0].texts[0] != numbers.len().to_string();
    let integer = |at: usize| first.texts[at].parse::<u32>().ok().map(u64::from);
    let consecutive =
        numbers.windows(2).all(|pair| integer(pair[0]).is_some_and(|n| integer(pair[1]) == Some(n + 1)));
    let ascend = numbers.len() > 1 && numbers.windows(2).all(|pair| integer(pair[0]) < integer(pair[1]));
    let has_years = |record: &Record| {
        let year = |at: usize| record.texts.get(at)?.parse::<u32>().ok();
        numbers.iter().all(|&at| year(at).is_some_and(|year| (1800..=2200).contains(&year)))
    };
    let are_years = ascend && has_years(first);
    // Such as sizes or ages after the name of the first column.
    let are_labels = ascend
        && first.cell(0) == Cell::Text
        && numbers.iter().any(|&at| below(at) == Kind::Number { integer: false });
    // Years above years may be those of births and deaths.
    let years_below = body.iter().filter(|row| has_years(row)).count();
    let is_header = has_name
        || (counts && (is_long || only_floats || (over_floats && numbers.len() >= 3)))
        || (are_years && 2 * years_below < body.len())
        || (are_labels && only_floats);
    if is_header && !(has_name && counts) {
        warnings.push(format!(
            "line {line} ({text}) is read as the header; if it is a row, put a header above it"
        ));
    } else if !is_header
        && numbers.len() > 1
        && (consecutive || are_years || are_labels || only_floats || (over_floats && body.len() >= 5))
    {
        warnings.push(format!(
            "line {line} ({text}) is read as a row; if it is the header, give the columns names, or name a text cell of it with --id-column"
        ));
    }
    is_header
}

/// The decimal mark of the chosen columns, from the cells that only one mark explains.
pub(super) fn notation(
    rows: &[Record],
    columns: &[usize],
    delimiter: u8,
    warnings: &mut Vec<String>,
) -> Result<Notation, Fault> {
    let cells = || {
        rows.iter().flat_map(|row| columns.iter().filter_map(move |&at| Some((row.line, row.texts.get(at)?))))
    };
    let (mut points, mut commas) = (0_usize, 0_usize);
    // The first cells such as `1,234` and `1.234`, which are numbers with either mark.
    let (mut unclear_comma, mut unclear_point) = (None, None);
    for (line, text) in cells() {
        match (Notation::POINT.parse(text), Notation::COMMA.parse(text)) {
            (Some(_), None) => points += 1,
            (None, Some(_)) => commas += 1,
            (Some(_), Some(_)) if text.contains(',') => unclear_comma = unclear_comma.or(Some((line, text))),
            (Some(_), Some(_)) if text.contains('.') => unclear_point = unclear_point.or(Some((line, text))),
            _ => {}
        }
    }
    let comma = match (points + commas, unclear_comma) {
        (0, Some((line, text))) if delimiter != b';' || unclear_point.is_some() => {
            return Err(Fault::content(format!(
                "line {line}: the comma in {text:?} may be a decimal mark or a thousands separator; save the file \
                 with decimal points and no separators"
            )));
        }
        (0, unclear) => unclear.is_some(),
        _ => commas > points,
    };
    let ungrouped = Notation { comma, grouped: false };
    let grouped = Notation { comma, grouped: true };
    let notation =
        if cells().any(|(_, text)| ungrouped.parse(text).is_none() && grouped.parse(text).is_some()) {
            grouped
        } else {
            ungrouped
        };
    // Either nothing confirms the mark, or the other mark is read as a thousands separator.
    let unconfirmed =
        if points + commas == 0 && delimiter == b';' { unclear_comma.or(unclear_point) } else { None };
    if let Some((line, text)) = unconfirmed.or(if comma { unclear_point } else { unclear_comma })
        && let Some(number) = notation.parse(text)
    {
        warnings.push(format!("line {line}: {text:?} is read as {number}; if that is wrong, save the file with decimal points and no separators"));
    }
    Ok(notation)
}
