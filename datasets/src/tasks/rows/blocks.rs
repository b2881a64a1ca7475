//! Blocks: the sets of rows that are compared with each other.

use std::io;

use tensor_kernels::Threads;

use super::view::RowsView;
use crate::files::Rows;
use crate::memory::check_memory;

/// The rows that a task compares: those of one table with each other, or with those of a second.
#[derive(Debug, Clone, Copy)]
pub struct Tables<'a> {
    pub first: RowsView<'a>,
    pub second: Option<RowsView<'a>>,
    /// Without blocks, all rows are compared.
    pub blocks: Option<&'a [Block]>,
}

impl<'a> Tables<'a> {
    pub(crate) fn block_rows(self) -> impl Iterator<Item = BlockRows<'a>> {
        let rows_of = move |block: Option<&'a Block>| BlockRows {
            first: Selection { table: self.first, listed: block.map(|block| &*block.first) },
            second: self.second.map(|table| Selection { table, listed: block.map(|block| &*block.second) }),
        };
        let whole = self.blocks.is_none().then(|| rows_of(None));
        self.blocks.unwrap_or_default().iter().map(Some).map(rows_of).chain(whole)
    }
}

/// The rows of one or two tables that have the same key, ascending.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Block {
    /// Rows of the first table.
    pub first: Vec<u32>,
    /// Rows of the second.
    pub second: Vec<u32>,
}

impl Block {
    /// Leaves out some rows of each table, given in ascending order.
    pub fn remove(&mut self, first: &[usize], second: &[usize]) {
        self.first.retain(|&row| first.binary_search(&(row as usize)).is_err());
        self.second.retain(|&row| second.binary_search(&(row as usize)).is_err());
    }

    /// One block of all rows.
    pub fn whole(first: usize, second: usize) -> io::Result<Self> {
        check_memory(4 * (first + second) as u64)?;
        let all = |rows: usize| u32::try_from(rows).map(|rows| (0..rows).collect()).map_err(io::Error::other);
        Ok(Self { first: all(first)?, second: all(second)? })
    }
}

/// The blocks of two tables with a key for each row, in the order of their first rows. Rows of the second table whose
/// key the first lacks are in none.
pub fn blocks<K: AsRef<str>>(first: &[K], second: &[K]) -> io::Result<Vec<Block>> {
    check_memory(160 * first.len() as u64 + 8 * second.len() as u64)?;
    let mut numbers = foldhash::HashMap::<&str, usize>::default();
    let mut blocks = Vec::<Block>::new();
    for (row, key) in (0..).zip(first) {
        let number = *numbers.entry(key.as_ref()).or_insert(blocks.len());
        if number == blocks.len() {
            blocks.push(Block::default());
        }
        blocks[number].first.push(row);
    }
    for (row, key) in (0..).zip(second) {
        if let Some(&number) = numbers.get(key.as_ref()) {
            blocks[number].second.push(row);
        }
    }
    Ok(blocks)
}

/// The rows of one block in each table.
#[derive(Clone, Copy)]
pub(crate) struct BlockRows<'a> {
    pub(crate) first: Selection<'a>,
    pub(crate) second: Option<Selection<'a>>,
}

impl BlockRows<'_> {
    /// Whether there are two rows to compare.
    pub(crate) fn has_pairs(self) -> bool {
        match self.second {
            Some(second) => self.first.len() > 0 && second.len() > 0,
            None => self.first.len() > 1,
        }
    }
}

/// Some rows of a table.
#[derive(Clone, Copy)]
pub(crate) struct Selection<'a> {
    pub(crate) table: RowsView<'a>,
    /// Their ascending numbers; `None` for all rows.
    listed: Option<&'a [u32]>,
}

impl<'a> Selection<'a> {
    pub(crate) const fn all(table: RowsView<'a>) -> Self {
        Self { table, listed: None }
    }

    /// `rows` must ascend.
    pub(crate) fn new(table: RowsView<'a>, rows: &'a [u32]) -> Self {
        Self { table, listed: Some(rows).filter(|rows| rows.len() != table.rows()) }
    }

    pub(crate) fn len(self) -> usize {
        self.listed.map_or(self.table.rows(), <[u32]>::len)
    }

    /// The number in the table of the row at this position.
    #[inline]
    pub(crate) fn row(self, position: u32) -> u32 {
        self.listed.map_or(position, |rows| rows[position as usize])
    }

    /// The numbers of all its rows.
    pub(crate) fn rows(self) -> impl Iterator<Item = u32> {
        (0..self.len() as u32).map(move |position| self.row(position))
    }
}

/// The rows of a [`Selection`] side by side. They are copied unless they are the whole table.
pub(crate) struct Subset<'a> {
    table: RowsView<'a>,
    copy: Option<Rows>,
}

impl<'a> Subset<'a> {
    pub(crate) fn new(Selection { table, listed }: Selection<'a>, threads: Threads) -> io::Result<Self> {
        let copy = match listed {
            Some(rows) => table.select(rows, threads)?,
            None => None,
        };
        Ok(Self { table, copy })
    }

    pub(crate) fn view(&self) -> RowsView<'_> {
        self.copy.as_ref().map_or(self.table, Into::into)
    }
}
