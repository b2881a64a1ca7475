//! `search-one`, `search-batch` and `search-batch-int8`: exact top-10 search, checked against the oracle for eight
//! queries.

use tensor_kernels::{ByteView, CpuLevel, DenseView, Int8Mode, KernelError, Kernels, Neighbor, SearchRows};

use crate::error::BenchError;
use crate::harness::inputs::Dense;
use crate::harness::named::SEARCH_OPTIONS;
use crate::harness::roofline::Limit;
use crate::harness::runner::Bench;
use crate::record::names::KERNELS;
use crate::record::work::Work;

/// Queries that the oracle answers too.
const SAMPLE: usize = 8;

/// Measures search in int8 codes without their scales, which is what the peers multiply.
pub(super) fn codes(
    bench: &mut Bench,
    work: &Work,
    corpus: DenseView<'_>,
    queries: DenseView<'_>,
) -> Result<(), BenchError> {
    let kernels = Kernels::detect()?;
    let corpus = kernels.int8_quantize(corpus, Int8Mode::Symmetric).value;
    let corpus = ByteView::new(corpus.codes(), corpus.rows(), corpus.dim())?;
    let queries = kernels.int8_quantize(queries, Int8Mode::Symmetric).value;
    let queries = ByteView::new(queries.codes(), queries.rows(), queries.dim())?;
    in_packed(bench, work, corpus.into(), queries.into())
}

/// Measures search both in a corpus that was packed beforehand and in unpacked rows.
pub(super) fn floats(
    bench: &mut Bench,
    work: &Work,
    corpus: DenseView<'_>,
    queries: DenseView<'_>,
) -> Result<(), BenchError> {
    in_packed(bench, work, corpus.into(), queries.into())?;

    let name = format!("{KERNELS}, not packed");
    let check = |answer: &Vec<_>| like_the_oracle(corpus.into(), queries.into(), answer);
    let kernels = bench.levels_and_gpu(&[best()?])?;
    let before = bench.record.cases.len();
    bench.ours_as(&name, work, Some(limit(queries.rows())), &kernels, check, |kernels| {
        Ok(kernels.search(corpus, queries, SEARCH_OPTIONS.metric, SEARCH_OPTIONS.wanted)?.value)
    })?;
    record_full_recall(bench, before);
    Ok(())
}

/// In a corpus that was packed before the clock starts, as a stored one is.
fn in_packed(
    bench: &mut Bench,
    work: &Work,
    corpus: SearchRows<'_>,
    queries: SearchRows<'_>,
) -> Result<(), BenchError> {
    let check = |answer: &Vec<_>| like_the_oracle(corpus, queries, answer);
    let packed = Kernels::detect()?.corpus(corpus).value;
    let mut work = work.clone();
    if packed.packed_bytes() > 0 {
        work.bytes = Some(packed.packed_bytes() as f64);
    }
    let kernels = bench.levels_and_gpu(&[best()?])?;
    let before = bench.record.cases.len();
    bench.ours(&work, Some(limit(queries.rows())), &kernels, check, |kernels| {
        Ok(kernels.search_corpus(&packed, queries, &SEARCH_OPTIONS)?.value)
    })?;
    record_full_recall(bench, before);
    Ok(())
}

/// The level that the environment forces, or the fastest.
fn best() -> Result<CpuLevel, KernelError> {
    Ok(CpuLevel::from_env()?.unwrap_or_else(CpuLevel::best))
}

/// A single query reads the corpus once; many reuse what is in the caches and are bound by arithmetic.
fn limit(queries: usize) -> Limit {
    if queries < 8 { Limit::Read } else { Limit::Int8Best }
}

/// The answers from `before` on are the oracle's: nothing was missed.
fn record_full_recall(bench: &mut Bench, before: usize) {
    bench.record.cases[before..].iter_mut().for_each(|case| case.recall = Some(1.0));
}

/// Whether the oracle gives the same lists for the first queries.
fn like_the_oracle(
    corpus: SearchRows<'_>,
    queries: SearchRows<'_>,
    answer: &[Vec<Neighbor>],
) -> Result<bool, BenchError> {
    let oracle = Kernels::scalar()?;
    let corpus = oracle.corpus(corpus).value;
    let some = match queries {
        SearchRows::F32(rows) => Dense::first(rows, SAMPLE),
        SearchRows::Bytes(rows) => {
            let values = |row| rows.row(row).iter().map(|&code| f32::from(code)).collect();
            let some: Vec<Vec<f32>> = (0..rows.rows().min(SAMPLE)).map(values).collect();
            Dense::copy(some.iter().map(Vec::as_slice), rows.dim())
        }
        SearchRows::Half(_) => return Ok(false), // no workload has such
    };
    let found = oracle.search_corpus(&corpus, some.view()?, &SEARCH_OPTIONS)?.value;
    Ok(answer.len() == queries.rows() && answer[..found.len()] == found)
}
