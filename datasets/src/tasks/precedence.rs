//! Which of two duplicates stays: a row of an older table, or else the preferred one, or else the first.
//!
//! A search for duplicates keeps the earlier of two rows. So it gets the rows by their *positions*: the older ones
//! first, and then the others in the preferred order. A result has their *numbers*, in which the older rows come last.

use std::io;

use super::rows::Block;
use crate::memory::check_memory;

/// The default keeps the first row.
#[derive(Debug, Clone, Copy, Default)]
pub struct Precedence<'a> {
    /// The rows of an older table. They are never dropped, not even for each other.
    pub older_rows: usize,
    /// All other rows, the most preferred first.
    pub order: Option<&'a [u32]>,
}

impl Precedence<'_> {
    /// Whether the position of each row is its number.
    pub(super) fn is_plain(self) -> bool {
        self.older_rows == 0 && self.order.is_none_or(<[u32]>::is_sorted)
    }

    /// The number of the row at a position, if there are so many `rows` beside the older ones.
    #[inline]
    pub(super) fn number(self, position: u32, rows: usize) -> u32 {
        match (position as usize).checked_sub(self.older_rows) {
            None => rows as u32 + position,
            Some(own) => self.order.map_or(own as u32, |order| order[own]),
        }
    }

    /// The number at each position, of so many rows with the older ones.
    pub(super) fn numbers(self, all_rows: usize) -> io::Result<Vec<u32>> {
        check_memory(12 * all_rows as u64)?;
        let end = u32::try_from(all_rows).map_err(io::Error::other)?;
        Ok((0..end).map(|position| self.number(position, all_rows - self.older_rows)).collect())
    }

    /// The ascending positions of the rows of each block, whose `second` rows count within the older table.
    pub(super) fn blocks(self, blocks: &[Block], numbers: &[u32]) -> Vec<Block> {
        let mut positions = vec![0; numbers.len()];
        for (position, &number) in (0..).zip(numbers) {
            positions[number as usize] = position;
        }

        let arranged = |block: &Block| {
            let own = block.first.iter().map(|&number| positions[number as usize]);
            let mut first = Vec::from_iter(block.second.iter().copied().chain(own));
            first.sort_unstable();
            Block { first, second: Vec::new() }
        };
        blocks.iter().map(arranged).collect()
    }

    /// For each row that is not older, the number of the row that stays for it, which may be its own.
    ///
    /// `first_equal` has the older rows and then the others, each with the first there that equals it.
    pub(super) fn kept_among_equal(self, first_equal: &[u32]) -> Vec<u32> {
        let rows = first_equal.len() - self.older_rows;
        let mut kept_of_group = vec![u32::MAX; first_equal.len()];
        let mut kept = vec![0; rows];
        for position in 0..first_equal.len() as u32 {
            let number = self.number(position, rows);
            let is_older = number as usize >= rows;
            let group =
                first_equal[if is_older { position as usize } else { self.older_rows + number as usize }];

            let of_group = &mut kept_of_group[group as usize];
            if *of_group == u32::MAX {
                *of_group = number;
            }
            if !is_older {
                kept[number as usize] = *of_group;
            }
        }
        kept
    }
}
