//! The columns of a table whose cells must agree for two rows to be compared.

use super::Table;
use crate::files::LoadError;
use crate::files::cells::field::Field;
use crate::files::cells::spelling::CellType;
use crate::files::error::Fault;
use crate::files::memory::Meter;
use crate::files::tables::encoding::Purpose;

/// Some columns of a [`Table`], in the spelling that is compared.
#[doc(hidden)]
#[derive(Debug)]
pub struct Keys {
    types: Vec<CellType>,
    cells: Vec<String>,
    unknown: Vec<usize>,
}

impl Keys {
    /// The cells of a row, without spaces around them. A null is empty.
    #[must_use]
    pub fn row(&self, row: usize) -> &[String] {
        &self.cells[row * self.types.len()..][..self.types.len()]
    }

    /// The rows with the error of a spreadsheet or with a formula that has no result, ascending.
    #[must_use]
    pub fn unknown_rows(&self) -> &[usize] {
        &self.unknown
    }

    /// Gives both tables one spelling where the types of their columns differ. They must have equally many.
    pub fn align_with(&mut self, other: &mut Self) {
        self.align(&other.types);
        other.align(&self.types);
    }

    fn align(&mut self, others: &[CellType]) {
        let types = self.types.iter().zip(others).cycle();
        for (cell, (own, &other)) in self.cells.iter_mut().zip(types) {
            own.align(other, cell);
        }
    }
}

impl Table {
    /// Reads the columns of blocks by name. `flag` is named in the error for one that does not exist.
    #[doc(hidden)]
    pub fn keys(&self, flag: &str, columns: &[String]) -> Result<Keys, LoadError> {
        self.read_keys(flag, columns).map_err(|fault| self.error(fault))
    }

    fn read_keys(&self, flag: &str, columns: &[String]) -> Result<Keys, Fault> {
        let names = self.all_names()?;
        let wanted = super::kept::positions(&names, flag, columns)?;

        let mut keys =
            Keys { types: vec![CellType::Missing; wanted.len()], cells: Vec::new(), unknown: Vec::new() };
        let mut meter = Meter::default();
        self.scan(&names, &wanted, Purpose::Untyped, &mut |fields| {
            if fields.iter().any(Field::is_unknown) {
                meter.push(&mut keys.unknown, 0, keys.cells.len() / fields.len())?;
            }
            for (field, column_type) in fields.iter_mut().zip(&mut keys.types) {
                *column_type = column_type.join(field.spell());
                let cell = field.take_text(true);
                meter.push(&mut keys.cells, cell.len(), cell)?;
            }
            Ok(())
        })?;
        Ok(keys)
    }
}
