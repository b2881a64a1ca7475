//! Writes the kept rows of each shard to a file with the same name, format and compression, perhaps with new columns.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Read};

use tensor_kernels::Control;
use tensor_kernels::internal::files::{ignore_unsupported, sync_file};

use super::CorpusError::{self, Output};
use super::frame::{Framing, Piece};
use super::pass::{COPYING_GROWTH, MAX_READERS, Pass, Reader};
use super::scanned::ScannedCorpus;
use super::{FilteredCorpus, NumberedCorpus, OutputFolder, hugging_face};
use crate::files::tables::added_columns::AddedColumn;
use crate::files::tables::new_columns::extend_line;
use crate::files::tables::range_index::RangeIndex;
use crate::files::tables::shards::{Batch, Shard};
use crate::files::{NewColumn, copy_npy};

/// A smaller shard is always compressed by one thread.
const MIN_SHARED_BYTES: u64 = 4 << 20;
/// Bytes of an unchanged shard that are copied between two reports of progress.
const COPY_BYTES: u64 = 16 << 20;

type ShardReader<'r, 's, 'a> = Reader<'r, 's, 'a, (), Piece>;

impl NumberedCorpus<'_> {
    /// Writes the rows that `is_kept` chooses, and returns warnings about shards that change their form or become empty.
    pub fn write_shards(
        &self,
        is_kept: &(dyn Fn(usize) -> bool + Sync),
        folder: &OutputFolder,
        control: &Control,
    ) -> Result<Vec<String>, CorpusError> {
        ShardWriter::new(self, is_kept, None).run(folder, control)
    }

    /// The same for all rows, with further columns. Shards of `.npy` cannot have any.
    pub fn write_shards_with(
        &self,
        mut columns: Vec<NewColumn>,
        folder: &OutputFolder,
        control: &Control,
    ) -> Result<Vec<String>, CorpusError> {
        let mut taken = BTreeSet::new();
        for (index, shard) in self.corpus.shards().iter().enumerate() {
            if !self.rows_of(index).is_empty() {
                taken.extend(shard.all_names()?);
            }
        }

        let mut warnings = Vec::new();
        for column in &mut columns {
            let wanted = column.name.clone();
            while taken.contains(&column.name) {
                column.name.push('_');
            }
            if column.name != wanted {
                warnings.push(format!(
                    "the shards have a column `{wanted}`, so the new one is `{}`",
                    column.name
                ));
            }
        }
        warnings
            .extend(ShardWriter { columns, ..ShardWriter::new(self, &|_| true, None) }.run(folder, control)?);
        Ok(warnings)
    }
}

impl FilteredCorpus<'_> {
    /// Writes the kept rows, and returns warnings about shards that change their form or become empty.
    pub fn write_shards(&self, folder: &OutputFolder, control: &Control) -> Result<Vec<String>, CorpusError> {
        ShardWriter::new(&self.own.numbered, &|row| self.dropped().is_kept(row), Some(&self.own))
            .run(folder, control)
    }
}

/// How a written shard differs from its original, beside the dropped rows.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Change {
    Encoding,
    Layout,
    Emptied,
}

impl Change {
    /// For a shard that has rows.
    fn of_form(shard: &Shard, is_rewritten: bool) -> Result<Option<Self>, CorpusError> {
        if shard.is_document() {
            return Ok(is_rewritten.then_some(Self::Layout));
        }
        if !shard.has_lines() {
            return Ok(None);
        }
        // Also if it loses no row, so that the whole output has one encoding.
        Ok(shard.is_recoded()?.then_some(Self::Encoding))
    }

    /// One warning for each kind, from the changes of each shard.
    fn warnings(shards: &[Shard], changes: Vec<Vec<Self>>) -> Vec<String> {
        let mut names = BTreeMap::<Self, Vec<String>>::new();
        for (shard, changes) in shards.iter().zip(changes) {
            for change in changes {
                names.entry(change).or_default().push(shard.name.display().to_string());
            }
        }
        names.into_iter().map(|(change, names)| change.warning(&names)).collect()
    }

    fn warning(self, names: &[String]) -> String {
        const NAMED_EMPTY_SHARDS: usize = 5;

        let count = names.len();
        let what = match &self {
            Self::Encoding => "shards in another encoding are written as UTF-8",
            Self::Layout => "JSON documents that change are written with one row on each line",
            Self::Emptied => {
                let first = names[..count.min(NAMED_EMPTY_SHARDS)].join(", ");
                return format!(
                    "some shards lose all their rows ({count} in all, first: {first}); check that this is right, and \
                     delete the empty files if the next program refuses them"
                );
            }
        };
        format!("{what} ({count} in all, first: {})", names[0])
    }
}

struct ShardWriter<'a> {
    numbered: &'a NumberedCorpus<'a>,
    is_kept: &'a (dyn Fn(usize) -> bool + Sync),
    /// It collects its labels from the batches that pass by.
    scanned: Option<&'a ScannedCorpus<'a>>,
    /// Several threads compress a shard of this size. It does not depend on the threads, so neither does the output.
    min_shared_bytes: u64,
    /// An index that pandas stored as a range. If any row is dropped, it becomes a column of every shard.
    index: Option<RangeIndex>,
    /// With any, all rows are kept.
    columns: Vec<NewColumn>,
}

impl<'a> ShardWriter<'a> {
    fn new(
        numbered: &'a NumberedCorpus<'a>,
        is_kept: &'a (dyn Fn(usize) -> bool + Sync),
        scanned: Option<&'a ScannedCorpus<'a>>,
    ) -> Self {
        let min_shared_bytes = MIN_SHARED_BYTES.max(numbered.corpus.bytes() / MAX_READERS as u64);
        let mut shards = numbered.corpus.shards().iter().enumerate();
        let first = shards.find(|&(at, _)| !numbered.rows_of(at).is_empty());
        let index = first.and_then(|(_, shard)| shard.range_index());
        let index = index.filter(|_| !(0..numbered.rows()).all(is_kept));
        Self { numbered, is_kept, scanned, min_shared_bytes, index, columns: Vec::new() }
    }

    fn run(&'a self, folder: &OutputFolder, control: &'a Control) -> Result<Vec<String>, CorpusError> {
        let corpus = self.numbered.corpus;
        corpus.check_unchanged()?;
        let pass = Pass::new(corpus, control, COPYING_GROWTH);
        let pass = if corpus.shards().iter().any(Shard::has_lines) { pass } else { pass.without_batches() };
        let changes = pass.run(|reader| self.write(reader, folder))?;
        // A description lists the columns.
        if self.columns.is_empty() {
            let is_kept = (0..self.numbered.rows()).map(self.is_kept);
            hugging_face::copy_descriptions(corpus.shards(), is_kept, folder).map_err(Output)?;
        }
        Ok(Change::warnings(corpus.shards(), changes))
    }

    fn write(
        &'a self,
        reader: &mut ShardReader<'_, '_, 'a>,
        folder: &OutputFolder,
    ) -> Result<Vec<Change>, CorpusError> {
        let shard = reader.shard;
        let rows = self.numbered.rows_of(reader.index);
        let loses_rows = shard.has_skipped_lines() || !rows.clone().all(self.is_kept);
        let is_rewritten = loses_rows || (!self.columns.is_empty() && shard.bytes() > 0);
        let change = if rows.is_empty() { None } else { Change::of_form(shard, is_rewritten)? };

        let file = folder.create_file(&shard.name).map_err(Output)?;
        let gains_index = self.index.is_some() && shard.range_index().is_some();
        if !is_rewritten && !gains_index && change.is_none() {
            copy_whole(reader, &file)?;
        } else if shard.has_lines() {
            self.write_lines(reader, &file)?;
        } else if shard.is_npy() {
            let keep = |row: usize| row < rows.len() && (self.is_kept)(rows.start + row);
            copy_npy(shard.path(), &keep, file.try_clone().map_err(Output)?).map_err(Output)?;
        } else {
            self.write_columns(reader, &file)?;
        }
        ignore_unsupported(sync_file(&file)).map_err(Output)?;

        let is_emptied = loses_rows && !rows.clone().any(self.is_kept);
        Ok(change.into_iter().chain(is_emptied.then_some(Change::Emptied)).collect())
    }

    fn write_lines(&'a self, reader: &mut ShardReader<'_, '_, 'a>, file: &File) -> Result<(), CorpusError> {
        let index = reader.index;
        let shard = reader.shard;
        let framing = if shard.bytes() >= self.min_shared_bytes {
            self.numbered.corpus.shared_framing(shard.compression, shard.bytes())
        } else {
            Framing::Serial(shard.compression)
        };
        reader.batch_bytes = framing.batch_bytes().unwrap_or(reader.batch_bytes);

        let mut out = framing.writer(file).map_err(Output)?;
        framing.piece(shard.byte_order_mark()?).and_then(|mark| out.write(&mark)).map_err(Output)?;

        let select = move |(): &mut (), batch| framing.piece(self.kept_lines(index, batch)?).map_err(Output);
        let rows = reader.read(None, select, |piece| out.write(&piece).map_err(Output))?;
        out.finish().map_err(Output)?;
        self.numbered.check_rows(index, rows)
    }

    fn kept_lines(&self, index: usize, batch: Batch) -> Result<Vec<u8>, CorpusError> {
        let first_row = self.numbered.rows_of(index).start + batch.first_row;
        let is_kept = |at: &usize| (self.is_kept)(first_row + at);
        let lines = self.numbered.lines_of(index, &batch)?;
        if !self.columns.is_empty() {
            let mut extended = Vec::with_capacity(batch.memory);
            for at in 0..batch.rows {
                extend_line(lines.row(at), &self.columns, first_row + at, &mut extended).map_err(Output)?;
            }
            return Ok(extended);
        }

        // A skipped line has become a blank one.
        let kept = if self.numbered.corpus.shards()[index].has_skipped_lines() {
            lines.only((0..batch.rows).filter(is_kept))
        } else {
            lines.without((0..batch.rows).filter(|at| !is_kept(at)))
        };

        if let Some(scanned) = self.scanned {
            scanned.collect_labels(index, batch)?;
        }
        Ok(kept)
    }

    fn write_columns(&self, reader: &mut ShardReader<'_, '_, 'a>, file: &File) -> Result<(), CorpusError> {
        const ROWS_PER_REPORT: usize = 256;

        let shard = reader.shard;
        let rows = self.numbered.rows_of(reader.index);
        let bytes_per_row = shard.bytes() as f64 / rows.len() as f64;
        let mut seen = 0_usize;
        let mut status = Ok(());
        // A copy cannot be stopped, but it skips row groups without a kept row.
        let mut keep = || {
            if status.is_ok() && seen.is_multiple_of(ROWS_PER_REPORT) {
                status = reader.advance_to((seen as f64 * bytes_per_row) as u64);
            }
            let row = rows.start + seen;
            seen += 1;
            status.is_ok() && rows.contains(&row) && (self.is_kept)(row)
        };
        let new = self.columns.iter().map(|column| AddedColumn::of_shard(column, rows.start)).collect();
        shard
            .copy_columns(self.index.as_ref(), new, &mut keep, file.try_clone().map_err(Output)?)
            .map_err(Output)?;

        status?;
        self.numbered.check_rows(reader.index, seen)
    }
}

fn copy_whole(reader: &mut ShardReader<'_, '_, '_>, mut to: &File) -> Result<(), CorpusError> {
    let from = reader.shard.open()?;
    let mut copied = 0;
    loop {
        match io::copy(&mut (&from).take(COPY_BYTES), &mut to).map_err(Output)? {
            0 => return Ok(()),
            bytes => copied += bytes,
        }
        reader.advance_to(copied)?;
    }
}
