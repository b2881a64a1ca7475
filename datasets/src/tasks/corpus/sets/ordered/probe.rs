//! Finds the first kept row that a row matches, among its direct partners and in an index.

use std::ops::Range;

use super::index::Index;
use super::planes::{Probe, SizeClass};
use super::verify::{Stage, Verifier};
use super::window::Window;
use crate::tasks::corpus::sets::candidates::Candidate;
use crate::tasks::corpus::sets::dropped::{DropLog, Match};
use crate::tasks::corpus::sets::error::SetError;
use crate::tasks::corpus::sets::job::Job;
use crate::tasks::corpus::sets::signature::{ShortSignature, Signature};

/// Windows start narrow and widen, because a row that matches many others finds the first of them early.
const FIRST_WINDOW_SLOTS: u32 = 64;
const WINDOW_GROWTH: u32 = 8;
/// Up to this length of a prefix, a match differs in so few columns that the signature alone is a good filter.
const SHORT_PREFIX: u32 = 20;
/// Counting a posting takes about as long as adding a plane for so many rows.
const PLANE_BITS_PER_POSTING: usize = 256;
/// A chunk of planes costs about as much as so many further columns would.
const CHUNK_OVERHEAD_COLUMNS: usize = 16;
/// Comparing two sets takes about as long as counting so many postings.
const POSTINGS_PER_COMPARISON: usize = 256;
/// A row lies in a crowd if its lists have more postings than this, and so many more for each of its columns.
const CROWD_POSTINGS: usize = 128;
const CROWD_POSTINGS_PER_COLUMN: usize = 2;
/// Fewer postings do not repay reading a row's counts.
const MIN_POSTINGS_FOR_EVIDENCE: usize = 16;
/// The evidence is followed if it leads to at most one row for so many postings.
const POSTINGS_PER_ROW_WITH_EVIDENCE: usize = 8;

/// One worker's buffers.
pub(super) struct Prober<'a> {
    job: &'a Job<'a>,
    log: &'a DropLog,
    verifier: Verifier<'a>,
    window: Window,
    chosen_planes: Vec<usize>,
    open_slots: Vec<u32>,
}

/// What a search that avoids the posting lists came to.
enum Search {
    Done(Option<Match>),
    /// The posting lists are faster, or this way does not reach all rows.
    Declined,
}

/// The posting lists of a row's columns.
struct Lists<'a> {
    /// The column is in the core of at least one of the two rows. Every match occurs in one of these.
    leading: Vec<&'a [u32]>,
    /// The column is in neither core. These only complete the counts, so pages that share boilerplate, but too little
    /// of it, never meet.
    trailing: Vec<&'a [u32]>,
}

impl<'a> Lists<'a> {
    fn new(candidate: &Candidate<'_>, index: &'a Index) -> Self {
        let mut leading = Vec::with_capacity(2 * candidate.core.len() + candidate.rest.len() + 1);
        for lists in candidate.core.iter().filter_map(|&column| index.lists(column)) {
            leading.extend([lists.core, lists.rest]);
        }

        let mut trailing = Vec::with_capacity(candidate.rest.len());
        for lists in candidate.rest.iter().filter_map(|&column| index.lists(column)) {
            leading.push(lists.core);
            if !lists.rest.is_empty() {
                trailing.push(lists.rest);
            }
        }
        Self { leading, trailing }
    }

    /// Discards the leading lists that are used up, and gives the lowest slot in the others.
    fn next_slot(&mut self) -> Option<u32> {
        self.leading.retain(|list| !list.is_empty());
        self.leading.iter().map(|list| list[0]).min()
    }
}

impl<'a> Prober<'a> {
    pub(super) fn new(job: &'a Job<'a>, log: &'a DropLog, verifier: Verifier<'a>) -> Self {
        Self {
            job,
            log,
            verifier,
            window: Window::new(job.limits.window_slots),
            chosen_planes: Vec::new(),
            open_slots: Vec::new(),
        }
    }

    /// Searches the kept rows of a range. The index must hold all of them that have indexed columns.
    pub(super) fn first_match(
        &mut self,
        candidate: &Candidate<'_>,
        index: &Index,
        mut rows: Range<u32>,
    ) -> Result<Option<Match>, SetError> {
        if self.job.is_older(candidate.row) || !self.verifier.stage.examines(candidate.row) {
            return Ok(None);
        }
        let jaccard = self.job.jaccard;
        let shape = jaccard.shape(candidate.size);
        let mut direct_match = None;
        // The slot of each indexed partner, once for each link, to be counted like a posting list.
        let mut linked_slots = Vec::new();
        for partner in candidate.partners {
            if !rows.contains(&partner.row) || !self.log.is_kept(partner.row) {
                continue;
            }

            if candidate.has_indexed_columns()
                && let Some(slot) = index.slot_of(partner.row)
            {
                linked_slots.extend(std::iter::repeat_n(slot, partner.links as usize));
            } else if jaccard.prefixes_allow(partner.links, shape, jaccard.shape(partner.size))
                && let Some(found) = self.verifier.compare(candidate.row, partner.row)?
            {
                direct_match = Some(found);
                rows.end = partner.row;
                break;
            }
        }
        if !candidate.has_indexed_columns() {
            return Ok(direct_match);
        }

        let mut lists = Lists::new(candidate, index);
        lists.leading.push(&linked_slots);
        let postings: usize = lists.leading.iter().map(|list| list.len()).sum();
        if let Search::Done(found) = self.first_in_crowd(candidate, &rows, postings)? {
            return Ok(found.or(direct_match));
        }
        if let Search::Done(found) = self.first_in_planes(candidate, index, &rows, postings)? {
            return Ok(found.or(direct_match));
        }

        let has_sharp_signature =
            shape.size <= Signature::MAX_SIZE && shape.size - shape.after_prefix <= SHORT_PREFIX;
        let found = if has_sharp_signature && postings > index.slots_before(u32::MAX) as usize {
            self.first_by_signature(candidate, index, rows)?
        } else {
            self.first_in_lists(candidate, index, lists, rows)?
        };
        Ok(found.or(direct_match))
    }

    /// Avoids a walk over so many `postings`. Many of their rows may reach the threshold and yet be no match, but a match
    /// has some of this row's rare shingles. A survey only asks for the counts that tell which those are.
    fn first_in_crowd(
        &mut self,
        candidate: &Candidate<'_>,
        rows: &Range<u32>,
        postings: usize,
    ) -> Result<Search, SetError> {
        if let Stage::Survey(survey) = self.verifier.stage {
            if postings > CROWD_POSTINGS + CROWD_POSTINGS_PER_COLUMN * candidate.size as usize {
                survey.paired.insert(candidate.row);
                survey.wanted.insert(candidate.row);
            }
            return Ok(if survey.wanted.contains(candidate.row) {
                Search::Done(None)
            } else {
                Search::Declined
            });
        }
        if postings < MIN_POSTINGS_FOR_EVIDENCE {
            return Ok(Search::Declined);
        }

        let Some(mut others) = self.verifier.rows_with_evidence(candidate.row, postings)? else {
            return Ok(Search::Declined);
        };
        #[cfg(test)]
        self.job.count_steps(others.len());
        others.retain(|&row| rows.contains(&row) && self.log.is_kept(row));
        others.sort_unstable();
        others.dedup();
        if POSTINGS_PER_ROW_WITH_EVIDENCE * others.len() > postings {
            return Ok(Search::Declined);
        }

        for earlier in others {
            if let Some(found) = self.verifier.compare(candidate.row, earlier)? {
                return Ok(Search::Done(Some(found)));
            }
        }
        Ok(Search::Done(None))
    }

    /// Counts the shared columns in the bit planes, for as long as that costs less than so many `postings`.
    fn first_in_planes(
        &mut self,
        candidate: &Candidate<'_>,
        index: &Index,
        rows: &Range<u32>,
        postings: usize,
    ) -> Result<Search, SetError> {
        let Some(classes) = index.planes().and_then(|planes| planes.partners_of(candidate.size)) else {
            return Ok(Search::Declined);
        };
        let columns = candidate.core.len() + candidate.rest.len() + CHUNK_OVERHEAD_COLUMNS;
        let bits = columns * classes.clone().map(SizeClass::padded_rows).sum::<usize>();
        let Some(mut allowance) = postings.checked_sub(bits / PLANE_BITS_PER_POSTING) else {
            return Ok(Search::Declined);
        };
        self.job.check_cancelled()?;

        let jaccard = self.job.jaccard;
        let shape = jaccard.shape(candidate.size);
        // The planes lack the columns that link rows directly.
        let most_links = candidate.partners.iter().map(|partner| partner.links).max().unwrap_or(0);
        let mut end = index.slots_before(rows.end);
        let mut first = None;
        for class in classes {
            let needed = jaccard.least_shared_in_prefixes(shape, class.min_size, class.max_size);
            let needed = needed.saturating_sub(most_links);
            self.chosen_planes.clear();
            self.chosen_planes.extend(candidate.indexed_columns().map(|column| class.plane_of(column)));

            let probe = Probe {
                planes: &self.chosen_planes,
                needed,
                signature: ShortSignature::new(candidate.signature),
                max_difference: jaccard.max_difference(candidate.size),
            };
            for block in class.blocks() {
                let tested = block.find(&probe, end, &mut self.open_slots);
                #[cfg(test)]
                self.job.count_steps(tested as _);
                let Some(left) = allowance.checked_sub(tested) else {
                    return Ok(Search::Declined);
                };
                allowance = left;

                self.open_slots.retain(|&slot| {
                    let other = index.at(slot);
                    let sizes = shape.size + other.shape.size;
                    let difference = candidate.signature.least_difference(other.signature);
                    jaccard.is_reached((sizes - difference) / 2, sizes)
                });
                for &slot in &self.open_slots {
                    let earlier = index.row_at(slot);
                    if earlier < rows.start || !self.log.is_kept(earlier) {
                        continue;
                    }
                    if let Some(found) = self.verifier.compare(candidate.row, earlier)? {
                        // Another class may have an earlier match.
                        first = Some(found);
                        end = slot;
                        break;
                    }
                    match allowance.checked_sub(POSTINGS_PER_COMPARISON) {
                        Some(left) => allowance = left,
                        None => return Ok(Search::Declined),
                    }
                }
            }
        }
        Ok(Search::Done(first))
    }

    /// Tests every indexed row, where the lists are longer than the index.
    fn first_by_signature(
        &mut self,
        candidate: &Candidate<'_>,
        index: &Index,
        rows: Range<u32>,
    ) -> Result<Option<Match>, SetError> {
        self.job.check_cancelled()?;
        let jaccard = self.job.jaccard;
        let max_difference = jaccard.max_difference(candidate.size);
        for slot in index.slots_before(rows.start)..index.slots_before(rows.end) {
            #[cfg(test)]
            self.job.count_steps(1);
            let other = index.at(slot);
            let difference = candidate.signature.least_difference(other.signature);
            if difference > max_difference {
                continue;
            }

            let sizes = candidate.size + other.shape.size;
            let most_shared = ((sizes - difference) / 2).min(candidate.size);
            if jaccard.is_reached(most_shared, sizes)
                && self.log.is_kept(index.row_at(slot))
                && let Some(found) = self.verifier.compare(candidate.row, index.row_at(slot))?
            {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    fn first_in_lists(
        &mut self,
        candidate: &Candidate<'_>,
        index: &Index,
        mut lists: Lists<'_>,
        rows: Range<u32>,
    ) -> Result<Option<Match>, SetError> {
        let end = index.slots_before(rows.end);
        let mut width = FIRST_WINDOW_SLOTS;
        while let Some(start) = lists.next_slot()
            && start < end
        {
            self.job.check_cancelled()?;
            width = width.min(self.job.limits.window_slots as u32).min(end - start);
            self.window.move_to(start..start + width);
            self.filter_window(candidate, index, &mut lists);

            for &slot in self.window.sorted_open_slots() {
                let earlier = index.row_at(slot);
                if earlier >= rows.start
                    && self.log.is_kept(earlier)
                    && let Some(found) = self.verifier.compare(candidate.row, earlier)?
                {
                    return Ok(Some(found));
                }
            }
            width *= WINDOW_GROWTH;
        }
        Ok(None)
    }

    /// Leaves the slots open that no bound rules out.
    fn filter_window(&mut self, candidate: &Candidate<'_>, index: &Index, lists: &mut Lists<'_>) {
        for list in &mut lists.leading {
            *list = self.window.count_all(list);
        }
        #[cfg(test)]
        self.job.count_steps(std::mem::take(&mut self.window.steps));

        let jaccard = self.job.jaccard;
        let shape = jaccard.shape(candidate.size);
        let uncounted = lists.trailing.len() as u32;
        self.window.retain(|slot, count| {
            let other = index.at(slot);
            let sizes = shape.size + other.shape.size;
            let difference = candidate.signature.least_difference(other.signature);
            // The signature rules out nearly all short sets. Its branch is predictable, so the cache misses overlap.
            jaccard.is_reached((sizes - difference) / 2, sizes)
                && jaccard.prefixes_allow(count + uncounted, shape, other.shape)
                && jaccard.cores_allow(count, shape, other.shape)
        });
        if self.window.is_empty() {
            return;
        }

        for list in &lists.trailing {
            self.window.count_open(list);
        }
        self.window.retain(|slot, count| jaccard.prefixes_allow(count, shape, index.at(slot).shape));
    }
}
