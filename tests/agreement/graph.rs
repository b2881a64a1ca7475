//! An index with a graph: its file and its answers are the same on every machine, and in every later version.

use std::assert_matches;
use std::fs;

use tensor_kernels::{
    DenseView, Index, IndexError, Kernels, MappedIndex, Metric, Query, TrainMethod, TrainOptions,
};
use tensor_tests::every_backend_and_portable;

use crate::index::without_limits;

/// Format version 3: the graph of [`small_index`]. Never regenerate it: it shows that old files still open.
const FIXTURE: &[u8] = include_bytes!("fixtures/v3.index");
/// Version 1 of the nodes beside that file. Never regenerate it either.
const NODES_FIXTURE: &[u8] = include_bytes!("fixtures/v1.nodes");

/// Rows from integers alone, whose later columns vary less. Every hundredth is a copy of the one before it.
fn rows(count: usize, dim: usize, seed: u64) -> Vec<f32> {
    let value = |at: usize| {
        let (row, column) = (at / dim, at % dim);
        let key = ((row - usize::from(row % 100 == 99)) * dim + column) as u64 + (seed << 32);
        let bits = key.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let bits = (bits ^ bits >> 32).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 48;
        (bits as f32 - 30_000.0) / (8 + column * column / 4) as f32
    };
    (0..count * dim).map(value).collect()
}

fn view(values: &[f32], dim: usize) -> DenseView<'_> {
    DenseView::new(values, values.len() / dim, dim).unwrap()
}

/// Adds the rows in eight parts, whose order depends on `turn`.
fn trained(kernels: &Kernels, rows: DenseView<'_>, metric: Metric, turn: usize) -> Index {
    let (mut index, mut options) = (Index::new(rows.dim()).unwrap(), TrainOptions::new(metric));
    for part in (0..8).map(|part| part * (2 * turn + 1) % 8) {
        let numbers = || (part..rows.rows()).step_by(8);
        let values: Vec<f32> = numbers().flat_map(|row| rows.row(row)).copied().collect();
        index.add(&Vec::from_iter(numbers().map(|row| 3 * row as u64)), view(&values, rows.dim())).unwrap();
    }
    (options.method, options.max_k) = (TrainMethod::Graph, 5);
    index.train(kernels, &options).unwrap();
    index
}

/// With a row that was removed, one that was replaced and one that was added after training.
fn small_index(kernels: &Kernels) -> Index {
    let mut index = trained(kernels, view(&rows(800, 4, 1), 4), Metric::L2, 0);
    assert!(index.remove(0));
    index.upsert(&[3, 4], view(&rows(2, 4, 2), 4)).unwrap();
    index.attach(b"names");
    index
}

fn file_of(index: &Index) -> Vec<u8> {
    let dir = tempfile::tempdir().unwrap();
    index.save(dir.path().join("index")).unwrap();
    fs::read(dir.path().join("index")).unwrap()
}

fn open(bytes: &[u8]) -> Result<Index, IndexError> {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("index"), bytes).unwrap();
    Index::open(dir.path().join("index"))
}

/// A checksum over a whole file would not change, because its parts end in their own checksums.
pub fn digest(bytes: &[u8]) -> u64 {
    bytes
        .iter()
        .fold(0xcbf2_9ce4_8422_2325, |hash, &byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3))
}

fn answers_digest(kernels: &Kernels, index: &Index) -> u64 {
    let (queries, metric) = (rows(200, index.dim(), 2), index.training().unwrap().metric());
    let query = Query::new(metric).top(5).with_recall(0.8);
    let found = index.query(kernels, view(&queries, index.dim()), &query).unwrap().value;
    assert!(!found.probing.unwrap().is_exact);
    let words = found.nearest.iter().flatten().flat_map(|hit| [hit.id, hit.score.to_bits()]);
    digest(&Vec::from_iter(words.flat_map(u64::to_le_bytes)))
}

#[test]
fn every_level_thread_count_and_order_of_insertion_gives_one_graph() {
    let cases = [(Metric::Cosine, 150), (Metric::L2, 20), (Metric::Dot, 70)];
    let expected = [
        [2_879_834_243_863_164_298, 17_472_504_198_427_856_707],
        [5_090_838_408_547_138_255, 7_038_659_255_026_177_057],
        [4_968_867_247_840_559_468, 17_243_536_647_655_779_677],
    ];
    for (turn, kernels) in every_backend_and_portable().unwrap().iter().enumerate() {
        let digests = cases.map(|(metric, dim)| {
            let index = trained(kernels, view(&rows(1_500, dim, 1), dim), metric, turn);
            [digest(&without_limits(file_of(&index))), answers_digest(kernels, &index)]
        });
        assert_eq!(digests, expected, "{kernels:?}");
    }
}

#[test]
fn every_level_and_thread_count_gives_one_graph_by_a_fast_build() {
    const ROWS: usize = 4_000;
    let digests = |kernels: &Kernels, (metric, dim), fast_build| {
        let mut options = TrainOptions::new(metric).by(TrainMethod::Graph);
        options.max_k = 5;
        options.fast_build = fast_build;

        let mut index = Index::new(dim).unwrap();
        index.add(&Vec::from_iter(0..ROWS as u64), view(&rows(ROWS, dim, 1), dim)).unwrap();
        index.train(kernels, &options).unwrap();
        [digest(&without_limits(file_of(&index))), answers_digest(kernels, &index)]
    };
    let cases = [(Metric::Cosine, 70), (Metric::L2, 20)];
    let expected = [
        [1_980_880_013_458_203_857, 13_545_665_430_111_256_276],
        [3_828_935_708_334_587_606, 2_206_764_378_616_812_476],
    ];

    let all = every_backend_and_portable().unwrap();
    for kernels in all.iter() {
        assert_eq!(cases.map(|case| digests(kernels, case, true)), expected, "{kernels:?}");
    }
    assert_ne!(digests(&all[all.len() - 1], cases[1], false), expected[1], "the rows are too few for leaves");
}

#[test]
fn the_version_1_nodes_are_mapped_and_are_what_every_level_writes() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("index");
    let nodes = MappedIndex::nodes_path(&path);
    fs::write(&path, FIXTURE).unwrap();
    fs::write(&nodes, NODES_FIXTURE).unwrap();
    let mapped = Index::open_lazily(&path).unwrap();
    assert!(!mapped.lacks_codes());

    for kernels in every_backend_and_portable().unwrap().iter() {
        assert_eq!(answers_digest(kernels, &mapped), answers_digest(kernels, &open(FIXTURE).unwrap()));
        fs::remove_file(&nodes).unwrap();
        MappedIndex::rewrite_codes(kernels, &path).unwrap();
        assert!(fs::read(&nodes).unwrap() == NODES_FIXTURE, "{kernels:?}");
    }
}

#[test]
fn every_level_and_thread_count_refreshes_the_version_3_file_alike() {
    for kernels in every_backend_and_portable().unwrap().iter() {
        let mut index = open(FIXTURE).unwrap();
        index.add(&Vec::from_iter(10_000..10_400), view(&rows(400, 4, 3), 4)).unwrap();
        (1..100).for_each(|row| assert!(index.remove(6 * row)));
        index.refresh(kernels, Some(view(&rows(300, 4, 4), 4))).unwrap();

        let file = file_of(&index);
        let digests = [digest(&without_limits(file.clone())), answers_digest(kernels, &open(&file).unwrap())];
        assert_eq!(digests, [4_032_226_380_557_906_377, 778_027_867_451_519_063], "{kernels:?}");
    }
}

#[test]
#[ignore = "slow tier"]
fn every_level_and_thread_count_measures_held_out_rows_alike() {
    let all = every_backend_and_portable().unwrap();
    let start = file_of(&trained(&all[all.len() - 1], view(&rows(4_800, 4, 1), 4), Metric::Cosine, 0));
    for kernels in all.iter() {
        let mut index = open(&start).unwrap();
        index.add(&Vec::from_iter(20_000..21_600), view(&rows(1_600, 4, 3), 4)).unwrap();
        index.refresh(kernels, None).unwrap();

        let digests = [digest(&without_limits(file_of(&index))), answers_digest(kernels, &index)];
        assert_eq!(digests, [5_758_725_042_789_233_749, 946_202_913_821_920_199], "{kernels:?}");
    }
}

#[test]
fn the_version_4_file_of_a_graph_by_dot_product_opens_and_is_what_save_writes() {
    let fixture = include_bytes!("fixtures/v4-dot.index");
    let opened = open(fixture).unwrap();
    assert_eq!((opened.training().unwrap().metric(), opened.get(2)), (Metric::Dot, Some(&[3.0, 3.0][..])));

    let mut index = Index::new(2).unwrap();
    index.add(&[0, 1, 2], view(&[1.0, 0.0, 0.0, 2.0, 3.0, 3.0], 2)).unwrap();
    index.train(&Kernels::detect().unwrap(), &TrainOptions::new(Metric::Dot).by(TrainMethod::Graph)).unwrap();
    assert!(without_limits(file_of(&index)) == fixture && fixture[8] == 4);
}

#[test]
fn the_version_3_file_opens_with_its_answers_and_is_saved_without_its_lost_rows() {
    let (index, all) = (open(FIXTURE).unwrap(), every_backend_and_portable().unwrap());
    let training = index.training().unwrap();
    assert_eq!((index.len(), index.attachment()), (800, &b"names"[..]));
    assert_eq!((training.method(), training.changed_rows(), training.max_k()), (TrainMethod::Graph, 3, 5));
    all.iter().for_each(|kernels| {
        assert_eq!(answers_digest(kernels, &index), 10_558_648_403_578_147_564, "{kernels:?}")
    });
    assert!(file_of(&index) == without_limits(file_of(&small_index(&all[0]))));
    assert_eq!(open(&file_of(&index)).unwrap().training().unwrap().changed_rows(), 0);
}

#[test]
fn damage_to_a_graph_is_reported_even_under_valid_checksums() {
    let start = 64 + 800 * (16 + 8 + 4);
    let (body, end) = (start + 28, FIXTURE.len() - b"names".len());
    for at in (start..body + 100).chain((body + 100..FIXTURE.len()).step_by(4_999)) {
        assert_matches!(open(&FIXTURE[..at]), Err(IndexError::Truncated { .. }), "cut at {at}");
        let mut bytes = FIXTURE.to_vec();
        bytes[at] ^= 0x10;
        assert_matches!(open(&bytes), Err(IndexError::Damaged { .. }), "byte {at}");
    }
    let (nodes, last_edge) = (792, end - 800 * 12 - 4);
    let (last_bytes, last_step) = (last_edge - 128 * nodes, last_edge - (128 + 64) * nodes);
    for at in [end - 4, last_edge, last_bytes, last_step, start + 8] {
        let mut bytes = FIXTURE.to_vec();
        bytes[at..at + 4].copy_from_slice(&f32::INFINITY.to_le_bytes());
        for (field, covered) in [(start + 20, body..end), (start + 24, start..start + 24)] {
            let checksum = crc32c::crc32c(&bytes[covered]);
            bytes[field..field + 4].copy_from_slice(&checksum.to_le_bytes());
        }
        assert!(open(&bytes).unwrap_err().to_string().contains("its graph is not valid"), "byte {at}");
    }
}
