//! The two spellings that releases have given the ids and values of Arrow and Excel files. Ledgers hold both.

use super::field::Field;
use super::marks::Mark;

/// How ids and values from Arrow and Excel are spelled (`--id-spelling`). Other formats have only one spelling.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum IdSpelling {
    /// As in release 0.1.2: `2.50`, `1001.0`, `true`, a UUID as its bytes, and a number without the leading zeros of
    /// its format.
    V0_1_2,
    /// As since release 0.1.3: ids from Arrow equal those from Parquet, and numbers keep their leading zeros.
    #[default]
    V0_1_3,
}

/// Chooses between the two spellings of each cell, and remembers where they first differ.
#[derive(Debug)]
pub(crate) struct Respelling {
    asked: Option<IdSpelling>,
    /// Shows that cell, and names the option.
    pub(crate) difference: Option<String>,
}

impl Respelling {
    pub(crate) const fn new(asked: Option<IdSpelling>) -> Self {
        Self { asked, difference: None }
    }

    /// Whether [`choose`](Self::choose) still needs to see the cells.
    pub(crate) fn is_needed(&self) -> bool {
        self.difference.is_none() || self.asked == Some(IdSpelling::V0_1_2)
    }

    pub(crate) fn choose<T: AsRef<[u8]>>(&mut self, column: &str, current: T, earlier: T) -> T {
        if self.difference.is_none() && current.as_ref() != earlier.as_ref() {
            let [current, earlier] =
                [&current, &earlier].map(|cell| Field::of_bytes(cell.as_ref()).text.unwrap_or_default());
            self.difference = Some(format!(
                "column `{column}`: {current:?} was spelled {earlier:?} by release 0.1.2; --id-spelling 0.1.2 gives \
                 that spelling, and --id-spelling 0.1.3 confirms this one"
            ));
        }

        if self.asked == Some(IdSpelling::V0_1_2) { earlier } else { current }
    }

    /// Like [`choose`](Self::choose), for the `current` text of a cell that may have only one spelling.
    pub(crate) fn choose_for(&mut self, column: &str, current: String, cell: Option<&Field>) -> String {
        match cell.and_then(Field::earlier_text) {
            Some(earlier) => self.choose(column, current, earlier),
            None => current,
        }
    }

    /// There is none if the user has chosen a spelling.
    pub(crate) fn warning(&self) -> Option<String> {
        self.difference.clone().filter(|_| self.asked.is_none())
    }
}

impl Field {
    /// The id that release 0.1.2 made of a cell of Arrow or Excel.
    pub(crate) fn into_earlier_id(self) -> String {
        self.earlier_text().or(self.text).unwrap_or_default()
    }

    /// The text that release 0.1.2 gave the cell, where that can be another.
    fn earlier_text(&self) -> Option<String> {
        let text = self.text.as_deref()?;
        if self.marks.has(Mark::LeadingZeros) {
            return Some(text.parse::<u64>().ok()?.to_string());
        }
        if self.marks.has(Mark::Uuid) {
            let uuid = u128::from_str_radix(&text.replace('-', ""), 16).ok()?;
            return Self::of_bytes(&uuid.to_be_bytes()).text;
        }
        None
    }
}
