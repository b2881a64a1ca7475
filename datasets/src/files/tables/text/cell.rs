//! Numbers and vectors as people and programs write them in one cell.

use crate::files::columns::{Column, Kind};
use crate::files::error::Fault;
use crate::files::rows::matrix::Matrix;
use crate::files::rows::rounding::Number;
use crate::files::{ReadOptions, is_error_code};

/// How a file writes its numbers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Notation {
    /// The decimal mark is a comma.
    pub(super) comma: bool,
    /// Thousands may be separated by the other mark, a space or an apostrophe.
    pub(super) grouped: bool,
}

impl Notation {
    pub(super) const PLAIN: Self = Self { comma: false, grouped: false };
    pub(super) const POINT: Self = Self { comma: false, grouped: true };
    pub(super) const COMMA: Self = Self { comma: true, grouped: true };

    /// The number in a trimmed cell. `true` and `false` are 1 and 0.
    #[inline]
    pub(super) fn parse(self, cell: &str) -> Option<Number> {
        let direct = if self.comma { None } else { plain(cell) };
        direct.or_else(|| self.rewrite(cell))
    }

    /// Parses a cell after rewriting it, on the stack, with a decimal point and no separators.
    fn rewrite(self, cell: &str) -> Option<Number> {
        if let Some(value) = ["false", "true"].iter().position(|word| cell.eq_ignore_ascii_case(word)) {
            return Some(Number::Int((value == 1).into()));
        }
        let (mark, other) = if self.comma { (',', '.') } else { ('.', ',') };
        let (mut buffer, mut len) = ([0_u8; 96], 0_usize);
        // Digits since the start or the last separator; `None` after the integer part.
        let (mut digits, mut separated) = (Some(0_usize), false);
        for character in cell.chars() {
            if character == other || matches!(character, ' ' | '\'' | '’' | '\u{a0}' | '\u{202f}') {
                let first = digits.filter(|count| (1..=3).contains(count) && buffer[len - count] != b'0');
                if !self.grouped || (if separated { digits != Some(3) } else { first.is_none() }) {
                    return None;
                }
                (digits, separated) = (Some(0), true);
                continue;
            }
            let byte = match character {
                '−' => b'-',
                _ if character == mark => b'.',
                _ => u8::try_from(character).ok()?,
            };
            if byte.is_ascii_digit() {
                digits = digits.map(|count| count + 1);
            } else if len > 0 || byte == b'.' {
                if separated && digits.is_some_and(|count| count != 3 || byte != b'.') {
                    return None;
                }
                digits = None;
            }
            *buffer.get_mut(len)? = byte;
            len += 1;
        }
        if separated && digits.is_some_and(|count| count != 3) {
            return None;
        }
        plain(str::from_utf8(&buffer[..len]).ok()?)
    }
}

#[inline(always)]
fn plain(text: &str) -> Option<Number> {
    let value: f64 = text.parse().ok()?;
    // From 2^53 on f64 itself rounds integers, which would hide that they lose digits.
    let exact = if value.abs() >= 9e15 { text.parse().ok().map(Number::Int) } else { None };
    Some(exact.unwrap_or(Number::Double(value)))
}

/// What a cell of the sample looks like, in any notation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cell {
    Empty,
    /// A word for a missing value, such as `NaN` or `N/A`.
    Missing,
    /// An error of a spreadsheet. It is a missing value too, but says nothing about its column.
    Error,
    Number {
        integer: bool,
    },
    Vector {
        integer: bool,
        len: usize,
    },
    Text,
}

impl Cell {
    pub(super) fn of(cell: &str) -> Self {
        let is_integer = |text: &str| !text.contains(['.', ',']) && !text.contains("e-");
        if cell.is_empty() {
            Self::Empty
        } else if is_missing(cell) {
            Self::Missing
        } else if is_error_code(cell) {
            Self::Error
        } else if Notation::POINT.parse(cell).or_else(|| Notation::COMMA.parse(cell)).is_some() {
            Self::Number { integer: is_integer(cell) }
        } else if let Some(inside) = inside(cell).or_else(|| cell.strip_prefix(['[', '{'])) {
            let (mut items, notation) = items(inside.trim_end_matches([']', '}']));
            match items.next() {
                None => Self::Missing,
                Some(first) if is_missing(first) || notation.parse(first).is_some() => {
                    Self::Vector { integer: !notation.comma && !inside.contains('.'), len: 1 + items.count() }
                }
                Some(_) => Self::Text,
            }
        } else {
            Self::Text
        }
    }

    pub(super) const fn is_numeric(self) -> bool {
        matches!(self, Self::Number { .. } | Self::Vector { .. })
    }
}

/// The kind of a column by the majority of its cells, so that one bad cell is an error and not a text column.
pub(super) fn kind(cells: impl Iterator<Item = Cell>) -> Kind {
    let mut numbers = 0;
    let mut vectors = 0;
    let mut texts = 0;
    let mut missing = 0;
    let mut integer = true;
    let mut first_len = None;
    for cell in cells {
        match cell {
            Cell::Empty | Cell::Error => {}
            Cell::Missing => missing += 1,
            Cell::Text => texts += 1,
            Cell::Number { integer: whole } => {
                numbers += 1;
                integer &= whole;
            }
            Cell::Vector { integer: whole, len } => {
                vectors += 1;
                integer &= whole;
                first_len.get_or_insert(len);
            }
        }
    }

    match first_len {
        Some(len) if vectors >= texts && vectors >= numbers => Kind::Vector { integer, len },
        _ if texts > numbers => Kind::Other("text"),
        _ if numbers + missing > 0 => Kind::Number { integer },
        _ => Kind::Other("no values"),
    }
}

/// Like [`kind`], but a column of mostly errors is left out where choosing it could only fail.
pub(super) fn usable_kind(cells: impl Iterator<Item = Cell> + Clone, options: &ReadOptions) -> Kind {
    let found = kind(cells.clone());
    let names_columns = options.column.is_some() || !options.columns.is_empty();
    if options.skip_missing || names_columns || matches!(found, Kind::Other(_)) {
        return found;
    }

    match kind(cells.map(|cell| if cell == Cell::Error { Cell::Text } else { cell })) {
        Kind::Other(_) => Kind::Other("mostly errors"),
        _ => found,
    }
}

/// A column of strings as one of vectors, if that is what its first `cells` look like.
pub(crate) fn with_vectors(column: Column, cells: impl Iterator<Item = String>) -> Column {
    match kind(cells.map(|cell| Cell::of(cell.trim()))) {
        kind @ Kind::Vector { .. } => Column { kind, is_text: true, ..column },
        _ => column,
    }
}

/// What is between the brackets of `[1, 2]`, `{1,2}`, `(1, 2)`, a matrix of one row, or NumPy's and PyTorch's
/// `array([1, 2], dtype=float32)` and `tensor([1, 2])`.
fn inside(cell: &str) -> Option<&str> {
    if let Some(call) = cell.strip_prefix("array(").or_else(|| cell.strip_prefix("tensor(")) {
        return inside(call.get(..=call.rfind(']')?).filter(|list| list.starts_with('['))?);
    }
    // Accountants write a negative number as `(1,234)`.
    let round = || cell.strip_circumfix('(', ')').filter(|items| items.contains(", "));
    let items = cell.strip_circumfix(['[', '{'], [']', '}']).or_else(round)?;
    let only_row = items.trim().strip_circumfix('[', ']');
    Some(only_row.filter(|row| !row.contains('[')).unwrap_or(items))
}

fn is_missing(cell: &str) -> bool {
    ["nan", "na", "n/a", "#n/a", "<na>", "null", "none", "-", "?"]
        .iter()
        .any(|word| cell.eq_ignore_ascii_case(word))
}

/// The items between the brackets of a vector: `1, 2` as JSON has them, `1. 2.` as NumPy prints them, or
/// `1,5; 2` with decimal commas.
fn items(inside: &str) -> (impl Iterator<Item = &str>, Notation) {
    let separator = [';', ','].into_iter().find(|&separator| inside.contains(separator));
    let marked = separator.map(|separator| inside.split(separator).map(str::trim_ascii));
    let spaced = separator.is_none().then(|| inside.split_ascii_whitespace());
    let notation = Notation { comma: separator == Some(';') && inside.contains(','), grouped: false };
    (marked.into_iter().flatten().chain(spaced.into_iter().flatten()).map(without_type), notation)
}

/// NumPy 2 prints the items of a Python list as `np.float32(0.5)`.
fn without_type(item: &str) -> &str {
    let inner = item.strip_prefix("np.").and_then(|call| call.split_once('(')?.1.strip_suffix(')'));
    inner.unwrap_or(item)
}

/// Pushes the number in a cell.
#[inline]
pub(super) fn push_number(matrix: &mut Matrix, cell: &str, notation: Notation) -> Result<(), Fault> {
    let direct = if notation.comma { None } else { plain(cell) };
    match direct.or_else(|| notation.parse(cell.trim())) {
        Some(number) => matrix.push(number),
        None => not_a_number(matrix, cell.trim()),
    }
}

#[cold]
fn not_a_number(matrix: &mut Matrix, cell: &str) -> Result<(), Fault> {
    let remedy = match Cell::of(cell) {
        Cell::Empty | Cell::Missing | Cell::Error => return matrix.gap(),
        Cell::Number { .. } => "use one decimal mark in the whole file, and no thousands separators",
        _ if cell == "..." => {
            "NumPy shortened the vector when it was saved: save array.tolist(), or use Parquet"
        }
        _ => "correct it, or choose other columns with --column or --columns",
    };
    Err(matrix.fault(&format!("{} is not a number; {remedy}", excerpt(cell))))
}

/// Pushes the numbers of a trimmed cell such as `[1, 2, 3]`.
pub(crate) fn push_vector(matrix: &mut Matrix, cell: &str) -> Result<(), Fault> {
    let Some(inside) = inside(cell) else {
        if cell.is_empty() || is_missing(cell) || is_error_code(cell) {
            return matrix.gap();
        }
        let remedy = "write it as \"[1, 2, 3]\", in quotes in CSV";
        return Err(matrix.fault(&format!("{} is not a vector; {remedy}", excerpt(cell))));
    };
    let (mut items, notation) = items(inside);
    items.try_for_each(|item| push_number(matrix, item, notation))
}

/// The start of a cell, quoted for a message.
pub(super) fn excerpt(cell: &str) -> String {
    let start: String = cell.chars().take(40).collect();
    format!("{start:?}{}", if start.len() < cell.len() { "..." } else { "" })
}
