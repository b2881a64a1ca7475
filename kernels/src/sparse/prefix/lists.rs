//! Inverted lists of the prefixes of coded rows.

use std::ops::Range;

use rayon::prelude::*;

use super::ranks::UNSHARED;
use super::rows::{CodedEntry, CodedRows, mass_of};
use crate::platform::aligned::AlignedBuf;
use crate::types::Cancellation;
use crate::types::helpers::buckets::{Buckets, Scatter};

/// A part has at least this many entries for each rank, so that its directory stays small beside them.
const MIN_ENTRIES_PER_RANK: usize = 4;

#[derive(Clone, Copy, Default, bytemuck::Zeroable, bytemuck::Pod)]
#[repr(C)]
struct PrefixPosting {
    row: u32,
    /// The position of the list's column among all entries.
    at: u32,
    /// That of the row's entries from there on.
    mass: u32,
}

/// A row in the list that is being joined.
#[derive(Clone, Copy, Default)]
pub(super) struct Member<'a> {
    pub(super) entries: &'a [CodedEntry],
    pub(super) row: u32,
    /// The position of the list's column in `entries`.
    at: u32,
    /// That of the [`suffix`](Self::suffix).
    pub(super) mass: u32,
    pub(super) cutoff: u32,
}

impl<'a> Member<'a> {
    /// The entries before the list's column.
    #[inline(always)]
    pub(super) fn earlier(&self) -> &'a [CodedEntry] {
        &self.entries[..self.at as usize]
    }

    /// The rank of the last of those, or [`UNSHARED`].
    #[inline(always)]
    pub(super) fn previous_rank(&self) -> u32 {
        let previous = self.entries[self.at.saturating_sub(1) as usize];
        std::hint::select_unpredictable(self.at > 0, previous.rank(), UNSHARED)
    }

    /// The suffix with the entry before it.
    #[inline(always)]
    pub(super) fn tested_entries(&self) -> &'a [CodedEntry] {
        &self.entries[self.at.saturating_sub(1) as usize..]
    }

    /// The entries from the list's column on.
    #[inline(always)]
    pub(super) fn suffix(&self) -> &'a [CodedEntry] {
        &self.entries[self.at as usize..]
    }

    /// The entries after the list's column.
    #[inline(always)]
    pub(super) fn later(&self) -> &'a [CodedEntry] {
        &self.entries[self.at as usize + 1..]
    }
}

/// For each rank, the rows that have enough mass from that column on.
pub(super) struct PrefixLists {
    pub(super) rows: CodedRows,
    parts: Vec<ListPart>,
}

/// The lists of consecutive rows, which one thread builds.
struct ListPart {
    buckets: Buckets,
    postings: AlignedBuf<PrefixPosting>,
}

impl PrefixLists {
    pub(super) fn new(rows: CodedRows, ranks: usize, least_mass: u32, cancellation: &Cancellation) -> Self {
        let count =
            (rows.entries.len() / ranks / MIN_ENTRIES_PER_RANK).clamp(1, rayon::current_num_threads());
        let build = |part| {
            let some = part * rows.len() / count..(part + 1) * rows.len() / count;
            ListPart::new(&rows, some, ranks, least_mass, cancellation)
        };
        let parts = (0..count).into_par_iter().filter_map(build).collect();
        Self { rows, parts }
    }

    pub(super) fn list_len(&self, rank: u32) -> usize {
        self.parts.iter().map(|part| part.buckets.range(rank).len()).sum()
    }

    /// The number of postings, and of the entries in all their suffixes.
    pub(super) fn size(&self) -> (usize, usize) {
        let postings = self.parts.iter().flat_map(|part| part.postings.iter());
        let suffix_lens =
            postings.map(|posting| (self.rows.starts[posting.row as usize + 1] - posting.at) as usize);
        (suffix_lens.clone().count(), suffix_lens.sum())
    }

    /// Replaces `members` by those of these rows that are in a list.
    pub(super) fn read<'a>(
        &'a self,
        rank: u32,
        rows: Range<usize>,
        cutoff: impl Fn(u32) -> u32,
        members: &mut Vec<Member<'a>>,
    ) {
        let entries = &self.rows.entries[..];
        members.clear();
        for part in &self.parts {
            let list = &part.postings[part.buckets.range(rank)];
            let wanted = list.iter().filter(|posting| rows.contains(&(posting.row as usize)));
            members.extend(wanted.map(|&PrefixPosting { row, at, mass }| {
                let start = self.rows.starts[row as usize];
                let end = self.rows.starts[row as usize + 1];
                Member {
                    entries: &entries[start as usize..end as usize],
                    row,
                    at: at - start,
                    mass,
                    cutoff: cutoff(row),
                }
            }));
        }
    }
}

impl ListPart {
    /// `None` if the call is cancelled.
    fn new(
        rows: &CodedRows,
        some: Range<usize>,
        ranks: usize,
        least_mass: u32,
        cancellation: &Cancellation,
    ) -> Option<Self> {
        let some = some.take_while(|_| !cancellation.is_cancelled());
        let mut lens = vec![0; ranks];
        for row in some.clone() {
            for_each_posting(rows, row, least_mass, |rank, _| lens[rank as usize] += 1);
        }

        let mut buckets = Buckets::of_lens(&lens);
        let mut postings = AlignedBuf::zeroed(lens.iter().sum::<u32>() as usize);
        let mut scatter = Scatter::new(&mut postings);
        for row in some {
            for_each_posting(rows, row, least_mass, |rank, posting| {
                scatter.put(buckets.place(rank), posting)
            });
        }
        drop(scatter);

        if cancellation.is_cancelled() { None } else { Some(Self { buckets, postings }) }
    }
}

/// Visits the prefix of a row, with the rank of each posting.
#[inline(always)]
fn for_each_posting(
    rows: &CodedRows,
    row: usize,
    least_mass: u32,
    mut visit: impl FnMut(u32, PrefixPosting),
) {
    let entries = rows.row(row);
    let mut mass = mass_of(entries);
    for (entry, at) in entries.iter().zip(rows.starts[row]..) {
        if mass < least_mass {
            break;
        }
        if entry.rank() != UNSHARED {
            visit(entry.rank(), PrefixPosting { row: row as u32, at, mass });
        }
        mass -= entry.mass();
    }
}
