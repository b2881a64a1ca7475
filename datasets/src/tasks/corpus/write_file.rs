//! Writes the kept rows of all shards into one file, with the bytes that [`Table::copy`] gives.

use std::fs::File;
use std::io::{self, Seek, SeekFrom, Write};
use std::sync::{Mutex, PoisonError};

use tensor_kernels::Control;

use super::error::check_cancelled;
use super::pass::{COPYING_GROWTH, Pass, Reader};
use super::{CorpusError, FilteredCorpus};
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
    /// It is an empty regular file, which can be written out of order. Standard output may be a pipe, or append.
    pub is_new: bool,
}

impl FilteredCorpus<'_> {
    /// Writes the kept rows, and returns warnings about what the file changes.
    pub fn write_file(&self, out: OutputFile, control: &Control) -> Result<Vec<String>, CorpusError> {
        let corpus = self.own.numbered.corpus;
        corpus.check_unchanged()?;
        if out.format != FileFormat::JsonLines || !corpus.has_only_lines() {
            return self.copy_table(&corpus.table(&self.own.shards)?, out, control);
        }

        if out.is_new {
            self.place_lines(out.file, control)?;
        } else {
            self.append_lines(out.file, Compression::None, control)?;
        }
        Ok(Vec::new())
    }

    /// Like [`write_file`](Self::write_file), for JSON Lines that all threads compress. The corpus must
    /// [have only lines](super::Corpus::has_only_lines).
    pub fn write_compressed_lines(
        &self,
        file: File,
        compression: Compression,
        control: &Control,
    ) -> Result<(), CorpusError> {
        self.own.numbered.corpus.check_unchanged()?;
        self.append_lines(file, compression, control)
    }

    /// Writes the lines of all shards in order, as one frame if they are compressed.
    fn append_lines(
        &self,
        file: File,
        compression: Compression,
        control: &Control,
    ) -> Result<(), CorpusError> {
        let corpus = self.own.numbered.corpus;
        let framing = corpus.shared_framing(compression, corpus.bytes());
        let out = Mutex::new(framing.writer(file).map_err(CorpusError::Output)?);

        Pass::new(corpus, control, COPYING_GROWTH).in_order().run(|reader| {
            let mut out = out.lock().unwrap_or_else(PoisonError::into_inner);
            reader.batch_bytes = framing.batch_bytes().unwrap_or(reader.batch_bytes);
            self.copy_shard(reader, move |kept| framing.piece(kept), |piece| out.write(&piece))
        })?;
        out.into_inner().unwrap_or_else(PoisonError::into_inner).finish().map_err(CorpusError::Output)
    }

    /// Writes the lines of several shards at a time, each at its place in a new file.
    fn place_lines(&self, file: File, control: &Control) -> Result<(), CorpusError> {
        let offsets = self.offsets();
        let file = Mutex::new(file);

        Pass::new(self.own.numbered.corpus, control, COPYING_GROWTH).run(|reader| {
            let mut offset = offsets[reader.index];
            self.copy_shard(reader, Ok, |kept| {
                let mut file = file.lock().unwrap_or_else(PoisonError::into_inner);
                file.seek(SeekFrom::Start(offset))?;
                offset += kept.len() as u64;
                file.write_all(&kept)
            })
        })?;
        Ok(())
    }

    /// Has any thread `prepare` the kept lines of each batch, and this one `write` them in order.
    fn copy_shard<'a, T: 'a>(
        &'a self,
        reader: &mut Reader<'_, '_, 'a, (), T>,
        prepare: impl Fn(Vec<u8>) -> io::Result<T> + Send + Sync + 'a,
        mut write: impl FnMut(T) -> io::Result<()>,
    ) -> Result<(), CorpusError> {
        let index = reader.index;
        if self.own.shards[index].rows == 0 {
            return Ok(());
        }

        let select =
            move |(): &mut (), batch| prepare(self.kept_lines(index, batch)?).map_err(CorpusError::Output);
        let rows = reader.read(None, select, |prepared| write(prepared).map_err(CorpusError::Output))?;
        self.own.numbered.check_rows(index, rows)
    }

    /// Where the lines of each shard begin in the file.
    fn offsets(&self) -> Vec<u64> {
        let mut offsets = Vec::new();
        let mut offset = 0;
        for (index, shard) in self.own.shards.iter().enumerate() {
            offsets.push(offset);
            for (row, &bytes) in self.own.numbered.rows_of(index).zip(&shard.line_bytes) {
                if self.dropped().is_kept(row) {
                    offset += u64::from(bytes);
                }
            }
        }
        offsets
    }

    fn kept_lines(&self, index: usize, batch: Batch) -> Result<Vec<u8>, CorpusError> {
        let shard = &self.own.numbered.corpus.shards()[index];
        let lines = self.own.numbered.lines_of(index, &batch)?;
        let first_row = self.own.numbered.rows_of(index).start + batch.first_row;
        let line_bytes = &self.own.shards[index].line_bytes[batch.first_row..][..batch.rows];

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

        self.own.collect_labels(index, batch)?;
        Ok(kept)
    }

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
        let reading = self.own.numbered.corpus.reading(control);
        let copied = table.copy_within(&keep, out.file, out.format, &reading);

        check_cancelled(control)?;
        self.own.numbered.corpus.check_unchanged()?;
        let warnings = copied.map_err(CorpusError::Output)?;
        control.finish();
        Ok(warnings)
    }
}
