//! NumKong, which leaves threads and top-k to its caller.

use numkong::{
    Dot, EachScale, PackedMatrix, ReduceMinMax, SparseDot, SparseIntersect, Tensor, cast, configure_thread,
};
use tensor_kernels::{Similarity, SparseBatch};

use super::blocks::{BLOCK, Best, PANEL, class_of, deal, offer, spread, top};
use super::keeping;
use crate::harness::named::TOP;
use crate::suites::peers::workloads::Linked;
use crate::suites::peers::workloads::int8::{Conversion, Int8Work, scales};

/// Columns of one product of rows among themselves: little of it lies left of the diagonal.
const TRIANGLE_PANEL: usize = 256;

/// The nearest rows of one query, one call a row.
pub fn one_query(corpus: &[f32], query: &[f32], threads: usize) -> Vec<u32> {
    let dim = query.len();
    let scores = spread(corpus, dim, threads, |share| {
        configure_thread();
        share.chunks_exact(dim).map(|row| f32::dot(row, query).unwrap_or(f64::NAN)).collect()
    });
    top(&scores, TOP)
}

/// Splits the codes into tensors of `rows` rows.
fn tensors(codes: &[i8], dim: usize, rows: usize) -> Option<Vec<Tensor<i8>>> {
    let part = |part: &[i8]| Tensor::try_from_slice(part, &[part.len() / dim, dim]).ok();
    codes.chunks(rows * dim).map(part).collect()
}

/// `out = block · panelᵀ`, in a matrix that is kept while its shape is the same.
fn products<'o>(
    block: &Tensor<i8>,
    panel: &PackedMatrix<i8>,
    out: &'o mut Option<Tensor<i32>>,
) -> Option<&'o [i32]> {
    let shape = [block.shape()[0], panel.dims().0];
    if out.as_ref().is_none_or(|out| out.shape() != shape) {
        *out = Tensor::try_full(&shape, 0).ok();
    }
    let out = out.as_mut()?;
    block.try_dots_packed_into(panel, out).ok()?;
    Some(out.as_slice())
}

/// The nearest rows of every query by packed products; `None` if the corpus cannot be packed.
pub fn search_codes(
    corpus: &[i8],
    queries: &[i8],
    dim: usize,
    threads: usize,
) -> Option<impl FnMut() -> Vec<u32> + use<>> {
    configure_thread();
    let panels = tensors(corpus, dim, PANEL)?;
    let panels: Vec<_> = panels.iter().map(PackedMatrix::try_pack).collect::<Result<_, _>>().ok()?;
    let blocks = tensors(queries, dim, BLOCK)?;
    Some(move || {
        spread(&blocks, 1, threads, |share| {
            configure_thread();
            let mut found = Vec::new();
            let mut out = None;
            for block in share {
                let mut best = vec![Best::new(TOP); block.shape()[0]];
                for (at, panel) in panels.iter().enumerate() {
                    if let Some(scores) = products(block, panel, &mut out) {
                        offer(&mut best, scores, at * PANEL);
                    }
                }
                found.extend(best.iter().flat_map(Best::rows));
            }
            found
        })
    })
}

/// The square of classes of all pairs by packed products; only the part right of the diagonal is filled.
pub fn code_classes(codes: &[i8], dim: usize, threads: usize) -> Option<impl FnMut(&mut [u8]) + use<>> {
    let norm = |row: &[i8]| row.iter().map(|&x| f32::from(x) * f32::from(x)).sum::<f32>().sqrt();
    let inverse: Vec<f32> = codes.chunks_exact(dim).map(|row| norm(row).recip()).collect();
    let blocks = tensors(codes, dim, BLOCK)?;
    let panels = tensors(codes, dim, TRIANGLE_PANEL)?;
    let count = inverse.len();
    Some(move |square: &mut [u8]| {
        configure_thread();
        let panels: Vec<_> = panels.iter().filter_map(|panel| PackedMatrix::try_pack(panel).ok()).collect();
        let lines = square.chunks_mut(BLOCK * count);
        let hands = deal(blocks.iter().zip(lines).enumerate(), threads);
        std::thread::scope(|scope| {
            for hand in hands {
                scope.spawn(|| {
                    configure_thread();
                    let mut out = None;
                    for (at, (block, lines)) in hand {
                        let first = at * BLOCK;
                        for (at, panel) in panels.iter().enumerate().skip(first / TRIANGLE_PANEL) {
                            let Some(dots) = products(block, panel, &mut out) else { return };
                            let columns = at * TRIANGLE_PANEL..at * TRIANGLE_PANEL + panel.dims().0;
                            let rows = lines.chunks_exact_mut(count).zip(dots.chunks_exact(columns.len()));
                            pulp::Arch::new().dispatch(|| {
                                for ((line, dots), row) in rows.zip(&inverse[first..]) {
                                    let columns =
                                        line[columns.clone()].iter_mut().zip(&inverse[columns.clone()]);
                                    for ((class, column), &dot) in columns.zip(dots) {
                                        *class = class_of(dot as f32 * row * column);
                                    }
                                }
                            });
                        }
                    }
                });
            }
        });
    })
}

/// Scores of all pairs, one call a pair; only the part right of the diagonal is filled.
pub fn all_pairs(rows: &SparseBatch<'_>, score: Similarity, threads: usize, square: &mut [f32]) {
    std::thread::scope(|scope| {
        for hand in deal(square.chunks_exact_mut(rows.rows()).enumerate(), threads) {
            scope.spawn(|| {
                for (left, line) in hand {
                    let (i, v) = rows.row(left);
                    for (right, out) in line.iter_mut().enumerate().skip(left + 1) {
                        let (j, w) = rows.row(right);
                        *out = match score {
                            Similarity::Cosine => u32::sparse_dot(i, j, v, w) as f32,
                            Similarity::Jaccard => jaccard(i, j) as f32,
                        };
                    }
                }
            });
        }
    });
}

fn jaccard(left: &[u32], right: &[u32]) -> f64 {
    let shared = u32::sparse_intersection_size(left, right) as f64;
    shared / ((left.len() + right.len()) as f64 - shared)
}

/// Cosine and Jaccard of neighbouring rows.
pub fn pairs(rows: &SparseBatch<'_>) -> Vec<f64> {
    let mut scores = Vec::with_capacity(rows.rows());
    for left in (0..rows.rows() / 2 * 2).step_by(2) {
        let (i, v) = rows.row(left);
        let (j, w) = rows.row(left + 1);
        scores.extend([u32::sparse_dot(i, j, v, w), jaccard(i, j)]);
    }
    scores
}

/// Codes by the least and greatest value, a scaling and a cast of each row; and the way back.
pub fn int8(work: &Int8Work, threads: usize) -> Option<Linked<'_>> {
    let rows = &work.rows;
    let expected = &work.codes;
    let len = expected.codes().len();
    match work.conversion {
        Conversion::Quantize => None,
        Conversion::QuantizeInto => {
            let run = move |codes: &mut [i8]| quantize_rows(rows.values(), codes, rows.dim(), threads);
            let answer = |codes: &[i8], scales: &Vec<f32>| work.sampled_codes(codes, scales);
            Some(("numkong linked 7.8, min-max, scale, cast", keeping(len, run, answer)))
        }
        Conversion::DequantizeInto => {
            let scales = scales(expected);
            let run = move |values: &mut [f32]| {
                dequantize_rows(expected.codes(), values, &scales, rows.dim(), threads);
            };
            let answer = |values: &[f32], &(): &()| work.sampled(values);
            Some(("numkong linked 7.8, cast, scale", keeping(len, run, answer)))
        }
    }
}

/// Every row to codes, rows shared by the threads; the scales.
fn quantize_rows(values: &[f32], codes: &mut [i8], dim: usize, threads: usize) -> Vec<f32> {
    let share = (values.len() / dim).div_ceil(threads) * dim;
    std::thread::scope(|scope| {
        let parts = values.chunks(share).zip(codes.chunks_mut(share));
        let running: Vec<_> = parts
            .map(|(values, codes)| {
                scope.spawn(move || {
                    let mut scaled = vec![0.0; dim];
                    let rows = values.chunks_exact(dim).zip(codes.chunks_exact_mut(dim));
                    rows.map(|(values, codes)| quantize(values, &mut scaled, codes)).collect::<Vec<f32>>()
                })
            })
            .collect();
        running.into_iter().filter_map(|thread| thread.join().ok()).flatten().collect()
    })
}

fn quantize(values: &[f32], scaled: &mut [f32], codes: &mut [i8]) -> f32 {
    let (least, _, most, _) = f32::reduce_minmax(values, size_of::<f32>()).unwrap_or_default();
    let scale = least.abs().max(most.abs()) / 127.0;
    let _ = f32::each_scale(values, 1.0 / scale, 0.0, scaled).and_then(|()| cast(scaled, codes));
    scale
}

/// Every row back to values, rows shared by the threads.
fn dequantize_rows(codes: &[i8], values: &mut [f32], scales: &[f32], dim: usize, threads: usize) {
    let share = scales.len().div_ceil(threads);
    std::thread::scope(|scope| {
        let parts = codes.chunks(share * dim).zip(values.chunks_mut(share * dim));
        for ((codes, values), scales) in parts.zip(scales.chunks(share)) {
            scope.spawn(move || {
                let mut wide = vec![0f32; dim];
                let rows = codes.chunks_exact(dim).zip(values.chunks_exact_mut(dim));
                for ((codes, values), &scale) in rows.zip(scales) {
                    let _ = cast(codes, &mut wide).and_then(|()| f32::each_scale(&wide, scale, 0.0, values));
                }
            });
        }
    });
}
