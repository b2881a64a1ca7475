//! The filter of sparse search: finds a small superset of one query's result from the inverted lists.
//!
//! Most postings are in a few long lists, which add little to a score. So the short lists are read first, and the best
//! rows in them give a cutoff. The long lists stay unread if they cannot lift a new row to that cutoff (as in MaxScore:
//! Turtle and Flood 1995). Otherwise as many postings again are read, and the test is repeated.

use std::cmp::Reverse;

use super::SparseGoal;
use super::accumulator::Accumulator;
use super::bounds::{Bounds, INITIAL_BUDGET_SHARE, Slack, fixed, product};
use super::corpus::SparseCorpus;
use super::lists::{InvertedLists, ListPosting, MIN_SKIPPED_LIST};
use super::shortlist::SparseShortlist;
use crate::types::SparseMetric;
use crate::types::sparse::sparse_score::{Row, intersect};

/// Reading a row to complete its sum takes about as long as this many postings.
const POSTINGS_PER_ROW: usize = 32;

/// The list of one column of the query.
struct QueryList<'a> {
    postings: &'a [ListPosting],
    value: f32,
    /// The [weight](Bounds::weight) of this list and all longer ones.
    weight: f64,
}

/// The filter for one query.
pub(super) struct ListScan<'a> {
    corpus: &'a SparseCorpus<'a>,
    lists: &'a InvertedLists,
    query: Row<'a>,
    goal: SparseGoal<'a>,
    bounds: Bounds<'a>,
    accumulator: &'a mut Accumulator,
    /// Longest first.
    unread: Vec<QueryList<'a>>,
    /// Postings read so far.
    pub(super) read: usize,
}

impl<'a> ListScan<'a> {
    /// The goal's `k` must be at least 1.
    pub(super) fn new(
        corpus: &'a SparseCorpus<'a>,
        lists: &'a InvertedLists,
        accumulator: &'a mut Accumulator,
        query: Row<'a>,
        goal: SparseGoal<'a>,
    ) -> Self {
        let bounds = Bounds::new(corpus, query, goal.metric);
        let list = |(&column, &value)| QueryList {
            postings: lists.list(corpus.vocabulary.find(column)),
            value,
            weight: 0.0,
        };
        let mut unread: Vec<QueryList<'_>> = query.0.iter().zip(query.1).map(list).collect();
        unread.sort_unstable_by_key(|list| Reverse(list.postings.len()));

        let mut weight = 0.0;
        for list in &mut unread {
            weight += bounds.weight(list.value);
            list.weight = weight;
        }
        Self { corpus, lists, query, goal, bounds, accumulator, unread, read: 0 }
    }

    /// Rows that include the `k` nearest that meet the threshold. Leaves the accumulator cleared.
    pub(super) fn candidates(&mut self) -> Vec<u32> {
        if self.corpus.is_opposed_by(self.query, self.goal.metric)
            && let Some(rows) = self.first_untouched_rows()
        {
            return rows;
        }

        let mut cutoff = self.bounds.cutoff(self.goal.threshold);
        // The lists of common columns wait. A threshold lets other long lists wait too.
        let lists = self.lists;
        let spare = self.bounds.budget(cutoff) * INITIAL_BUDGET_SHARE;
        let may_wait = |list: &QueryList<'_>| {
            lists.is_common(list.postings)
                || (list.postings.len() >= MIN_SKIPPED_LIST && list.weight <= spare)
        };
        self.read_while(|list, _| !may_wait(list));

        let mut rows = loop {
            if let Some(shortlist) = self.touched_rows(&mut cutoff) {
                break shortlist.entries.iter().map(|entry| entry.row).collect::<Vec<_>>();
            }
            let enough = 2 * self.read;
            self.read_while(|_, read| read <= enough);
        };

        if self.unread.is_empty() {
            self.add_untouched_rows(cutoff, &mut rows);
        }
        self.accumulator.clear();
        rows
    }

    /// The first `k` rows that share no column with the query, if they are found sooner than its lists are read.
    fn first_untouched_rows(&self) -> Option<Vec<u32>> {
        let rows = self.corpus.rows();
        let postings: usize = self.unread.iter().map(|list| list.postings.len()).sum();
        let allowed = (0..rows.rows() as u32).filter(|&row| self.goal.allows(row));
        let is_untouched = |&row: &u32| intersect(self.query.0, rows.row(row as usize).0).next().is_none();

        let affordable = allowed.take(postings / POSTINGS_PER_ROW);
        let found = Vec::from_iter(affordable.filter(is_untouched).take(self.goal.k));
        (found.len() == self.goal.k).then_some(found)
    }

    /// Adds the shortest lists to the accumulator while `should_read`, given the next list and the postings read.
    fn read_while(&mut self, should_read: impl Fn(&QueryList<'_>, usize) -> bool) {
        while let Some(QueryList { postings, value, .. }) =
            self.unread.pop_if(|list| should_read(list, self.read))
        {
            if self.goal.metric == SparseMetric::Jaccard {
                self.accumulator.add(postings.iter().map(|posting| (posting.row, 1)));
            } else {
                let value = fixed(value, self.bounds.norm);
                let term = move |posting: &ListPosting| (posting.row, product(value, posting.value));
                self.accumulator.add(postings.iter().map(term));
            }
            self.read += postings.len();
        }
    }

    /// Raises the cutoff, and returns the touched rows that may reach it. `None` if more lists should be read: because
    /// they could lift an untouched row to the cutoff, or because that is cheaper than completing so many sums.
    fn touched_rows(&mut self, cutoff: &mut f64) -> Option<SparseShortlist> {
        let mut shortlist = SparseShortlist::new(self.goal.k, *cutoff);
        let Some(shortest) = self.unread.last() else {
            self.screen(&mut shortlist, Slack::default(), |row, sum| Some(self.bounds.interval(row, sum)));
            *cutoff = shortlist.cutoff;
            return Some(shortlist);
        };

        let unread_postings: usize = self.unread.iter().map(|list| list.postings.len()).sum();
        let mut affordable = unread_postings / POSTINGS_PER_ROW;
        if self.goal.k <= affordable {
            *cutoff = self.probe(*cutoff);
        }
        if shortest.weight > self.bounds.budget(*cutoff) {
            return None;
        }

        shortlist.cutoff = *cutoff;
        let slack = self.bounds.slack(shortest.weight, self.lists.is_common(shortest.postings));
        let is_finished = self.screen(&mut shortlist, slack, |row, _| {
            if affordable == 0 {
                return None;
            }
            affordable -= 1;
            Some(self.bounds.complete(self.query, row))
        });
        *cutoff = shortlist.cutoff;
        is_finished.then_some(shortlist)
    }

    /// A cutoff of at least `cutoff`, from the whole sums of the 2k rows that lead so far.
    fn probe(&self, cutoff: f64) -> f64 {
        let mut leaders = SparseShortlist::new(2 * self.goal.k, f64::NEG_INFINITY);
        self.screen(&mut leaders, Slack::default(), |row, sum| Some(self.bounds.interval(row, sum)));

        let mut completed = SparseShortlist::new(self.goal.k, cutoff);
        for entry in leaders.entries.iter().take(2 * self.goal.k) {
            completed.offer(entry.row, self.bounds.complete(self.query, entry.row));
        }
        completed.prune();
        completed.cutoff
    }

    /// Offers each touched row whose sum plus the slack may reach the cutoff, with the interval that `measure` gives
    /// for the row and that total. Returns false as soon as `measure` gives none.
    fn screen(
        &self,
        shortlist: &mut SparseShortlist,
        slack: Slack,
        mut measure: impl FnMut(u32, i64) -> Option<(f64, f64)>,
    ) -> bool {
        let shares = &self.lists.common_shares[..];
        let mut cutoff = shortlist.cutoff;
        let mut least = self.bounds.least_sum(shortlist.cutoff);
        for (row, sum) in self.accumulator.sums() {
            let most = slack.most(sum, shares[row as usize]);
            if most < least || self.bounds.interval(row, most).1 < cutoff || !self.goal.allows(row) {
                continue;
            }

            let Some(interval) = measure(row, most) else { return false };
            shortlist.offer(row, interval);
            if shortlist.cutoff > cutoff {
                cutoff = shortlist.cutoff;
                least = self.bounds.least_sum(cutoff);
            }
        }
        shortlist.prune();
        true
    }

    /// With all lists read, untouched rows share no column with the query. So their order is known, and only the first
    /// k can be in the result.
    fn add_untouched_rows(&self, cutoff: f64, rows: &mut Vec<u32>) {
        let corpus = self.corpus;
        let SparseGoal { metric, k, .. } = self.goal;
        let is_open = |row: &u32| !self.accumulator.is_touched(*row) && self.goal.allows(*row);
        let all = (0..corpus.rows().rows() as u32).filter(is_open);

        if metric == SparseMetric::L2 {
            // Their squared distance is ‖q‖² + ‖x‖².
            let in_reach = |&row: &u32| self.bounds.interval(row, 0).1 >= cutoff;
            rows.extend(corpus.by_norm().iter().copied().take_while(in_reach).filter(is_open).take(k));
        } else if metric == SparseMetric::Jaccard && self.query.0.is_empty() {
            // Empty rows score 1 and the others 0.
            rows.extend(self.lists.empty_rows.iter().copied().filter(is_open).take(k));
            if cutoff <= 0.0 {
                let non_empty = all.filter(|&row| corpus.norms().of_rows[row as usize] > 0.0);
                rows.extend(non_empty.take(k - rows.len()));
            }
        } else if cutoff <= 0.0 {
            // They all score 0.
            rows.extend(all.take(k));
        }
    }
}
