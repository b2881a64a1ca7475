//! The similarity of an earlier state to the tip, estimated from recent deltas. Never used for validation.

use tensor_kernels::DeltaSum;

use crate::apply::Window;
use crate::chain::TensorChain;
use crate::error::ChainError;
use crate::primitives::ids::Height;

/// Number of recent supplied deltas to use. Bounded because no block can be validated meanwhile.
const LATEST: usize = 1_024;

impl TensorChain {
    /// The similarity of the state at `height` to the state at the tip, from 0 to 1.
    ///
    /// It is (cos + 1) / 2 for two sums of the most recent caller-supplied deltas: one up to `height` and one up to the
    /// tip. It is 0.5 if either sum is zero. Deltas up to the horizon of a pruned chain do not count.
    ///
    /// # Errors
    /// The chain is not initialized, or storage cannot be read.
    pub fn state_similarity(&self, height: Height) -> Result<f64, ChainError> {
        let ledger = self.ledger()?;
        let dim = ledger.embedding_dim();
        let (there, here) = {
            let mut head = ledger.lock_head();
            let start = Window::start(head.tip.height).max(head.horizon);
            ledger.store().recall_deltas(&mut head, start)?;
            let rows = head.deltas.first_row_after(start)..head.deltas.window().rows().end;
            let latest: Vec<_> = rows.rev().take(LATEST).filter_map(|row| head.deltas.get(row)).collect();
            let up_to = |height| latest.iter().filter(move |(at, _)| *at <= height).map(|(_, delta)| delta);
            (DeltaSum::of(dim, up_to(height))?, DeltaSum::of(dim, up_to(head.tip.height))?)
        };
        Ok((there.to_sparse()?.cosine_similarity(&here.to_sparse()?)? + 1.0) / 2.0)
    }
}
