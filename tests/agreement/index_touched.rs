//! A mapped index goes on after `touch`, but not after a write to any of its mapped parts.

use std::assert_matches;
use std::fs::{self, File};
use std::io::{Seek, SeekFrom, Write};
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use tensor_kernels::{
    DenseView, Index, KernelError, Kernels, MappedIndex, Metric, Query, TrainMethod, TrainOptions,
};
use tensor_tests::every_backend;

const ROWS: usize = 1_100;
const DIM: usize = 128;
const HEADER_BYTES: usize = 64;

/// An index of format version 1 without a method, and otherwise a trained one with an attachment.
fn index(kernels: &Kernels, method: Option<TrainMethod>) -> Index {
    let values = Vec::from_iter((0..(ROWS * DIM) as u64).map(|n| (n * n % 10_007) as f32));
    let mut index = Index::new(DIM).unwrap();
    index.add(&Vec::from_iter(0..ROWS as u64), DenseView::new(&values, ROWS, DIM).unwrap()).unwrap();

    if let Some(method) = method {
        let mut options = TrainOptions::new(Metric::L2);
        options.method = method;
        options.queries = Some(DenseView::new(&values[..8 * DIM], 8, DIM).unwrap());
        options.max_k = 3;
        index.train(kernels, &options).unwrap();
        index.attach(b"names");
    }
    index
}

fn touch(path: &Path, seconds: u64) {
    let file = File::options().write(true).open(path).unwrap();
    file.set_modified(UNIX_EPOCH + Duration::from_secs(seconds)).unwrap();
}

fn flip_a_bit(path: &Path, offset: usize) {
    let byte = fs::read(path).unwrap()[offset];
    let mut file = File::options().write(true).open(path).unwrap();
    file.seek(SeekFrom::Start(offset as u64)).unwrap();
    file.write_all(&[byte ^ 1]).unwrap();
}

#[test]
#[ignore = "slow tier"]
fn a_new_modification_time_is_an_error_only_with_new_content() {
    let kernels = every_backend().unwrap().last().unwrap();
    let query = Query::new(Metric::L2).top(3);
    let row = DenseView::new(&[1.0; DIM], 1, DIM).unwrap();

    for method in [None, Some(TrainMethod::Lists), Some(TrainMethod::Graph)] {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("index");
        let index = index(kernels, method);
        index.save_prepared(kernels, &path).unwrap();
        let expected = index.query(kernels, row, &query).unwrap().value.nearest;

        let ids_at = HEADER_BYTES + 4 * ROWS * DIM;
        let mut mapped_offsets = vec![ids_at - 1];
        if method.is_some() {
            let row_crcs_at = ids_at + 8 * ROWS;
            let in_attachment =
                fs::read(&path).unwrap().windows(5).rposition(|bytes| bytes == b"names").unwrap();
            mapped_offsets.extend([row_crcs_at, in_attachment]);
        }

        for offset in mapped_offsets {
            let mapped = MappedIndex::open(&path).unwrap();
            for file in fs::read_dir(dir.path()).unwrap() {
                touch(&file.unwrap().path(), 1);
            }
            assert_eq!(mapped.query(kernels, row, &query).unwrap().value.nearest, expected);

            flip_a_bit(&path, offset);
            touch(&path, 2);
            assert_matches!(mapped.check_files(), Err(KernelError::FileChanged { .. }), "byte {offset}");
            flip_a_bit(&path, offset);
        }
    }
}
