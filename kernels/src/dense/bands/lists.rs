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
    /// Where each list starts, and where the last one ends.
    starts: Vec<ListStart>,
    list_of_row: OnceLock<Vec<u32>>,
}

/// A position among the rows and among the panels.
#[derive(Debug, Clone, Copy)]
struct ListStart {
    row: u32,
    panel: u32,
}

impl Members {
    /// Whether these are the parts of lists that hold each row once.
    pub(crate) fn are_valid(sizes: &[u32], rows: &[u32]) -> bool {
        let total: u64 = sizes.iter().map(|&size| u64::from(size)).sum();
        if total != rows.len() as u64 {
            return false;
        }

        let mut seen = RowMask::none(rows.len());
        for &row in rows {
            if seen.allows(row as usize) || seen.allow(row as usize).is_err() {
                return false;
            }
        }
        true
    }

    pub(crate) fn new(sizes: Vec<u32>, rows: Vec<u32>) -> Self {
        let mut next = ListStart { row: 0, panel: 0 };
        let mut starts = vec![next];
        for size in &sizes {
            next.row += size;
            next.panel += size.div_ceil(PANEL as u32);
            starts.push(next);
        }
        Self { sizes, rows, starts, list_of_row: OnceLock::new() }
    }

    pub(crate) fn of(&self, list: u32) -> &[u32] {
        &self.rows[self.starts[list as usize].row as usize..][..self.sizes[list as usize] as usize]
    }

    /// Each list has panels of its own.
    #[inline(always)]
    pub(super) fn panels_of(&self, list: u32) -> Range<u32> {
        self.starts[list as usize].panel..self.starts[list as usize + 1].panel
    }

    pub(super) fn panels(&self) -> u32 {
        self.starts[self.sizes.len()].panel
    }

    pub(super) fn list_of_panel(&self, panel: u32) -> u32 {
        self.starts.partition_point(|start| start.panel <= panel) as u32 - 1
    }

    pub(crate) fn list_of_row(&self) -> &[u32] {
        self.list_of_row.get_or_init(|| {
            let mut lists = vec![0; self.rows.len()];
            for list in 0..self.sizes.len() as u32 {
                for &row in self.of(list) {
                    lists[row as usize] = list;
                }
            }
            lists
        })
    }
}
