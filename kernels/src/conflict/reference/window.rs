//! Conflicts of new deltas with dense rows of a window, and with each other: one pair at a time, by the nine rules.

use crate::types::deltas::delta_panels::DeltaPanels;
use crate::types::{DeltaVector, Segment, Thresholds};

/// For each delta, the first row from its own start on that it conflicts with. Cost: pairs × nnz.
pub(crate) fn first_conflicts(
    segments: &[&Segment<DeltaPanels>],
    deltas: &[(&DeltaVector, u64)],
    thresholds: &Thresholds,
) -> Vec<Option<u64>> {
    let mut first = vec![None; deltas.len()];
    let lowest = deltas.iter().map(|&(_, start)| start).min().unwrap_or(u64::MAX);
    for segment in segments {
        for (position, &number) in segment.numbers.iter().enumerate().skip(segment.position_of(lowest)) {
            let row = segment.rows.delta(position);
            for (first, &(delta, start)) in first.iter_mut().zip(deltas) {
                if first.is_none() && number >= start && delta.conflicts_with(&row, thresholds) {
                    *first = Some(number);
                }
            }
        }
    }
    first
}

/// The pairs (earlier, later) that conflict, ascending.
pub(crate) fn conflicts_within(deltas: &[&DeltaVector], thresholds: &Thresholds) -> Vec<(u32, u32)> {
    let pairs = (0..deltas.len()).flat_map(|i| (i + 1..deltas.len()).map(move |j| (i, j)));
    let conflicts = pairs.filter(|&(i, j)| deltas[i].conflicts_with(deltas[j], thresholds));
    conflicts.map(|(i, j)| (i as u32, j as u32)).collect()
}
