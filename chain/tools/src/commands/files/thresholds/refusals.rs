//! Finds the transactions that a chain would refuse for their deltas, without a chain.

use std::collections::BTreeMap;

use tensor_kernels::{DeltaVector, DeltaWindow, KernelError, Kernels, Thresholds};

use crate::progress::Progress;

/// The most deltas in one call of the kernel, like those of a block.
const BLOCK: usize = 256;

/// How transactions overlap in time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Concurrency {
    /// So many begin together, once the previous group has ended.
    Groups(usize),
    /// So many are open at any time: one begins whenever the oldest ends.
    Sliding(usize),
}

impl Concurrency {
    /// The most transactions that are open at once, which includes the one that commits.
    pub(super) fn open(self) -> usize {
        let (Self::Groups(count) | Self::Sliding(count)) = self;
        count.max(1)
    }

    /// The first transaction that had not ended when this one began.
    fn first_concurrent(self, transaction: usize) -> usize {
        match self {
            Self::Groups(_) => transaction - transaction % self.open(),
            Self::Sliding(_) => transaction.saturating_sub(self.open() - 1),
        }
    }
}

/// The positions of a refused delta, and of the first accepted one that it conflicts with.
pub(super) struct Refusal {
    pub(super) accepted: usize,
    pub(super) refused: usize,
}

/// Commits the deltas in order. As in a chain, one that is refused blocks no later one.
pub(super) fn refusals(
    kernels: &Kernels,
    deltas: &[DeltaVector],
    concurrency: Concurrency,
    thresholds: &Thresholds,
    progress: &Progress,
) -> Result<Vec<Refusal>, KernelError> {
    let mut window = DeltaWindow::new(deltas.first().map_or(0, DeltaVector::dim));
    // The position in `deltas` of each row of the window.
    let mut accepted: Vec<usize> = Vec::new();
    let mut refusals = Vec::new();
    let mut start = 0;

    // No block crosses a group or is longer than the window, so all its transactions are concurrent.
    for block in deltas.chunks(concurrency.open()).flat_map(|group| group.chunks(BLOCK)) {
        let first_row = |position| {
            let first = concurrency.first_concurrent(position);
            accepted.partition_point(|&earlier| earlier < first) as u64
        };
        window.forget_before(first_row(start));
        let new: Vec<_> = block.iter().zip((start..).map(first_row)).collect();
        let found = kernels.conflict_window(&window, &new, thresholds)?.value;

        let mut refused_by = BTreeMap::new();
        for (position, row) in (start..).zip(found.first) {
            if let Some(row) = row {
                refused_by.insert(position, accepted[row as usize]);
            }
        }
        // The pairs are ascending, so the fate of the earlier delta is known.
        for (earlier, later) in found.within {
            let earlier = start + earlier as usize;
            if !refused_by.contains_key(&earlier) {
                refused_by.entry(start + later as usize).or_insert(earlier);
            }
        }

        for (position, delta) in (start..).zip(block) {
            if let Some(&by) = refused_by.get(&position) {
                refusals.push(Refusal { accepted: by, refused: position });
            } else {
                window.push(delta)?;
                accepted.push(position);
            }
        }
        start += block.len();
        progress.advance(block.len() as _);
    }

    Ok(refusals)
}
