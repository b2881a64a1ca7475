//! Which rows each shard has.

use std::ops::Range;
use std::path::Path;

use tensor_kernels::Control;

use super::pass::{COPYING_GROWTH, Pass, Reader};
use super::{Corpus, CorpusError};
use crate::files::tables::shards::{Batch, Lines};

/// A corpus whose rows have been counted.
#[derive(Debug)]
pub struct NumberedCorpus<'a> {
    pub(super) corpus: &'a Corpus,
    /// The first row of each shard, and then the number of rows.
    starts: Vec<usize>,
}

/// A row of a corpus. Numbers count from 0.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Row<'a> {
    pub number: usize,
    /// The path below the folder that holds all shards.
    pub shard: &'a Path,
    pub number_in_shard: usize,
    pub id: Option<String>,
    pub text: Option<String>,
}

impl Corpus {
    /// Counts the rows of each shard, for a result that was computed in memory from so many `rows`.
    pub fn number_rows(&self, rows: usize, control: &Control) -> Result<NumberedCorpus<'_>, CorpusError> {
        let counts = Pass::new(self, control, COPYING_GROWTH).run(count_rows)?;

        let counted: usize = counts.iter().sum();
        if counted != rows {
            let message =
                format!("{rows} rows were compared, but the shards have {counted}; run the command again");
            return Err(self.listing.error(&message).into());
        }
        Ok(NumberedCorpus::new(self, counts))
    }
}

fn count_rows(reader: &mut Reader<'_, '_, '_, (), ()>) -> Result<usize, CorpusError> {
    let shard = reader.shard;
    if !shard.has_lines() {
        return Ok(shard.declared_rows()?);
    }
    if !shard.has_columns(|| reader.admit_long_line())? {
        return Ok(0);
    }
    reader.read(None, |(), batch| Ok(shard.check_one_row_a_line(batch)?), Ok)
}

impl<'a> NumberedCorpus<'a> {
    pub(super) fn new(corpus: &'a Corpus, counts: impl IntoIterator<Item = usize>) -> Self {
        let mut starts = vec![0];
        let mut rows = 0;
        for count in counts {
            rows += count;
            starts.push(rows);
        }
        Self { corpus, starts }
    }

    /// The place of a row, without its id and text.
    ///
    /// # Panics
    /// If the corpus has no such row.
    #[must_use]
    pub fn row(&self, number: usize) -> Row<'a> {
        let index = self.starts.partition_point(|&start| start <= number) - 1;
        let shard = &self.corpus.shards()[index].name;
        Row { number, shard, number_in_shard: number - self.starts[index], id: None, text: None }
    }

    pub(super) fn rows(&self) -> usize {
        self.starts[self.starts.len() - 1]
    }

    pub(super) fn rows_of(&self, shard: usize) -> Range<usize> {
        self.starts[shard]..self.starts[shard + 1]
    }

    /// The lines of a batch that is read again. Rows that the shard did not have before are an error.
    pub(super) fn lines_of<'b>(&self, shard: usize, batch: &'b Batch) -> Result<&'b Lines, CorpusError> {
        match batch.lines() {
            Some(lines) if batch.first_row + batch.rows <= self.rows_of(shard).len() => Ok(lines),
            _ => Err(self.corpus.shards()[shard].changed().into()),
        }
    }

    /// Refuses a shard that has another number of rows than before.
    pub(super) fn check_rows(&self, shard: usize, rows: usize) -> Result<(), CorpusError> {
        if rows != self.rows_of(shard).len() {
            return Err(self.corpus.shards()[shard].changed().into());
        }
        Ok(())
    }
}
