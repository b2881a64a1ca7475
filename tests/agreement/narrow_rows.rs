//! uint8, int8 and quantised rows give the answers of the f32 rows that they stand for.

use tensor_kernels::{
    ByteView, Corpus, DensePairs, DenseView, Int8Mode, Int8Rows, Int8Scale, Kernels, Metric, NarrowRows,
    SearchOptions, SearchRows, Thresholds, Wanted,
};
use tensor_tests::every_backend_and_portable;

const ROWS: usize = 300;
/// A whole cache line and a tail.
const DIM: usize = 101;
const METRICS: [Metric; 3] = [Metric::Dot, Metric::L2, Metric::Cosine];

/// Rows repeat, so that some differ only in their scales or offsets.
fn bytes() -> Vec<u8> {
    let byte = |at: usize| ((at * at) as u32).wrapping_mul(0x9e37_79b1).to_be_bytes()[0];
    (0..ROWS * DIM).map(|at| byte(at % (40 * DIM))).collect()
}

/// The last rows have scales and offsets that f32 cannot apply in one step.
fn quantized(mode: Int8Mode) -> Int8Rows {
    let of_row = |row: usize| {
        let scale =
            if row < ROWS - 8 { [0.01, 0.013, 0.3][row % 3] } else { [0.0, 1e-42, 1e-9, 3e37][row % 4] };
        let offset = if mode == Int8Mode::MinMax { (row % 7) as f32 - 4.0 } else { 0.0 };
        Int8Scale { scale, offset }
    };
    let codes: Vec<i8> = bytes().iter().map(|byte| byte.cast_signed().max(-127)).collect();
    Int8Rows::new(mode, DIM, &codes, (0..ROWS).map(of_row).collect()).unwrap()
}

/// Calls `check` with each kind of bytes, and with their values.
fn for_each_kind(check: impl Fn(ByteView<'_>, DenseView<'_>)) {
    let check =
        |rows: ByteView<'_>, values: Vec<f32>| check(rows, DenseView::new(&values, ROWS, DIM).unwrap());

    let unsigned = bytes();
    check(ByteView::unsigned(&unsigned, ROWS, DIM).unwrap(), unsigned.iter().map(|&x| x.into()).collect());
    let signed: Vec<i8> = bytes().into_iter().map(u8::cast_signed).collect();
    check(ByteView::new(&signed, ROWS, DIM).unwrap(), signed.iter().map(|&x| x.into()).collect());

    for mode in [Int8Mode::Symmetric, Int8Mode::MinMax] {
        let rows = quantized(mode);
        let mut values = vec![0.0; ROWS * DIM];
        Kernels::scalar().unwrap().int8_dequantize_into(&rows, &mut values).unwrap();
        check(rows.view().unwrap(), values);
    }
}

#[test]
fn searches_agree_for_one_query_and_for_batches() {
    let backends = every_backend_and_portable().unwrap();
    for_each_kind(|bytes, floats| {
        for (metric, count) in METRICS.into_iter().flat_map(|metric| [1, 3, 20].map(|count| (metric, count)))
        {
            let options = SearchOptions::new(metric, Wanted::Top(5));
            let search = |kernels: &Kernels, corpus: &Corpus<'_>, rows: SearchRows<'_>| {
                kernels.search_corpus(corpus, rows.slice(7..7 + count), &options).unwrap().value
            };

            let expected = search(&backends[0], &Corpus::unpacked(floats), floats.into());
            for kernels in backends {
                for corpus in [Corpus::unpacked(bytes), kernels.corpus(bytes).value] {
                    let found = search(kernels, &corpus, bytes.into());
                    assert_eq!(found, expected, "{count} by {metric} on {kernels:?}");
                }
            }
        }
    });
}

/// A threshold gives the filter of bytes its cutoff at once, and this one lies just beside the score of a row.
#[test]
fn rows_at_a_threshold_are_found() {
    // Rounded to 16 bits, the small components of the second query vanish.
    let query =
        |first: f32| (0..DIM).map(move |at| if at == 0 { first } else { (at % 5) as f32 / 3.0 - 0.4 });
    let queries: Vec<f32> = [0.7, 1e5].into_iter().flat_map(query).collect();
    let backends = every_backend_and_portable().unwrap();

    for_each_kind(|bytes, floats| {
        for (metric, query) in
            METRICS.into_iter().flat_map(|metric| queries.chunks(DIM).map(move |query| (metric, query)))
        {
            let query = DenseView::new(query, 1, DIM).unwrap();
            let nearest = backends[0].search(floats, query, metric, Wanted::Top(30)).unwrap().value;
            for near in nearest[0].iter().skip(5).step_by(8) {
                let slack = near.score.abs() * if metric == Metric::L2 { 1e-12 } else { -1e-12 };
                let threshold = format!("{:e}", near.score + slack).parse().unwrap();
                let within = |kernels: &Kernels, rows: SearchRows<'_>| {
                    kernels.search_within(&Corpus::unpacked(rows), query, metric, threshold).unwrap().value
                };

                let expected = within(&backends[0], floats.into());
                for kernels in &backends[1..] {
                    assert_eq!(within(kernels, bytes.into()), expected, "{metric} on {kernels:?}");
                }
            }
        }
    });
}

#[test]
fn joins_agree() {
    let kernels = Kernels::detect().unwrap();
    for_each_kind(|bytes, floats| {
        for (metric, threshold) in METRICS.into_iter().zip(["15000", "7", "0.9"]) {
            let join = |pairs| kernels.dense_join(pairs, metric, threshold.parse().unwrap()).unwrap().value;
            assert_eq!(join(DensePairs::of(bytes)), join(DensePairs::of(floats)), "{metric}");
        }
    });
}

#[test]
fn conflicts_follow_the_values_and_not_the_codes() {
    let bytes = ByteView::unsigned(&[200, 1, 100, 1, 0, 255], 3, 2).unwrap();
    let floats = DenseView::new(&[200.0, 1.0, 100.0, 1.0, 0.0, 255.0], 3, 2).unwrap();
    let thresholds = Thresholds::default();

    for kernels in every_backend_and_portable().unwrap() {
        let expected = kernels.cosine_conflicts(floats, &thresholds).value;
        assert_eq!(kernels.cosine_conflicts(bytes, &thresholds).value, expected);
        assert_eq!(kernels.cosine_classes(bytes, &thresholds).value.to_list(), expected);
    }
}

#[test]
fn a_selection_keeps_the_values_of_its_rows() {
    let chosen = [2, 42, 299];
    for_each_kind(|bytes, floats| {
        let copy = NarrowRows::select(bytes.into(), &chosen).unwrap();
        for (at, row) in chosen.into_iter().enumerate() {
            let values: Vec<f32> = (0..DIM).map(|column| copy.view().value(at, column)).collect();
            assert_eq!(values, floats.row(row as usize));
        }
    });
}
