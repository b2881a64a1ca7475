//! The pairs and duplicates behind `pairs` and `dedupe`.

use std::io;

use tensor_datasets::matching::{
    Block, Duplicates, JoinOptions, Joiner, Pair, RowsView, can_approximate_join, join,
};
use tensor_kernels::{RecallTarget, ScoredPair, Threads, Threshold};

use super::comparison::Comparison;
use super::input::Input;
use super::recall_hint::{ExactCall, RECALL_OF_PAIRS};
use crate::exit::Failure;

/// Up to and including this threshold, the commands pair empty rows too, and print the scores of a search.
const LOW_THRESHOLD: f64 = 1e-4;

impl Comparison<'_> {
    /// Calls `visit(left, right, score)` for each pair within the threshold, in ascending order. Without `right`, the
    /// rows of `left` are paired with each other, the lower one first.
    pub(super) fn join(
        &mut self,
        left: RowsView<'_>,
        right: Option<RowsView<'_>>,
        threshold: Threshold,
        visit: &mut (dyn FnMut(usize, usize, f64) -> Result<(), Failure> + '_),
    ) -> Result<(), Failure> {
        let mut options = JoinOptions::new(self.criteria.metric.into(), threshold);
        options.skip_empty_rows = threshold.to_f64() > LOW_THRESHOLD;
        options.search_sparse_rows = threshold.to_f64() <= LOW_THRESHOLD;
        options.recall = self.criteria.recall;
        let mut sink = |pairs: &[ScoredPair]| {
            pairs.iter().try_for_each(|pair| visit(pair.left as usize, pair.right as usize, pair.score))
        };

        let target = RecallTarget::new(RECALL_OF_PAIRS)?;
        if options.recall.is_some() || !can_approximate_join(left, right, &options, target) {
            return join(self.kernels, self, left, right, &options, &mut sink);
        }

        let control = self.kernels.control().cloned().unwrap_or_default();
        let kernels = self.kernels.with_control(&control);
        let progress = || control.progress().fraction();
        let call = ExactCall { target, later_work: self.later_work(left, right), progress: &progress };
        self.hint().watch(&call, || join(&kernels, self, left, right, &options, &mut sink))
    }

    /// Which rows of each block are duplicates of which.
    pub(super) fn duplicates(
        &mut self,
        input: &Input,
        blocks: &[Block],
        threshold: Threshold,
        chains: bool,
    ) -> Result<Duplicates, Failure> {
        let mut found = Duplicates::new(input.rows()).map_err(input.too_large())?;
        for block in blocks {
            self.begin_block(block);
            found.add_block(
                &mut Within { comparison: self, input, threshold },
                input.view(),
                &block.first,
                chains,
            )?;
        }
        Ok(found)
    }

    /// The same duplicates, each with its nearest kept row.
    pub(super) fn nearest_kept(
        &mut self,
        input: &Input,
        blocks: &[Block],
        threshold: Threshold,
        found: &Duplicates,
    ) -> Result<Duplicates, Failure> {
        input.check_memory(20 * input.rows() as u64, "the nearest rows")?;
        let mut nearest = found.clone();
        let metric = self.criteria.metric.into();
        let mut joiner = Within { comparison: self, input, threshold };
        for block in blocks {
            nearest.assign_nearest(&mut joiner, input.view(), &block.first, metric)?;
        }
        Ok(nearest)
    }
}

/// Joins rows of one file.
struct Within<'a, 'b> {
    comparison: &'a mut Comparison<'b>,
    input: &'a Input,
    threshold: Threshold,
}

impl Joiner for Within<'_, '_> {
    type Error = Failure;

    fn pairs(
        &mut self,
        left: RowsView<'_>,
        right: Option<RowsView<'_>>,
        pair: &mut Pair<'_>,
    ) -> Result<(), Failure> {
        self.comparison.join(left, right, self.threshold, &mut |left, right, score| {
            pair(left, right, score);
            Ok(())
        })
    }

    fn begin_pass(&mut self, share: f64) {
        self.comparison.begin_pass(share);
    }

    fn threads(&self) -> Threads {
        Threads::from_count(self.comparison.kernels.threads())
    }

    fn too_large(&self, error: io::Error) -> Failure {
        self.input.failure(error)
    }
}
