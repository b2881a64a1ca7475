//! Visits the cells of a file in order, while other threads decode the next pieces.

use std::ops::Range;

use tensor_kernels::Threads;

use super::ParquetFile;
use super::footprint::page_bytes;
use super::seek::{MIN_PIECE_BYTES, MIN_PIECE_PAGES};
use crate::files::cells::field::Field;
use crate::files::error::Fault;
use crate::files::memory::Meter;
use crate::files::source::Source;
use crate::files::tables::columnar;
use crate::files::tables::encoding::{Purpose, Visit};
use crate::memory::affordable_threads;
use crate::workers::Workers;

/// A file is read in at most about so many pieces.
const MAX_PIECES: u64 = 64;
/// The caller must visit every cell, so further threads would only wait.
const MAX_THREADS: usize = 8;
/// What a thread may hold for each stored byte of its piece.
const GROWTH: u64 = 4;

/// Consecutive row groups, or some rows of one.
struct Piece {
    groups: Range<usize>,
    rows: Option<Range<usize>>,
    bytes: u64,
}

/// As [`columnar::scan`].
pub(crate) fn scan_on(
    threads: Threads,
    source: &Source,
    wanted: &[usize],
    purpose: Purpose,
    visit: &mut Visit<'_>,
) -> Result<(), Fault> {
    let file = ParquetFile::open(source)?;
    let may_share = source.can_be_shared() && !wanted.is_empty() && threads.count() > 1;
    let pieces = if may_share { pieces(&file, wanted) } else { Vec::new() };
    let largest = pieces.iter().map(|piece| piece.bytes).max().filter(|_| pieces.len() > 1);
    let threads = Threads::from_count(threads.count().min(MAX_THREADS));
    let workers = largest.map(|bytes| {
        Workers::for_long_tasks(affordable_threads(threads, bytes.saturating_mul(GROWTH)), pieces.len())
    });
    let Some(workers) = workers.filter(|workers| workers.count() > 1) else {
        return columnar::scan(file, wanted, purpose, visit);
    };

    let decode = |piece: Piece| {
        let mut cells = Vec::new();
        let mut meter = Meter::default();
        let ended = file.reopen(source, piece.groups, piece.rows).and_then(|file| {
            columnar::scan(file, wanted, purpose, &mut |fields: &mut [Field]| {
                fields.iter_mut().try_for_each(|field| {
                    meter.push(&mut cells, field.text.as_ref().map_or(0, String::len), std::mem::take(field))
                })
            })
        });
        (cells, ended)
    };
    workers.map_in_order(pieces, decode, |(mut cells, ended)| {
        cells.chunks_exact_mut(wanted.len()).try_for_each(&mut *visit)?;
        ended
    })
}

fn pieces(file: &ParquetFile, wanted: &[usize]) -> Vec<Piece> {
    let is_wanted = |stored: &usize| wanted.iter().any(|&leaf| file.leaves[leaf].root == file.roots[*stored]);
    let stored = Vec::from_iter((0..file.roots.len()).filter(is_wanted));
    // To reach a row, the library would decode all lists before it.
    let can_be_cut = stored.iter().all(|&at| file.metadata.parquet_schema().column(at).max_rep_level() == 0);

    let sizes = Vec::from_iter(file.row_groups().map(|(position, group)| {
        let sizes = stored.iter().map(|&at| group.column(at).uncompressed_size().cast_unsigned());
        (position, group, sizes.fold(0, u64::saturating_add))
    }));
    let all_bytes = sizes.iter().map(|&(_, _, bytes)| bytes).fold(0, u64::saturating_add);

    let mut pieces = Vec::<Piece>::new();
    for (position, group, bytes) in sizes {
        let pages = page_bytes(file.metadata.metadata(), group).saturating_mul(MIN_PIECE_PAGES);
        let piece_bytes = (all_bytes / MAX_PIECES).max(pages).max(MIN_PIECE_BYTES);
        let rows = group.num_rows() as usize;
        let count = if can_be_cut { ((bytes / piece_bytes) as usize).clamp(1, rows) } else { 1 };

        match pieces.last_mut() {
            _ if count > 1 => {
                let piece_rows = rows.div_ceil(count);
                pieces.extend((0..rows).step_by(piece_rows).map(|first| Piece {
                    groups: position..position + 1,
                    rows: Some(first..rows.min(first.saturating_add(piece_rows))),
                    bytes: bytes / count as u64,
                }));
            }
            Some(last) if last.rows.is_none() && last.bytes < piece_bytes => {
                last.groups.end = position + 1;
                last.bytes = last.bytes.saturating_add(bytes);
            }
            _ => pieces.push(Piece { groups: position..position + 1, rows: None, bytes }),
        }
    }
    pieces
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ::parquet::arrow::ArrowWriter;
    use ::parquet::basic::Encoding;
    use ::parquet::file::properties::WriterProperties;
    use arrow_array::{ArrayRef, RecordBatch, StringArray};

    use super::*;
    use crate::files::{TextOptions, load_texts};

    #[test]
    fn threads_read_the_texts_and_ids_in_order() {
        let texts = Vec::from_iter((0..3_000).map(|row| format!("text number {}", row * 7 % 1_000)));
        let ids = Vec::from_iter((0..3_000).map(|row| format!("id{row}")));
        let column = |values: &[String]| Arc::new(StringArray::from_iter_values(values)) as ArrayRef;
        let table = RecordBatch::try_from_iter([("id", column(&ids)), ("text", column(&texts))]).unwrap();

        for (group_rows, encoding) in
            [(10, Encoding::PLAIN), (3_000, Encoding::PLAIN), (1_400, Encoding::DELTA_BYTE_ARRAY)]
        {
            let properties = WriterProperties::builder()
                .set_dictionary_enabled(group_rows == 3_000)
                .set_encoding(encoding)
                .set_max_row_group_row_count(Some(group_rows))
                .set_data_page_row_count_limit(70)
                .set_write_batch_size(70);
            let file = tempfile::Builder::new().suffix(".parquet").tempfile().unwrap();
            let mut writer =
                ArrowWriter::try_new(file.as_file(), table.schema(), Some(properties.build())).unwrap();
            writer.write(&table).unwrap();
            writer.close().unwrap();

            let threads = Threads::from_count(3);
            let options = TextOptions { id_column: Some("id".to_owned()), threads, ..TextOptions::default() };
            let found = load_texts(file.path(), &options).unwrap();
            assert_eq!((&found.texts, found.ids.as_ref()), (&texts, Some(&ids)));
        }
    }
}
