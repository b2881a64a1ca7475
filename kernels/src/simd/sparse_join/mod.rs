//! Pairs of sparse rows above a threshold, by a scan or by a prefix filter.
//!
//! Both methods only propose candidates, and `judge.rs` decides and scores them. The scan is that of `simd/pairs`.
//! `prefix.rs` builds the prefix filter and `probe.rs` reads it. `choice.rs` estimates which method is faster.

mod choice;
mod conflicts;
mod judge;
mod prefix;
mod probe;
#[cfg(test)]
mod tests;

use std::ops::Range;

use rayon::prelude::*;

pub(crate) use self::choice::{choose, explain_scan};
pub(crate) use self::conflicts::conflicting;
use self::judge::{Cosines, Filter, Found, Jaccards, Spread};
use self::prefix::PrefixFilter;
use self::probe::Probe;
use super::pairs::{Index, Scratch, Tasks, index, is_small, walk};
use super::stream::prefetch;
use crate::platform::isa::Level;
use crate::types::{Decimal, Pairs, ScoredPair, Similarity, SparseBatch, SparseJoinOptions, Watch};

/// A prepared join. Its tasks are consecutive left rows, and can be run a few at a time.
pub(crate) struct Join<'a> {
    level: Level,
    pairs: &'a Pairs<'a>,
    source: Source<'a>,
    judge: Judge<'a>,
    /// The empty right rows, if they are to be paired with empty left rows.
    empty_rows: Vec<u32>,
    tasks: Tasks,
    watch: &'a Watch,
}

/// Where candidates come from.
enum Source<'a> {
    Scan(Index),
    Prefix(PrefixFilter<'a>),
}

enum Judge<'a> {
    Cosines(Cosines<'a>),
    Jaccards(Jaccards<'a>),
}

/// Buffers that the tasks of one thread reuse.
#[derive(Default)]
struct Buffers {
    scan: Scratch,
    probe: Probe,
    spread: Spread,
}

impl<'a> Join<'a> {
    /// `at_least` stands in for the threshold of the options.
    pub(crate) fn new(
        level: Level,
        pairs: &'a Pairs<'a>,
        options: &SparseJoinOptions,
        at_least: Decimal,
        watch: &'a Watch,
    ) -> Self {
        let (rows, entries) = pairs.size();
        // Small joins run on the caller's thread, and choosing would take as long as the scan.
        let is_scan = options.method.is_none() && is_small(rows, entries);
        let source = match if is_scan { None } else { choose(level, pairs, options, at_least, watch).1 } {
            Some(filter) => Source::Prefix(filter),
            None => Source::Scan(index(level, pairs, judge::wants(options.similarity))),
        };
        let (judge, empty_rows) = match options.similarity {
            Similarity::Cosine => (Judge::Cosines(Cosines::new(pairs, at_least)), Vec::new()),
            Similarity::Jaccard => {
                let right = pairs.right();
                let rows = if options.skip_empty_rows { 0 } else { right.rows() };
                (Judge::Jaccards(Jaccards::new(pairs, at_least)), empty_rows(right, 0..rows).collect())
            }
        };
        let tasks = Tasks::begin(rows, entries, pairs.is_triangle(), watch);
        Self { level, pairs, source, judge, empty_rows, tasks, watch }
    }

    /// The number of tasks.
    pub(crate) const fn tasks(&self) -> usize {
        self.tasks.count()
    }

    /// The pairs of some tasks, ascending.
    pub(crate) fn run(&self, tasks: Range<usize>) -> Vec<ScoredPair> {
        let run = |buffers: &mut Buffers, task: usize| {
            let rows = self.tasks.rows(task);
            let mut found = match &self.judge {
                Judge::Cosines(judge) => self.find(judge, rows.clone(), buffers),
                Judge::Jaccards(judge) => self.find(judge, rows.clone(), buffers),
            };
            self.add_empty_rows(rows, &mut found);
            found.sort_by_key(|pair| (pair.left, pair.right));
            self.tasks.finish(task, self.watch);
            found
        };
        match tasks.len() {
            0 => Vec::new(),
            1 => run(&mut Buffers::default(), tasks.start),
            _ => tasks.into_par_iter().map_init(Buffers::default, run).collect::<Vec<_>>().concat(),
        }
    }

    fn find<F: Filter>(&self, judge: &F, rows: Range<usize>, buffers: &mut Buffers) -> Vec<ScoredPair> {
        let mut found = Found::new(judge, &mut buffers.spread);
        match &self.source {
            Source::Scan(index) => walk(self.level, index, rows, self.watch, &mut buffers.scan, &mut found),
            Source::Prefix(filter) => {
                let right = self.pairs.right();
                for i in rows.take_while(|_| !self.watch.is_cancelled()) {
                    let candidates = buffers.probe.candidates(self.level, filter, i);
                    // Candidates lie anywhere in memory: request them all before waiting for the first.
                    for &j in candidates {
                        let start = right.indptr()[j as usize];
                        prefetch(&right.indices()[start], 0);
                        prefetch(&right.values()[start], 0);
                    }
                    candidates.iter().for_each(|&j| found.judge(i, j as usize, None));
                }
            }
        }
        found.pairs
    }

    /// Two empty rows have the Jaccard index 1, though they meet nowhere.
    fn add_empty_rows(&self, rows: Range<usize>, found: &mut Vec<ScoredPair>) {
        for left in empty_rows(self.pairs.left(), rows).take_while(|_| !self.watch.is_cancelled()) {
            let first = self.pairs.first_partner(left as usize);
            let partners = &self.empty_rows[self.empty_rows.partition_point(|&j| (j as usize) < first)..];
            found.extend(partners.iter().map(|&right| ScoredPair { left, right, score: 1.0 }));
        }
    }
}

fn empty_rows(batch: &SparseBatch<'_>, rows: Range<usize>) -> impl Iterator<Item = u32> {
    rows.filter(|&row| batch.row(row).0.is_empty()).map(|row| row as u32)
}
