//! Numbers the columns that occur in a batch, so that a dimension of four billion costs nothing.

use std::borrow::Cow;

use rayon::prelude::*;

use crate::platform::pool::threads_for;
use crate::types::SparseBatch;
use crate::types::helpers::buckets::Buckets;

/// Numbers in the order of the columns.
pub(crate) enum Columns {
    /// Each of this many columns is its own number.
    Direct(usize),
    /// A column's number is its position in `used`. Its high bits say where to look.
    Ranked { used: Vec<u32>, directory: Buckets, shift: u32 },
}

/// The number of a column that does not occur.
pub(crate) const NOWHERE: u32 = u32::MAX;

/// Columns are their own numbers up to a dimension of this many for each entry, plus [`DIRECT_BASE_DIM`].
const DIRECT_DIM_PER_ENTRY: usize = 4;
const DIRECT_BASE_DIM: usize = 1_024;
/// Above this dimension, a vocabulary renumbers the columns if most of them are unused.
const SMALL_DIM: usize = 1 << 15;

/// The fewest entries that are worth a thread.
const TASK_ENTRIES: usize = 1 << 16;

impl Columns {
    /// Direct where the dimension is small beside the entries.
    pub(crate) fn new(dim: u32, indices: &[u32]) -> Self {
        if dim as usize <= DIRECT_DIM_PER_ENTRY * indices.len() + DIRECT_BASE_DIM {
            return Self::Direct(dim as usize);
        }

        let mut used = indices.to_vec();
        used.sort_unstable();
        used.dedup();
        Self::ranked(used)
    }

    /// The same where the dimension is not known.
    pub(crate) fn of_entries(indices: &[u32]) -> Self {
        let greatest = |part: &[u32]| part.iter().copied().max();
        let last = match threads_for(indices.len()) {
            1 => greatest(indices),
            _ => indices.par_chunks(TASK_ENTRIES).filter_map(greatest).max(),
        };
        Self::new(last.map_or(0, |last| last + 1), indices)
    }

    fn ranked(mut used: Vec<u32>) -> Self {
        used.shrink_to_fit();
        let last = used.last().copied().unwrap_or(0);
        let shift = (last / used.len().max(1) as u32).max(1).ilog2();

        let keys = used.iter().map(|column| column >> shift);
        let mut directory = Buckets::of_keys((last >> shift) as usize + 1, keys.clone());
        for key in keys {
            directory.place(key);
        }
        Self::Ranked { used, directory, shift }
    }

    pub(crate) fn count(&self) -> usize {
        match self {
            Self::Direct(count) => *count,
            Self::Ranked { used, .. } => used.len(),
        }
    }

    #[inline]
    pub(crate) fn number(&self, column: u32) -> u32 {
        match self {
            Self::Direct(_) => column,
            Self::Ranked { used, .. } if used.last().is_none_or(|&last| column > last) => NOWHERE,
            Self::Ranked { used, directory, shift } => {
                let near = directory.range(column >> shift);
                match used[near.clone()].binary_search(&column) {
                    Ok(at) => (near.start + at) as u32,
                    Err(_) => NOWHERE,
                }
            }
        }
    }

    /// The number of each entry's column, or [`NOWHERE`].
    pub(crate) fn of<'a>(&self, indices: &'a [u32]) -> Cow<'a, [u32]> {
        match self {
            Self::Direct(_) => Cow::Borrowed(indices),
            Self::Ranked { .. } => indices.iter().map(|&column| self.number(column)).collect(),
        }
    }

    /// How often each column occurs, by its number.
    pub(crate) fn count_on_all_threads(&self, indices: &[u32]) -> Vec<u32> {
        self.add_parts(indices, &|part| self.counts_in_part(&self.of(part)))
    }

    /// How often each number occurs.
    pub(crate) fn counts(&self, numbers: &[u32]) -> Vec<u32> {
        match threads_for(numbers.len()) {
            1 => self.counts_in_part(numbers),
            _ => self.add_parts(numbers, &|part| self.counts_in_part(part)),
        }
    }

    fn add_parts(&self, entries: &[u32], counts: &(dyn Fn(&[u32]) -> Vec<u32> + Sync)) -> Vec<u32> {
        // Each part has a table of its own, which should not be larger than the part.
        let part_len =
            entries.len().div_ceil(rayon::current_num_threads()).max(self.count()).max(TASK_ENTRIES);
        let add = |a: Vec<u32>, b: Vec<u32>| a.into_iter().zip(b).map(|(a, b)| a + b).collect();
        entries.par_chunks(part_len).map(counts).reduce_with(add).unwrap_or_else(|| counts(&[]))
    }

    fn counts_in_part(&self, numbers: &[u32]) -> Vec<u32> {
        let mut counts = vec![0; self.count()];
        for &number in numbers {
            if let Some(count) = counts.get_mut(number as usize) {
                *count += 1;
            }
        }
        counts
    }
}

/// The columns of one batch, numbered with few gaps, and counted.
pub(crate) struct Vocabulary {
    columns: Columns,
    /// The number of each entry's column, unless that is the column itself.
    entries: Option<Vec<u32>>,
    /// The rows that have each column, by its number.
    pub(crate) counts: Vec<u32>,
}

impl Vocabulary {
    pub(crate) fn of(rows: &SparseBatch<'_>) -> Self {
        let mut columns = Columns::new(rows.dim(), rows.indices());
        if let Columns::Direct(dim) = columns {
            let counts = columns.counts(rows.indices());
            let used = (0..rows.dim()).filter(|&column| counts[column as usize] > 0);
            if dim <= SMALL_DIM || 2 * used.clone().count() >= dim {
                return Self { columns, entries: None, counts };
            }
            columns = Columns::ranked(used.collect());
        }

        let entries = columns.of(rows.indices()).into_owned();
        Self { counts: columns.counts(&entries), columns, entries: Some(entries) }
    }

    /// More than any number.
    pub(crate) const fn len(&self) -> usize {
        self.counts.len()
    }

    /// The number of each column, or [`NOWHERE`].
    pub(crate) fn numbers<'a>(&self, columns: &'a [u32]) -> Cow<'a, [u32]> {
        self.columns.of(columns)
    }

    /// The number of a column, if a row has it.
    #[inline]
    pub(crate) fn find(&self, column: u32) -> Option<u32> {
        let number = self.columns.number(column);
        match self.counts.get(number as usize) {
            None | Some(0) => None,
            Some(_) => Some(number),
        }
    }

    /// The rows that have a column.
    #[inline]
    pub(crate) fn count(&self, column: u32) -> usize {
        self.counts.get(self.columns.number(column) as usize).map_or(0, |&count| count as usize)
    }

    /// The numbers of all entries of the batch that this was made of.
    pub(crate) fn entries<'a>(&'a self, rows: &'a SparseBatch<'_>) -> &'a [u32] {
        self.entries.as_deref().unwrap_or(rows.indices())
    }
}
