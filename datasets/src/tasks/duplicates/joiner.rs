//! The joins that finding duplicates asks for, each on some rows of a table.

use std::io;

use tensor_kernels::{Kernels, Threads};

use crate::tasks::frontend::Frontend;
use crate::tasks::pairs::{PairOptions, pairs_in_block};
use crate::tasks::rows::{BlockRows, RowsView, Selection};
use crate::tasks::task::Task;

/// Takes a pair of rows and its score.
pub(super) type Pair<'a> = dyn FnMut(usize, usize, f64) + 'a;

/// Finds the pairs within a threshold. Tests have joiners that count their comparisons, or miss a pair.
pub(super) trait Joiner {
    type Error;

    /// Gives all pairs between two ascending lists of `rows`, in ascending order. Without `right`, the rows of `left` are
    /// paired with each other, the lower first. This join is about the `share` of all work on the block.
    fn pairs_among(
        &mut self,
        share: f64,
        rows: RowsView<'_>,
        left: &[u32],
        right: Option<&[u32]>,
        pair: &mut Pair<'_>,
    ) -> Result<(), Self::Error>;

    /// The error for a list or a copy that does not fit in memory.
    fn too_large(&self, error: io::Error) -> Self::Error;

    /// The most threads that may hash rows.
    fn threads(&self) -> Threads {
        Threads::from_count(1)
    }
}

/// Joins rows of one block with the kernels.
pub(super) struct BlockJoiner<'a, 't, F> {
    task: &'a mut Task<'t, F>,
    kernels: &'a Kernels,
    options: &'a PairOptions,
    /// The share of the block's work that no join has taken yet.
    share_left: f64,
}

impl<'a, 't, F> BlockJoiner<'a, 't, F> {
    pub(super) const fn new(
        task: &'a mut Task<'t, F>,
        kernels: &'a Kernels,
        options: &'a PairOptions,
    ) -> Self {
        Self { task, kernels, options, share_left: 1.0 }
    }
}

impl<F: Frontend> Joiner for BlockJoiner<'_, '_, F> {
    type Error = F::Error;

    fn pairs_among(
        &mut self,
        share: f64,
        rows: RowsView<'_>,
        left: &[u32],
        right: Option<&[u32]>,
        pair: &mut Pair<'_>,
    ) -> Result<(), F::Error> {
        let kernels = self.kernels.part(share / self.share_left);
        self.share_left -= share;

        let block = BlockRows {
            first: Selection::new(rows, left),
            second: right.map(|right| Selection::new(rows, right)),
        };
        pairs_in_block(self.task, &kernels, block, self.options, &mut |pairs| {
            for found in pairs {
                pair(found.left as usize, found.right as usize, found.score);
            }
            Ok(())
        })
    }

    fn too_large(&self, error: io::Error) -> F::Error {
        self.task.frontend.too_large(error)
    }

    fn threads(&self) -> Threads {
        self.task.threads
    }
}
