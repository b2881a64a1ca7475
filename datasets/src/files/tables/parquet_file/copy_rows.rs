//! Copies the rows of one Parquet part in pieces, each of which becomes a row group.
//!
//! Where the pieces end depends only on the footers. A single thread writes them straight into the file. Several encode them in
//! memory, from the places at which they [should begin](super::seek), and a piece whose guess was wrong is copied again.

use std::io::Write;
use std::sync::Arc;

use ::parquet::errors::ParquetError;
use ::parquet::file::metadata::{ParquetMetaData, RowGroupMetaData};
use ::parquet::file::properties::ReaderProperties;
use ::parquet::file::serialized_reader::SerializedRowGroupReader;
use ::parquet::file::writer::SerializedRowGroupWriter;
use ::parquet::schema::types::ColumnDescPtr;
use tensor_kernels::Threads;

use super::common_schema::ColumnSource;
use super::copy::codec_of;
use super::copy_column::copy_column;
use super::footprint::{page_bytes, reader_bytes};
use super::seek::{Start, most_pieces};
use super::shared_file::SharedFile;
use super::{BATCH_BYTES, categories, check_size};
use crate::files::Reading;
use crate::files::error::{Fault, without_panic};
use crate::files::tables::added_columns::AddedColumn;
use crate::files::tables::encoding::Keep;
use crate::files::write::{ArrayType, EncodedGroup, FileWriter, GroupEncoder, parquet_io_error};
use crate::memory::affordable_threads;
use crate::workers::Workers;

/// Row groups are cut only until a table has about so many pieces.
const TABLE_PIECES: u64 = 64;
/// A smaller part is copied by the caller's thread.
const MIN_SHARED_BYTES: u64 = if cfg!(test) { 1 } else { 1 << 20 };

/// A stored column of the copy, in one part.
pub(super) struct CopiedColumn {
    pub(super) source: ColumnSource,
    /// How it is written, if it holds those.
    pub(super) ordered_categories: Option<ColumnDescPtr>,
}

pub(super) struct PartCopy<'a> {
    pub(super) file: Arc<SharedFile>,
    /// Its position among the parts.
    pub(super) number: usize,
    pub(super) metadata: &'a ParquetMetaData,
    pub(super) columns: Vec<CopiedColumn>,
    pub(super) added: &'a [(ArrayType, &'a AddedColumn)],
    /// The size of all parts' files. Without it, the row groups stay as they are.
    pub(super) table_bytes: Option<u64>,
}

/// Consecutive rows of a row group.
#[derive(Clone, Copy)]
struct Piece {
    group: usize,
    first_in_group: usize,
    first_in_part: usize,
    rows: usize,
    /// An estimate of what a thread holds for it.
    memory: u64,
}

impl PartCopy<'_> {
    pub(super) fn write(
        &self,
        keep: &mut Keep<'_>,
        (encoder, file): (&GroupEncoder, &mut FileWriter),
        reading: &Reading,
    ) -> Result<(), Fault> {
        let pieces = self.pieces()?;
        let workers = self.workers(&pieces, reading);
        let tasks = pieces.into_iter().map(|piece| (piece, Vec::from_iter((0..piece.rows).map(|_| keep()))));

        let encode = |(piece, kept): (Piece, Vec<bool>)| {
            let is_worth_it = workers.count() > 1 && kept.contains(&true);
            // An error may be that of a wrong guess. If not, the second copy reports it.
            let encoded = is_worth_it.then(|| self.encode(piece, &kept, encoder).ok()).flatten();
            (piece, kept, encoded)
        };

        let mut starts = Vec::new();
        workers.map_in_order(tasks, encode, |(piece, kept, encoded)| {
            let guess = self.guess(piece);
            if piece.first_in_group == 0 {
                starts.clone_from(&guess);
            }
            match encoded {
                Some((group, ends)) if starts == guess => {
                    starts = ends;
                    group.append_to(file)
                }
                _ if kept.contains(&true) => self.append(piece, &kept, &mut starts, file),
                _ => {
                    starts.iter_mut().for_each(|start| *start = start.skipping(piece.rows));
                    Ok(())
                }
            }
            .map_err(|error| Fault::from(parquet_io_error(error)))
        })
    }

    fn pieces(&self) -> Result<Vec<Piece>, Fault> {
        let mut pieces = Vec::new();
        let mut rows_before = 0;
        for (number, group) in self.metadata.row_groups().iter().enumerate() {
            check_size(group)?;
            let rows = group.num_rows() as usize;
            let count = self.piece_count(group);
            // The encoded bytes are in a growing list, and a column's pages may be held back besides.
            let encoded = (group.compressed_size().cast_unsigned() / count as u64).saturating_mul(3);
            let memory =
                encoded.saturating_add(reader_bytes(self.metadata, group)).saturating_add(4 * BATCH_BYTES);

            let piece_rows = rows.div_ceil(count).max(1);
            pieces.extend((0..rows).step_by(piece_rows).map(|first| Piece {
                group: number,
                first_in_group: first,
                first_in_part: rows_before + first,
                rows: piece_rows.min(rows - first),
                memory,
            }));
            rows_before += rows;
        }
        Ok(pieces)
    }

    fn piece_count(&self, group: &RowGroupMetaData) -> usize {
        let Some(table_bytes) = self.table_bytes else { return 1 };
        let share = group.compressed_size().cast_unsigned().saturating_mul(TABLE_PIECES) / table_bytes.max(1);
        most_pieces(group, page_bytes(self.metadata, group)).min(share.clamp(1, TABLE_PIECES) as usize)
    }

    fn workers(&self, pieces: &[Piece], reading: &Reading) -> Workers {
        let sizes = self.metadata.row_groups().iter().map(|group| group.compressed_size().cast_unsigned());
        let is_small = sizes.fold(0, u64::saturating_add) < MIN_SHARED_BYTES;
        let memory = pieces.iter().map(|piece| piece.memory).max().unwrap_or(1);
        // One more piece waits to be written.
        let allowed = (reading.decoder_memory / memory).saturating_sub(1).min(reading.threads.count() as u64);
        let threads = match allowed {
            2.. if !is_small => affordable_threads(Threads::from_count(allowed as usize), memory),
            _ => Threads::from_count(1),
        };
        Workers::for_long_tasks(threads, pieces.len())
    }

    /// Where a piece should begin in each column.
    fn guess(&self, piece: Piece) -> Vec<Start> {
        let group = self.metadata.row_group(piece.group);
        let start = |column: &CopiedColumn| {
            Start::guess(group.column(column.source.column), piece.first_in_group, group.num_rows() as usize)
        };
        self.columns.iter().map(start).collect()
    }

    /// Also returns where the piece ends.
    fn encode(
        &self,
        piece: Piece,
        kept: &[bool],
        encoder: &GroupEncoder,
    ) -> Result<(EncodedGroup, Vec<Start>), Fault> {
        without_panic(|| {
            let mut places = self.guess(piece);
            let group = encoder.encode(|out| self.copy(piece, kept, &mut places, out))?;
            Ok((group, places))
        })
    }

    fn append(
        &self,
        piece: Piece,
        kept: &[bool],
        places: &mut [Start],
        file: &mut FileWriter,
    ) -> Result<(), ParquetError> {
        let mut out = file.next_row_group()?;
        self.copy(piece, kept, places, &mut out)?;
        out.close().map(drop)
    }

    /// Moves the `places` from the start of the piece to its end.
    fn copy(
        &self,
        piece: Piece,
        kept: &[bool],
        places: &mut [Start],
        out: &mut SerializedRowGroupWriter<'_, impl Write + Send>,
    ) -> Result<(), ParquetError> {
        let page_index = self.metadata.page_index_for_row_group(piece.group);
        let metadata = self.metadata.row_group(piece.group);
        let properties = Arc::new(ReaderProperties::builder().build());
        let group = &SerializedRowGroupReader::new(Arc::clone(&self.file), metadata, page_index, properties)?;

        for (CopiedColumn { source, ordered_categories }, place) in self.columns.iter().zip(places) {
            if let Some(written) = ordered_categories {
                *place = categories::copy(group, source.column, *place, kept, Arc::clone(written), out)?;
                continue;
            }
            let Some(mut to) = out.next_column()? else { break };
            *place = copy_column(group, source, *place, kept, &mut to)?;
            to.close()?;
        }
        for (kind, column) in self.added {
            let array = column.array(self.number, piece.first_in_part, kept);
            kind.write(&[array], codec_of(metadata.column(0))?, out)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};

    use ::parquet::arrow::ArrowWriter;
    use ::parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;
    use ::parquet::file::properties::{WriterProperties, WriterVersion};
    use arrow_array::types::Float32Type;
    use arrow_array::{ArrayRef, BooleanArray, ListArray, RecordBatch, StringArray};
    use arrow_select::concat::concat_batches;
    use arrow_select::filter::filter_record_batch;

    use super::super::copy;
    use super::*;
    use crate::files::Dialect;
    use crate::files::source::Source;

    const ROWS: usize = 3_000;

    fn table(list_length: fn(usize) -> usize) -> RecordBatch {
        let text = |row: usize| (!row.is_multiple_of(7)).then(|| format!("{:0300}", row % 2_000));
        let list = |row| Some((0..list_length(row)).map(move |at| (at != 1).then_some((row + at) as f32)));
        let texts: ArrayRef = Arc::new(StringArray::from_iter((0..ROWS).map(text)));
        let lists: ArrayRef =
            Arc::new(ListArray::from_iter_primitive::<Float32Type, _, _>((0..ROWS).map(list)));
        RecordBatch::try_from_iter([("text", texts), ("list", lists)]).unwrap()
    }

    /// The bytes of a copy of one row group, after checking its rows.
    fn copied(
        table: &RecordBatch,
        version: WriterVersion,
        is_kept: fn(usize) -> bool,
        threads: usize,
    ) -> Vec<u8> {
        let folder = tempfile::tempdir().unwrap();
        let [from, to] = ["from.parquet", "to.parquet"].map(|name| folder.path().join(name));
        let properties = WriterProperties::builder()
            .set_writer_version(version)
            .set_data_page_row_count_limit(70)
            .set_write_batch_size(70)
            .build();
        let mut writer =
            ArrowWriter::try_new(File::create(&from).unwrap(), table.schema(), Some(properties)).unwrap();
        writer.write(table).unwrap();
        writer.close().unwrap();

        let source = Source::unconverted(&from, &Dialect::default()).unwrap();
        let mut rows = 0..;
        let keep = &mut || rows.next().is_some_and(is_kept);
        let reading = Reading::new(Threads::from_count(threads));
        copy(&[&source], &[], keep, File::create(&to).unwrap(), Some(&reading)).unwrap();

        let reader = ParquetRecordBatchReaderBuilder::try_new(File::open(&to).unwrap()).unwrap();
        assert!(reader.metadata().num_row_groups() > 2);
        let batches = Vec::from_iter(reader.build().unwrap().map(Result::unwrap));
        let kept = BooleanArray::from_iter((0..ROWS).map(is_kept));
        assert!(
            concat_batches(&table.schema(), &batches).unwrap() == filter_record_batch(table, &kept).unwrap()
        );
        fs::read(to).unwrap()
    }

    #[test]
    fn pieces_have_the_kept_rows_and_the_same_bytes_on_any_threads() {
        let even = |_| 5;
        let seemingly_even = |row| if row < ROWS / 2 { 3 } else { 7 };
        let uneven = |row| row % 4;
        let scattered = |row| row % 5 != 2;
        let with_a_gap = |row| !(500..2_000).contains(&row);

        for list_length in [even, seemingly_even, uneven] {
            let table = table(list_length);
            for version in [WriterVersion::PARQUET_1_0, WriterVersion::PARQUET_2_0] {
                for is_kept in [scattered, with_a_gap] {
                    assert!(copied(&table, version, is_kept, 1) == copied(&table, version, is_kept, 3));
                }
            }
        }
    }
}
