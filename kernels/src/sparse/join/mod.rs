//! Pairs of sparse rows above a threshold, by the method that `choice.rs` expects to be fastest.
//!
//! Three methods only propose candidates, which `judge.rs` decides and scores: the scan of `sparse/scan`, the prefix
//! filter that `prefix.rs` builds and `probe.rs` reads, and for long sets `signatures.rs`. The bit planes of
//! `sparse/sets` find Jaccard indices by themselves.

pub(crate) mod choice;
mod chunks;
mod judge;
pub(crate) mod prefix;
mod prefix_table;
pub(crate) mod probe;
mod signatures;
#[cfg(test)]
mod tests;

use std::ops::Range;

use rayon::prelude::*;

use self::choice::{Choice, choose};
pub(crate) use self::choice::{check_method, explain, explain_scan};
pub(crate) use self::chunks::{bit_join, sparse_join};
use self::judge::{Cosines, Filter, Found, Jaccards, Spread};
use self::prefix::PrefixFilter;
use self::probe::Probe;
use self::signatures::{SignatureFilter, SignatureProbe};
use super::columns::Vocabulary;
use super::scan::{Index, Scratch, Tasks, index, is_small, walk};
use super::sets::{Goal, Planes, SparseQueries};
use crate::exact::SetThreshold;
use crate::platform::isa::Level;
use crate::platform::prefetch::prefetch;
use crate::types::{
    BitMetric, Cancellation, Decimal, Pairs, ScoredPair, Similarity, SparseBatch, SparseJoinOptions,
};

/// A prepared join. Its tasks are consecutive left rows, and can be run a few at a time.
pub(crate) struct Join<'a> {
    level: Level,
    pairs: &'a Pairs<'a>,
    method: Method<'a>,
    /// The empty right rows, if they are to be paired with empty left rows.
    empty_rows: Vec<u32>,
    tasks: Tasks,
    cancellation: &'a Cancellation,
}

enum Method<'a> {
    Filter(Box<Source<'a>>, Judge<'a>),
    Planes(Planes, Vocabulary, SetThreshold),
}

/// Where candidates come from.
enum Source<'a> {
    Scan(Index),
    Prefix(PrefixFilter<'a>),
    Signatures(Box<SignatureFilter<'a>>),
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
    signatures: SignatureProbe,
    spread: Spread,
}

impl<'a> Join<'a> {
    /// `at_least` stands in for the threshold of the options.
    pub(crate) fn new(
        level: Level,
        pairs: &'a Pairs<'a>,
        options: &SparseJoinOptions,
        at_least: Decimal,
        cancellation: &'a Cancellation,
    ) -> Self {
        let (rows, entries) = pairs.size();
        // Small joins run on the caller's thread, and choosing would take as long as the scan.
        let is_scan = options.method.is_none() && is_small(rows, entries);
        let judged = |source| {
            let judge = match options.similarity {
                Similarity::Cosine => Judge::Cosines(Cosines::new(pairs, at_least)),
                Similarity::Jaccard => Judge::Jaccards(Jaccards::new(pairs, at_least)),
            };
            Method::Filter(Box::new(source), judge)
        };
        let method = match if is_scan {
            Choice::Scan
        } else {
            choose(level, pairs, options, at_least, cancellation).0
        } {
            Choice::Scan => judged(Source::Scan(index(level, pairs, judge::wants(options.similarity)))),
            Choice::Prefix(filter) => judged(Source::Prefix(filter)),
            Choice::Signatures(filter) => judged(Source::Signatures(filter)),
            Choice::Planes(vocabulary) => {
                let planes = Planes::of_sparse(pairs.right(), &vocabulary, pairs.is_triangle(), cancellation);
                Method::Planes(
                    planes,
                    vocabulary,
                    SetThreshold::new(BitMetric::Jaccard, Some(at_least.into())),
                )
            }
        };
        let pairs_empty_rows = options.similarity == Similarity::Jaccard && !options.skip_empty_rows;
        let empty_rows =
            empty_rows(pairs.right(), 0..if pairs_empty_rows { pairs.right().rows() } else { 0 }).collect();
        let tasks = Tasks::begin(rows, entries, pairs.is_triangle(), cancellation);
        Self { level, pairs, method, empty_rows, tasks, cancellation }
    }

    /// The number of tasks.
    pub(crate) const fn tasks(&self) -> usize {
        self.tasks.count()
    }

    /// The pairs of some tasks, ascending.
    pub(crate) fn run(&self, tasks: Range<usize>) -> Vec<ScoredPair> {
        match &self.method {
            Method::Filter(source, judge) => self.filter(source, judge, tasks),
            Method::Planes(planes, vocabulary, threshold) => {
                self.tasks.together(tasks, self.cancellation, |rows| {
                    let left = self.pairs.left();
                    let goal = Goal::join(*threshold, self.pairs.is_triangle());
                    let has_partners =
                        |&row: &usize| !left.row(row).0.is_empty() || !self.empty_rows.is_empty();
                    let chosen: Vec<u32> = rows.filter(has_partners).map(|row| row as u32).collect();
                    let queries = SparseQueries(left, vocabulary);
                    planes
                        .search(Some(self.level), (&queries, &chosen), goal, self.cancellation, |found| {
                            found.into_pairs()
                        })
                        .concat()
                })
            }
        }
    }

    fn filter(&self, source: &Source<'_>, judge: &Judge<'_>, tasks: Range<usize>) -> Vec<ScoredPair> {
        let run = |buffers: &mut Buffers, task: usize| {
            let rows = self.tasks.rows(task);
            let mut found = match judge {
                Judge::Cosines(judge) => self.find(source, judge, rows.clone(), buffers),
                Judge::Jaccards(judge) => self.find(source, judge, rows.clone(), buffers),
            };
            self.add_empty_rows(rows, &mut found);
            found.sort_by_key(|pair| (pair.left, pair.right));
            self.tasks.finish(task, self.cancellation);
            found
        };
        match tasks.len() {
            0 => Vec::new(),
            1 => run(&mut Buffers::default(), tasks.start),
            _ => tasks.into_par_iter().map_init(Buffers::default, run).collect::<Vec<_>>().concat(),
        }
    }

    fn find<F: Filter>(
        &self,
        source: &Source<'_>,
        judge: &F,
        rows: Range<usize>,
        buffers: &mut Buffers,
    ) -> Vec<ScoredPair> {
        let mut found = Found::new(judge, &mut buffers.spread);
        match source {
            Source::Scan(index) => {
                walk(self.level, index, rows, self.cancellation, &mut buffers.scan, &mut found)
            }
            Source::Signatures(filter) => {
                for i in rows.take_while(|_| !self.cancellation.is_cancelled()) {
                    let candidates = filter.candidates(self.level, &mut buffers.signatures, i);
                    candidates.iter().for_each(|&j| found.judge(i, j as usize, None));
                }
            }
            Source::Prefix(filter) => {
                let right = self.pairs.right();
                for i in rows.take_while(|_| !self.cancellation.is_cancelled()) {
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

    /// Two empty rows have the Jaccard index 1, though they share no column.
    fn add_empty_rows(&self, rows: Range<usize>, found: &mut Vec<ScoredPair>) {
        for left in empty_rows(self.pairs.left(), rows).take_while(|_| !self.cancellation.is_cancelled()) {
            let first = self.pairs.first_partner(left as usize);
            let partners = &self.empty_rows[self.empty_rows.partition_point(|&j| (j as usize) < first)..];
            found.extend(partners.iter().map(|&right| ScoredPair { left, right, score: 1.0 }));
        }
    }
}

fn empty_rows(batch: &SparseBatch<'_>, rows: Range<usize>) -> impl Iterator<Item = u32> {
    rows.filter(|&row| batch.row(row).0.is_empty()).map(|row| row as u32)
}
