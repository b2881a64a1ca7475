//! The task of dividing rows into groups of similar ones.
//!
//! Single linkage gives the connected components, which are the chains of `duplicates`. The rule of a `third` and
//! `average` linkage keep a few stray pairs from joining different groups. `long_texts` gives each text of a column the
//! score that suits it.

mod average;
mod long_texts;
mod third;

use tensor_kernels::{KernelError, Kernels, ScoredPair, SparseMetric, Threads};

use self::average::Agglomeration;
pub use self::long_texts::LongTexts;
use super::duplicates::{DuplicateOptions, Duplicates, FoundDuplicates, duplicates, score};
use super::frontend::Frontend;
use super::pairs::{PairOptions, pairs};
use super::rows::{Block, RowsView, Tables};

/// The usual share of the join in the time of average linkage.
const JOINING_SHARE: f64 = 0.6;
/// Two of each set of equal rows are compared, so that the kernel decides whether they are a pair.
const COMPARED_COPIES: usize = 2;

/// When two groups become one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub enum Linkage {
    /// If a third of all pairs of their rows are within the threshold. The best pairs are tried first. A connected
    /// component whose distinct rows have nine tenths of their pairs stays whole, and so do equal rows.
    #[default]
    Third,
    /// If any pair of their rows is within the threshold.
    Single,
    /// If the mean score of all pairs of their rows is. The groups with the best mean are merged first.
    Average,
}

/// Finds the groups within each block. All rows of a group are duplicates of its lowest one.
pub fn groups<F: Frontend>(
    kernels: &Kernels,
    frontend: &F,
    rows: RowsView<'_>,
    blocks: &[Block],
    options: &PairOptions,
    linkage: Linkage,
) -> Result<FoundDuplicates, F::Error> {
    match linkage {
        Linkage::Third => third::groups(kernels, frontend, rows, blocks, options),
        Linkage::Single => {
            let options = DuplicateOptions { chains: true, ..DuplicateOptions::new(*options) };
            duplicates(kernels, frontend, rows, Some(blocks), &options)
        }
        Linkage::Average => by_average(kernels, frontend, rows, blocks, options),
    }
}

/// A copy of the blocks, from which rows can be left out.
fn first_rows_of(blocks: &[Block]) -> Vec<Block> {
    blocks.iter().map(|block| Block { first: block.first.clone(), ..Block::default() }).collect()
}

fn by_average<F: Frontend>(
    kernels: &Kernels,
    frontend: &F,
    rows: RowsView<'_>,
    blocks: &[Block],
    options: &PairOptions,
) -> Result<FoundDuplicates, F::Error> {
    let too_large = |error| frontend.too_large(error);
    let mut compared = first_rows_of(blocks);
    // Equal rows are merged first, so one can stand for many. By the dot product, another row may be nearer.
    let mut copies = Vec::new();
    if options.metric != SparseMetric::Dot.into() {
        let threads = Threads::from_count(kernels.threads());
        for block in &mut compared {
            copies.extend(
                rows.set_copies_aside(&mut block.first, COMPARED_COPIES, threads).map_err(too_large)?,
            );
        }
    }

    let threshold = options.threshold.to_f64();
    let is_distance = options.metric.nearest_first(0.0, 1.0).is_lt();
    let margin = |score: f64| if is_distance { threshold - score } else { score - threshold };
    let mut groups = Agglomeration::new(rows.rows(), &copies).map_err(too_large)?;
    let mut pair_count = 0;

    let tables = Tables { first: rows, second: None, blocks: Some(&compared) };
    let outcome = pairs(&kernels.part(JOINING_SHARE), frontend, tables, options, &mut |found| {
        for &ScoredPair { left, right, score } in found {
            let [of_left, of_right] = [left, right].map(|row| groups.weight(row));
            pair_count += of_left * of_right;
            if of_right > 1 && rows.are_equal(left as usize, right as usize) {
                pair_count += of_right * (of_right - 1) / 2;
            }
            // The kernel has decided exactly, while the score is rounded.
            groups.link(left, right, margin(score).max(0.0)).map_err(too_large)?;
        }
        Ok(())
    })?;

    let margin_of = |a: u32, b: u32| margin(score(rows, a as usize, b as usize, options.metric));
    while groups.merge_best(&margin_of) {
        if kernels.control().is_some_and(|control| control.is_cancelled()) {
            return Err(KernelError::Cancelled.into());
        }
    }
    kernels.control().inspect(|control| control.finish());

    let duplicates = Duplicates::of_groups(groups.into_lowest_rows(&copies), pair_count, outcome.recall);
    Ok(FoundDuplicates { duplicates, nearest: None, outcome })
}
