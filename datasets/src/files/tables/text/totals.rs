//! Recognises the row of totals that ends many spreadsheets.
//!
//! A label alone proves nothing, since Total is also a company. The row must hold the sum of a column too.

use super::cell::{Cell, Notation};
use super::text_record::TextRecord;

const LABELS: [&str; 15] = [
    "total",
    "totals",
    "subtotal",
    "sum",
    "totale",
    "totaal",
    "totalt",
    "suma",
    "somme",
    "summe",
    "gesamt",
    "итого",
    "合計",
    "合计",
    "总计",
];
/// These often begin a total's label, but other names too. pandas labels its margins `All`.
const WEAK_LABELS: [&str; 2] = ["all", "overall"];

/// A last row whose first text may be the label of a total.
pub(super) struct Candidate {
    /// The label is one such as `Total` or `Grand total:`, and not `Total 2024` or `All shops`.
    pub(super) is_plain: bool,
    /// Of the columns after the label. One before it may number the rows, and 1 and 2 add up to 3.
    sums: Vec<Sum>,
}

/// One column, read with one decimal mark.
struct Sum {
    column: usize,
    notation: Notation,
    stated: f64,
    found: f64,
    /// The values other than zero.
    terms: usize,
}

impl Candidate {
    pub(super) fn of(last: &TextRecord) -> Option<Self> {
        let at = last.iter().position(|cell| Cell::of(cell.trim()) == Cell::Text)?;
        let label = last.cell(at).to_lowercase();
        let mut words =
            label.split(|c: char| !c.is_alphanumeric()).filter(|&word| !matches!(word, "" | "grand"));
        let first = words.next().filter(|word| LABELS.contains(word) || WEAK_LABELS.contains(word))?;
        let is_plain = LABELS.contains(&first) && words.next().is_none();

        let mut sums = Vec::new();
        for (column, cell) in last.iter().enumerate().skip(at) {
            for notation in [Notation::POINT, Notation::COMMA] {
                let stated = number(cell, notation);
                sums.extend(stated.map(|stated| Sum { column, notation, stated, found: 0.0, terms: 0 }));
            }
        }
        Some(Self { is_plain, sums })
    }

    pub(super) const fn has_numbers(&self) -> bool {
        !self.sums.is_empty()
    }

    /// Adds one of the rows above.
    pub(super) fn add(&mut self, row: &TextRecord) {
        for sum in &mut self.sums {
            if let Some(value) = number(row.cell(sum.column), sum.notation) {
                sum.found += value;
                sum.terms += 1;
            }
        }
    }

    /// Whether more columns add up than would by chance. Others may hold averages.
    pub(super) fn is_total(&self) -> bool {
        let columns = || self.sums.chunk_by(|a, b| a.column == b.column);
        // A total may have been computed before its terms were rounded.
        let agrees = |sum: &Sum| (sum.found - sum.stated).abs() <= 1e-4 * sum.stated.abs();
        let summed = |terms: usize| {
            columns().filter(|column| column.iter().any(|sum| sum.terms >= terms && agrees(sum))).count()
        };

        if self.is_plain {
            summed(3) > 0 || (self.has_numbers() && summed(2) == columns().count())
        } else {
            summed(3) > 1 && 2 * summed(3) > columns().count()
        }
    }
}

fn number(cell: &str, notation: Notation) -> Option<f64> {
    notation.parse(cell.trim()).map(|number| number.to_f64()).filter(|value| value.is_normal())
}
