//! The rule of a third: a pair unites two groups if a third of all pairs between them are within the threshold.
//!
//! The join's pairs first form connected `components`. One that has nine tenths of its pairs stays whole, so the pairs
//! of a crowd of near copies need not be stored. Each of the others is divided by `merging` its rows, best pair first.
//! One row stands for all that equal it, so `copies` have no pairs to store or to visit.

mod components;
mod copies;
mod merging;
#[cfg(test)]
mod tests;

use std::io;

use tensor_kernels::{KernelError, Kernels, ScoredPair, Threads};

use self::components::Components;
use self::copies::Copies;
use crate::memory::{fits_in_memory, shortage};
use crate::tasks::duplicates::{Duplicates, FoundDuplicates};
use crate::tasks::frontend::Frontend;
use crate::tasks::pairs::{PairOptions, pairs};
use crate::tasks::rows::{Block, RowsView, Tables};
use crate::tasks::task::Outcome;
use crate::workers::Workers;

/// The usual share of the join in the time.
const JOINING_SHARE: f64 = 0.9;
/// So many pairs are stored without asking whether they belong to crowds.
const FREELY_STORED_PAIRS: usize = if cfg!(test) { 1 << 6 } else { 1 << 22 };
/// Pairs that are worth a task.
const TASK_PAIRS: usize = 1 << 12;

/// Finds the groups within each block.
pub(super) fn groups<F: Frontend>(
    kernels: &Kernels,
    frontend: &F,
    rows: RowsView<'_>,
    blocks: &[Block],
    options: &PairOptions,
) -> Result<FoundDuplicates, F::Error> {
    let too_large = |error| frontend.too_large(error);
    let threads = Threads::from_count(kernels.threads());
    let mut blocks = super::first_rows_of(blocks);
    let mut copies = Copies::set_aside(rows, &mut blocks, threads).map_err(too_large)?;
    let mut components = Components::new(rows.rows()).map_err(too_large)?;
    let join = Join { frontend, rows, options };

    let mut stored = Some(Vec::new());
    let mut outcome = join.run(&kernels.part(JOINING_SHARE), &blocks, |pair| {
        if !copies.count(pair) {
            return Ok(());
        }
        components.link(pair.left, pair.right);
        stored.take_if(|stored| is_due_for_review(stored.len()) && components.are_mostly_crowds());
        stored.as_mut().map_or(Ok(()), |stored| store(stored, pair))
    })?;

    let mut loose = if let Some(stored) = stored {
        stored
    } else {
        for block in &mut blocks {
            block.first.retain(|&row| components.is_loose(row));
        }
        let mut stored = Vec::new();
        let second = join.run(&kernels.part(JOINING_SHARE), &blocks, |pair| store(&mut stored, pair))?;
        outcome = outcome.followed_by(second);
        stored
    };
    loose.retain(|pair| components.is_loose(pair.left));

    let mut lowest = divide(kernels, components, &mut loose, &copies, options).map_err(too_large)?;
    if kernels.control().is_some_and(|control| control.is_cancelled()) {
        return Err(KernelError::Cancelled.into());
    }
    kernels.control().inspect(|control| control.finish());

    copies.follow_originals(&mut lowest);
    let duplicates = Duplicates::of_groups(lowest, copies.pairs(), outcome.recall);
    Ok(FoundDuplicates { duplicates, nearest: None, outcome })
}

/// Whether the stored pairs have doubled. That depends on no free memory, since a second approximate join may find other
/// pairs than the first.
const fn is_due_for_review(stored: usize) -> bool {
    stored >= FREELY_STORED_PAIRS && stored.is_power_of_two()
}

struct Join<'a, F> {
    frontend: &'a F,
    rows: RowsView<'a>,
    options: &'a PairOptions,
}

impl<F: Frontend> Join<'_, F> {
    fn run(
        &self,
        kernels: &Kernels,
        blocks: &[Block],
        mut visit: impl FnMut(ScoredPair) -> io::Result<()>,
    ) -> Result<Outcome, F::Error> {
        let tables = Tables { first: self.rows, second: None, blocks: Some(blocks) };
        pairs(kernels, self.frontend, tables, self.options, &mut |found| {
            found.iter().try_for_each(|&pair| visit(pair)).map_err(|error| self.frontend.too_large(error))
        })
    }
}

fn store(stored: &mut Vec<ScoredPair>, pair: ScoredPair) -> io::Result<()> {
    if stored.len() == stored.capacity() && stored.len() >= TASK_PAIRS {
        check_memory(2 * size_of_val(&**stored) as u64)?;
    }
    stored.push(pair);
    Ok(())
}

/// For each row, the lowest row of its group. The `loose` pairs are those of the components that do not stay whole.
fn divide(
    kernels: &Kernels,
    mut components: Components,
    loose: &mut Vec<ScoredPair>,
    copies: &Copies,
    options: &PairOptions,
) -> io::Result<Vec<u32>> {
    check_memory(merging::BYTES_PER_PAIR * loose.len() as u64)?;
    let roots = components.roots();
    let mut lowest = Vec::from_iter(
        (0..).zip(&roots).map(|(row, &root)| if components.is_loose(root) { row } else { root }),
    );

    // A second approximate join may pair rows that the first left in different components.
    let root_of = |pair: &ScoredPair| roots[pair.left as usize];
    loose.retain(|pair| root_of(pair) == roots[pair.right as usize]);

    // Within a component the best pairs come first, and a tie goes to the lower rows.
    let workers = Workers::new(Threads::from_count(kernels.threads()), loose.len() / TASK_PAIRS);
    workers.sort_by(loose, |a, b| {
        let by_score =
            root_of(a).cmp(&root_of(b)).then_with(|| options.metric.nearest_first(a.score, b.score));
        by_score.then((a.left, a.right).cmp(&(b.left, b.right)))
    });

    let is_cancelled = || kernels.control().is_some_and(|control| control.is_cancelled());
    let merged = workers.map(loose.chunk_by_mut(|a, b| root_of(a) == root_of(b)), |pairs| {
        merging::merge(pairs, &|row| copies.weight(row), &is_cancelled)
    });
    for (row, group) in merged.into_iter().flatten() {
        lowest[row as usize] = group;
    }
    Ok(lowest)
}

fn check_memory(bytes: u64) -> io::Result<()> {
    if fits_in_memory(bytes) {
        return Ok(());
    }
    let remedy =
        "groups are made from stored pairs, so choose a stricter threshold, blocks, or single linkage";
    Err(io::Error::new(io::ErrorKind::OutOfMemory, shortage(bytes, remedy)))
}
