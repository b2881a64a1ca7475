//! Applies the additions of a changeset: decides which of them merge, and computes their results.

mod classes;
mod recent;

use std::collections::BTreeMap;

use tensor_kernels::DeltaVector;

pub(super) use classes::Classes;
pub(crate) use recent::RecentAdditions;

use crate::apply::abort::Abort;
use crate::apply::effects::Effects;
use crate::model::addition::{Fault, Held, Merge, Sum};
use crate::model::changeset::Changeset;
use crate::storage::tables::state::State;

/// What becomes of an addition that rounding would lose or change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LossySums {
    Refuse,
    /// The rule of a cluster below version 10, and for what has been accepted before.
    Accept,
}

/// Which additions were applied, as the block of a changeset has it.
pub(super) fn recorded(changeset: &Changeset) -> Vec<Merge> {
    let merge = |applied| Merge { applied, concurrent: 0, class: None, rounded: false };
    changeset.additions().map(|(_, addition)| merge(!addition.is_left_out())).collect()
}

/// A changeset as a block would hold it, and what becomes of each of its additions. Results that it
/// already has are ignored, so a replay computes them again.
pub(super) fn resolve(
    changeset: &Changeset,
    mut merges: Vec<Merge>,
    lossy: LossySums,
    effects: &mut Effects,
    state: State<'_>,
) -> Result<(Changeset, Vec<Merge>), Abort> {
    if !changeset.has_additions() {
        return Ok((changeset.clone(), Vec::new()));
    }
    let mut results = Vec::with_capacity(merges.len());
    // Each operation sees those before it.
    let mut staged = BTreeMap::<&str, Held>::new();
    for (operation, addition) in changeset.operations() {
        let key = operation.key();
        let Some(addition) = addition else {
            staged.insert(key, Held::after(operation));
            continue;
        };
        let held = staged.remove(key).map_or_else(|| effects.held(key, state), Ok)?;
        let merge = &mut merges[results.len()];
        let zero = DeltaVector::zero(addition.delta().dim());
        let Sum { vector, rounded, is_lossy } =
            held.plus(key, if merge.applied { addition.delta() } else { &zero })?;
        if is_lossy && lossy == LossySums::Refuse {
            return Err(Fault::Lost { key: key.to_owned() }.into());
        }
        merge.rounded = rounded;
        results.push((vector.clone(), !merge.applied));
        staged.insert(key, Held::Vector(vector));
    }
    Ok((changeset.with_results(results), merges))
}
