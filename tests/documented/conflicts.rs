//! The conflict kernels: `kernels.md`.

use std::ops::ControlFlow::Continue;

use tensor_kernels::{
    ConflictClass, ConflictInput, DeltaVector, DeltaWindow, DenseView, Kernels, KeyRelation, KeySets, Point,
    RecentEntries, Region, SparseVec, Thresholds, Vectors, independent_set,
};

use crate::Result;

type Class = ConflictClass;

fn matrices(kernels: &Kernels, rows: Vectors, keys: Option<&KeySets>, thresholds: &Thresholds) -> Result {
    kernels.conflict_matrix(rows, keys, thresholds)?;
    Ok(())
}

fn compact_matrices(
    kernels: &Kernels,
    rows: DenseView,
    keys: Option<&KeySets>,
    thresholds: &Thresholds,
) -> Result {
    let _ = kernels.conflict_chunks(rows, keys, thresholds, &|_| Continue(()))?;
    kernels.conflict_rules_into(rows, keys, thresholds, &mut [0_u8; 6])?;
    Ok(())
}

fn only_the_conflicts(kernels: &Kernels, input: &ConflictInput, thresholds: &Thresholds) -> Result {
    kernels.conflicting_pairs(input, thresholds)?;
    Ok(())
}

fn by_cosine_alone(kernels: &Kernels, rows: DenseView, thresholds: &Thresholds) -> Result {
    let mut classes = kernels.cosine_classes(rows, thresholds).value;
    kernels.cosine_classes_into(rows, thresholds, &mut classes)?;
    kernels.try_cosine_conflicts(rows, thresholds)?;
    Ok(())
}

fn a_window(kernels: &Kernels, window: &DeltaWindow, delta: &DeltaVector, thresholds: &Thresholds) -> Result {
    kernels.conflict_window(window, &[(delta, 0)], thresholds)?;
    Ok(())
}

fn one_pair(kernels: &Kernels, row: &SparseVec, keys: KeyRelation, thresholds: &Thresholds) -> Result {
    kernels.classify_pair(row, row, keys, thresholds)?;
    Ok(())
}

fn compatible_rows() -> Vec<u32> {
    independent_set(3, &[(0, 1)])
}

fn regions(kernels: &Kernels, checks: &[(Point, Region)], recent: &mut RecentEntries) -> Result {
    kernels.check_regions(checks, recent)?;
    Ok(())
}
