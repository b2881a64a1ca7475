//! Writes the kept rows of all shards into one file, with the bytes that [`Table::copy`] gives.

use std::fs::File;
use std::io::{self, Seek, SeekFrom, Write};
use std::sync::{Mutex, PoisonError};

use tensor_kernels::Control;

use super::error::check_cancelled;
use super::pass::{COPYING_GROWTH, Pass};
use super::write_shards::{FRAME_BYTES, compress};
use super::{CorpusError, Deduplication};
use crate::files::tables::shards::Batch;
use crate::files::write::FileFormat;
use crate::files::{Compression, Table};

/// Rows that a table copies between two reports of progress.
const ROWS_PER_REPORT: usize = 256;

/// One file for all kept rows. After an error its content must be discarded.
#[derive(Debug)]
pub struct OutputFile {
    pub file: File,
    pub format: FileFormat,
    /// See [`Table::with_nesting`].
    pub keeps_nesting: bool,
    /// It is an empty regular file, which can be written out of order. Standard output may be a pipe, or append.
    pub is_new: bool,
}

impl Deduplication<'_> {
    /// Writes the kept rows, and returns warnings about what the file lacks or changes.
    pub fn write_file(&self, out: OutputFile, control: &Control) -> Result<Vec<String>, CorpusError> {
        let corpus = self.numbered.corpus;
        corpus.check_unchanged()?;
        let mut table = self.table()?;
        if out.keeps_nesting {
            table = table.with_nesting();
        }

        let mut warnings = table.omissions();
        if out.format == FileFormat::JsonLines && corpus.has_only_lines() {
            self.copy_lines(out, Compression::None, control)?;
        } else {
            warnings.extend(self.copy_table(&table, out, control)?);
        }
        Ok(warnings)
    }

    /// Like [`write_file`](Self::write_file), for JSON Lines that all threads compress. The corpus must
    /// [have only lines](super::Corpus::has_only_lines).
    pub fn write_compressed_lines(
        &self,
        file: File,
        compression: Compression,
        control: &Control,
    ) -> Result<Vec<String>, CorpusError> {
        let corpus = self.numbered.corpus;
        corpus.check_unchanged()?;

        // The sizes of the frames are not known in advance, so they are written in order.
        let out = OutputFile { file, format: FileFormat::JsonLines, keeps_nesting: false, is_new: false };
        self.copy_lines(out, compression, control)?;
        Ok(self.table()?.omissions())
    }

    fn table(&self) -> Result<Table, CorpusError> {
        let with_columns = (0..self.shards.len()).filter(|&index| self.shards[index].columns.is_some());
        Ok(self.numbered.corpus.listing.table(with_columns, self.summary().rows)?)
    }

    fn copy_lines(
        &self,
        out: OutputFile,
        compression: Compression,
        control: &Control,
    ) -> Result<(), CorpusError> {
        let offsets = self.offsets();
        let file = Mutex::new(out.file);
        let write = |offset: u64, bytes: &[u8]| -> io::Result<()> {
            let mut file = file.lock().unwrap_or_else(PoisonError::into_inner);
            if out.is_new {
                file.seek(SeekFrom::Start(offset))?;
            }
            file.write_all(bytes)
        };

        let pass = Pass::new(self.numbered.corpus, control, COPYING_GROWTH);
        let pass = if out.is_new { pass } else { pass.in_order() };
        pass.run(|reader| {
            let index = reader.index;
            if self.shards[index].rows == 0 {
                return Ok(());
            }
            if compression != Compression::None {
                reader.batch_bytes = FRAME_BYTES;
            }

            let mut offset = offsets[index];
            let select = move |(): &mut (), batch| {
                compress(self.kept_lines(index, batch)?, compression).map_err(CorpusError::Output)
            };
            let rows = reader.read(None, select, |kept| {
                write(offset, &kept).map_err(CorpusError::Output)?;
                offset += kept.len() as u64;
                Ok(())
            })?;
            self.numbered.check_rows(index, rows)
        })?;
        Ok(())
    }

    /// Where the lines of each shard begin in the file.
    fn offsets(&self) -> Vec<u64> {
        let mut offsets = Vec::new();
        let mut offset = 0;
        for (index, shard) in self.shards.iter().enumerate() {
            offsets.push(offset);
            for (row, &bytes) in self.numbered.rows_of(index).zip(&shard.line_bytes) {
                if self.dropped().is_kept(row) {
                    offset += u64::from(bytes);
                }
            }
        }
        offsets
    }

    fn kept_lines(&self, index: usize, batch: Batch) -> Result<Vec<u8>, CorpusError> {
        let shard = &self.numbered.corpus.shards()[index];
        let lines = self.numbered.lines_of(index, &batch)?;
        let first_row = self.numbered.rows_of(index).start + batch.first_row;
        let line_bytes = &self.shards[index].line_bytes[batch.first_row..][..batch.rows];

        let mut kept = Vec::with_capacity(batch.memory);
        for (at, &expected) in line_bytes.iter().enumerate() {
            let line = shard.trim_line(lines.row(at));
            if line.len() + 1 != expected as usize {
                return Err(shard.changed().into());
            }
            if self.dropped().is_kept(first_row + at) {
                kept.extend_from_slice(line);
                kept.push(b'\n');
            }
        }

        self.collect_labels(index, batch)?;
        Ok(kept)
    }

    /// Other formats have one writer, and so one thread.
    fn copy_table(
        &self,
        table: &Table,
        out: OutputFile,
        control: &Control,
    ) -> Result<Vec<String>, CorpusError> {
        control.begin(self.summary().rows as u64);
        let keep = |row: usize| {
            if (row + 1).is_multiple_of(ROWS_PER_REPORT) {
                control.advance(ROWS_PER_REPORT as u64);
            }
            // A copy cannot be stopped, but it ends sooner without rows.
            self.dropped().is_kept(row) && !control.is_cancelled()
        };
        let copied = table.copy_with_warnings(&keep, out.file, out.format);

        check_cancelled(control)?;
        self.numbered.corpus.check_unchanged()?;
        let warnings = copied.map_err(CorpusError::Output)?;
        control.finish();
        Ok(warnings)
    }
}
