//! Finds the caller-supplied deltas of a batch that conflict with each other or with recent commits, in one kernel
//! call.

use std::collections::BTreeMap;

use tensor_kernels::{DeltaVector, KernelError};

use crate::apply::Window;
use crate::apply::head::{Head, Rules};
use crate::delta::conflict_detector::similarity;
use crate::model::changeset::Changeset;
use crate::model::rejection::{ConflictCause, Rejection};
use crate::primitives::ids::Height;

/// The conflicts of each row of a batch that can be rejected.
#[derive(Debug, Default)]
pub(crate) struct DeltaConflicts<'b> {
    /// The first committed delta that a row conflicts with.
    committed: BTreeMap<usize, Rejection>,
    /// The earlier rows that a row conflicts with. They count only if they are accepted.
    earlier: BTreeMap<usize, Vec<Earlier<'b>>>,
}

/// An earlier row that a later one conflicts with, and both deltas.
#[derive(Debug)]
struct Earlier<'b> {
    row: usize,
    deltas: [&'b DeltaVector; 2],
}

/// A row with a delta of its caller's. Without a begin height it is never rejected.
struct Supplied<'b> {
    row: usize,
    begin: Option<Height>,
    delta: &'b DeltaVector,
}

impl<'b> DeltaConflicts<'b> {
    /// Compares the deltas of the changesets that are not rejected for their dimension or their age.
    pub(crate) fn find(
        rules: &Rules,
        head: &Head,
        window: Window,
        batch: &'b [Changeset],
    ) -> Result<Self, KernelError> {
        let supplied = |(row, changeset): (usize, &'b Changeset)| {
            let delta =
                changeset.supplied_delta().filter(|delta| delta.dim() == rules.conflict_detector.dim())?;
            (!window.excludes(changeset, head)).then_some(Supplied {
                row,
                begin: changeset.begin_height(),
                delta,
            })
        };
        let supplied: Vec<_> = batch.iter().enumerate().filter_map(supplied).collect();
        let mut found = Self::default();
        if supplied.iter().all(|row| row.begin.is_none()) {
            return Ok(found);
        }
        let first_row =
            |row: &Supplied<'_>| head.deltas.first_row_after(row.begin.unwrap_or(head.tip.height));
        let deltas: Vec<_> = supplied.iter().map(|row| (row.delta, first_row(row))).collect();
        let conflicts = rules.conflict_detector.conflicts(head.deltas.window(), &deltas)?;
        for (row, first) in supplied.iter().zip(conflicts.first) {
            if let Some((with, other)) = first.and_then(|first| head.deltas.get(first)) {
                found.committed.insert(row.row, conflict(row.delta, &other, with));
            }
        }
        for (earlier, later) in conflicts.within {
            let (earlier, later) = (&supplied[earlier as usize], &supplied[later as usize]);
            if later.begin.is_some() {
                let deltas = [later.delta, earlier.delta];
                found.earlier.entry(later.row).or_default().push(Earlier { row: earlier.row, deltas });
            }
        }
        Ok(found)
    }

    /// Rejects a row that conflicts with a committed delta or with an accepted row of its own block.
    pub(crate) fn check(&self, row: usize, is_accepted: &[bool], block: Height) -> Result<(), Rejection> {
        if let Some(rejection) = self.committed.get(&row) {
            return Err(rejection.clone());
        }
        let earlier = self.earlier.get(&row).map_or(&[][..], Vec::as_slice);
        match earlier.iter().find(|earlier| is_accepted[earlier.row]) {
            Some(Earlier { deltas: [delta, other], .. }) => Err(conflict(delta, other, block)),
            None => Ok(()),
        }
    }
}

fn conflict(delta: &DeltaVector, other: &DeltaVector, with: Height) -> Rejection {
    Rejection::Conflict { cause: ConflictCause::Delta { similarity: similarity(delta, other) }, with }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::apply::recent_deltas::tests::block_of;
    use crate::model::genesis::ChainParams;
    use crate::model::operation::Operation;
    use crate::primitives::ids::ChainId;
    use tensor_kernels::{Kernels, SparseVec, Thresholds};

    #[test]
    fn the_first_conflicting_block_since_each_begin_height_is_named() {
        let delta = |axis: usize| {
            let dense: [f32; 4] = std::array::from_fn(|at| f32::from(u8::from(at == axis)));
            DeltaVector::from_sparse(&SparseVec::from_dense(&dense).unwrap()).unwrap()
        };
        let params = ChainParams {
            chain_id: ChainId::default(),
            embedding_dim: 4.try_into().unwrap(),
            thresholds: Thresholds::default(),
        };
        let rules = Rules::new(params, Kernels::scalar().unwrap());
        let mut head = Head::genesis(&block_of(0, []));
        for (height, deltas) in [(1, vec![delta(0); 2]), (2, vec![delta(1)]), (3, vec![delta(0), delta(1)])] {
            head.deltas.push(&block_of(height, deltas));
            head.tip.height = Height(height);
        }
        let row = |begin, axis| {
            let delete = Operation::Delete { key: "k".to_owned() };
            Changeset::new(Some(Height(begin)), [].into(), vec![delete], Some(delta(axis))).unwrap()
        };
        let batch = [row(0, 1), row(0, 0), row(0, 2), row(2, 1), row(3, 1)];
        let found = DeltaConflicts::find(&rules, &head, Window::STANDALONE, &batch).unwrap();
        let with = |rejection: &Rejection| match rejection {
            Rejection::Conflict { with, .. } => with.0,
            _ => 0,
        };
        let found: Vec<_> = found.committed.iter().map(|(row, rejection)| (*row, with(rejection))).collect();
        assert_eq!(found, [(0, 2), (1, 1), (3, 3)]);
    }
}
