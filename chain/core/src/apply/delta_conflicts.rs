//! Finds the caller-supplied deltas of a batch that conflict with each other or with recent commits. One kernel call
//! covers the whole batch, unless there are very many pairs.

use std::collections::BTreeMap;

use tensor_kernels::{DeltaVector, KernelError};

use crate::apply::head::{Head, Rules};
use crate::apply::recent_deltas::SegmentSlice;
use crate::delta::conflict_detector::similarity;
use crate::model::changeset::Changeset;
use crate::model::operation::BEGIN_WINDOW;
use crate::model::rejection::{ConflictCause, Rejection};
use crate::primitives::ids::Height;

/// Maximum (row, committed delta) pairs per kernel call. All of them may conflict, and conflicts are held in memory.
const MOST_PAIRS: usize = if cfg!(test) { 4 } else { 1 << 24 };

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
    /// Compares the deltas of the chain's dimension; rows with others are rejected for that.
    pub(crate) fn find(rules: &Rules, head: &Head, batch: &'b [Changeset]) -> Result<Self, KernelError> {
        let supplied: Vec<Supplied<'b>> = batch.iter().enumerate().filter_map(of_row(rules)).collect();
        // Nothing is committed since a transaction that began at the tip, and one that began too early is rejected for that.
        let tip = head.tip.height;
        let is_behind = |begin: Height| begin < tip && tip.0 - begin.0 <= BEGIN_WINDOW;
        let mut behind: Vec<_> = supplied.iter().filter(|row| row.begin.is_some_and(is_behind)).collect();
        let oldest = behind.iter().filter_map(|row| row.begin).min();
        let slices: Vec<_> = oldest.into_iter().flat_map(|begin| head.recent.since(begin)).collect();

        let dim = rules.params.embedding_dim.get();
        let mut of_block: Vec<_> = supplied.iter().map(|row| row.delta).collect();
        let (mut found, mut rest) = (Self::default(), &slices[..]);
        loop {
            let some;
            (some, rest) = rest.split_at(count_at_once(rest, behind.len()));
            let left: Vec<_> = behind.iter().map(|row| row.delta).collect();
            let right = some.iter().map(|slice| slice.packed(dim)).collect::<Result<Vec<_>, _>>()?;
            let (within, across) =
                rules.conflict_detector.conflicts(&std::mem::take(&mut of_block), &left, &right)?;
            let pair =
                |(earlier, later): (u32, u32)| (&supplied[earlier as usize], &supplied[later as usize]);
            found.note_earlier(within.into_iter().map(pair));
            for (slice, conflicts) in some.iter().zip(across) {
                let beside = |(row, with): (u32, u32)| (behind[row as usize], &slice.deltas[with as usize]);
                found.note_committed(conflicts.into_iter().map(beside));
            }
            // Who is rejected needs no other reason.
            behind.retain(|row| !found.committed.contains_key(&row.row));
            if rest.is_empty() || behind.is_empty() {
                return Ok(found);
            }
        }
    }

    /// Records conflicts between rows of the batch.
    fn note_earlier<'s>(&mut self, conflicts: impl Iterator<Item = (&'s Supplied<'b>, &'s Supplied<'b>)>)
    where
        'b: 's,
    {
        for (earlier, later) in conflicts.filter(|(_, later)| later.begin.is_some()) {
            let deltas = [later.delta, earlier.delta];
            self.earlier.entry(later.row).or_default().push(Earlier { row: earlier.row, deltas });
        }
    }

    /// Records conflicts with committed deltas, oldest first.
    fn note_committed<'s>(
        &mut self,
        conflicts: impl Iterator<Item = (&'s Supplied<'b>, &'s (Height, DeltaVector))>,
    ) where
        'b: 's,
    {
        for (row, &(with, ref other)) in conflicts {
            if row.begin.is_some_and(|begin| begin < with) {
                self.committed.entry(row.row).or_insert_with(|| conflict(row.delta, other, with));
            }
        }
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

fn of_row<'b>(rules: &Rules) -> impl Fn((usize, &'b Changeset)) -> Option<Supplied<'b>> {
    let dim = rules.params.embedding_dim.get();
    move |(row, changeset)| {
        let delta = changeset.supplied_delta().filter(|delta| delta.dim() == dim)?;
        Some(Supplied { row, begin: changeset.begin_height(), delta })
    }
}

/// How many of the slices are compared with `rows` rows in one call; at least one, if there is any.
fn count_at_once(slices: &[SegmentSlice<'_>], rows: usize) -> usize {
    let mut pairs = 0usize;
    let fits = |slice: &&SegmentSlice<'_>| {
        pairs = pairs.saturating_add(rows.saturating_mul(slice.deltas.len()));
        pairs <= MOST_PAIRS
    };
    slices.iter().take_while(fits).count().max(slices.len().min(1))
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
    fn committed_deltas_of_every_part_count_and_the_first_one_is_named() {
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
        // The first block fills a segment; what follows is asked for by itself.
        for (height, deltas) in
            [(1, vec![delta(0); 4_096]), (2, vec![delta(1)]), (3, vec![delta(0), delta(1)])]
        {
            head.recent.push(&block_of(height, deltas));
            head.tip.height = Height(height);
        }
        let row = |begin, axis| {
            let delete = Operation::Delete { key: "k".to_owned() };
            Changeset::new(Some(Height(begin)), [].into(), vec![delete], Some(delta(axis))).unwrap()
        };
        let batch = [row(0, 1), row(0, 0), row(0, 2), row(2, 1), row(3, 1)];
        let found = DeltaConflicts::find(&rules, &head, &batch).unwrap();
        let with = |rejection: &Rejection| match rejection {
            Rejection::Conflict { with, .. } => with.0,
            _ => 0,
        };
        let found: Vec<_> = found.committed.iter().map(|(row, rejection)| (*row, with(rejection))).collect();
        assert_eq!(found, [(0, 2), (1, 1), (3, 3)]);
    }
}
