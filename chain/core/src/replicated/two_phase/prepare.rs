//! Validates a part, and derives the form in which it is committed later.

use std::collections::BTreeSet;

use super::locks::Intent;
use super::tx::Part;
use crate::apply::head::Head;
use crate::apply::{LossySums, Window};
use crate::error::ChainError;
use crate::ledger::Ledger;
use crate::model::addition::{Merge, Step};
use crate::model::changeset::{Changeset, ChangesetError};
use crate::model::rejection::{ConflictCause, Rejection};
use crate::model::verdict::{Accepted, Refusal};
use crate::primitives::encoding::DecodeError;
use crate::primitives::ids::Height;
use crate::storage::error::StoreError;
use crate::storage::tables::history;

/// The verdict that the part would get if it were committed now.
pub(super) fn validate(
    ledger: &Ledger,
    head: &mut Head,
    window: Window,
    lossy: LossySums,
    part: &Part,
) -> Result<Result<Intent, Refusal>, ChainError> {
    let unchanged = || Intent { part: part.clone(), merges: Vec::new() };
    let changeset = match part {
        Part::Write(changeset) => changeset,
        Part::Read { begin: Some(begin), keys } => {
            return Ok(stale_read(ledger, head, *begin, keys)?
                .map_or_else(|| Ok(unchanged()), |why| Err(why.into())));
        }
        Part::Read { begin: None, .. } | Part::Exclusive => return Ok(Ok(unchanged())),
    };
    let mut validated = ledger.validate(head, window, lossy, vec![changeset.clone()])?;
    match validated.verdicts.remove(0) {
        Ok(Accepted { merges, .. }) => {
            // Cannot fail: it is no larger than the changeset.
            let too_large = |_| StoreError::Session(DecodeError::Invalid { what: "prepared part" });
            Ok(Ok(Intent { part: unconditional(changeset, &merges).map_err(too_large)?, merges }))
        }
        Err(refusal) => Ok(Err(refusal)),
    }
}

fn stale_read(
    ledger: &Ledger,
    head: &Head,
    begin: Height,
    keys: &BTreeSet<String>,
) -> Result<Option<Rejection>, ChainError> {
    let tip = head.tip.height;
    if begin > tip {
        return Ok(Some(Rejection::BeginAboveTip { begin, tip }));
    }
    if begin < head.horizon {
        return Ok(Some(Rejection::BeginTooOld { begin, tip }));
    }
    for key in keys {
        if let Some(with) = history::last_write(ledger.store().index(), key)?.filter(|&height| height > begin)
        {
            return Ok(Some(Rejection::Conflict { cause: ConflictCause::Key { key: key.clone() }, with }));
        }
    }
    Ok(None)
}

/// An accepted changeset without its begin height, which later commits could make too old or conflicting. Without it
/// nothing is deduplicated, so the additions that were left out become reads.
fn unconditional(changeset: &Changeset, merges: &[Merge]) -> Result<Part, ChangesetError> {
    let (mut reads, mut steps, mut merges) = (changeset.reads().clone(), Vec::new(), merges.iter());
    for step in changeset.steps() {
        match step {
            Step::Add(addition) if merges.next().is_some_and(|merge| !merge.applied) => {
                reads.insert(addition.key().to_owned());
            }
            step => steps.push(step),
        }
    }
    Part::new(None, reads, steps, changeset.supplied_delta().cloned())
}
