//! Finds the duplicates of a corpus: its near copies, or only its equal rows.

use std::io;

use tensor_kernels::{Control, SparseMetric};

use super::filtered::Others;
use super::hashing::{Hashed, Hashing, RowSink};
use super::scanned::ScannedCorpus;
use super::scheduler::thread_pool;
use super::sets::{BatchPosition, BudgetWarning, SetBatch, SetError, SetStore};
use super::{Corpus, CorpusError, DroppedRow, DroppedRows, FilteredCorpus, ScanOptions, ShingleCriteria};
use crate::files::Preference;
use crate::files::tables::shards::TextRow;
use crate::memory::check_memory;
use crate::tasks::precedence::Precedence;
use crate::tasks::report::Criterion;
use crate::text::ShingleOptions;
use crate::text::shingles::{ShingleSet, Shingler};

/// The usual share of reading and hashing the texts in finding the duplicates.
const HASHING_SHARE: f64 = 0.75;
/// What choosing among equal rows takes for each row.
const EQUAL_ROW_BYTES: u64 = 8;

/// Which rows [`Corpus::find_duplicates`] drops.
#[derive(Debug, Clone, Copy, Default)]
pub struct DuplicateRule<'a> {
    /// Without these, only rows whose cells have equal bytes are duplicates.
    pub near: Option<ShingleCriteria>,
    /// A row is also dropped for any row of this corpus.
    pub older: Option<&'a Corpus>,
    /// Its column of texts, if that has another name.
    pub older_column: Option<&'a str>,
}

impl Corpus {
    /// Reads all shards once, and drops each row that is a duplicate of an earlier or a preferred one that is kept. A
    /// near copy stays if it says something of its own.
    ///
    /// `warn` is called at most once, on any thread, if the budget makes the comparison slow.
    pub fn find_duplicates<'a>(
        &'a self,
        options: &ScanOptions,
        rule: DuplicateRule<'a>,
        control: &Control,
        warn: &(dyn Fn(BudgetWarning) + Sync),
    ) -> Result<FilteredCorpus<'a>, CorpusError> {
        if rule.near.is_some_and(|near| near.threshold.to_f64() <= 0.0) {
            return Err(CorpusError::Usage("the threshold must be above 0".to_owned()));
        }
        let older_options = rule.older.map(|older| self.options_of_older(older, options, rule.older_column));
        let older = rule.older.zip(older_options.transpose()?);
        let store = SetStore::new(&self.resources.scratch, self.resources.budget);
        let store = store.map_err(|error| self.scratch_error(error))?;

        let hashing = control.part(HASHING_SHARE);
        let shingles = rule.near.map(|near| near.shingles);
        let first_shard = rule.older.map_or(0, |older| older.shards().len());
        let older_bytes = rule.older.map_or(0, Self::bytes) as f64;
        let own_share = self.bytes() as f64 / (self.bytes() as f64 + older_bytes).max(1.0);
        let Hashed { shards, summary, preferences } =
            self.store_rows(options, shingles, (&store, first_shard), &hashing.part(own_share))?;
        let order = options.prefer.as_ref().map(|_| Preference::order(preferences)).transpose();
        let order = order.map_err(|reason| self.listing.error(&format!("--prefer: {reason}")))?;
        let of_older = older
            .as_ref()
            .map(|(corpus, options)| corpus.store_rows(options, shingles, (&store, 0), &hashing));
        let of_older = of_older.transpose()?;

        let older_rows = of_older.as_ref().map_or(0, |hashed| hashed.summary.rows);
        let precedence = Precedence { older_rows, order: order.as_deref() };
        let threads = rule.older.map_or(0, Self::threads).max(self.threads());
        let dropped = thread_pool(store.useful_threads(threads))?.install(|| match rule.near {
            Some(near) => {
                store.find_duplicates(near.threshold, near.shingles.words, precedence, control, warn)
            }
            None => self.drop_equal_rows(store, precedence, control),
        });
        let dropped = dropped.map_err(|error| self.search_error(error))?;

        let others = match older.zip(of_older) {
            Some(((corpus, options), hashed)) => {
                let scanned = ScannedCorpus::new(corpus, hashed.shards, &options, &dropped, summary.rows)?;
                Others::Older(Box::new((scanned, hashed.summary)))
            }
            None => Others::None,
        };
        let criterion = rule
            .near
            .map_or(Criterion::Equal, |near| Criterion::Near(SparseMetric::Jaccard.into(), near.threshold));
        let own = ScannedCorpus::new(self, shards, options, &dropped, 0)?;
        Ok(FilteredCorpus { own, others, criterion, summary, dropped })
    }

    /// An older corpus needs neither ids nor preferences, but as many columns of texts.
    fn options_of_older(
        &self,
        older: &Self,
        options: &ScanOptions,
        column: Option<&str>,
    ) -> Result<ScanOptions, CorpusError> {
        let (_, own_columns) = self.first_columns(options)?;
        let column = column.map(str::to_owned).or_else(|| options.column.clone());
        let mut options = ScanOptions { column, prefer: None, ..options.clone() };
        if older.first_columns(&options).is_err() {
            options.id_column = None;
        }

        let [own, other] =
            [own_columns, older.first_columns(&options)?.1].map(|columns| columns.texts().len());
        if own != other {
            return Err(older
                .listing
                .error(&format!("the input has {own} columns of texts, but this has {other}"))
                .into());
        }
        Ok(options)
    }

    /// Adds the rows' sets of shingles, or else their bytes, to a store in which its first shard has this number.
    fn store_rows(
        &self,
        options: &ScanOptions,
        shingles: Option<ShingleOptions>,
        (store, first_shard): (&SetStore, usize),
        control: &Control,
    ) -> Result<Hashed, CorpusError> {
        let cells = CellSink { store, first_shard: first_shard as u32 };
        match shingles {
            Some(shingles) => {
                Hashing { corpus: self, options, sink: &ShingleSink { cells, shingles } }.run(control)
            }
            None => Hashing { corpus: self, options, sink: &cells }.run(control),
        }
    }

    fn drop_equal_rows(
        &self,
        store: SetStore,
        precedence: Precedence<'_>,
        control: &Control,
    ) -> Result<DroppedRows, SetError> {
        let first_equal = store.first_equal_rows(control)?;
        check_memory(EQUAL_ROW_BYTES * first_equal.len() as u64)?;
        let kept = precedence.kept_among_equal(&first_equal);

        let all =
            kept.iter().enumerate().map(|(row, &kept)| DroppedRow { row, kept: kept as usize, score: 1.0 });
        let dropped = all.filter(|dropped| dropped.kept != dropped.row).map(Ok);
        Ok(DroppedRows::of_ascending(&self.resources.scratch, kept.len(), dropped)?)
    }

    fn search_error(&self, error: SetError) -> CorpusError {
        match error {
            SetError::Cancelled => CorpusError::Cancelled,
            SetError::Io(error) if error.kind() == io::ErrorKind::OutOfMemory => {
                CorpusError::Resources(error)
            }
            SetError::Io(error) => self.scratch_error(error),
            SetError::TooManyRows { .. } => CorpusError::Resources(io::Error::other(error.to_string())),
        }
    }
}

/// Stores the bytes of each row.
struct CellSink<'a> {
    store: &'a SetStore,
    first_shard: u32,
}

impl RowSink for CellSink<'_> {
    type Pending = SetBatch;

    const HAS_SHINGLES: bool = false;

    fn add(&self, batch: &mut SetBatch, row: &mut TextRow, is_matchable: bool) -> usize {
        let bytes = row.cells.iter().map(String::len).sum();
        batch.push_cells(if is_matchable && bytes > 0 { &row.cells } else { &[] });
        bytes
    }

    fn end_batch(&self, batch: &mut SetBatch, position: BatchPosition) -> io::Result<()> {
        let appended =
            self.store.append(BatchPosition { shard: self.first_shard + position.shard, ..position }, batch);
        batch.clear();
        appended
    }
}

/// Stores the set of shingles of each row.
struct ShingleSink<'a> {
    cells: CellSink<'a>,
    shingles: ShingleOptions,
}

impl RowSink for ShingleSink<'_> {
    type Pending = (Option<Shingler>, SetBatch);

    const HAS_SHINGLES: bool = true;

    fn add(&self, (shingler, batch): &mut Self::Pending, row: &mut TextRow, is_matchable: bool) -> usize {
        let shingler = shingler.get_or_insert_with(|| Shingler::new(&self.shingles));
        let set = shingler.set_with_messages(&row.text(), &row.cells);
        batch.push(if is_matchable { set } else { ShingleSet { columns: &[], hashes: &[], messages: &[] } });
        set.columns.len()
    }

    fn end_batch(&self, (_, batch): &mut Self::Pending, position: BatchPosition) -> io::Result<()> {
        self.cells.end_batch(batch, position)
    }
}
