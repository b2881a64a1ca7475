//! A Parquet column of ordered categories, such as `low < mid < high`.
//!
//! Readers take their order from the column's dictionary. The library fills a dictionary in the order in which the
//! values appear, so the pages of such a column are made here. They are small, and are not compressed.

use std::io::Write;

use ::parquet::basic::{Compression, Encoding};
use ::parquet::column::page::{CompressedPage, Page, PageWriter};
use ::parquet::column::writer::ColumnCloseResult;
use ::parquet::errors::Result;
use ::parquet::file::metadata::ColumnChunkMetaData;
use ::parquet::file::writer::{SerializedPageWriter, SerializedRowGroupWriter, TrackedWrite};
use ::parquet::schema::types::ColumnDescPtr;
use bytes::Bytes;
use foldhash::HashMap;

/// Makes the header of a run fit into two bytes.
const PAGE_ROWS: usize = 1 << 15;

/// One row group of a top-level column of texts.
pub(crate) struct Categories {
    /// The content of the dictionary page.
    dictionary: Vec<u8>,
    positions: HashMap<Vec<u8>, u32>,
    rows: Vec<Option<u32>>,
}

impl Categories {
    pub(crate) fn new(order: &[Vec<u8>]) -> Self {
        let mut categories = Self { dictionary: Vec::new(), positions: HashMap::default(), rows: Vec::new() };
        for category in order {
            categories.position(category);
        }
        categories
    }

    /// A category that is new comes after the others.
    fn position(&mut self, category: &[u8]) -> u32 {
        if let Some(&position) = self.positions.get(category) {
            return position;
        }
        let position = self.positions.len() as u32;
        self.positions.insert(category.to_vec(), position);
        self.dictionary.extend((category.len() as u32).to_le_bytes());
        self.dictionary.extend(category);
        position
    }

    pub(crate) fn push(&mut self, value: Option<&[u8]>) {
        let position = value.map(|value| self.position(value));
        self.rows.push(position);
    }

    pub(crate) fn write(
        self,
        column: ColumnDescPtr,
        group: &mut SerializedRowGroupWriter<'_, impl Write + Send>,
    ) -> Result<()> {
        let data_pages: Vec<Page> = self
            .rows
            .chunks(PAGE_ROWS)
            .map(|rows| self.data_page(rows, column.max_def_level() > 0))
            .collect();
        let dictionary = Page::DictionaryPage {
            buf: self.dictionary.into(),
            num_values: self.positions.len() as u32,
            encoding: Encoding::PLAIN,
            is_sorted: false,
        };

        let mut chunk = TrackedWrite::new(Vec::new());
        let mut writer = SerializedPageWriter::new(&mut chunk);
        let mut write = |page: Page| {
            let size = page.buffer().len();
            writer.write_page(CompressedPage::new(page, size))
        };
        let data_offset = write(dictionary)?.bytes_written;
        data_pages.into_iter().try_for_each(|page| write(page).map(drop))?;
        let chunk = Bytes::from(chunk.into_inner()?);

        let metadata = ColumnChunkMetaData::builder(column)
            .set_compression(Compression::UNCOMPRESSED)
            .set_encodings(vec![Encoding::PLAIN, Encoding::RLE, Encoding::RLE_DICTIONARY])
            .set_num_values(self.rows.len().cast_signed() as i64)
            .set_total_compressed_size(chunk.len().cast_signed() as i64)
            .set_total_uncompressed_size(chunk.len().cast_signed() as i64)
            .set_dictionary_page_offset(Some(0))
            .set_data_page_offset(data_offset.cast_signed())
            .build()?;
        let result = ColumnCloseResult {
            bytes_written: chunk.len() as u64,
            rows_written: self.rows.len() as u64,
            metadata,
            bloom_filter: None,
            column_index: None,
            offset_index: None,
        };
        group.append_column(&chunk, result)
    }

    fn data_page(&self, rows: &[Option<u32>], is_nullable: bool) -> Page {
        let mut page = Vec::new();
        if is_nullable {
            let levels = bit_packed(&Vec::from_iter(rows.iter().map(|row| u32::from(row.is_some()))), 1);
            page.extend((levels.len() as u32).to_le_bytes());
            page.extend(levels);
        }

        let width = self.positions.len().saturating_sub(1).bit_width().max(1) as usize;
        page.push(width as u8);
        page.extend(bit_packed(&Vec::from_iter(rows.iter().flatten().copied()), width));
        Page::DataPage {
            buf: page.into(),
            num_values: rows.len() as u32,
            encoding: Encoding::RLE_DICTIONARY,
            def_level_encoding: Encoding::RLE,
            rep_level_encoding: Encoding::RLE,
            statistics: None,
        }
    }
}

/// One run of Parquet's hybrid encoding: the number of groups of eight values, and then their bits, lowest first.
fn bit_packed(values: &[u32], width: usize) -> Vec<u8> {
    let groups = values.len().div_ceil(8);
    let mut run = match groups << 1 | 1 {
        1 => return Vec::new(),
        header @ ..0x80 => vec![header as u8],
        header => vec![header as u8 | 0x80, (header >> 7) as u8],
    };

    let start = run.len();
    run.resize(start + groups * width, 0);
    for (at, value) in values.iter().enumerate() {
        for bit in 0..width {
            let position = at * width + bit;
            run[start + position / 8] |= ((value >> bit & 1) as u8) << (position % 8);
        }
    }
    run
}
