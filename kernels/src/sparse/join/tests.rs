//! Joins against a brute-force computation in integers.

use std::ops::ControlFlow;

use super::*;
use crate::types::SparseJoinMethod::{BitPlanes, PrefixFilter as Prefix, Scan, Signatures};
use crate::{Control, Isa, KernelError, Kernels, Threads, Threshold};

/// Rows of up to `longest` small integers of both signs. Low columns are common, and half of the rows are edited copies
/// of earlier ones, this many scores are high and some lie exactly on a round threshold.
pub(crate) fn rows(count: usize, longest: u64, columns: u64, stride: u32) -> SparseBatch<'static> {
    let mut state = 1u64;
    let mut below = |n: u64| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (state >> 33) % n
    };
    let mut indptr = vec![0];
    let mut indices = Vec::new();
    let mut values = Vec::<f32>::new();
    for row in 0..count {
        let mut new = below(longest + 1);
        if row > 0 && below(2) == 0 {
            let source = below(row as u64) as usize;
            let sign = if below(4) == 0 { -1.0 } else { 1.0 };
            for at in (indptr[source]..indptr[source + 1]).filter(|_| below(8) > 0) {
                indices.push(indices[at]);
                values.push(sign * values[at]);
            }
            new /= 4;
        }
        for _ in 0..new {
            let limit = below(columns) + 1;
            indices.push(below(limit) as u32 * stride);
            values.push([1.0, 1.0, 3.0, 4.0, -1.0][below(5) as usize]);
        }
        indptr.push(indices.len());
    }
    SparseBatch::from_unsorted(if stride == 1 { 3_000 } else { u32::MAX }, indptr, indices, values).unwrap()
}

/// Each pair with a positive score: the pair, and the square of its score as a fraction.
fn brute_force(pairs: &Pairs<'_>, similarity: Similarity) -> Vec<(ScoredPair, i128, i128)> {
    let mut all = Vec::new();
    for i in 0..pairs.left().rows() {
        for j in pairs.first_partner(i)..pairs.right().rows() {
            let (a, b) = (pairs.left().row(i), pairs.right().row(j));
            let products: Vec<f64> =
                crate::exact::shared_values(a, b).map(|(x, y)| f64::from(x * y)).collect();
            let square = |values: &[f32]| values.iter().map(|&x| f64::from(x * x)).sum::<f64>();
            let (above, x, y) = match (similarity, (a.0.len() + b.0.len() - products.len()) as f64) {
                (Similarity::Cosine, _) => (products.iter().sum(), square(a.1), square(b.1)),
                (Similarity::Jaccard, 0.0) => (1.0, 1.0, 1.0),
                (Similarity::Jaccard, union) => (products.len() as f64, union, union),
            };
            if above > 0.0 {
                let below = if similarity == Similarity::Cosine { x.sqrt() * y.sqrt() } else { x };
                let score = if a == b { 1.0 } else { (above / below).min(1.0) };
                let pair = ScoredPair { left: i as u32, right: j as u32, score };
                all.push((pair, (above * above) as i128, (x * y) as i128));
            }
        }
    }
    all
}

fn options(similarity: Similarity, at_least: &str) -> SparseJoinOptions {
    SparseJoinOptions::new(similarity, at_least.parse::<Threshold>().unwrap())
}

pub(crate) fn every_backend() -> Vec<Kernels> {
    let on = |isa| [1, 3].map(|threads| Kernels::new(isa, Threads::from_count(threads)).unwrap());
    Isa::available().into_iter().flat_map(on).collect()
}

#[test]
fn all_methods_find_the_pairs_of_a_brute_force() {
    const SCALE: i128 = 1_000_000_000;
    let short = rows(200, 5, 30, 1);
    let wider = rows(40, 5, 60, 1);
    let long = rows(24, 150, 400, 1);
    let spread = rows(60, 6, 90, 1 << 24);
    let other = rows(50, 6, 200, 1 << 24);
    let between = |left, right| Pairs::between(left, right).unwrap();
    let backends = every_backend();
    let mut on_threshold = 0;
    for pairs in [Pairs::of(&short), Pairs::of(&long), between(&wider, &short), between(&other, &spread)] {
        for similarity in [Similarity::Cosine, Similarity::Jaccard] {
            let all = brute_force(&pairs, similarity);
            for t in [100_000, 500_000_000, 599_999_999, 600_000_000, 600_000_001, 800_000_000, SCALE] {
                let order =
                    |&(_, above, below): &(_, i128, i128)| (above * SCALE * SCALE).cmp(&(t * t * below));
                let expected: Vec<_> = all
                    .iter()
                    .filter(|one| order(one).is_ge())
                    .map(|one| ScoredPair { score: one.0.score.max(t as f64 / 1e9), ..one.0 })
                    .collect();
                on_threshold += all.iter().filter(|one| t < SCALE && order(one).is_eq()).count();
                for kernels in &backends {
                    let count = if similarity == Similarity::Jaccard { 4 } else { 2 };
                    for method in [Scan, Prefix, BitPlanes, Signatures].into_iter().take(count) {
                        let options = options(similarity, &format!("{t}e-9")).method(method);
                        let found = kernels.sparse_join(&pairs, &options).unwrap().value;
                        assert!(found == expected, "{kernels:?}, {options:?}");
                    }
                }
            }
        }
    }
    assert!(on_threshold > 100, "only {on_threshold} pairs lie on a threshold");
}

#[test]
fn the_filter_holds_at_the_extremes_of_f32() {
    for scale in [f32::from_bits(1), 1.0, 2f32.powi(120)] {
        let values = [3.0, 4.0, 1.0, 3.0, 5.0].map(|value| value * scale);
        let batch = SparseBatch::view(2, &[0, 2, 3, 5], &[0, 1, 0, 0, 1], &values).unwrap();
        let options = options(Similarity::Cosine, "0.6").method(Prefix);
        let found = Kernels::detect().unwrap().sparse_join(&Pairs::of(&batch), &options).unwrap().value;
        assert_eq!(found.iter().map(|pair| (pair.left, pair.right)).collect::<Vec<_>>(), [(0, 1), (0, 2)]);
    }
}

#[test]
fn empty_rows_can_be_left_out() {
    let batch = SparseBatch::view(1, &[0, 0, 1, 1, 2], &[0, 0], &[1.0; 2]).unwrap();
    let none = SparseBatch::view(1, &[0], &[], &[]).unwrap();
    for kernels in every_backend() {
        for method in [Scan, Prefix, BitPlanes, Signatures] {
            let count = |left, right, skip| {
                let options = options(Similarity::Jaccard, "1").method(method).skip_empty_rows(skip);
                kernels.sparse_join(&Pairs::between(left, right).unwrap(), &options).unwrap().value.len()
            };
            assert_eq!((count(&batch, &batch, false), count(&batch, &batch, true)), (8, 4));
            assert_eq!((count(&none, &batch, false), count(&batch, &none, false)), (0, 0));
        }
    }
}

#[test]
fn a_threshold_out_of_range_is_refused() {
    let batch = rows(2, 2, 2, 1);
    let kernels = Kernels::detect().unwrap();
    for text in ["0", "-0.5", "0.00009999", "1.00000000000000000001"] {
        let error = kernels.sparse_join(&Pairs::of(&batch), &options(Similarity::Cosine, text)).unwrap_err();
        assert!(error.to_string().contains("from 0.0001 to 1"), "{error}");
    }
}

#[test]
fn a_sink_or_a_control_stops_the_join() {
    let batch = rows(600, 5, 30, 1);
    for kernels in every_backend() {
        for method in [Scan, Prefix, BitPlanes, Signatures] {
            let pairs = Pairs::of(&batch);
            let options = options(Similarity::Jaccard, "0.5").method(method);
            let control = Control::new();
            let mut chunks = 0;
            let stopped = kernels.sparse_join_into(&pairs, &options, &mut |_| {
                chunks += 1;
                ControlFlow::Break(())
            });
            let cancelled = kernels.with_control(&control).sparse_join_into(&pairs, &options, &mut |_| {
                chunks += 1;
                control.cancel();
                ControlFlow::Continue(())
            });
            assert!(stopped.unwrap().value.is_break());
            assert_eq!((cancelled, chunks), (Err(KernelError::Cancelled), 2));
            assert!(control.progress().fraction() < 0.5);
        }
    }
}

#[test]
fn many_short_rows_are_filtered_and_long_ones_scanned() {
    let kernels = Kernels::detect().unwrap();
    let short = rows(20_000, 12, 3_000, 1);
    let long = rows(1_000, 300, 400, 1);
    let options = options(Similarity::Cosine, "0.8");
    let explain = |batch| kernels.explain_sparse_join(&Pairs::of(batch), &options).unwrap();
    let (Some(of_short), Some(of_long)) = (explain(&short), explain(&long)) else {
        return assert_eq!(kernels.isa(), Isa::Scalar);
    };
    assert_eq!((of_short.method, of_long.method), (Prefix, Scan), "{of_short}\n{of_long}");
    assert!(of_short.prefix_filter.unwrap().candidates * 20 < of_short.scan_products, "{of_short}");
    let pairs = Pairs::of(&short);
    let chosen = kernels.all_pairs(&pairs, Similarity::Cosine, "0.8".parse().unwrap()).unwrap().value;
    let scanned = kernels.sparse_join(&pairs, &options.method(Scan)).unwrap().value;
    let rows_of = |pair: &ScoredPair| (pair.left, pair.right);
    assert!(chosen.iter().map(rows_of).eq(scanned.iter().map(rows_of)));
}

#[test]
fn sets_are_joined_by_the_method_that_suits_them() {
    let Some(kernels) = every_backend().pop().filter(|kernels| kernels.isa() != Isa::Scalar) else { return };
    let cases = [
        (rows(3_000, 100, 1_000, 1), "0.5", BitPlanes),
        (rows(1_000, 1_500, 1 << 22, 997), "0.7", Signatures),
        (rows(30_000, 12, 3_000, 1), "0.95", Prefix),
    ];
    for (batch, at_least, method) in cases {
        let pairs = Pairs::of(&batch);
        let options = options(Similarity::Jaccard, at_least).skip_empty_rows(true);
        let explanation = kernels.explain_sparse_join(&pairs, &options).unwrap().unwrap();
        assert_eq!(explanation.method, method, "{explanation}");
        let [chosen, scanned] = [options, options.method(Scan)]
            .map(|options| kernels.sparse_join(&pairs, &options).unwrap().value);
        assert!(chosen.len() > 100 && chosen == scanned, "{explanation}");
    }
}

#[test]
fn a_method_that_cannot_join_the_rows_is_refused() {
    let batch = rows(500, 1_000, 1 << 22, 997);
    let kernels = Kernels::detect().unwrap();
    let error = |similarity, method| {
        kernels
            .sparse_join(&Pairs::of(&batch), &options(similarity, "0.5").method(method))
            .unwrap_err()
            .to_string()
    };
    assert!(error(Similarity::Cosine, Signatures).ends_with("not defined for the metric cosine"));
    assert!(error(Similarity::Jaccard, BitPlanes).ends_with("exceeds the limit 65535"));
}

#[test]
fn a_crowd_after_rows_without_pairs_comes_in_small_chunks() {
    const ALONE: u32 = 8_192;
    const CROWD: usize = 2_000;
    let columns = Vec::from_iter((0..ALONE).chain([ALONE; CROWD]));
    let count = columns.len();
    let batch = SparseBatch::new(ALONE + 1, (0..=count).collect(), columns, vec![1.0; count]).unwrap();
    let kernels = Kernels::new(Isa::best(), Threads::from_count(1)).unwrap();

    for method in [Scan, Prefix] {
        let mut lens = Vec::new();
        let options = options(Similarity::Cosine, "0.5").method(method);
        let run = kernels.sparse_join_into(&Pairs::of(&batch), &options, &mut |chunk| {
            lens.push(chunk.len());
            ControlFlow::Continue(())
        });
        assert!(run.unwrap().value.is_continue());
        assert_eq!(lens.iter().sum::<usize>(), CROWD * (CROWD - 1) / 2);
        assert!(lens.iter().all(|&len| len < 1 << 20), "{method}: {lens:?}");
    }
}
