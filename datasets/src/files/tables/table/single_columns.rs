//! Reads one more column of a table: the values that rank its rows, or the texts that show them in a report.

use super::Table;
use crate::files::cells::field::{Field, Scalar};
use crate::files::columns::find;
use crate::files::error::Fault;
use crate::files::memory;
use crate::files::tables::encoding::Purpose;
use crate::files::{LoadError, Preference};

/// The rows by which a column of texts is chosen.
const SAMPLE_ROWS: usize = 50;

impl Table {
    /// The value of each row in the column of `--prefer`.
    #[doc(hidden)]
    pub fn preferences(&self, column: &str) -> Result<Vec<Preference>, LoadError> {
        let mut values = Vec::new();
        let scanned = self.scan_column("--prefer", column, &mut |row, field| {
            memory::push(&mut values, Preference::of_cell(field.text.as_deref(), row)?)
        });
        scanned.map(|()| values).map_err(|fault| self.error(fault))
    }

    /// Refuses a name of `flag` that is no column.
    #[doc(hidden)]
    pub fn check_column(&self, flag: &str, column: &str) -> Result<(), LoadError> {
        self.find_column(flag, column).map(drop).map_err(|fault| self.error(fault))
    }

    /// The first characters of a column of `--label` in some ascending rows.
    #[doc(hidden)]
    pub fn labels(&self, column: &str, rows: &[usize], chars: usize) -> Result<Vec<String>, LoadError> {
        let mut labels = Vec::with_capacity(rows.len());
        let scanned = self.scan_column("--label", column, &mut |row, field| {
            if rows.get(labels.len()) == Some(&row) {
                field.spell();
                labels.push(field.take_text(true).chars().take(chars).collect());
            }
            Ok(())
        });
        scanned.map(|()| labels).map_err(|fault| self.error(fault))
    }

    /// The column with the most text in the first rows, apart from the `excluded` one. Lists do not count, since they
    /// may be the vectors.
    #[doc(hidden)]
    #[must_use]
    pub fn longest_text_column(&self, excluded: Option<&str>) -> Option<String> {
        let part = &self.parts[0];
        let names = part.names(false).ok()?;
        let all = Vec::from_iter(0..names.len());
        let is_text = |field: &Field| field.kind == Scalar::Text.into();

        let mut bytes = vec![0; names.len()];
        let mut rows = 0;
        // Only a fault can end a scan. Without a column, a report shows the numbers of its rows.
        let _ = part.scan(&names, &all, Purpose::Typed, &mut Vec::new(), &mut |fields| {
            for (bytes, field) in bytes.iter_mut().zip(&*fields).filter(|(_, field)| is_text(field)) {
                *bytes += field.text.as_ref().filter(|text| !text.starts_with('[')).map_or(0, String::len);
            }
            rows += 1;
            if rows < SAMPLE_ROWS { Ok(()) } else { Err(Fault::content("stopped")) }
        });

        let candidates = all.into_iter().filter(|&at| bytes[at] > 0 && Some(&*names[at]) != excluded);
        candidates.max_by_key(|&at| bytes[at]).map(|at| names[at].clone())
    }

    /// The table in which inner fields are columns, its names, and the position of the column.
    fn find_column(&self, flag: &str, column: &str) -> Result<(Self, Vec<String>, usize), Fault> {
        let parts = self.parts.iter().map(super::Part::with_inner_columns).collect();
        let table = Self { parts, path: self.path.clone(), rows: self.rows };
        let position = |names: &[String]| {
            find(&Vec::from_iter(names.iter().map(String::as_str)), column, flag, "column")
        };

        // All names of JSON Lines take a pass over the files.
        let mut names = table.parts[0].names(false)?;
        if position(&names).is_err() {
            names = table.all_names()?;
        }
        let at = position(&names)?;
        Ok((table, names, at))
    }

    fn scan_column(
        &self,
        flag: &str,
        column: &str,
        visit: &mut dyn FnMut(usize, &mut Field) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let (table, names, at) = self.find_column(flag, column)?;
        let mut row = 0;
        table.scan_parts(&names, &[at], Purpose::Texts(1), &mut |_, _, fields| {
            row += 1;
            visit(row - 1, &mut fields[0])
        })
    }
}
