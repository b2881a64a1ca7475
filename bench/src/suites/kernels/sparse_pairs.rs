//! `sparse-even`, `sparse-zipf`, `sparse-transactions` and `sparse-small-batch`: all pairs of sparse rows, and the same
//! over numbers of rows.
//!
//! The oracle classifies the first rows against all others; the list must begin with exactly those pairs.

use std::ops::ControlFlow;
use std::sync::{Mutex, PoisonError};

use tensor_kernels::{
    ConflictChunk, ConflictClass, ConflictList, ConflictPair, DeltaBatch, KernelError, Kernels, SparseBatch,
    Thresholds,
};

use crate::error::BenchError;
use crate::harness::runner::Bench;
use crate::harness::user_data::UserData;
use crate::record::environment;
use crate::record::work::Work;

/// Rows that the oracle compares with all others.
const SAMPLE: usize = 32;

/// The only case on the user's sparse rows.
pub(super) fn classes_of_data(bench: &mut Bench, data: &UserData) -> Result<(), BenchError> {
    let rows = data.sparse()?;
    let density = rows.nnz() as f64 / (rows.rows().max(1) as f64 * f64::from(rows.dim()));
    let work = Work::sparse_pairs("sparse", "classes", rows.rows(), rows.dim(), density, &data.name);
    if bench.wants(&work) { classes(bench, &work, rows) } else { Ok(()) }
}

/// The conflict classes of all pairs of the deltas of some rows.
pub(super) fn classes(bench: &mut Bench, work: &Work, batch: &SparseBatch<'_>) -> Result<(), BenchError> {
    let fastest = Kernels::detect()?;
    let deltas = fastest.delta(batch)?.value;
    // How long a list is shows when it is made; the pairs of the first rows say about how long. Two lists are compared.
    let share = deltas.rows() as f64 / (2.0 * SAMPLE as f64);
    let bytes =
        first_rows(&fastest, &deltas)?.pairs().len() as f64 * share * size_of::<ConflictPair>() as f64;
    if deltas.rows() > SAMPLE && !bench.fits(work, 2.0 * bytes) {
        return Ok(());
    }

    let kernels = bench.kernels()?;
    let before = bench.record.cases.len();
    environment::forget_peak_memory();
    let check = |list: &ConflictList| begins_like_the_oracle(&deltas, list.pairs());
    let found = bench.ours(work, None, &kernels, check, |kernels| {
        Ok(kernels.conflict_matrix((&deltas).into(), None, &Thresholds::default())?.value)
    })?;
    if let Some(list) = found {
        note(bench, before, list.pairs().len() as u64, list.count(ConflictClass::Conflicting));
    }
    Ok(())
}

/// Says of the cases from `before` on how many pairs they found and in how much memory.
fn note(bench: &mut Bench, before: usize, listed: u64, conflicting: u64) {
    let peak = environment::peak_memory().map_or(String::new(), |bytes| {
        format!(", {:.2} GiB of memory at most", bytes as f64 / f64::from(1 << 30))
    });
    let note = format!("{listed} pairs listed, {conflicting} conflicting{peak}");
    bench.record.cases[before..].iter_mut().for_each(|case| case.note = Some(note.clone()));
}

/// The conflict classes of rows as wide as everyday transactions, handed on as they are found: the list of the
/// largest batch would take 9 GiB.
pub(super) fn streamed_classes(
    bench: &mut Bench,
    work: &Work,
    batch: &SparseBatch<'_>,
) -> Result<(), BenchError> {
    let deltas = Kernels::detect()?.delta(batch)?.value;

    let kernels = bench.kernels()?;
    let before = bench.record.cases.len();
    environment::forget_peak_memory();
    let check = |streamed: &Streamed| begins_like_the_oracle(&deltas, &streamed.first);
    let found = bench.ours(work, None, &kernels, check, |kernels| Streamed::run(kernels, &deltas))?;
    if let Some(streamed) = found {
        note(bench, before, streamed.listed, streamed.conflicting);
    }
    Ok(())
}

/// A summary of the streamed pairs.
#[derive(Debug, Default, PartialEq)]
struct Streamed {
    listed: u64,
    conflicting: u64,
    /// The pairs of the first [`SAMPLE`] rows.
    first: Vec<ConflictPair>,
}

impl Streamed {
    fn run(kernels: &Kernels, deltas: &DeltaBatch) -> Result<Self, KernelError> {
        let all = Mutex::new(Self::default());
        let sink = |chunk: ConflictChunk| {
            let mut own = Self::default();
            chunk.for_each_pair(|pair| {
                own.listed += 1;
                own.conflicting += u64::from(pair.class == ConflictClass::Conflicting);
                if (pair.left as usize) < SAMPLE {
                    own.first.push(pair);
                }
            });

            let mut all = all.lock().unwrap_or_else(PoisonError::into_inner);
            all.listed += own.listed;
            all.conflicting += own.conflicting;
            all.first.extend(own.first);
            ControlFlow::Continue(())
        };
        let _ = kernels.conflict_chunks(deltas, None, &Thresholds::default(), &sink)?;
        let mut all = all.into_inner().unwrap_or_else(PoisonError::into_inner);
        // Chunks come in any order.
        all.first.sort_unstable();
        Ok(all)
    }
}

/// The pairs of the first [`SAMPLE`] rows with all rows, on either side of the diagonal.
fn first_rows(kernels: &Kernels, deltas: &DeltaBatch) -> Result<ConflictList, BenchError> {
    let first: Vec<_> = (0..deltas.rows().min(SAMPLE)).filter_map(|row| deltas.delta(row)).collect();
    let sample = DeltaBatch::pack(deltas.dim(), &first)?;
    Ok(kernels.conflict_cross((&sample).into(), deltas.into(), None, &Thresholds::default())?.value)
}

/// Whether the oracle lists the same pairs of the first rows with all later ones.
pub(super) fn begins_like_the_oracle(
    deltas: &DeltaBatch,
    pairs: &[ConflictPair],
) -> Result<bool, BenchError> {
    let oracle = first_rows(&Kernels::scalar()?, deltas)?;
    let oracle = oracle.pairs().iter().filter(|pair| pair.left < pair.right);
    Ok(pairs.iter().take_while(|pair| (pair.left as usize) < SAMPLE).eq(oracle))
}
