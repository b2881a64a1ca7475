//! `search`: identical lists on every backend, confirmed by brute force over integers.

use std::assert_matches;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Barrier};

use proptest::prelude::*;
use tensor_kernels::devices::{Opened, Request};
use tensor_kernels::{
    Accelerator, Answers, ByteView, Codebook, ConflictChunk, Corpus, Decimal, DenseView, Fallback, HalfKind,
    HalfView, Int8Mode, Int8Rows, Int8Scale, Isa, KMeansStream, Kernels, Metric, Neighbor, Query, RowMask,
    SearchOptions, SearchRows, SparseBatch, StreamRate, Threads, Thresholds, Wanted,
};
use tensor_tests::every_backend_and_portable;

/// The answer of every backend, all equal to the oracle's.
fn agreed(
    corpus: DenseView<'_>,
    queries: DenseView<'_>,
    metric: Metric,
    wanted: Wanted,
) -> Vec<Vec<Neighbor>> {
    let run = |kernels: &Kernels| kernels.search(corpus, queries, metric, wanted).unwrap().value;
    let backends = every_backend_and_portable().unwrap();
    let expected = run(&backends[0]);
    for kernels in &backends[1..] {
        assert_eq!(run(kernels), expected, "{metric} {wanted:?} on {kernels:?}");
    }
    expected
}

/// The same in a corpus that is kept, or among some of its rows: packed by every backend and as it lies.
fn agreed_in(
    corpus: SearchRows<'_>,
    queries: SearchRows<'_>,
    options: &SearchOptions<'_>,
) -> Vec<Vec<Neighbor>> {
    let run = |kernels: &Kernels, corpus: &Corpus<'_>| {
        kernels.search_corpus(corpus, queries, options).unwrap().value
    };
    let backends = every_backend_and_portable().unwrap();
    let expected = run(&backends[0], &Corpus::unpacked(corpus));
    for kernels in &backends[1..] {
        let packed = kernels.corpus(corpus).value;
        assert_eq!(run(kernels, &packed), expected, "{options:?} on {kernels:?}");
        assert_eq!(run(kernels, &Corpus::unpacked(corpus)), expected, "{options:?} on {kernels:?}, unpacked");
        // Whoever packed it, any backend searches it.
        assert_eq!(run(&backends[0], &packed), expected);
    }
    expected
}

proptest! {
    #[test]
    #[ignore = "slow tier"]
    fn kept_corpora_of_every_kind_agree_under_masks(
        dim in prop_oneof![Just(1usize), Just(32), Just(65)], bits in proptest::collection::vec(any::<u16>(), 65 * 80),
        every in 1usize..4, k in 0usize..20,
    ) {
        // Not infinite and not NaN in bf16.
        let finite = |&bits: &u16| if bits & 0x7f80 == 0x7f80 { bits & 0x807f } else { bits };
        let halves: Vec<u16> = bits.iter().map(finite).collect();
        let codes: Vec<i8> = bits.iter().map(|&bits| bits as i8).collect();
        let floats: Vec<f32> = codes.iter().map(|&code| f32::from(code) / 3.0).collect();
        let (rows, asked) = (70, 10);
        let (split, end) = (rows * dim, (rows + asked) * dim);
        let half = |data, rows| HalfView::from_bits(HalfKind::Bf16, data, rows, dim).unwrap();
        let kinds: [(SearchRows<'_>, SearchRows<'_>); 3] = [
            (
                DenseView::new(&floats[..split], rows, dim).unwrap().into(),
                DenseView::new(&floats[split..end], asked, dim).unwrap().into(),
            ),
            (half(&halves[..split], rows).into(), half(&halves[split..end], asked).into()),
            (
                ByteView::new(&codes[..split], rows, dim).unwrap().into(),
                ByteView::new(&codes[split..end], asked, dim).unwrap().into(),
            ),
        ];
        let mask = RowMask::from_fn(rows, |row| row % every == 0);
        for (corpus, queries) in kinds {
            for metric in [Metric::Dot, Metric::L2, Metric::Cosine] {
                let options = SearchOptions::new(metric, Wanted::Top(k)).only(&mask);
                let found = agreed_in(corpus, queries, &options);
                prop_assert!(found.iter().flatten().all(|near| (near.row as usize).is_multiple_of(every)));
                prop_assert!(found.iter().all(|found| found.len() == k.min(rows.div_ceil(every))));
            }
        }
    }

    #[test]
    fn small_integers_are_ranked_as_integers_are(
        (dim, corpus, query) in (1usize..40).prop_flat_map(|dim| (
            Just(dim),
            proptest::collection::vec(-3i32..4, dim * 30),
            proptest::collection::vec(-3i32..4, dim),
        )),
        k in 0usize..40,
    ) {
        let floats = |values: &[i32]| values.iter().map(|&v| v as f32).collect::<Vec<_>>();
        let (data, asked) = (floats(&corpus), floats(&query));
        let (data, asked) = (DenseView::new(&data, 30, dim).unwrap(), DenseView::new(&asked, 1, dim).unwrap());
        let rows: Vec<&[i32]> = corpus.chunks(dim).collect();
        let sum = |f: &dyn Fn(usize) -> i32| (0..dim).map(f).sum::<i32>();
        for metric in [Metric::Dot, Metric::L2, Metric::Cosine] {
            let found = agreed(data, asked, metric, Wanted::Top(k));
            let key = |row: usize| -> f64 {
                let dot = sum(&|d| rows[row][d] * query[d]);
                match metric {
                    Metric::Dot => f64::from(-dot),
                    Metric::L2 => f64::from(sum(&|d| (rows[row][d] - query[d]).pow(2))),
                    // sign · cos²: integers small enough that equal ratios are equal in f64.
                    Metric::Cosine => {
                        let norm = sum(&|d| rows[row][d].pow(2));
                        if norm == 0 { 0.0 } else { -f64::from(dot.signum() * dot * dot) / f64::from(norm) }
                    }
                }
            };
            let mut expected: Vec<usize> = (0..30).collect();
            // −0 and +0 are the same number.
            expected.sort_by(|&a, &b| key(a).partial_cmp(&key(b)).unwrap().then(a.cmp(&b)));
            expected.truncate(k);
            let rows: Vec<usize> = found[0].iter().map(|near| near.row as usize).collect();
            prop_assert_eq!(rows, expected, "{}", metric);
        }
    }

    #[test]
    #[ignore = "slow tier"]
    fn any_finite_rows_agree(
        (dim, corpus, queries) in prop_oneof![Just(1usize), Just(31), Just(32), Just(33)].prop_flat_map(|dim| {
            let value = prop_oneof![
                3 => -1f32..1.0,
                1 => any::<u32>().prop_map(f32::from_bits).prop_filter("finite", |x| x.is_finite()),
                1 => Just(0.0f32),
            ];
            (Just(dim), proptest::collection::vec(value.clone(), dim * 20), proptest::collection::vec(value, dim * 3))
        }),
        threshold in -20_000i32..20_000,
    ) {
        let (data, asked) = (DenseView::new(&corpus, 20, dim).unwrap(), DenseView::new(&queries, 3, dim).unwrap());
        for metric in [Metric::Dot, Metric::L2, Metric::Cosine] {
            agreed(data, asked, metric, Wanted::Top(7));
            agreed(data, asked, metric, Wanted::Within(Decimal::from_ten_thousandths(threshold)));
        }
    }
}

#[test]
fn a_threshold_includes_what_lies_exactly_on_it() {
    let corpus = [3.0f32, 4.0, 4.0, 3.0, 0.0, 5.0];
    let view = DenseView::new(&corpus, 3, 2).unwrap();
    let query = [1.0f32, 0.0];
    let query = DenseView::new(&query, 1, 2).unwrap();
    let rows = |metric, text: &str| -> Vec<u32> {
        agreed(view, query, metric, Wanted::Within(text.parse().unwrap()))[0]
            .iter()
            .map(|near| near.row)
            .collect()
    };
    assert_eq!(rows(Metric::Cosine, "0.6"), [1, 0]);
    assert_eq!(rows(Metric::Cosine, "0.6001"), [1]);
    assert_eq!(rows(Metric::Dot, "0"), [1, 0, 2]);
    assert_eq!(rows(Metric::L2, "-1"), [0u32; 0]);
}

/// The result of a query on every backend, packed and unpacked, all equal to the oracle's.
fn agreed_within(
    rows: SearchRows<'_>,
    queries: SearchRows<'_>,
    metric: Metric,
    k: Option<usize>,
    threshold: Option<&str>,
) -> Vec<Vec<Neighbor>> {
    let mut query = Query::new(metric);
    query.k = k;
    query.threshold = threshold.map(|text| text.parse().unwrap());
    let backends = every_backend_and_portable().unwrap();
    let expected = backends[0].query(&Corpus::unpacked(rows), queries, &query).unwrap().value.nearest;
    for kernels in &backends[1..] {
        for corpus in [kernels.corpus(rows).value, Corpus::unpacked(rows)] {
            let Answers { nearest, stats, .. } = kernels.query(&corpus, queries, &query).unwrap().value;
            assert_eq!(nearest, expected, "{metric} {k:?} {threshold:?} on {kernels:?}");
            assert_eq!(stats.pairs, (rows.rows() * queries.rows()) as u64);
            assert_eq!(stats.returned, expected.iter().flatten().count() as u64);
        }
    }
    expected
}

/// Numbers in −1..1 from an index.
fn noise(index: usize) -> f32 {
    let mixed = (index as u64 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    ((mixed ^ (mixed >> 29)).wrapping_mul(0xbf58_476d_1ce4_e5b9) >> 40) as f32 / (1 << 23) as f32 - 1.0
}

#[test]
fn data_with_offsets_outliers_and_copies_agree() {
    // From the row, the column and noise.
    type Value = fn(usize, usize, f32) -> f32;
    let kinds: [(usize, Value); 8] = [
        (24, |_, column, x| 3.0 * noise(column) + x),
        (24, |_, column, x| if column % 8 == 1 { 50.0 * x } else { x }),
        (24, |_, _, x| x + 100.0),
        (2, |_, column, x| [40.7, -74.0][column] + 0.05 * x),
        (12, |_, column, x| if column == 0 { 1.7e9 + 1e7 * x } else { x }),
        (24, |row, column, x| if row % 10 == 0 { noise(column) * (1.0 + 1e-6 * x) } else { x }),
        (24, |row, column, x| if row % 3 == 0 { noise(column) } else { x }),
        (24, |row, _, x| (x + 2.0) * [1e-42, 1e-15, 1.0, 1e18, 1e38][row % 5]),
    ];
    // More rows than one thread scans at a time.
    let (count, asked) = (4_500, 4);
    for (dim, value) in kinds {
        let data: Vec<f32> = (0..count * dim).map(|i| value(i / dim, i % dim, noise(i + 99))).collect();
        let rows = DenseView::new(&data, count, dim).unwrap().into();
        let queries = DenseView::new(&data[..asked * dim], asked, dim).unwrap().into();
        for metric in [Metric::Dot, Metric::L2, Metric::Cosine] {
            let nearest = agreed_within(rows, queries, metric, Some(10), None);
            let threshold = format!("{:e}", nearest[0][5].score);
            agreed_within(rows, queries, metric, None, Some(&threshold));
        }
    }
}

#[test]
fn equal_rows_have_cosine_one_and_no_score_contradicts_its_threshold() {
    let (count, dim) = (60, 19);
    let data: Vec<f32> = (0..count * dim).map(noise).collect();
    let rows = DenseView::new(&data, count, dim).unwrap();
    for (k, threshold) in [(Some(1), None), (None, Some("1")), (Some(3), Some("1"))] {
        let found = agreed_within(rows.into(), rows.into(), Metric::Cosine, k, threshold);
        assert!(found.iter().zip(0..).all(|(found, row)| found == &[Neighbor { row, score: 1.0 }]));
    }
    // The dot product is 1, but its f64 sum is 0.
    let row = DenseView::new(&[1e30, 1.0, -1e30], 1, 3).unwrap();
    let query = DenseView::new(&[1.0; 3], 1, 3).unwrap();
    let found = agreed_within(row.into(), query.into(), Metric::Dot, None, Some(".5"));
    assert_eq!(found, [[Neighbor { row: 0, score: 0.5 }]]);
}

#[test]
fn thresholds_of_any_size_are_exact_and_combine_with_k() {
    let rows = DenseView::new(&[1.5e5, 2e5, 0.0, 1e-6, 3.0, 4.0], 3, 2).unwrap();
    let origin = DenseView::new(&[0.0; 2], 1, 2).unwrap();
    let found = |k, threshold| -> Vec<u32> {
        let found = agreed_within(rows.into(), origin.into(), Metric::L2, k, Some(threshold));
        found[0].iter().map(|near| near.row).collect()
    };
    assert_eq!(found(None, "250000"), [1, 2, 0]);
    assert_eq!(found(None, "249999.99999999999999999999"), [1, 2]);
    assert_eq!(found(Some(2), "2.5e5"), [1, 2]);
    assert_eq!(found(Some(2), "1e-5"), [1]);
    let kernels = Kernels::detect().unwrap();
    let within = kernels.search_within(&Corpus::unpacked(rows), origin, Metric::L2, "5".parse().unwrap());
    assert_eq!(within.unwrap().value[0].last(), Some(&Neighbor { row: 2, score: 5.0 }));
}

#[test]
fn int8_rows_are_searched_with_their_scales() {
    let kernels = Kernels::detect().unwrap();
    let quantize = |values: &[f32], dim: usize| {
        let view = DenseView::new(values, values.len() / dim, dim).unwrap();
        kernels.int8_quantize(view, Int8Mode::Symmetric).value
    };
    let view = |rows| SearchRows::from(ByteView::try_from(rows).unwrap());
    let (rows, query) = (quantize(&[1.0, 0.0, 100.0, 0.0], 2), quantize(&[100.0, 0.0], 2));
    let found = agreed_within(view(&rows), view(&query), Metric::L2, Some(1), None);
    assert_eq!(found, [[Neighbor { row: 1, score: 0.0 }]]);

    let (count, dim) = (300, 20);
    let values: Vec<f32> =
        (0..count * dim).map(|i| noise(i) * [0.3, 1.0, 7.0, 0.0, 1e-30][i / dim % 5]).collect();
    let rows = quantize(&values, dim);
    let value = |(i, &code): (usize, &i8)| f32::from(code) * rows.scales()[i / dim].scale;
    let values: Vec<f32> = rows.codes().iter().enumerate().map(value).collect();
    let floats = DenseView::new(&values, count, dim).unwrap();
    for metric in [Metric::Dot, Metric::L2] {
        let found = agreed_within(view(&rows), view(&rows), metric, Some(5), None);
        assert_eq!(found, agreed(floats, floats, metric, Wanted::Top(5)));
    }
    let codes = ByteView::new(rows.codes(), count, dim).unwrap().into();
    let by_cosine = |rows| agreed_within(rows, rows, Metric::Cosine, Some(5), None);
    assert_eq!(by_cosine(view(&rows)), by_cosine(codes));

    // A scale of 0 makes a row zero, whatever its codes.
    let scales = [0.0, 1.0].map(|scale| Int8Scale { scale, offset: 0.0 }).to_vec();
    let erased = Int8Rows::new(Int8Mode::Symmetric, 1, &[5, 5], scales).unwrap();
    let expected = [Neighbor { row: 1, score: 1.0 }, Neighbor { row: 0, score: 0.0 }];
    assert_eq!(by_cosine(view(&erased))[1], expected);
}

#[test]
fn a_mask_of_another_corpus_is_refused() {
    let rows = DenseView::new(&[1.0, 2.0], 2, 1).unwrap();
    let mask = RowMask::none(3);
    for kernels in every_backend_and_portable().unwrap() {
        let options = SearchOptions::new(Metric::Dot, Wanted::Top(1)).only(&mask);
        let got = kernels.search_corpus(&Corpus::unpacked(rows), rows, &options);
        assert_matches!(got, Err(tensor_kernels::KernelError::LengthMismatch { got: 3, expected: 2, .. }));
    }
}

/// Where there is no row its dimension is not asked for, however many components the others have.
#[test]
fn an_empty_side_may_have_any_dimension() {
    let long = vec![1.0; 1 << 17];
    let queries = DenseView::new(&long, 1, 1 << 17).unwrap();
    let none = DenseView::new(&[], 0, 4).unwrap();
    let options = SearchOptions::new(Metric::Dot, Wanted::Top(1));
    let halves = HalfView::from_bits(HalfKind::F16, &[], 0, 4).unwrap();
    for corpus in [SearchRows::F32(none), SearchRows::Half(halves)] {
        assert_eq!(agreed_in(corpus, SearchRows::F32(queries), &options), [vec![]]);
    }
    let book = Codebook::new(Metric::L2, 1, 1 << 17, long.clone()).unwrap();
    for kernels in every_backend_and_portable().unwrap() {
        assert_eq!(kernels.quantize(&book, none).unwrap().value, []);
        let mut stream = KMeansStream::new(book.clone(), StreamRate::Mean).unwrap();
        assert_eq!(kernels.kmeans_stream(&mut stream, none).unwrap().value, [0u32; 0]);
    }
}

/// What the first search computes for all is computed by threads that may meanwhile take up the others.
#[test]
#[ignore = "slow tier"]
fn first_searches_of_one_corpus_at_once() {
    let (rows, dim, callers) = (50_000, 8, 8);
    let values: Vec<f32> =
        (0..rows * dim).map(|i: usize| (i.wrapping_mul(0x9e37_79b9) >> 7) as u8 as f32).collect();
    let corpus = DenseView::new(&values, rows, dim).unwrap();
    let options = SearchOptions::new(Metric::Dot, Wanted::Top(3));
    let kernels = Kernels::new(Isa::best(), Threads::from_count(2)).unwrap();
    for _ in 0..100 {
        let (packed, together) = (kernels.corpus(corpus).value, Barrier::new(callers));
        std::thread::scope(|scope| {
            for caller in 0..callers {
                let query = DenseView::new(&values[caller * dim..][..dim], 1, dim).unwrap();
                let (kernels, packed, together) = (&kernels, &packed, &together);
                scope.spawn(move || {
                    together.wait();
                    assert_eq!(kernels.search_corpus(packed, query, &options).unwrap().value[0].len(), 3);
                });
            }
        });
    }
}

/// A device beside which there is nothing.
#[derive(Debug)]
struct NoDevice;

impl Accelerator for NoDevice {
    fn name(&self) -> String {
        "none".to_owned()
    }

    fn accepts(&self, _: &Request<'_>) -> Result<(), Fallback> {
        Err(Fallback::NoVersion)
    }

    fn open(&self) -> Result<Opened, Fallback> {
        Err(Fallback::Absent)
    }
}

/// Small searches are asked of a device together, but a sink runs on threads that the others may need.
#[test]
fn who_is_handed_conflicts_may_search() {
    let (rows, dim) = (2_000, 16);
    let codes: Vec<i8> = (0..rows * dim).map(|i: usize| (i.wrapping_mul(0x9e37_79b9) >> 9) as i8).collect();
    let kernels =
        Kernels::new(Isa::best(), Threads::from_count(2)).unwrap().with_accelerator(Arc::new(NoDevice));
    let corpus = kernels.corpus(ByteView::new(&codes, rows, dim).unwrap()).value;
    let options = SearchOptions::new(Metric::Dot, Wanted::Top(1));
    let search = || {
        let query = ByteView::new(&codes[..dim], 1, dim).unwrap();
        kernels.search_corpus(&corpus, query, &options).unwrap().value[0].len()
    };
    let alike = SparseBatch::new(1, (0..=rows).collect(), vec![0; rows], vec![1.0; rows]).unwrap();
    let searches = AtomicUsize::new(0);
    let sink = |_: ConflictChunk| {
        searches.fetch_add(search(), Ordering::Relaxed);
        ControlFlow::Continue(())
    };
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| {
                while !is_over.load(Ordering::Relaxed) {
                    search();
                }
            });
        }
        for _ in 0..30 {
            kernels.conflict_chunks(&alike, None, &Thresholds::default(), &sink).unwrap();
        }
        is_over.store(true, Ordering::Relaxed);
    });
    assert!(searches.into_inner() >= 30);
}
