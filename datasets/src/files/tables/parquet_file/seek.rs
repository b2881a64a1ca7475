//! Begins to read a column in the middle of a row group, so that several threads can share a large one.
//!
//! The header of a page says how many *entries* it has: values, nulls and empty lists. That is its number of rows only in a
//! column without lists. If the footer suggests that all lists have one length, the entry at which a row begins is guessed
//! from that. The guess is right if the rows before it turn out to end there.

use ::parquet::column::page::{Page, PageMetadata, PageReader};
use ::parquet::column::reader::ColumnReaderImpl;
use ::parquet::data_type::DataType;
use ::parquet::errors::{ParquetError, Result};
use ::parquet::file::metadata::{ColumnChunkMetaData, RowGroupMetaData};

/// The least size of a piece of a row group, and its least number of pages. A page at its border is decoded twice.
pub(super) const MIN_PIECE_BYTES: u64 = if cfg!(test) { 1 } else { 2 << 20 };
pub(super) const MIN_PIECE_PAGES: u64 = 2;

/// Where reading begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Start {
    /// The library counts the rows before it. For lists, it may have to decode them.
    Row(usize),
    Entry(u64),
    /// So many rows after an entry.
    Later {
        entry: u64,
        rows: usize,
    },
}

impl Start {
    /// Where a row of a group with so many `rows` should begin.
    pub(super) fn guess(chunk: &ColumnChunkMetaData, row: usize, rows: usize) -> Self {
        list_length(chunk, rows).map_or(Self::Row(row), |length| Self::Entry(row as u64 * length))
    }

    /// The start of the next piece.
    pub(super) const fn after(self, rows: usize, entries: u64) -> Self {
        match self {
            Self::Entry(entry) => Self::Entry(entry + entries),
            _ => self.skipping(rows),
        }
    }

    /// The same after rows that have not been read.
    pub(super) const fn skipping(self, rows: usize) -> Self {
        match self {
            Self::Row(row) => Self::Row(row + rows),
            Self::Entry(entry) => Self::Later { entry, rows },
            Self::Later { entry, rows: earlier } => Self::Later { entry, rows: earlier + rows },
        }
    }
}

/// `None` if the column has no lists, or they certainly differ in length.
fn list_length(chunk: &ColumnChunkMetaData, rows: usize) -> Option<u64> {
    let entries = chunk.num_values().cast_unsigned();
    let may_be_even = has_lists(chunk) && rows > 0 && entries.is_multiple_of(rows as u64);
    may_be_even.then(|| entries / rows as u64)
}

fn has_lists(chunk: &ColumnChunkMetaData) -> bool {
    chunk.column_descr().max_rep_level() > 0
}

/// The most pieces that repay cutting a row group whose pages have about this size.
pub(super) fn most_pieces(group: &RowGroupMetaData, page_bytes: u64) -> usize {
    let rows = group.num_rows() as usize;
    let bytes = |chunk: &ColumnChunkMetaData| chunk.uncompressed_size().cast_unsigned();
    let is_uneven = |chunk: &&ColumnChunkMetaData| has_lists(chunk) && list_length(chunk, rows).is_none();
    let all = group.columns().iter().map(bytes).fold(0, u64::saturating_add);
    let uneven = group.columns().iter().filter(is_uneven).map(bytes).fold(0, u64::saturating_add);

    // Each piece decodes a dictionary and a page of every column, and on average half of the uneven lists.
    let pages = group.columns().iter().map(|chunk| bytes(chunk).min(page_bytes)).fold(0, u64::saturating_add);
    let piece_bytes = MIN_PIECE_BYTES.max(pages.saturating_add(uneven).saturating_mul(MIN_PIECE_PAGES));
    ((all / piece_bytes) as usize).min(rows).max(1)
}

/// A reader whose next row is the one at `start`. A start some rows after an entry becomes an entry.
pub(super) fn reader_at<T: DataType>(
    chunk: &ColumnChunkMetaData,
    pages: Box<dyn PageReader>,
    start: &mut Start,
) -> Result<ColumnReaderImpl<T>> {
    match *start {
        Start::Row(row) => {
            let mut reader = ColumnReaderImpl::new(chunk.column_descr_ptr(), pages);
            (reader.skip_records(row)? == row).then_some(reader).ok_or_else(no_such_row)
        }
        Start::Entry(entry) => reader_at_entry(chunk, pages, entry),
        Start::Later { mut entry, rows } => {
            let mut reader = reader_at_entry(chunk, pages, entry)?;
            let mut passed = PassedRow::default();
            for _ in 0..rows {
                entry += passed.read(&mut reader)?;
            }
            *start = Start::Entry(entry);
            Ok(reader)
        }
    }
}

fn reader_at_entry<T: DataType>(
    chunk: &ColumnChunkMetaData,
    mut pages: Box<dyn PageReader>,
    entry: u64,
) -> Result<ColumnReaderImpl<T>> {
    let mut dictionary = None;
    let mut position = 0;
    while position < entry {
        let page = pages.peek_next_page()?.ok_or_else(no_such_row)?;
        match page.num_levels {
            _ if page.is_dict => dictionary = pages.get_next_page()?,
            Some(entries) if position + entries as u64 <= entry => {
                pages.skip_next_page()?;
                position += entries as u64;
            }
            _ => break,
        }
    }

    // The page may begin inside a row, whose rest counts as one.
    let mut reader =
        ColumnReaderImpl::new(chunk.column_descr_ptr(), Box::new(LaterPages { dictionary, pages }));
    let mut passed = PassedRow::default();
    while position < entry {
        position += passed.read(&mut reader)?;
    }
    (position == entry).then_some(reader).ok_or_else(no_such_row)
}

fn no_such_row() -> ParquetError {
    ParquetError::General("a column ends early".to_owned())
}

/// The buffers for a row that is only counted.
#[derive(Default)]
struct PassedRow<V> {
    definition: Vec<i16>,
    repetition: Vec<i16>,
    values: Vec<V>,
}

impl<V> PassedRow<V> {
    /// Returns the entries of the next row.
    fn read<T: DataType<T = V>>(&mut self, reader: &mut ColumnReaderImpl<T>) -> Result<u64> {
        let Self { definition, repetition, values } = self;
        definition.clear();
        repetition.clear();
        values.clear();
        match reader.read_records(1, Some(definition), Some(repetition), values)? {
            (_, _, 0) => Err(no_such_row()),
            (_, _, entries) => Ok(entries as u64),
        }
    }
}

/// The dictionary of a column, and then its pages from one on.
struct LaterPages {
    dictionary: Option<Page>,
    pages: Box<dyn PageReader>,
}

impl Iterator for LaterPages {
    type Item = Result<Page>;

    fn next(&mut self) -> Option<Self::Item> {
        self.get_next_page().transpose()
    }
}

impl PageReader for LaterPages {
    fn get_next_page(&mut self) -> Result<Option<Page>> {
        self.dictionary.take().map_or_else(|| self.pages.get_next_page(), |page| Ok(Some(page)))
    }

    fn peek_next_page(&mut self) -> Result<Option<PageMetadata>> {
        match self.dictionary {
            Some(_) => Ok(Some(PageMetadata { num_rows: None, num_levels: None, is_dict: true })),
            None => self.pages.peek_next_page(),
        }
    }

    fn skip_next_page(&mut self) -> Result<()> {
        self.dictionary.take().map_or_else(|| self.pages.skip_next_page(), |_| Ok(()))
    }
}
