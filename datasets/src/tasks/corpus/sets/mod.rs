//! Finds the near-duplicates among more sets than fit in memory, exactly, by a prefix filter on disk.
//!
//! A row is dropped for the first kept row before it whose Jaccard index with it reaches the threshold, and beside which
//! it says [nothing of its own](crate::text::conditions). Neither the budget nor the number of threads changes that
//! answer. Once all sets are in a [`SetStore`], there are these passes:
//!
//! 1. [`copies`] sets the rows aside that equal an earlier one.
//! 2. [`prefixes`] sends the rarest columns of each row to partitions by column. A pair shares one of them.
//! 3. [`links`] sorts each partition. A column of one row is discarded. A column of a few rows becomes direct links
//!    between those of similar size. Only a column of many rows is left for an index.
//! 4. [`candidates`] collects the links by row, and discards the partners that have too few. Columns that collide by
//!    chance end here, so they take no room in the index even when the corpus has more shingles than there are columns.
//! 5. [`ordered`] surveys the rows, against an index of all earlier ones. Few have a partner, and fewer need counts.
//! 6. [`counts`] finds out how common the shingles of those are.
//! 7. [`ordered`] decides the rows in order, against an index of the kept rows. A full index starts another round.
//!
//! If some rows are preferred, the sets are first copied into that order. [`equal`] takes only the first pass.
//!
//! [`limits`] divides the budget, and says what lies outside it.

mod bits;
mod candidates;
mod copies;
mod counts;
mod disk;
mod dropped;
mod equal;
mod error;
mod frequencies;
mod jaccard;
mod job;
mod limits;
mod links;
mod long_rows;
mod ordered;
mod prefixes;
mod signature;
mod sort;
#[cfg(test)]
mod tests;

use std::io;
use std::num::NonZeroUsize;

use tensor_kernels::{Control, Threshold};

use self::counts::Counts;
pub(crate) use self::disk::{BatchPosition, SetBatch, SetStore};
pub use self::dropped::{DroppedRow, DroppedRows};
pub use self::error::BudgetWarning;
pub(crate) use self::error::SetError;
pub(crate) use self::jaccard::Jaccard;
use self::job::Job;
use self::limits::Limits;
use crate::tasks::precedence::Precedence;

impl SetStore {
    /// How many of these threads the budget can occupy. The stacks of any others would count against a memory limit.
    pub(crate) fn useful_threads(&self, threads: usize) -> usize {
        Limits::new(self.budget(), threads).workers
    }

    /// Decides which rows are dropped, on the current Rayon pool. The threshold must be above 0.
    ///
    /// The older rows of the `precedence` are the first in the store.
    pub(crate) fn find_duplicates(
        self,
        threshold: Threshold,
        shingle_words: NonZeroUsize,
        precedence: Precedence<'_>,
        control: &Control,
        warn: &(dyn Fn(BudgetWarning) + Sync),
    ) -> Result<DroppedRows, SetError> {
        let limits = Limits::new(self.budget(), rayon::current_num_threads());
        let mut job =
            Job { precedence, ..Job::new(self.finish()?, threshold, shingle_words, limits, control, warn) };
        if let Some(order) = precedence.order.filter(|order| !order.is_sorted()) {
            job.sets = disk::arranged(&job, order)?;
        }
        run_passes(&job)
    }

    /// For each row that [has its cells](SetBatch::push_cells) stored, the first that equals it. Runs on the current
    /// Rayon pool.
    pub(crate) fn first_equal_rows(self, control: &Control) -> Result<Vec<u32>, SetError> {
        let limits = Limits::new(self.budget(), rayon::current_num_threads());
        let threshold = "1".parse().map_err(io::Error::other)?;
        equal::first_equal_rows(&Job::new(
            self.finish()?,
            threshold,
            NonZeroUsize::MIN,
            limits,
            control,
            &drop,
        ))
    }
}

/// Each pass consumes the scratch file of the one before, which releases its space.
fn run_passes(job: &Job<'_>) -> Result<DroppedRows, SetError> {
    copies::find(job)?;
    let entries = prefixes::partition(job)?;
    let links = links::from_prefixes(job, entries)?;
    let candidates = candidates::from_links(job, links)?;
    let survey = ordered::survey(job, &candidates)?;
    let counts = Counts::new(job, &survey.wanted)?;
    let log = ordered::decide(job, &candidates, &survey, &counts)?;
    drop((candidates, counts));
    log.finish(job)
}
