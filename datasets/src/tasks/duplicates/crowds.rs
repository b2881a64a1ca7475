//! Drops crowds of near copies before an approximate join, in which each would cost the square of its size.
//!
//! A few *probes* are compared with all open rows, exactly. A probe none of whose earlier partners is still open must be
//! kept, as in the exact answer. It drops its later partners, and no join needs to see any of them again. The first
//! probes come from a sample, and their partners are the crowds. Each further round probes the first open rows of those.
//!
//! So only rows are dropped that the exact answer drops too. Their kept row is a true partner, though not always the
//! first.

use std::cmp::Reverse;

use super::found::Duplicates;
use super::halving::spread_sample;
use super::joiner::Joiner;

/// A row with more partners than this is in a crowd.
const CROWD_PARTNERS: usize = if cfg!(test) { 8 } else { 512 };
/// A crowd that only its original shows must have this many rows for the square root of the table's.
const LOOSE_CROWD_FACTOR: usize = 8;
/// The sample has this many rows for the square root of their number, so it shows any crowd whose pairs outnumber them.
const SAMPLE_FACTOR: usize = 4;
/// A suspect is probed only if it has a few partners among every so many rows.
const SCREENING_STRETCH: usize = if cfg!(test) { 2 } else { 16 };
const MIN_SCREENED_PARTNERS: usize = 3;
const MAX_SUSPECTS: usize = 128;
/// Each round reads the whole table.
const MAX_ROUNDS: usize = 8;
/// The probes of a round are chosen among so many rows.
const MAX_CANDIDATES: usize = 2_048;
/// A round finds about so many partners for each open row at most.
const PARTNERS_PER_ROW: usize = 4;
/// In comparisons of two rows: the cost of reading a row for a round, and of a pair of a crowd in an approximate join.
const READING_COST: usize = 100;
const PAIR_COST: usize = 200;

/// A row, and the rows that it was paired with when they were open.
struct Probe {
    row: u32,
    /// Ascending, with their scores.
    partners: Vec<(u32, f64)>,
}

/// The open rows that are known to lie in crowds. Each list ascends.
#[derive(Default)]
struct Crowds(Vec<Vec<u32>>);

impl Duplicates {
    /// Settles the rows of crowds, and removes them from the ascending `open` rows.
    pub(super) fn drop_crowds<J: Joiner>(
        &mut self,
        joiner: &mut J,
        open: &mut Vec<u32>,
    ) -> Result<(), J::Error> {
        let mut waiting = crowded_probes(joiner, open)?;
        if waiting.is_empty() {
            return Ok(());
        }
        joiner.note_shortcut();

        let mut crowds = Crowds::default();
        let mut usual_partners = 0;
        for probe in &waiting {
            crowds.add(probe.rows().collect());
            usual_partners = usual_partners.max(probe.partners.len());
        }
        for round in 1.. {
            self.settle_probes(&mut waiting, open, &mut crowds);
            if round == MAX_ROUNDS {
                break;
            }
            let mut rows = unpaired(joiner, &crowds.first_rows())?;
            rows.retain(|row| waiting.binary_search_by_key(row, |probe| probe.row).is_err());
            rows.truncate(affordable_probes(open.len(), usual_partners));
            if rows.is_empty() || (rows.len() + READING_COST) * open.len() / PAIR_COST > crowds.pairs() {
                break;
            }

            let probes = probe(joiner, &rows, open)?;
            usual_partners = probes.iter().map(|probe| probe.partners.len()).sum::<usize>() / rows.len();
            waiting.extend(probes);
            waiting.sort_unstable_by_key(|probe| probe.row);
        }
        Ok(())
    }

    /// Keeps the ascending probes that are certain to be kept, and drops their partners. The others go on `waiting` for
    /// their earlier partners, which join the crowds.
    fn settle_probes(&mut self, waiting: &mut Vec<Probe>, open: &mut Vec<u32>, crowds: &mut Crowds) {
        let mut kept = Vec::new();
        waiting.retain(|probe| {
            if !self.is_kept(probe.row as usize) {
                return false;
            }
            // An earlier partner that was settled would have dropped it.
            let earlier = probe.rows().take_while(|&row| row <= probe.row);
            let unsettled = Vec::from_iter(earlier.filter(|&row| self.is_kept(row as usize)));
            if unsettled.len() > 1 {
                crowds.add(unsettled);
                return true;
            }

            for &(partner, score) in &probe.partners {
                self.drop_later(probe.row as usize, partner as usize, score);
            }
            kept.push(probe.row);
            false
        });

        let is_open = |row: &u32| self.is_kept(*row as usize) && kept.binary_search(row).is_err();
        open.retain(is_open);
        crowds.0.iter_mut().for_each(|crowd| crowd.retain(is_open));
        crowds.0.retain(|crowd| !crowd.is_empty());
    }
}

impl Probe {
    /// Its row and its partners, ascending.
    fn rows(&self) -> impl Iterator<Item = u32> {
        let (earlier, later) =
            self.partners.split_at(self.partners.partition_point(|&(row, _)| row < self.row));
        let row_of = |&(row, _): &(u32, f64)| row;
        earlier.iter().map(row_of).chain([self.row]).chain(later.iter().map(row_of))
    }
}

impl Crowds {
    /// Adds ascending rows, as one crowd with all that have the last or some others of them.
    fn add(&mut self, mut rows: Vec<u32>) {
        const CHECKED_ROWS: usize = 16;

        let checked = Vec::from_iter(rows.iter().rev().step_by(rows.len().div_ceil(CHECKED_ROWS)).copied());
        let overlaps = |crowd: &mut Vec<u32>| checked.iter().any(|row| crowd.binary_search(row).is_ok());
        rows.extend(self.0.extract_if(.., overlaps).flatten());
        // The stable sort merges runs in linear time.
        rows.sort();
        rows.dedup();
        self.0.push(rows);
    }

    /// The first rows of each crowd, ascending.
    fn first_rows(&self) -> Vec<u32> {
        let each = MAX_CANDIDATES.div_ceil(self.0.len().max(1));
        let mut rows = Vec::from_iter(self.0.iter().flat_map(|crowd| crowd.iter().take(each)).copied());
        rows.sort_unstable();
        rows.dedup();
        rows
    }

    /// The pairs of rows within each, whether they meet the threshold or come close.
    fn pairs(&self) -> usize {
        self.0.iter().map(|crowd| crowd.len().pow(2) / 2).sum()
    }
}

/// The probes that show a crowd, if there is one.
fn crowded_probes<J: Joiner>(joiner: &mut J, open: &[u32]) -> Result<Vec<Probe>, J::Error> {
    let suspects = suspects(joiner, open)?;
    let mut screened = probe(joiner, &suspects, &spread_sample(open, SCREENING_STRETCH))?;
    screened.retain(|probe| probe.partners.len() >= MIN_SCREENED_PARTNERS);
    let suspects = Vec::from_iter(screened.into_iter().map(|probe| probe.row));

    let (crowded, others): (Vec<_>, Vec<_>) =
        probe(joiner, &suspects, open)?.into_iter().partition(|probe| probe.partners.len() > CROWD_PARTNERS);
    if !crowded.is_empty() {
        return Ok(crowded);
    }

    // Copies of one row can all just miss each other. They are still candidates of the join, and each is nearest to
    // their original.
    let nearest = |probe: &Probe| {
        let order = |a: &&(u32, f64), b: &&(u32, f64)| joiner.nearest_first(a.1, b.1);
        probe.partners.iter().min_by(order).map(|&(row, _)| row)
    };
    let mut originals = Vec::from_iter(others.iter().filter_map(nearest));
    originals.sort_unstable();
    originals.dedup();
    let mut probes = probe(joiner, &originals, open)?;
    probes.retain(|probe| probe.partners.len() > CROWD_PARTNERS.max(LOOSE_CROWD_FACTOR * open.len().isqrt()));
    Ok(probes)
}

fn affordable_probes(open_rows: usize, partners: usize) -> usize {
    (PARTNERS_PER_ROW * open_rows / partners.max(1)).max(1)
}

/// Ascending rows of a sample that have the most partners in it. Of those that one sampled row would drop, only the one
/// with the most is taken.
fn suspects<J: Joiner>(joiner: &mut J, open: &[u32]) -> Result<Vec<u32>, J::Error> {
    let stretch = (open.len().isqrt() / SAMPLE_FACTOR).max(1);
    let sample = spread_sample(open, stretch);
    let mut partners = vec![0; sample.len()];
    let mut kept = Vec::from_iter(0..sample.len());
    joiner.pairs_among(0.0, &sample, None, &mut |left, right, _| {
        let [left, right] = [left, right].map(|row| position_of(&sample, row));
        partners[left] += 1;
        partners[right] += 1;
        if kept[left] == left && kept[right] == right {
            kept[right] = left;
        }
    })?;

    let mut suspects = Vec::from_iter((0..sample.len()).filter(|&at| partners[at] > 0));
    suspects.sort_by_key(|&at| Reverse(partners[at]));
    let mut is_taken = vec![false; sample.len()];
    suspects.retain(|&at| !std::mem::replace(&mut is_taken[kept[at]], true));

    let most = suspects.first().map_or(0, |&at| partners[at] * stretch);
    suspects.truncate(affordable_probes(open.len(), most).min(MAX_SUSPECTS));
    suspects.sort_unstable();
    Ok(suspects.into_iter().map(|at| sample[at]).collect())
}

/// The ascending rows that would be kept if there were no others. They are taken in growing runs, so that a tight crowd
/// lists few pairs.
fn unpaired<J: Joiner>(joiner: &mut J, mut rows: &[u32]) -> Result<Vec<u32>, J::Error> {
    const FIRST_RUN: usize = 32;
    const GROWTH: usize = 4;

    let mut kept = Vec::new();
    let mut run_len = FIRST_RUN;
    while let Some(run) = rows.split_off(..run_len.min(rows.len())).filter(|run| !run.is_empty()) {
        let mut stays = vec![true; run.len()];
        if !kept.is_empty() {
            joiner.exact_pairs_between(&kept, run, &mut |_, row, _| stays[position_of(run, row)] = false)?;
        }

        let rest = Vec::from_iter(run.iter().zip(stays).filter(|&(_, stays)| stays).map(|(&row, _)| row));
        let mut stays = vec![true; rest.len()];
        joiner.pairs_among(0.0, &rest, None, &mut |left, right, _| {
            stays[position_of(&rest, right)] &= !stays[position_of(&rest, left)];
        })?;
        kept.extend(rest.iter().zip(stays).filter(|&(_, stays)| stays).map(|(&row, _)| row));
        run_len *= GROWTH;
    }
    Ok(kept)
}

fn probe<J: Joiner>(joiner: &mut J, rows: &[u32], open: &[u32]) -> Result<Vec<Probe>, J::Error> {
    let mut probes = Vec::from_iter(rows.iter().map(|&row| Probe { row, partners: Vec::new() }));
    if !rows.is_empty() {
        joiner.exact_pairs_between(rows, open, &mut |row, partner, score| {
            if row != partner {
                probes[position_of(rows, row)].partners.push((partner as u32, score));
            }
        })?;
    }
    Ok(probes)
}

fn position_of(rows: &[u32], row: usize) -> usize {
    rows.partition_point(|&other| (other as usize) < row)
}
