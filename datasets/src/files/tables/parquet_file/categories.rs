//! Reads and copies ordered categories, whose order is that of a column's dictionary.

use std::io::Write;

use ::parquet::basic::Type;
use ::parquet::column::page::Page;
use ::parquet::data_type::{ByteArray, ByteArrayType};
use ::parquet::errors::{ParquetError, Result};
use ::parquet::file::reader::RowGroupReader;
use ::parquet::file::writer::SerializedRowGroupWriter;
use ::parquet::schema::types::{ColumnDescPtr, ColumnDescriptor};
use arrow_schema::Field;

use super::batches::MAX_MEASURED_ROWS;
use super::seek::{Start, reader_at};
use crate::files::write::Categories;

/// Whether a stored column is a top-level one of texts, which its writer `declared` as ordered categories.
pub(super) fn are_ordered(column: &ColumnDescriptor, declared: &Field) -> bool {
    declared.dict_is_ordered() == Some(true)
        && column.physical_type() == Type::BYTE_ARRAY
        && column.path().parts().len() == 1
        && column.max_rep_level() == 0
}

/// The entries of the dictionary of a column of texts, if it has one.
pub(super) fn dictionary(group: &dyn RowGroupReader, column: usize) -> Result<Vec<Vec<u8>>> {
    let Some(Page::DictionaryPage { buf, .. }) = group.get_column_page_reader(column)?.get_next_page()?
    else {
        return Ok(Vec::new());
    };

    let mut entries = Vec::new();
    let mut rest = &*buf;
    while let Some((length, after)) = rest.split_first_chunk()
        && let Some((entry, after)) = after.split_at_checked(u32::from_le_bytes(*length) as usize)
    {
        entries.push(entry.to_vec());
        rest = after;
    }
    Ok(entries)
}

/// Appends the kept rows of such a column to a row group, as the column `written`. Returns where the rows end.
pub(super) fn copy(
    group: &dyn RowGroupReader,
    column: usize,
    mut start: Start,
    kept: &[bool],
    written: ColumnDescPtr,
    to: &mut SerializedRowGroupWriter<'_, impl Write + Send>,
) -> Result<Start> {
    let mut categories = Categories::new(&dictionary(group, column)?);
    let pages = group.get_column_page_reader(column)?;
    let mut from = reader_at::<ByteArrayType>(group.metadata().column(column), pages, &mut start)?;
    for kept in kept.chunks(MAX_MEASURED_ROWS) {
        let mut values = Vec::new();
        let mut levels = Vec::new();
        if from.read_records(kept.len(), Some(&mut levels), None, &mut values)?.0 < kept.len() {
            return Err(ParquetError::General("a column ends early".to_owned()));
        }

        // A column without nulls has no levels.
        let mut values = values.iter().map(ByteArray::data);
        for (row, &is_kept) in kept.iter().enumerate() {
            let value = if levels.get(row) == Some(&0) { None } else { values.next() };
            if is_kept {
                categories.push(value);
            }
        }
    }
    categories.write(written, to)?;
    Ok(start.after(kept.len(), kept.len() as u64))
}
