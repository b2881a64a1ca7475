//! Finds the columns that a ledger's 16-bit vectors cannot hold.

use tensor_kernels::{DeltaVector, SparseVec};

use crate::tasks::RowsView;

/// A column is coarse if its error exceeds this share of its range.
const COARSE: f32 = 0.01;
/// From this many columns on, rows are taken for embeddings if the columns are only numbered. Models leave a few near
/// zero, which carry nothing.
const EMBEDDING_DIM: usize = 64;

/// Describes the first column that storing in a ledger would round so coarsely that different values become equal.
///
/// All components of a stored vector share one scale, so this happens to small values beside large ones. `names` may
/// be empty.
#[must_use]
pub fn coarse_column(rows: RowsView<'_>, names: &[String]) -> Option<String> {
    let is_numbered = |name: &String| name.contains(|letter: char| letter.is_ascii_digit());
    if rows.dim() >= EMBEDDING_DIM && names.iter().all(is_numbered) {
        return None;
    }
    let (mut low, mut high) = (vec![f32::MAX; rows.dim()], vec![f32::MIN; rows.dim()]);
    for row in 0..rows.rows() {
        // Comparisons, unlike `f32::min`, are vectorised.
        let widen = |low: &mut f32, high: &mut f32, value: f32| {
            (*low, *high) =
                (if value < *low { value } else { *low }, if value > *high { value } else { *high });
        };
        match rows {
            RowsView::Dense(all) => {
                low.iter_mut()
                    .zip(&mut high)
                    .zip(all.row(row))
                    .for_each(|((low, high), &value)| widen(low, high, value));
            }
            RowsView::Narrow(_) | RowsView::Wide(_) | RowsView::Sparse(_) | RowsView::Bits(_) => {
                rows.entries(row).for_each(|(at, value)| widen(&mut low[at], &mut high[at], value))
            }
        }
    }
    let ranges = || low.iter().zip(&high).filter(|(low, high)| low <= high);
    // No value moves by more than one step of the row with the largest magnitude.
    let step = ranges().fold(0.0_f32, |most, (low, high)| most.max(-low).max(*high)) / 16_000.0;
    let is_at_risk: Vec<bool> =
        low.iter().zip(&high).map(|(low, high)| low < high && (high - low) * COARSE < step).collect();
    if !is_at_risk.contains(&true) {
        return None;
    }
    // For each column: the largest error, the last value with its stored form, and two values that became equal.
    let mut seen = vec![(0.0_f32, None, None); rows.dim()];
    for row in 0..rows.rows() {
        // The largest component sets the scale, so the others can be left out.
        let largest = rows.stored(row).1.iter().map(|value| value.abs().to_bits()).max().unwrap_or(0);
        let matters = |&(at, value): &(usize, f32)| {
            (is_at_risk[at] || value.abs().to_bits() == largest) && value != 0.0
        };
        let (columns, values): (Vec<u32>, Vec<f32>) =
            rows.entries(row).filter(matters).map(|(at, value)| (at as u32, value)).unzip();
        let stored = SparseVec::new(rows.dim() as u32, columns, values.clone());
        let Ok(stored) = stored.and_then(|vector| DeltaVector::from_sparse(&vector)) else { continue };
        for ((&at, kept), value) in stored.indices().iter().zip(stored.values()).zip(values) {
            let (error, last, merged) = &mut seen[at as usize];
            *error = error.max((kept - value).abs());
            let equal = last
                .replace((value, kept))
                .filter(|&(other, other_kept)| other != value && other_kept == kept);
            *merged = merged.or(equal.map(|(other, _)| [other, value, kept]));
        }
    }
    let describe = |(at, &(error, _, merged)): (usize, &(f32, _, Option<[f32; 3]>))| {
        let range = high[at] - low[at];
        // Rows that are not neighbours may be the ones that merge, so a gross error counts by itself. Two rows can be
        // close by chance.
        let gross = if rows.rows() > 2 { range } else { range.max(high[at]).max(-low[at]) };
        let example = match merged {
            Some([a, b, kept]) if error > range * COARSE => {
                format!("{a} and {b} would both be stored as {kept}")
            }
            _ if range > 0.0 && error > gross => {
                format!("values would be stored with an error of up to {error}")
            }
            _ => return None,
        };
        let name = names.get(at).map_or_else(|| at.to_string(), |name| format!("`{name}`"));
        Some(format!(
            "column {name}: {example}, because the components of a vector share one 16-bit scale; standardise the \
             columns, or leave this one out and store it as a value"
        ))
    };
    seen.iter().enumerate().find_map(describe)
}
