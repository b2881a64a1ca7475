//! Rows that no single buffer has room for, and rows of the greatest dimension.

use tensor_kernels::{ByteView, Codebook, Kernels, Metric, SearchOptions, Wanted};

use crate::rows::view;
use crate::{by_gpu, kernels, shared};

/// Padded to 32 bytes a row, these are more than the 128 MiB that every adapter allows for a buffer.
const ROWS: usize = 65_536 * 64 + 1;

/// Rows of one byte, in stretches that are far from each other.
fn rows() -> Vec<i8> {
    (0..ROWS).map(|row| [-120i8, 3, 90][row / 1_000 % 3] + (row % 7) as i8).collect()
}

#[test]
#[ignore = "takes minutes on a software adapter; run it with .ci/full gpu"]
fn rows_in_several_buffers_are_searched() {
    let Some(gpu) = shared() else { return };
    let mut codes = rows();
    // The nearest are in the first buffer and in the last.
    (codes[17], codes[ROWS - 1]) = (127, 127);
    let corpus = ByteView::new(&codes, ROWS, 1).unwrap();
    let query = ByteView::new(&[1], 1, 1).unwrap();
    let gpu = kernels(gpu);
    let options = SearchOptions::new(Metric::Dot, Wanted::Top(2));
    let found = by_gpu(gpu.search_corpus(&gpu.corpus(corpus).value, query, &options).unwrap());
    assert_eq!(found[0].iter().map(|near| near.row as usize).collect::<Vec<_>>(), [17, ROWS - 1]);
    let oracle = Kernels::scalar().unwrap().search(corpus, query, Metric::Dot, Wanted::Top(2));
    assert_eq!(found, oracle.unwrap().value);
}

#[test]
#[ignore = "slow on a software adapter; run it with .ci/full gpu"]
fn the_greatest_keys_of_lookup_and_search_fit() {
    const DIM: usize = 1 << 16;
    let Some(gpu) = shared() else { return };
    let (gpu, oracle) = (kernels(gpu), Kernels::scalar().unwrap());
    for magnitude in [f32::MAX, f32::from_bits(1)] {
        // Equal, opposite and orthogonal rows in which every code is ±127, and a zero row.
        let signs = [[1.0, 1.0], [-1.0, -1.0], [1.0, -1.0], [-1.0, 1.0], [0.0, 0.0]];
        let values: Vec<f32> =
            signs.iter().flat_map(|two| two.repeat(DIM / 2)).map(|x| x * magnitude).collect();
        let rows = view(&values, DIM);
        let corpus = gpu.corpus(rows).value;
        for metric in [Metric::Dot, Metric::Cosine, Metric::L2] {
            let book = Codebook::new(metric, signs.len(), DIM, values.clone()).unwrap();
            let look_up = |kernels: &Kernels| kernels.quantize(&book, rows).unwrap();
            assert_eq!(by_gpu(look_up(&gpu)), look_up(&oracle).value, "{metric:?}, {magnitude:e}");
            let options = SearchOptions::new(metric, Wanted::Top(1));
            let search = |kernels: &Kernels| kernels.search_corpus(&corpus, rows, &options).unwrap();
            assert_eq!(by_gpu(search(&gpu)), search(&oracle).value, "{metric:?}, {magnitude:e}");
        }
    }
}
