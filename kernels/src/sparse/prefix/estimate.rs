//! Predicts the time of a filter from that of a sample of both sides, before it is built.
//!
//! The constants are rough nanoseconds on one thread, on the scale of the scan's model.

use super::walk::{BlockJoin, ListMembers};
use super::{CandidatePair, CandidateSink, FilterInput, least_probe_mass};
use crate::types::helpers::seed::Seed;
use crate::types::{Cancellation, Decimal, PrefixFilterEstimate};

/// Ranking, coding and sorting an entry.
const ENTRY_NS: f64 = 8.0;
/// Writing a posting, and reading it and its row again.
const POSTING_NS: f64 = 30.0;
/// Setting the bit of a target's column.
const BIT_NS: f64 = 0.5;
/// Testing a probe against a block, and each of its columns.
const PROBE_NS: f64 = 15.0;
const PROBE_COLUMN_NS: f64 = 1.0;
/// A pair that passes the planes, and each entry that is multiplied for it.
const HIT_NS: f64 = 8.0;
const PRODUCT_NS: f64 = 1.0;
/// Ordering a candidate and fetching its row.
const CANDIDATE_NS: f64 = 40.0;

/// The other method must take this many times as long as coding the rows, or no estimate is made.
const MIN_GAIN: f64 = 2.0;

const SAMPLE_ONE_IN: usize = 32;
const MIN_SAMPLE_ROWS: usize = 32;
const MAX_SAMPLE_ROWS: usize = 8_192;

/// Whether a filter over this many entries may beat another method.
pub(crate) fn may_pay(other_ns: f64, entries: usize) -> bool {
    other_ns > MIN_GAIN * ENTRY_NS * entries as f64
}

/// Left rows that stand for all, and their own cutoffs if they have any.
pub(crate) struct LeftSample<'a> {
    pub(crate) rows: &'a [u32],
    pub(crate) cutoffs: &'a [u32],
    pub(crate) cancellation: &'a Cancellation,
}

impl CandidateSink for LeftSample<'_> {
    fn cutoff(&self, left: u32) -> u32 {
        self.cutoffs.get(left as usize).copied().unwrap_or(0)
    }

    fn take(&self, _: &[CandidatePair]) {}

    fn is_closed(&self) -> bool {
        self.cancellation.is_cancelled()
    }
}

/// The sides have different seeds, since row i of one is often a copy of row i of the other.
fn sample(rows: usize, seed: u64) -> Vec<u32> {
    let count = (rows / SAMPLE_ONE_IN).clamp(MIN_SAMPLE_ROWS, MAX_SAMPLE_ROWS);
    Seed::new(seed).sample(rows, count).map(|row| row as u32).collect()
}

impl FilterInput<'_> {
    /// The work of a join. The estimate stops growing soon after it exceeds `limit_ns`.
    pub(crate) fn estimate_join(
        &self,
        at_least: Decimal,
        limit_ns: f64,
        cancellation: &Cancellation,
    ) -> PrefixFilterEstimate {
        let left = LeftSample { rows: &sample(self.left_rows(), 1), cutoffs: &[], cancellation };
        self.estimate(&left, self.cutoff(at_least), limit_ns)
    }

    /// The same for a given sample of the left rows.
    pub(crate) fn estimate(&self, left: &LeftSample<'_>, cutoff: u32, limit_ns: f64) -> PrefixFilterEstimate {
        let right_rows = sample(self.right.len(), 2);
        let filter = self.build_some(left.rows, &right_rows, cutoff, left.cancellation);
        let left_factor = self.left_rows() as f64 / left.rows.len().max(1) as f64;
        let right_factor = self.right.len() as f64 / right_rows.len().max(1) as f64;
        let pair_factor = left_factor * right_factor;

        // This part grows with the rows.
        let mut postings = 0.0;
        let mut rows_ns = 0.0;
        for (lists, factor) in [(filter.left.as_ref(), left_factor), (Some(&filter.right), right_factor)] {
            let Some(lists) = lists else { continue };
            let (count, suffix_entries) = lists.size();
            postings += factor * count as f64;
            rows_ns += factor
                * (ENTRY_NS * lists.rows.entries.len() as f64
                    + POSTING_NS * count as f64
                    + BIT_NS * suffix_entries as f64);
        }

        // And this part grows with the pairs.
        let mut members = ListMembers::default();
        let mut join = BlockJoin::new(&filter, left);
        join.few_pairs = 0;
        let mut probes_ns = 0.0;
        let mut ns = rows_ns;
        for rank in 0..filter.rank_count as u32 {
            if ns > limit_ns || left.is_closed() {
                break;
            }
            members.for_each_meeting(&filter, rank, 0..left.rows.len(), left, |meeting| {
                for target in meeting.targets {
                    let probes = meeting.probes_for(least_probe_mass(target.cutoff, target.mass)).len();
                    probes_ns += probes as f64 * (PROBE_NS + PROBE_COLUMN_NS * target.suffix().len() as f64);
                }
                join.blocks(meeting).for_each(|block| join.run(meeting, block));
            });

            let pairs_ns = probes_ns / join.block_len as f64
                + HIT_NS * join.counts.hits as f64
                + PRODUCT_NS * join.counts.products as f64
                + CANDIDATE_NS * join.counts.candidates as f64;
            ns = rows_ns + pair_factor * pairs_ns;
        }

        let candidates = pair_factor * join.counts.candidates as f64;
        PrefixFilterEstimate { postings: postings as u64, candidates: candidates as u64, ns }
    }
}
