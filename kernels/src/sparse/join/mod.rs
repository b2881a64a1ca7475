//! Pairs of sparse rows above a threshold.
//!
//! 1. [`choice`] picks the method that it expects to be fastest.
//! 2. The method proposes candidates for each left row: the all-pairs [`scan`](super::scan), the
//!    [`prefix`](super::prefix) filter, or for long sets [`signatures`].
//! 3. [`verify`] decides each candidate exactly, and scores it.
//! 4. [`chunks`] passes the pairs on, a few tasks at a time.
//!
//! A fourth method, the bit planes of [`sets`](super::sets), finds exact Jaccard indices and needs no verification.

pub(crate) mod choice;
mod chunks;
mod prefix_table;
mod signatures;
#[cfg(test)]
pub(crate) mod tests;
mod verify;

use std::ops::Range;

use self::choice::JoinChoice;
pub(crate) use self::choice::{SparseJoinPlan, check_method, explain, preparation_ns};
pub(crate) use self::chunks::{SparseChunks, bit_join};
use self::signatures::{SignatureFilter, SignatureProbe};
use self::verify::{CosineVerifier, JaccardVerifier, ScatteredRow, VerifiedPairs, Verifier};
use super::columns::Vocabulary;
use super::prefix::{CandidatePair, OrderedCandidates};
use super::scan::{ScanIndex, ScanScratch, Tasks, index, walk};
use super::sets::{NearestSets, Planes, SetGoal, SparseQueries};
use crate::exact::SetThreshold;
use crate::platform::isa::Level;
use crate::types::{
    BitMetric, Cancellation, Decimal, Pairs, ScoredPair, Similarity, SparseBatch, SparseJoinOptions,
};

const PREFETCHED_PAIRS: usize = 32;

/// A prepared join. Its tasks are consecutive left rows, and can be run a few at a time.
pub(crate) struct SparseJoin<'a> {
    method: JoinMethod<'a>,
    job: SparseJoinJob<'a>,
}

/// What all methods work on.
struct SparseJoinJob<'a> {
    level: Level,
    pairs: &'a Pairs<'a>,
    /// The empty right rows, if they are to be paired with empty left rows.
    empty_rows: Vec<u32>,
    tasks: Tasks,
    cancellation: &'a Cancellation,
}

enum JoinMethod<'a> {
    Scan(Box<ScanIndex>, AnyVerifier<'a>),
    Prefix(Box<OrderedCandidates>, AnyVerifier<'a>),
    Signatures(Box<SignatureFilter<'a>>, AnyVerifier<'a>),
    Planes { planes: Planes, vocabulary: Vocabulary, threshold: SetThreshold },
}

impl<'a> JoinMethod<'a> {
    /// Builds what the chosen method still lacks.
    fn new(
        level: Level,
        choice: JoinChoice<'a>,
        pairs: &'a Pairs<'a>,
        similarity: Similarity,
        at_least: Decimal,
        cancellation: &Cancellation,
    ) -> Self {
        let verifier = || match similarity {
            Similarity::Cosine => AnyVerifier::Cosine(CosineVerifier::new(pairs, at_least)),
            Similarity::Jaccard => AnyVerifier::Jaccard(JaccardVerifier::new(pairs, at_least)),
        };
        match choice {
            JoinChoice::Scan => {
                Self::Scan(Box::new(index(level, pairs, verify::wants(similarity))), verifier())
            }
            JoinChoice::Prefix(input, estimate) => {
                let build = || Box::new(OrderedCandidates::new(&input, at_least, estimate, cancellation));
                let (candidates, verifier) = rayon::join(build, verifier);
                Self::Prefix(candidates, verifier)
            }
            JoinChoice::Signatures(filter) => Self::Signatures(filter, verifier()),
            JoinChoice::Planes(vocabulary) => {
                let planes = Planes::of_sparse(pairs.right(), &vocabulary, pairs.is_triangle(), cancellation);
                let threshold = SetThreshold::new(BitMetric::Jaccard, Some(at_least.into()));
                Self::Planes { planes, vocabulary, threshold }
            }
        }
    }
}

/// Where the candidates of a task come from.
#[derive(Clone, Copy)]
enum CandidateSource<'a> {
    Scan(&'a ScanIndex),
    Signatures(&'a SignatureFilter<'a>),
    Listed(&'a [CandidatePair]),
}

enum AnyVerifier<'a> {
    Cosine(CosineVerifier<'a>),
    Jaccard(JaccardVerifier<'a>),
}

/// Buffers that the tasks of one thread reuse.
#[derive(Default)]
struct JoinBuffers {
    scan: ScanScratch,
    signatures: SignatureProbe,
    scattered: ScatteredRow,
}

impl<'a> SparseJoin<'a> {
    /// `at_least` stands in for the threshold of the options.
    pub(crate) fn new(
        level: Level,
        pairs: &'a Pairs<'a>,
        options: &SparseJoinOptions,
        at_least: Decimal,
        plan: SparseJoinPlan<'a>,
        cancellation: &'a Cancellation,
    ) -> Self {
        let (rows, entries) = pairs.size();
        let method = JoinMethod::new(level, plan.choice, pairs, options.similarity, at_least, cancellation);

        let empty_rows = if options.similarity == Similarity::Jaccard && !options.skip_empty_rows {
            empty_rows(pairs.right(), 0..pairs.right().rows()).collect()
        } else {
            Vec::new()
        };
        let tasks = Tasks::begin(rows, entries, pairs.is_triangle(), cancellation);
        Self { method, job: SparseJoinJob { level, pairs, empty_rows, tasks, cancellation } }
    }

    /// The number of tasks.
    pub(crate) const fn tasks(&self) -> usize {
        self.job.tasks.count()
    }

    /// Takes tasks from the start of a range, and returns their pairs, ascending. It may stop once it has `enough`.
    pub(crate) fn run(&mut self, tasks: &mut Range<usize>, enough: usize) -> Vec<ScoredPair> {
        let job = &self.job;
        match &mut self.method {
            JoinMethod::Scan(index, verifier) => {
                job.run_tasks(CandidateSource::Scan(index), verifier, tasks, enough)
            }
            JoinMethod::Signatures(filter, verifier) => {
                job.run_tasks(CandidateSource::Signatures(filter), verifier, tasks, enough)
            }
            JoinMethod::Prefix(candidates, verifier) => {
                candidates.map(&job.tasks, tasks, enough, job.cancellation, |buffers, rows, pairs| {
                    job.verified(CandidateSource::Listed(pairs), verifier, rows, buffers)
                })
            }
            JoinMethod::Planes { planes, vocabulary, threshold } => {
                let run = |rows| job.find_in_planes(planes, vocabulary, *threshold, rows);
                job.tasks.together(tasks, job.cancellation, run)
            }
        }
    }
}

impl SparseJoinJob<'_> {
    /// The pairs of some left rows, ascending.
    fn find_in_planes(
        &self,
        planes: &Planes,
        vocabulary: &Vocabulary,
        threshold: SetThreshold,
        rows: Range<usize>,
    ) -> Vec<ScoredPair> {
        let left = self.pairs.left();
        let has_partners = |&row: &usize| !left.row(row).0.is_empty() || !self.empty_rows.is_empty();
        let chosen: Vec<u32> = rows.filter(has_partners).map(|row| row as u32).collect();

        let queries = SparseQueries { rows: left, vocabulary };
        let goal = SetGoal::join(threshold, self.pairs.is_triangle());
        let found = planes.search(
            Some(self.level),
            &queries,
            &chosen,
            goal,
            self.cancellation,
            NearestSets::into_pairs,
        );
        found.concat()
    }

    fn run_tasks(
        &self,
        source: CandidateSource<'_>,
        verifier: &AnyVerifier<'_>,
        tasks: &mut Range<usize>,
        enough: usize,
    ) -> Vec<ScoredPair> {
        let run = |buffers: &mut JoinBuffers, task: usize| {
            let found = self.verified(source, verifier, self.tasks.rows(task), buffers);
            self.tasks.finish(task, self.cancellation);
            found
        };
        Tasks::run_until(tasks, enough, run)
    }

    /// The pairs of a task's rows, ascending.
    fn verified(
        &self,
        source: CandidateSource<'_>,
        verifier: &AnyVerifier<'_>,
        rows: Range<usize>,
        buffers: &mut JoinBuffers,
    ) -> Vec<ScoredPair> {
        let mut found = match verifier {
            AnyVerifier::Cosine(verifier) => self.find(source, verifier, rows.clone(), buffers),
            AnyVerifier::Jaccard(verifier) => self.find(source, verifier, rows.clone(), buffers),
        };
        self.add_empty_rows(rows, &mut found);
        found.sort_by_key(|pair| (pair.left, pair.right));
        found
    }

    /// The pairs of some left rows that share a column, in no particular order.
    fn find<V: Verifier>(
        &self,
        source: CandidateSource<'_>,
        verifier: &V,
        rows: Range<usize>,
        buffers: &mut JoinBuffers,
    ) -> Vec<ScoredPair> {
        let mut found = VerifiedPairs::new(verifier, &mut buffers.scattered);
        match source {
            CandidateSource::Scan(index) => {
                walk(self.level, index, rows, self.cancellation, &mut buffers.scan, &mut found)
            }
            CandidateSource::Signatures(filter) => {
                for i in rows.take_while(|_| !self.cancellation.is_cancelled()) {
                    let candidates = filter.candidates(self.level, &mut buffers.signatures, i);
                    for &j in candidates {
                        found.verify(i, j as usize, None);
                    }
                }
            }
            CandidateSource::Listed(pairs) => {
                for pairs in pairs.chunks(PREFETCHED_PAIRS).take_while(|_| !self.cancellation.is_cancelled())
                {
                    // Candidates lie anywhere in memory: request several before waiting for the first.
                    for pair in pairs {
                        verifier.prefetch(pair.right as usize);
                    }
                    for pair in pairs {
                        found.verify(pair.left as usize, pair.right as usize, None);
                    }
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
