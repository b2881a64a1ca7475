//! A second score for a table with a long column, since either weighting alone would drop distinct rows.
//!
//! With equal weights, two products with the same terms of delivery are alike. With the long column weighed down, so are
//! two letters with the same subject.

use std::io;

use tensor_kernels::{Control, SparseBatch};

use crate::memory::check_memory;
use crate::text::{TermOptions, TextRows, TextTable, default_weights};

/// The terms of the rows by the [`default_weights`], unless those are all 1. A row that `is_long` is left empty.
pub(crate) fn weighted_terms(
    table: TextTable<'_>,
    is_long: &[bool],
    options: &TermOptions,
    control: &Control,
) -> io::Result<Option<SparseBatch<'static>>> {
    let short = Vec::from_iter((0..table.rows()).filter(|&row| !is_long[row]));
    let width = short.first().map_or(0, |&row| table.cells(row).len());
    let Some(weights) = default_weights(width, short.len(), |at| table.cells(short[at]).to_vec(), options)?
    else {
        return Ok(None);
    };

    check_memory((size_of::<&str>() * width * table.rows()) as u64)?;
    let mut cells = vec![""; width * table.rows()];
    for row in short {
        cells[row * width..][..width].copy_from_slice(table.cells(row));
    }
    Ok(TextRows::with_control(&[&cells], &TermOptions { weights, ..options.clone() }, control)?.rows.pop())
}
