//! Inverted lists: for each dimension that a left row uses, the right rows that use it too.
//!
//! Adding to an accumulator that a list names is one load, one operation and one store, which is what a core can
//! do in a cycle; gathers and scatters are no faster. A bounds check would cost as much again, so this
//! loop has none.

#![expect(unsafe_code, reason = "accumulators are reached without a bounds check in the hottest loop")]

use super::index::{GROUP, ListLookup, ScanBlock};

/// How many lists ahead the beginning of a list is fetched.
const AHEAD: usize = 3;

/// Adds the lists of a left row to the accumulators of a block, one for each of its rows.
/// `own`: the left row lies in the block itself; the accumulators up to its own then hold nothing of meaning.
#[inline(always)]
pub(super) fn add<const DOTS: bool, const COUNTS: bool>(
    block: &ScanBlock,
    lookups: &[ListLookup],
    own: bool,
    dots: &mut [f32],
    counts: &mut [u32],
) {
    assert!(!DOTS || dots.len() > block.rows(), "an accumulator for each row, and one for padding");
    assert!(!COUNTS || counts.len() > block.rows(), "a count for each row, and one for padding");
    let mut accumulate = |id: u32, product: f32| {
        // SAFETY: ids of a block are at most its number of rows, and the slices that are used were
        // checked above to be longer.
        unsafe {
            if DOTS {
                *dots.get_unchecked_mut(id as usize) += product;
            }
            if COUNTS {
                *counts.get_unchecked_mut(id as usize) += 1;
            }
        }
    };

    for (number, lookup) in lookups.iter().enumerate() {
        if let Some(later) = lookups.get(number + AHEAD) {
            block.prefetch(block.start(later, own));
        }

        let (ids, values) = block.list(lookup, own);
        let (id_groups, tail_ids) = ids.as_chunks::<GROUP>();
        let (value_groups, tail_values) = values.as_chunks::<GROUP>();
        if DOTS {
            for (ids, values) in id_groups.iter().zip(value_groups) {
                for (&id, value) in ids.iter().zip(values) {
                    accumulate(id, lookup.weight * value);
                }
            }
            for (&id, value) in tail_ids.iter().zip(tail_values) {
                accumulate(id, lookup.weight * value);
            }
        } else {
            for ids in id_groups {
                for &id in ids {
                    accumulate(id, 0.0);
                }
            }
            for &id in tail_ids {
                accumulate(id, 0.0);
            }
        }
    }
}

/// The same, recording each right row when it is first touched. Accumulators are zero before.
#[inline(always)]
pub(super) fn touch<const DOTS: bool>(
    block: &ScanBlock,
    lookups: &[ListLookup],
    own: bool,
    dots: &mut [f32],
    counts: &mut [u32],
    touched: &mut Vec<u32>,
) {
    let places =
        lookups.iter().flat_map(|lookup| block.places(lookup, own).map(move |place| (lookup, place)));
    for (lookup, place) in places {
        let Some((id, value)) = block.at(place) else { continue };
        let count = &mut counts[id as usize];
        if *count == 0 {
            touched.push(id);
        }
        *count += 1;
        if DOTS {
            dots[id as usize] += lookup.weight * value;
        }
    }
}
