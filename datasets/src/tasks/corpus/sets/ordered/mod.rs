//! Decides the rows in order, a segment at a time, against an index of the kept rows.
//!
//! Dropped rows are not indexed, so a crowd of copies takes linear time. When the index is full, all later rows are
//! compared with it, and the next round begins with an empty one.
//!
//! A [`survey`] goes first. It takes the same steps, but drops nothing, so it meets any pair that the decision can.

mod index;
mod planes;
mod postings;
mod probe;
mod verify;
mod window;

use std::io;
use std::ops::Range;
use std::sync::OnceLock;

use self::index::Index;
use self::probe::Prober;
use self::verify::{SetPair, Stage, Verifier};
use super::bits::Bits;
use super::candidates::{Candidate, Candidates, IndexDemand};
use super::counts::Counts;
use super::disk::Scratch;
use super::dropped::{DropLog, Match};
use super::error::{BudgetWarning, SetError};
use super::job::{Job, share};
use super::long_rows::LongRows;
use crate::scratch::Segment;

/// So many rounds get a warning.
const MANY_ROUNDS: u64 = 32;
/// The suggested budget aims at so many.
const FEW_ROUNDS: u64 = 4;
/// Several tasks even out the workers' loads, and few keep neighbouring rows in one worker's cache.
const TASKS_PER_WORKER: usize = 8;

/// The rows that the decision must look at. Either set may have more.
pub(super) struct Survey {
    /// The rows that reach the threshold with an earlier one.
    paired: Bits,
    /// Those that need counts: they have a passage that such a row lacks, or lie in a crowd.
    pub wanted: Bits,
}

pub(super) fn survey(job: &Job<'_>, candidates: &Candidates) -> Result<Survey, SetError> {
    let survey = Survey { paired: Bits::new(job.sets.rows), wanted: Bits::new(job.sets.rows) };
    job.begin_pass(share::SURVEY, words_in(&candidates.segments));
    run(job, candidates, Stage::Survey(&survey), &DropLog::new(job)?)?;
    Ok(survey)
}

pub(super) fn decide(
    job: &Job<'_>,
    candidates: &Candidates,
    survey: &Survey,
    counts: &Counts,
) -> Result<DropLog, SetError> {
    let log = DropLog::new(job)?;
    let stage = Stage::Decision(survey, counts);
    job.begin_pass(share::ORDERED, words_in(&candidates.segments));
    run(job, candidates, stage, &log)?;
    drop_copies(job, stage, &log)?;
    Ok(log)
}

fn run(job: &Job<'_>, candidates: &Candidates, stage: Stage<'_>, log: &DropLog) -> Result<(), SetError> {
    let long_rows = LongRows::new(&job.limits, SetPair::BYTES_PER_COLUMN);
    let mut pass = Pass {
        job,
        log,
        stage,
        file: &candidates.file,
        probers: job.workers(|| Prober::new(job, log, Verifier::new(job, stage, &long_rows))),
        index: Index::new(job, candidates.demand),
        segment_index: Index::new(job, IndexDemand::default()),
    };
    pass.run_rounds(&candidates.segments)
}

/// Drops each copy for its original, or for the row that is kept in its place.
fn drop_copies(job: &Job<'_>, stage: Stage<'_>, log: &DropLog) -> Result<(), SetError> {
    let long_rows = LongRows::new(&job.limits, SetPair::BYTES_PER_COLUMN);
    let mut verifiers = job.workers(|| Verifier::new(job, stage, &long_rows));
    job.run(&mut verifiers, job.sets.batch_count(), |verifier, batch| {
        let mut matches = Vec::new();
        for row in job.sets.rows_of(batch).filter(|&row| job.copies.contains(row) && !job.is_older(row)) {
            let (original, earlier) = job.copies.original_and_kept(row);
            let score = if original == earlier { Some(1.0) } else { verifier.score(original, earlier)? };
            matches.extend(score.map(|score| Match { row, earlier, score }));
        }
        Ok(log.drop_rows(job, &matches)?)
    })
}

struct Pass<'a> {
    job: &'a Job<'a>,
    log: &'a DropLog,
    stage: Stage<'a>,
    file: &'a Scratch,
    probers: Vec<Prober<'a>>,
    /// The kept rows of this round's earlier segments.
    index: Index,
    /// The rows of the current segment that no earlier segment drops.
    segment_index: Index,
}

impl Pass<'_> {
    fn run_rounds(&mut self, mut segments: &[Segment]) -> Result<(), SetError> {
        let mut first_row = 0;
        let mut rounds = 0;
        let mut has_warned = false;
        while let Some(indexed) = self.fill_index(segments, first_row)? {
            let (done, left) = segments.split_at(indexed);
            rounds += 1;
            let expected_rounds = rounds + words_in(left).div_ceil(words_in(done));
            if expected_rounds >= MANY_ROUNDS && !has_warned && self.drops_rows() {
                self.warn(expected_rounds);
                has_warned = true;
            }

            // The segment that did not fit has met the index already.
            self.sweep(&left[1..], first_row..left[0].first_row)?;
            first_row = left[0].first_row;
            segments = left;
        }
        Ok(())
    }

    /// Decides segments until the index is full, and then returns how many it holds, which is at least one.
    fn fill_index(&mut self, segments: &[Segment], first_row: u32) -> Result<Option<usize>, SetError> {
        self.index.clear();
        for (number, segment) in segments.iter().enumerate() {
            let words = self.file.read_segment(segment)?;
            let mut rows: Vec<_> = Candidate::all_in(&words).collect();
            rows.retain(|candidate| self.log.is_kept(candidate.row));

            let earlier = first_row..segment.first_row;
            let matches = first_matches(self.job, &mut self.probers, &self.index, &rows, earlier)?;
            drop_rows(self.job, self.log, &matches)?;
            rows.retain(|candidate| self.log.is_kept(candidate.row));

            self.decide_within_segment(&rows, segment.first_row)?;
            rows.retain(|candidate| self.log.is_kept(candidate.row));

            if !self.index.try_extend(&rows) {
                return Ok(Some(number));
            }
            self.job.advance(segment.len);
        }
        Ok(None)
    }

    /// All workers look for matches as if each of the rows were kept. Only a row whose match then turns out to be
    /// dropped needs another search, and only that runs on one thread.
    fn decide_within_segment(&mut self, rows: &[Candidate<'_>], first_row: u32) -> Result<(), SetError> {
        if !rows.iter().any(|candidate| self.stage.examines(candidate.row)) {
            return Ok(());
        }
        self.segment_index.replace(rows);
        let index = &self.segment_index;

        for found in first_matches(self.job, &mut self.probers, index, rows, first_row..u32::MAX)? {
            if self.log.is_kept(found.earlier) {
                drop_rows(self.job, self.log, &[found])?;
                continue;
            }

            let candidate = &rows[rows.partition_point(|candidate| candidate.row < found.row)];
            let next = self.probers[0].first_match(candidate, index, found.earlier + 1..found.row)?;
            drop_rows(self.job, self.log, next.as_slice())?;
        }
        Ok(())
    }

    /// Drops the rows of later segments that match a row of this round.
    fn sweep(&mut self, segments: &[Segment], round: Range<u32>) -> Result<(), SetError> {
        self.job.run(&mut self.probers, segments.len(), |prober, task| {
            let words = self.file.read_segment(&segments[task])?;
            let mut matches = Vec::new();
            for candidate in Candidate::all_in(&words).filter(|candidate| self.log.is_kept(candidate.row)) {
                matches.extend(prober.first_match(&candidate, &self.index, round.clone())?);
            }
            Ok(drop_rows(self.job, self.log, &matches)?)
        })
    }

    const fn drops_rows(&self) -> bool {
        matches!(self.stage, Stage::Decision(..))
    }

    fn warn(&self, rounds: u64) {
        let budget = self.job.limits.budget;
        let suggested_budget = budget.saturating_mul(rounds.div_ceil(FEW_ROUNDS).next_power_of_two());
        (self.job.warn)(BudgetWarning { budget, rounds, suggested_budget });
    }
}

fn drop_rows(job: &Job<'_>, log: &DropLog, matches: &[Match]) -> io::Result<()> {
    matches.iter().for_each(|found| job.copies.replace(found.row, found.earlier));
    log.drop_rows(job, matches)
}

/// The first match of each row among the `earlier` rows, ascending by row.
fn first_matches(
    job: &Job<'_>,
    probers: &mut [Prober<'_>],
    index: &Index,
    rows: &[Candidate<'_>],
    earlier: Range<u32>,
) -> Result<Vec<Match>, SetError> {
    let tasks: Vec<_> = rows.chunks(rows.len() / (TASKS_PER_WORKER * probers.len()) + 1).collect();
    let results = vec![OnceLock::new(); tasks.len()];
    job.run(probers, tasks.len(), |prober, task| {
        let mut matches = Vec::new();
        for candidate in tasks[task] {
            matches.extend(prober.first_match(
                candidate,
                index,
                earlier.start..earlier.end.min(candidate.row),
            )?);
        }
        results[task].get_or_init(|| matches);
        Ok(())
    })?;
    Ok(results.into_iter().filter_map(OnceLock::into_inner).flatten().collect())
}

fn words_in(segments: &[Segment]) -> u64 {
    segments.iter().map(|segment| segment.len as u64).sum()
}
