//! The IVF lists of some rows, and those that a query probes.

use std::ops::Range;
use std::sync::OnceLock;

use super::Located;
use crate::coding::PANEL;
use crate::types::RowMask;

/// The lists that one query searches, in no particular order.
pub(crate) struct Probe {
    pub(crate) lists: Vec<u32>,
    /// What choosing them has computed, at a level with SIMD.
    pub(crate) located: Option<Located>,
}

/// The rows of each list.
#[derive(Debug)]
pub(crate) struct Members {
    pub(crate) sizes: Vec<u32>,
    /// List by list.
    pub(crate) rows: Vec<u32>,
    /// Where each list starts among the rows and among the panels, and where the last one ends.
    starts: Vec<[u32; 2]>,
    list_of_row: OnceLock<Vec<u32>>,
}

impl Members {
    /// Whether these are the parts of lists that hold each row once.
    pub(crate) fn are_valid(sizes: &[u32], rows: &[u32]) -> bool {
        let mut seen = RowMask::none(rows.len());
        sizes.iter().map(|&size| u64::from(size)).sum::<u64>() == rows.len() as u64
            && rows.iter().all(|&row| !seen.allows(row as usize) && seen.allow(row as usize).is_ok())
    }

    pub(crate) fn new(sizes: Vec<u32>, rows: Vec<u32>) -> Self {
        let mut starts = vec![[0; 2]];
        for (list, size) in sizes.iter().enumerate() {
            starts.push([starts[list][0] + size, starts[list][1] + size.div_ceil(PANEL as u32)]);
        }
        Self { sizes, rows, starts, list_of_row: OnceLock::new() }
    }

    pub(crate) fn of(&self, list: u32) -> &[u32] {
        &self.rows[self.starts[list as usize][0] as usize..][..self.sizes[list as usize] as usize]
    }

    /// Each list has panels of its own.
    #[inline(always)]
    pub(super) fn panels_of(&self, list: u32) -> Range<u32> {
        self.starts[list as usize][1]..self.starts[list as usize + 1][1]
    }

    pub(super) fn panels(&self) -> u32 {
        self.starts[self.sizes.len()][1]
    }

    pub(super) fn list_of_panel(&self, panel: u32) -> u32 {
        self.starts.partition_point(|start| start[1] <= panel) as u32 - 1
    }

    pub(crate) fn list_of_row(&self) -> &[u32] {
        self.list_of_row.get_or_init(|| {
            let mut lists = vec![0; self.rows.len()];
            (0..self.sizes.len() as u32)
                .for_each(|list| self.of(list).iter().for_each(|&row| lists[row as usize] = list));
            lists
        })
    }
}
