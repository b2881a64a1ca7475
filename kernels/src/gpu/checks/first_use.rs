//! Known-answer tests that run on an operation's first use, so that opening a device stays fast.
//!
//! Like [`known_answers`](super::known_answers), they run the production kernels on extreme codes and partial tiles.

use crate::gpu::device::Gpu;
use crate::gpu::device::fault::Fault;
use crate::gpu::device::passed::Tile;
use crate::gpu::{dense_join, int8, kmeans, lists, search, sparse_join};
use crate::kmeans::{CodePoints, KMeansCodesOptions};
use crate::planner::corpus::Corpus;
use crate::platform::isa::Level;
use crate::types::{
    Cancellation, Decimal, DensePairs, DenseView, Int8Mode, Int8Rows, KernelError, Metric, Pairs, ScoredPair,
    SearchSpec, Similarity, SparseBatch, Threshold,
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

/// The tile for lists of candidates, which is tested, timed and chosen on the first call.
pub(in crate::gpu) fn tile(gpu: &Gpu, level: Level) -> Result<Tile, Fault> {
    // No `get_or_init`: the tests use the pool's threads, which meanwhile may run another call up to here.
    if let Some(&tile) = gpu.first_use().tile.get() {
        return Ok(tile);
    }
    let fastest = lists::fastest_tile(gpu, |tile| {
        if lists_agree(gpu, (level, tile))? { Ok(()) } else { Err(Fault::Mismatch("a known answer")) }
    })?;
    Ok(*gpu.first_use().tile.get_or_init(|| fastest))
}

/// Searches and joins rows, among them equal, opposite and zero ones.
///
/// A search for all rows compares every product with its bounds. The long rows are there for that: their sums grow, and
/// then cancel, which only a device that sums as precisely as the bound assumes gets right.
fn lists_agree(gpu: &Gpu, sides: (Level, Tile)) -> Result<bool, Fault> {
    const LONG: usize = 512;

    let cancelling = |at: usize| {
        let row = at / LONG;
        let column = at % LONG;
        let sign = if (row % 2 == 1) != (row % 4 >= 2 && column >= LONG / 2) { -1.0 } else { 1.0 };
        sign * (1.0 + ((row * 7 + column * 3) % 11) as f32 / 16.0)
    };
    let long = Vec::from_iter((0..20 * LONG).map(cancelling));
    let long = DenseView::new(&long, 20, LONG).map_err(refused)?;
    let mut short = Vec::from_iter(codes(150, 19, -127).into_iter().map(f32::from));
    short[..19].fill(0.0);
    let short = DenseView::new(&short, 150, 19).map_err(refused)?;

    let searches = [
        (long, long, Metric::Dot, long.rows()),
        (short, short, Metric::Cosine, 3),
        // Few queries have a scan of their own.
        (short, short.slice(1, 5), Metric::L2, 2),
    ];
    for (rows, queries, metric, k) in searches {
        let spec = SearchSpec::new(metric, Some(k), None);
        let found =
            search::search(gpu, sides, &Corpus::unpacked(rows), queries.into(), spec, Cancellation::NONE)?;
        let (expected, _) =
            dense::reference::search::search(rows.into(), queries.into(), spec, Cancellation::NONE);
        if found != expected {
            return Ok(false);
        }
    }
    pairs_by_magnitude_agree(gpu, sides, short.slice(0, 40))
}

fn pairs_by_magnitude_agree(gpu: &Gpu, sides: (Level, Tile), rows: DenseView<'_>) -> Result<bool, Fault> {
    let [any, threshold] = [-10_000, 2_000].map(|n| Threshold::from(Decimal::from_ten_thousandths(n)));
    let all = 0..rows.rows();
    let mut expected =
        dense::reference::join::pairs_of(DensePairs::of(rows), all, Metric::Cosine, any, Cancellation::NONE);
    expected.retain(|pair| pair.score.abs() >= threshold.to_f64());

    let pairs = DensePairs::by_magnitude(rows.into());
    let mut join =
        dense_join::DeviceDenseJoin::new(gpu, sides, pairs, (Metric::Cosine, threshold), Cancellation::NONE)?;
    let mut found = Vec::new();
    while let Some((_, chunk)) = join.next_chunk()? {
        found.extend(chunk);
    }
    let rows_of = |pair: &ScoredPair| (pair.left, pair.right);
    Ok(found.iter().map(rows_of).eq(expected.iter().map(rows_of)))
}

/// Clusters codes.
pub(in crate::gpu) fn kmeans_codes(gpu: &Gpu, sides: (Level, Tile)) -> Result<bool, Fault> {
    for (rows, dim) in SHAPES {
        let codes = codes(rows, dim, -127);
        let dim = dim as u32;
        let k = rows * 2 / 3;
        let options = KMeansCodesOptions { k, max_iterations: 2, seed: 1, exponent: 0, epoch: 0 };
        let points = CodePoints::new(&codes, dim, &options).map_err(refused)?;

        let found = kmeans::kmeans_codes(gpu, sides, points, dim, &options)?;
        let expected =
            crate::kmeans::reference::codes::kmeans_codes(&codes, dim, &options).map_err(refused)?;
        if found != expected {
            return Ok(false);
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
