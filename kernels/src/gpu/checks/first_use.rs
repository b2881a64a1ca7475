//! Known-answer tests that run on an operation's first use, so that opening a device stays fast.
//!
//! Like [`known_answers`](super::known_answers), they run the production kernels on extreme codes and partial tiles.

use crate::gpu::device::Gpu;
use crate::gpu::device::fault::Fault;
use crate::gpu::{dense_join, int8, kmeans, quantize, search, sparse_join};
use crate::kmeans::{CodePoints, KMeansCodesOptions};
use crate::planner::corpus::Corpus;
use crate::platform::isa::Level;
use crate::types::{
    ByteView, Cancellation, Codebook, Decimal, DensePairs, DenseView, Int8Mode, Int8Rows, KernelError,
    Metric, Pairs, ScoredPair, SearchRows, SearchSpec, Similarity, SparseBatch, Threshold,
};
use crate::{convert, dense, sparse};

/// Rows and dimensions: less than a tile, a row more than one, and sums above 2²⁴.
const SHAPES: [(usize, usize); 3] = [(3, 1), (65, 67), (200, 1_100)];

/// Tests the shader that lists pairs by this measure, unless it has passed before.
pub(in crate::gpu) fn pair_lists(gpu: &Gpu, similarity: Similarity) -> Result<(), Fault> {
    match similarity {
        Similarity::Jaccard => gpu.first_use().jaccard_pairs.pass(|| jaccard_pairs(gpu)),
        Similarity::Cosine => gpu.first_use().cosine_pairs.pass(|| cosine_pairs(gpu)),
    }
}

/// Searches bytes, where integers alone decide, their cosines, and floats with a common mean, which have heads.
pub(in crate::gpu) fn search(gpu: &Gpu, level: Level) -> Result<bool, Fault> {
    for (rows, dim) in SHAPES {
        let codes = codes(rows, dim, -128);
        let bytes = SearchRows::Bytes(ByteView::new(&codes, rows, dim).map_err(refused)?);
        let floats: Vec<f32> = codes.iter().map(|&code| f32::from(code) + 300.0).collect();
        let floats = SearchRows::F32(DenseView::new(&floats, rows, dim).map_err(refused)?);

        if !searches_agree(gpu, level, bytes)? {
            return Ok(false);
        }
        // The largest shape is there for its sums, which only bytes reach.
        if dim < 1_000 && !searches_agree(gpu, level, floats)? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether searching rows for themselves gives the reference's answer, by every metric and kind of limit.
fn searches_agree(gpu: &Gpu, level: Level, view: SearchRows<'_>) -> Result<bool, Fault> {
    let few = view.gather(0..view.rows().min(5));
    for metric in [Metric::Dot, Metric::Cosine, Metric::L2] {
        let corpus = Corpus::unpacked(view);
        for (k, threshold) in [(Some(2), None), (None, Some(Decimal::from_ten_thousandths(7_000).into()))] {
            let spec = SearchSpec::new(metric, k, threshold);
            // Few queries have a scan of their own.
            for queries in [view, view.view_of(&few).into()] {
                let found = search::search(gpu, level, &corpus, queries, spec, Cancellation::NONE)?;
                let (expected, _) = dense::reference::search::search(view, queries, spec, Cancellation::NONE);
                if found != expected {
                    return Ok(false);
                }
            }
        }
    }
    Ok(true)
}

/// Clusters codes.
pub(in crate::gpu) fn kmeans_codes(gpu: &Gpu, level: Level) -> Result<bool, Fault> {
    for (rows, dim) in SHAPES {
        let codes = codes(rows, dim, -127);
        let dim = dim as u32;
        let k = rows * 2 / 3;
        let options = KMeansCodesOptions { k, max_iterations: 2, seed: 1, exponent: 0, epoch: 0 };
        let points = CodePoints::new(&codes, dim, &options).map_err(refused)?;

        let found = kmeans::kmeans_codes(gpu, level, points, dim, &options)?;
        let expected =
            crate::kmeans::reference::codes::kmeans_codes(&codes, dim, &options).map_err(refused)?;
        if found != expected {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Looks up nearest entries by every metric, which tests the filter of deltas and of f32 k-means too.
pub(in crate::gpu) fn nearest(gpu: &Gpu, level: Level) -> Result<bool, Fault> {
    for (rows, entries, dim) in [(3, 2, 1), (65, 70, 19), (5, 4, 1_100)] {
        let values: Vec<f32> = codes(rows + entries, dim, -127).into_iter().map(f32::from).collect();
        let (book, queries) = values.split_at(entries * dim);
        // Rows both longer and shorter than the entries.
        let queries: Vec<f32> = (0..).zip(queries).map(|(at, x)| x * [0.3, 1.0, 2.5][at / dim % 3]).collect();
        let queries = DenseView::new(&queries, rows, dim).map_err(refused)?;

        for metric in [Metric::Dot, Metric::Cosine, Metric::L2] {
            let book = Codebook::new(metric, entries, dim, book.to_vec()).map_err(refused)?;
            let found = quantize::quantize(gpu, level, &book, queries, Cancellation::NONE)?;
            if found != crate::kmeans::reference::quantize::quantize(&book, queries, Cancellation::NONE) {
                return Ok(false);
            }
        }
    }
    Ok(true)
}

/// Rounds rows of every magnitude: denormal, with ties, far from zero, and near the greatest f32.
pub(in crate::gpu) fn int8(gpu: &Gpu) -> Result<bool, Fault> {
    let rows = 35;
    let dim = 67;
    let maps =
        [(1e-44, 0.0), (1e-20, 0.0), (0.5, 0.25), (1.0, 1.0), (1e-3, -900.0), (0.37, 3.0), (2e36, 0.0)];
    let value = |(at, code): (usize, i8)| {
        let (step, offset) = maps[at / dim % maps.len()];
        f32::from(code) * step + offset
    };
    let values: Vec<f32> = codes(rows, dim, -127).into_iter().enumerate().map(value).collect();
    let view = DenseView::new(&values, rows, dim).map_err(refused)?;

    for mode in [Int8Mode::Symmetric, Int8Mode::MinMax] {
        let mut expected = Int8Rows::zeroed_like(mode, rows, dim);
        convert::reference::int8::quantize(view, &mut expected);
        if int8::quantize(gpu, view, mode)? != expected {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Compares supports, among them empty and full ones.
fn jaccard_pairs(gpu: &Gpu) -> Result<bool, Fault> {
    for (rows, dim) in SHAPES {
        let mut indptr = vec![0];
        let mut indices = Vec::new();
        for row in 0..rows {
            // One row in seven is empty and one in seven is full.
            let is_set =
                |at: usize| row % 7 == 1 || (row % 7 > 1 && !(at * 7 + row * row).is_multiple_of(row % 7));
            indices.extend((0..dim).filter(|&at| is_set(at)).map(|at| at as u32));
            indptr.push(indices.len());
        }
        let values = vec![1.0; indices.len()];
        let batch = SparseBatch::new(dim as u32, indptr, indices, values).map_err(refused)?;

        let at_least = Decimal::from_ten_thousandths(7_000);
        for pairs in [Pairs::of(&batch), Pairs::between(&batch, &batch).map_err(refused)?] {
            if !pairs_agree(gpu, &pairs, Similarity::Jaccard, at_least)? {
                return Ok(false);
            }
        }
    }
    Ok(true)
}

/// Compares directions: equal, opposite and unrelated ones, with the least scale and the greatest.
fn cosine_pairs(gpu: &Gpu) -> Result<bool, Fault> {
    for (rows, dim) in [(7, 1), (65, 67), (12, 1_100)] {
        let mut indptr = vec![0];
        let mut indices = Vec::new();
        let mut values = Vec::new();
        for row in codes(rows, dim, -127).chunks_exact(dim) {
            let entries = (0u32..).zip(row).filter(|&(_, &code)| code != 0);
            indices.extend(entries.clone().map(|(at, _)| at));
            values.extend(entries.map(|(_, &code)| f32::from(code)));
            indptr.push(indices.len());
        }
        let batch = SparseBatch::new(dim as u32, indptr, indices, values).map_err(refused)?;

        for at_least in [2_000, 10_000].map(Decimal::from_ten_thousandths) {
            if !pairs_agree(gpu, &Pairs::of(&batch), Similarity::Cosine, at_least)? {
                return Ok(false);
            }
        }
    }
    Ok(true)
}

/// Whether the device and the reference find the same pairs of sparse rows.
fn pairs_agree(
    gpu: &Gpu,
    pairs: &Pairs<'_>,
    similarity: Similarity,
    at_least: Decimal,
) -> Result<bool, Fault> {
    let mut join = sparse_join::DeviceSparseJoin::new(gpu, pairs, similarity, at_least, false)?;
    let mut found = Vec::new();
    while let Some((_, chunk)) = join.next_chunk(Cancellation::NONE)? {
        found.extend(chunk);
    }
    let expected = sparse::reference::all_pairs::all_pairs(pairs, similarity, at_least, Cancellation::NONE);
    Ok(found == expected)
}

/// Joins rows of several lengths by every metric.
pub(in crate::gpu) fn dense_pairs(gpu: &Gpu, level: Level) -> Result<bool, Fault> {
    for (rows, dim) in [(7, 1), (65, 67), (12, 1_100)] {
        let value = |(at, code): (usize, i8)| f32::from(code) * [1e-3, 4e-4, 2e-3][at / dim % 3];
        let values: Vec<f32> = codes(rows, dim, -127).into_iter().enumerate().map(value).collect();
        let pairs = DensePairs::of(DenseView::new(&values, rows, dim).map_err(refused)?);

        for (metric, threshold) in [(Metric::Dot, -100), (Metric::Cosine, 2_000), (Metric::L2, 8_000)] {
            let threshold = Decimal::from_ten_thousandths(threshold).into();
            let expected =
                dense::reference::join::pairs_of(pairs, 0..rows, metric, threshold, Cancellation::NONE);
            if dense_join_on(gpu, level, pairs, metric, threshold)? != expected {
                return Ok(false);
            }
        }
    }
    Ok(true)
}

/// Joins rows of which some are alike and some opposite.
pub(in crate::gpu) fn pairs_by_magnitude(gpu: &Gpu, level: Level) -> Result<bool, Fault> {
    const ROWS: usize = 65;
    const DIM: usize = 67;

    let values = Vec::from_iter(codes(ROWS, DIM, -127).into_iter().map(f32::from));
    let rows = DenseView::new(&values, ROWS, DIM).map_err(refused)?;
    let [any, threshold] = [-10_000, 2_000].map(|n| Threshold::from(Decimal::from_ten_thousandths(n)));
    let mut expected = dense::reference::join::pairs_of(
        DensePairs::of(rows),
        0..ROWS,
        Metric::Cosine,
        any,
        Cancellation::NONE,
    );
    expected.retain(|pair| pair.score.abs() >= threshold.to_f64());

    let found = dense_join_on(gpu, level, DensePairs::by_magnitude(rows.into()), Metric::Cosine, threshold)?;
    let rows_of = |pair: &ScoredPair| (pair.left, pair.right);
    Ok(found.iter().map(rows_of).eq(expected.iter().map(rows_of)))
}

fn dense_join_on(
    gpu: &Gpu,
    level: Level,
    pairs: DensePairs<'_>,
    metric: Metric,
    threshold: Threshold,
) -> Result<Vec<ScoredPair>, Fault> {
    let mut join = dense_join::DeviceDenseJoin::new(gpu, level, pairs, metric, threshold)?;
    let mut found = Vec::new();
    while let Some((_, chunk)) = join.next_chunk(Cancellation::NONE)? {
        found.extend(chunk);
    }
    Ok(found)
}

/// The inputs here are valid by construction, so this only spares a panic.
fn refused(error: KernelError) -> Fault {
    Fault::Refused(error.to_string())
}

/// Rows of `least` alone, of 127 alone, and of everything between.
fn codes(rows: usize, dim: usize, least: i8) -> Vec<i8> {
    let code = |(row, at): (usize, usize)| match row % 5 {
        0 => least,
        1 => 127,
        // Any byte but −128, in an order that differs from row to row.
        _ => (((row * 31 + at * (2 * row + 1)) % 255) as u8).cast_signed(),
    };
    let any = (0..rows).flat_map(|row| (0..dim).map(move |at| (row, at))).map(code);
    any.map(|code| code.max(least)).collect()
}
