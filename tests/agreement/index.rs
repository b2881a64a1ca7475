//! `Index`: any history of changes gives the results of brute force, and its file is verified.

use std::assert_matches;
use std::collections::BTreeMap;
use std::fs;
use std::num::NonZeroU32;
use std::path::Path;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use tensor_datasets::generate::clustered_dense;
use tensor_kernels::{
    DenseView, Index, IndexError, KernelError, Kernels, MappedIndex, Metric, Query, RowType, SparseBatch,
    SparseIndex, TrainOptions, TypedIndex, Wanted,
};
use tensor_tests::every_backend;

/// Format version 1 with the rows of [`fixture_rows`]. Never regenerate it: it shows that old files still open.
const FIXTURE: &[u8] = include_bytes!("fixtures/v1.index");
/// Format version 2: the same rows, trained for distance with two lists, and an attachment. Never regenerate it either.
const TRAINED_FIXTURE: &[u8] = include_bytes!("fixtures/v2.index");
/// Format version 4: lists that have lost a row, and that keep a query for their refreshes. Never regenerate it.
const REFRESHING_FIXTURE: &[u8] = include_bytes!("fixtures/v4.index");
/// Format version 5: three rows of float16, whose bytes are padded, with two lists. Never regenerate it.
const NARROW_FIXTURE: &[u8] = include_bytes!("fixtures/v5.index");
/// Format version 6: that of version 2, with the limits of its calibration. Never regenerate it.
const LIMITS_FIXTURE: &[u8] = include_bytes!("fixtures/v6.index");
/// A sparse index of format version 2, with one row and an attachment. Never regenerate it.
const SPARSE_FIXTURE: &[u8] = include_bytes!("fixtures/v2-sparse.index");

type Model = BTreeMap<u64, Vec<f32>>;

fn fixture_rows() -> Model {
    [(0, vec![1.0, 0.0, -2.5]), (7, vec![0.1, 0.2, 0.3]), (u64::MAX, vec![0.0; 3])].into()
}

fn view(values: &[f32], dim: usize) -> DenseView<'_> {
    DenseView::new(values, values.len() / dim, dim).unwrap()
}

fn content(index: &Index) -> Model {
    index.iter().map(|(id, row)| (id, row.to_vec())).collect()
}

fn kernels() -> &'static Kernels {
    every_backend().unwrap().last().unwrap()
}

/// Compares content and searches with the reference backend on the model's rows, which are sorted by id.
fn check(index: &Index, model: &Model, queries: DenseView<'_>, wanted: Wanted) {
    assert_eq!((index.len(), &content(index)), (model.len(), model));
    assert!(model.iter().all(|(&id, row)| index.get(id) == Some(row)));
    for every in [1, 3] {
        let ids: Vec<u64> = model.keys().copied().filter(|id| id % every == 0).collect();
        let values: Vec<f32> = ids.iter().flat_map(|id| model[id].clone()).collect();
        for metric in [Metric::Cosine, Metric::Dot, Metric::L2] {
            let expected =
                every_backend().unwrap()[0].search(view(&values, index.dim()), queries, metric, wanted);
            let found = match every {
                1 => index.search(kernels(), queries, metric, wanted),
                _ => index.search_filtered(kernels(), queries, metric, wanted, |id| id % every == 0),
            };
            let (found, expected) = (found.unwrap().value, expected.unwrap().value);
            if let Wanted::Top(k) = wanted {
                let listed = index.search_among(kernels(), queries, metric, Some(k), None, Some(&ids));
                assert_eq!(listed.unwrap().value, found);
            }
            assert_eq!(found.len(), expected.len());
            for (found, expected) in found.iter().zip(expected) {
                let found: Vec<_> = found.iter().map(|hit| (hit.id, hit.score)).collect();
                let expected: Vec<_> =
                    expected.iter().map(|near| (ids[near.row as usize], near.score)).collect();
                assert_eq!(found, expected, "{metric} {wanted:?}, every {every}, {index:?}");
            }
        }
    }
}

#[derive(Debug, Clone)]
enum Step {
    Upsert(Model),
    Remove(Vec<u64>),
    Reopen,
}

fn step() -> impl Strategy<Value = Step> {
    // Few distinct values make many ties, and 1e-20 makes differences that no f64 score shows.
    let row = prop::collection::vec(prop::sample::select(vec![0.0f32, 1.0, -1.0, 0.1, 1e-20]), 3);
    prop_oneof![
        2 => prop::collection::btree_map(0u64..60, row.clone(), 0..30).prop_map(Step::Upsert),
        6 => prop::collection::btree_map(0u64..60, row, 1..3).prop_map(Step::Upsert),
        3 => prop::collection::vec(0u64..60, 1..40).prop_map(Step::Remove),
        1 => Just(Step::Reopen),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 32, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn any_history_gives_the_results_of_brute_force(steps in prop::collection::vec(step(), 1..30), k in 0usize..12) {
        let dir = tempfile::tempdir().unwrap();
        let (mut index, mut model) = (Index::new(3).unwrap(), Model::new());
        let queries = view(&[1.0, 1.0, 0.1, 0.0, 0.0, 0.0], 3);
        for step in steps {
            match step {
                Step::Upsert(rows) => {
                    let ids: Vec<u64> = rows.keys().rev().copied().collect();
                    let values: Vec<f32> = rows.values().rev().flatten().copied().collect();
                    index.upsert(&ids, view(&values, 3)).unwrap();
                    model.extend(rows);
                }
                Step::Remove(ids) => {
                    for id in ids {
                        prop_assert_eq!(index.remove(id), model.remove(&id).is_some());
                    }
                }
                Step::Reopen => {
                    index.save(dir.path().join("index")).unwrap();
                    index = Index::open(dir.path().join("index")).unwrap();
                }
            }
            check(&index, &model, queries, Wanted::Top(k));
            check(&index, &model, queries, Wanted::Within("1".parse().unwrap()));
        }
    }
}

#[test]
fn packed_and_mapped_segments_respect_later_changes() {
    let data = clustered_dense(4_500, 48, 5, 0.3, 1).unwrap();
    let mut model: Model = (0..).zip(data.view().unwrap().iter().map(<[f32]>::to_vec)).collect();
    let queries = [&model[&0][..], &model[&4_000][..]].concat();
    let mut index = Index::new(48).unwrap();
    for range in [0..3_300, 3_300..4_400, 4_400..4_500] {
        let ids: Vec<u64> = range.collect();
        let values: Vec<f32> = ids.iter().flat_map(|id| model[id].clone()).collect();
        index.add(&ids, view(&values, 48)).unwrap();
    }
    let dir = tempfile::tempdir().unwrap();
    for round in 0..2 {
        check(&index, &model, view(&queries, 48), Wanted::Top(20));
        for id in (round..4_500).step_by(7) {
            assert_eq!(index.remove(id), model.remove(&id).is_some());
        }
        index.replace(&[3], view(&queries[48..], 48)).unwrap();
        model.insert(3, queries[48..].to_vec());
        check(&index, &model, view(&queries, 48), Wanted::Top(20));
        index.save(dir.path().join("index")).unwrap();
        index = Index::open(dir.path().join("index")).unwrap();
    }
}

#[test]
fn adding_one_row_at_a_time_copies_each_a_logarithmic_number_of_times() {
    let mut index = Index::new(1).unwrap();
    // A row's address changes exactly when a merge copies it.
    let (mut address, mut copies) = (std::ptr::null(), 0);
    for id in 0..4_096 {
        index.add(&[id], view(&[1.0], 1)).unwrap();
        let now = index.get(0).unwrap().as_ptr();
        copies += usize::from(now != address);
        address = now;
    }
    // Each copy is into a segment at least 1.5 times as large, and 1.5^21 > 4096.
    assert!((2..=21).contains(&copies), "{copies}");
}

#[test]
fn a_refused_change_changes_nothing() {
    let mut index = Index::new(1).unwrap();
    index.add(&[1], view(&[5.0], 1)).unwrap();
    let two = view(&[6.0, 7.0], 1);
    assert_matches!(index.add(&[2, 1], two), Err(IndexError::IdExists { id: 1 }));
    assert_matches!(index.replace(&[1, 2], two), Err(IndexError::NoSuchId { id: 2 }));
    assert_matches!(index.upsert(&[1, 1], two), Err(IndexError::RepeatedId { id: 1 }));
    assert_matches!(index.upsert(&[1], two), Err(IndexError::Input(KernelError::LengthMismatch { .. })));
    let (wide, mismatch) = (view(&[6.0, 7.0], 2), KernelError::DimensionMismatch { got: 2, expected: 1 });
    assert_matches!(index.upsert(&[1], wide), Err(IndexError::Input(error)) if error == mismatch);
    assert_eq!(content(&index), [(1, vec![5.0])].into());
    assert_eq!(Index::new(1).unwrap().search(kernels(), wide, Metric::L2, Wanted::Top(1)), Err(mismatch));
    assert_matches!(Index::new(0), Err(IndexError::Input(KernelError::ZeroDimension)));
}

fn open(dir: &Path, bytes: &[u8]) -> Result<Index, IndexError> {
    fs::write(dir.join("index"), bytes).unwrap();
    Index::open(dir.join("index"))
}

/// The same index in the lowest version that holds it without the limits of its calibration.
pub fn without_limits(mut file: Vec<u8>) -> Vec<u8> {
    assert_eq!(file[8], 6);
    let max_k = u32::from_le_bytes(*file[52..].first_chunk().unwrap()) as usize;
    file.truncate(file.len() - 12 * max_k - 4);
    file[8] = if file[42] == 0 { std::mem::take(&mut file[43]) } else { 5 };
    let checksum = crc32c::crc32c(&file[..60]);
    file[60..64].copy_from_slice(&checksum.to_le_bytes());
    file
}

#[test]
fn the_version_1_file_opens_and_is_what_save_writes() {
    fn shareable(_: &(impl Send + Sync + 'static)) {}
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(content(&open(dir.path(), FIXTURE).unwrap()), fixture_rows());
    let mut index = Index::new(3).unwrap();
    shareable(&index);
    index.save(dir.path().join("index")).unwrap();
    assert!(Index::open(dir.path().join("index")).is_ok_and(|empty| empty.is_empty() && empty.dim() == 3));
    for (id, row) in fixture_rows().into_iter().rev() {
        index.add(&[id], view(&row, 3)).unwrap();
    }
    index.save(dir.path().join("index")).unwrap();
    assert_eq!(fs::read(dir.path().join("index")).unwrap(), FIXTURE);
}

#[test]
fn the_files_of_versions_2_and_6_open_and_are_what_save_writes() {
    let dir = tempfile::tempdir().unwrap();
    let opened = open(dir.path(), TRAINED_FIXTURE).unwrap();
    let training = opened.training().unwrap();
    assert_eq!((content(&opened), opened.attachment()), (fixture_rows(), &b"names"[..]));
    assert_eq!(
        (training.metric(), training.lists(), training.queries(), training.max_k()),
        (Metric::L2, 2, 3, 2)
    );

    let (mut index, mut options) = (open(dir.path(), FIXTURE).unwrap(), TrainOptions::new(Metric::L2));
    options.lists = Some(2);
    index.train(kernels(), &options).unwrap();
    index.attach(b"names");
    index.save(dir.path().join("index")).unwrap();
    assert_eq!(fs::read(dir.path().join("index")).unwrap(), LIMITS_FIXTURE);
    assert_eq!(without_limits(LIMITS_FIXTURE.to_vec()), TRAINED_FIXTURE);

    for fixture in [TRAINED_FIXTURE, LIMITS_FIXTURE] {
        open(dir.path(), fixture).unwrap().save(dir.path().join("index")).unwrap();
        assert_eq!(fs::read(dir.path().join("index")).unwrap(), fixture);
    }
}

#[test]
fn the_version_4_file_opens_and_is_what_save_writes() {
    let dir = tempfile::tempdir().unwrap();
    let mut opened = open(dir.path(), REFRESHING_FIXTURE).unwrap();
    let counts =
        |index: &Index| index.training().map(|training| (training.changed_rows(), training.queries()));
    assert_eq!((opened.len(), counts(&opened)), (2, Some((1, 1))));
    opened.add(&[5], view(&[1.0, 1.0, 1.0], 3)).unwrap();
    assert_eq!(counts(&opened), Some((0, 1)), "the second change refreshes, on the kept query");

    let mut index = Index::new(3).unwrap();
    index.add(&[0, 1, 2], view(&[1.0, 0.0, 0.0, 0.0, 2.0, 0.0, 0.0, 0.0, 4.0], 3)).unwrap();
    let mut options = TrainOptions::new(Metric::L2);
    options.lists = Some(2);
    options.queries = Some(view(&[1.0, 2.0, 3.0], 3));
    options.refresh_every = NonZeroU32::new(2);
    index.train(kernels(), &options).unwrap();
    assert!(index.remove(1));
    index.save(dir.path().join("index")).unwrap();
    assert_eq!(without_limits(fs::read(dir.path().join("index")).unwrap()), REFRESHING_FIXTURE);
}

#[test]
fn the_version_5_file_opens_and_is_what_save_writes() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("index");
    let widened = open(dir.path(), NARROW_FIXTURE).unwrap();
    assert_eq!(widened.get(1), Some(&[0.0, 1_638.0 / 16_384.0, 0.0][..]), "0.1 in float16");
    assert_eq!(TypedIndex::open(&path).unwrap().row_type(), RowType::Float16);

    let mut index = TypedIndex::new(3, RowType::Float16).unwrap();
    index.add(&[0, 1, 2], view(&[1.0, 0.0, 0.0, 0.0, 0.1, 0.0, 0.0, 0.0, 4.0], 3)).unwrap();
    let mut options = TrainOptions::new(Metric::L2);
    options.lists = Some(2);
    index.train(kernels(), &options).unwrap();
    index.save(&path).unwrap();
    assert_eq!(without_limits(fs::read(&path).unwrap()), NARROW_FIXTURE);
}

#[test]
fn both_versions_are_searched_where_they_lie() {
    let dir = tempfile::tempdir().unwrap();
    let search = |bytes: &[u8]| {
        fs::write(dir.path().join("index"), bytes).unwrap();
        let index = MappedIndex::open(dir.path().join("index")).unwrap();
        let found = index.search_among(kernels(), view(&[0.1, 0.2, 0.2], 3), Metric::L2, Some(2), None, None);
        found.map(|run| run.value[0].iter().map(|hit| hit.id).collect::<Vec<_>>())
    };
    for fixture in [FIXTURE, TRAINED_FIXTURE] {
        assert_eq!(search(fixture).unwrap(), [7, u64::MAX]);
        let damaged = [&fixture[..70], &[0x55], &fixture[71..]].concat();
        assert_matches!(search(&damaged), Err(IndexError::Damaged { .. }));
    }
}

#[test]
fn every_flipped_bit_and_every_truncation_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    let fixtures = [FIXTURE, TRAINED_FIXTURE, REFRESHING_FIXTURE, NARROW_FIXTURE, LIMITS_FIXTURE];
    for (fixture, at) in fixtures.into_iter().flat_map(|file| (0..file.len()).map(move |at| (file, at))) {
        let error = open(dir.path(), &fixture[..at]).unwrap_err();
        assert_matches!(error, IndexError::Truncated { got, .. } if got == at as u64);
        for bit in 0..8 {
            let mut bytes = fixture.to_vec();
            bytes[at] ^= 1 << bit;
            let error = open(dir.path(), &bytes).unwrap_err().to_string();
            assert!(
                error.contains(if at < 8 { "is not an index file" } else { "is damaged" }),
                "{at}: {error}"
            );
        }
    }
    assert_matches!(open(dir.path(), &[FIXTURE, &[0]].concat()), Err(IndexError::Damaged { .. }));
}

#[test]
fn wrong_content_under_valid_checksums_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    let cases: [(usize, &[u8], &str); 6] = [
        (8, &[7], "format version 7, but this release reads version 6"),
        (8, &[5], "the type of its rows is not valid"),
        (12, &[0], "its dimension is 0"),
        (12, &[0xff; 8], "is truncated"),
        (64, &f32::NAN.to_le_bytes(), "not finite"),
        (108, &[0], "not strictly ascending"),
    ];
    for (at, patch, message) in cases {
        let mut bytes = FIXTURE.to_vec();
        bytes[at..at + patch.len()].copy_from_slice(patch);
        for (field, covered) in [(20, 64..100), (24, 100..124), (60, 0..60)] {
            let checksum = crc32c::crc32c(&bytes[covered]);
            bytes[field..field + 4].copy_from_slice(&checksum.to_le_bytes());
        }
        let error = open(dir.path(), &bytes).unwrap_err().to_string();
        assert!(error.contains(message), "{error}");
    }
}

#[test]
fn save_leaves_open_readers_intact_and_no_temporary_file() {
    let dir = tempfile::tempdir().unwrap();
    let reader = open(dir.path(), FIXTURE).unwrap();
    Index::new(9).unwrap().save(dir.path().join("index")).unwrap();
    assert_eq!(content(&reader), fixture_rows());
    fs::create_dir(dir.path().join("folder")).unwrap();
    assert_matches!(reader.save(dir.path().join("folder")), Err(IndexError::Io { action: "save", .. }));
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 2);
    assert_matches!(Index::open(dir.path().join("absent")), Err(IndexError::Io { action: "open", .. }));
}

#[test]
fn the_sparse_version_2_file_opens_and_is_what_save_writes() {
    let dir = tempfile::tempdir().unwrap();
    let (path, mut index) = (dir.path().join("index"), SparseIndex::new(2).unwrap());
    index.add(&[7], &SparseBatch::view(2, &[0, 1], &[1], &[2.5]).unwrap()).unwrap();
    index.attach(b"names");
    index.save(&path).unwrap();
    assert_eq!(fs::read(&path).unwrap(), SPARSE_FIXTURE);
    let opened = SparseIndex::open(&path).unwrap();
    assert!(opened.iter().eq(index.iter()) && opened.attachment() == b"names");
    for at in 0..SPARSE_FIXTURE.len() {
        let mut flipped = SPARSE_FIXTURE.to_vec();
        flipped[at] ^= 1;
        for bytes in [&flipped, &SPARSE_FIXTURE[..at]] {
            fs::write(&path, bytes).unwrap();
            assert!(SparseIndex::open(&path).is_err(), "byte {at}");
        }
    }
}

#[test]
#[expect(clippy::print_stdout, reason = "a skipped check says so")]
fn overwriting_a_file_leaves_a_loaded_index_alone_and_is_an_error_of_a_mapped_one() {
    type Change = fn(&mut Vec<u8>);
    const DIM: usize = 128;
    let dir = tempfile::tempdir().unwrap();
    let values = Vec::from_iter((0..1_100 * DIM as u64).map(|n| (n * n % 10_007) as f32));
    let (path, other, row) = (dir.path().join("index"), dir.path().join("other"), view(&values[..DIM], DIM));
    let (mut index, options) = (Index::new(DIM).unwrap(), TrainOptions::new(Metric::L2));
    index.add(&Vec::from_iter(0..1_100), view(&values, DIM)).unwrap();
    index.train(kernels(), &options).unwrap();
    let queries = [Query::new(Metric::L2).top(3), Query::new(Metric::L2).top(3).with_recall(0.5)];
    let answers = |index: &Index| {
        queries.each_ref().map(|query| index.query(kernels(), row, query).unwrap().value.nearest)
    };

    // Each change shows in only one of the length, the header and the time.
    let changes: [(Change, u64); 3] =
        [(Vec::clear, 0), (|bytes| bytes.reverse(), 0), (|bytes| bytes[1_000..].fill(0xff), 10)];
    for file in [path.clone(), MappedIndex::codes_path(&path)] {
        for (change, seconds) in changes {
            index.save_prepared(kernels(), &path).unwrap();
            let (sound, time) = (fs::read(&file).unwrap(), fs::metadata(&file).unwrap().modified().unwrap());
            if sound.len() < values.len() / 2 {
                println!("SKIPPED: this processor makes no codes, so their file is not mapped");
                continue;
            }
            let overwrite = |bytes: &[u8], time| {
                fs::write(&file, bytes).unwrap();
                fs::File::options().write(true).open(&file).unwrap().set_modified(time).unwrap();
            };
            let (loaded, mut mapped) = (Index::open(&path).unwrap(), Index::open_mapped(&path).unwrap());
            let lazy = MappedIndex::open(&path).unwrap();
            assert_eq!(answers(&mapped), answers(&index));
            let mut bytes = sound.clone();
            change(&mut bytes);
            overwrite(&bytes, time + std::time::Duration::from_secs(seconds));

            assert_eq!((answers(&loaded), content(&loaded)), (answers(&index), content(&index)));
            let mut errors = vec![
                lazy.entry(1_000).err(),
                mapped.prepare(kernels(), Metric::Cosine).err().map(Into::into),
                mapped.train(kernels(), &options).err(),
                mapped.upsert(&[1_000], row).err(),
                mapped.save(&other).err(),
                mapped.save_prepared(kernels(), &other).err(),
            ];
            // So many removals would copy the remaining rows.
            assert!((0..600).all(|id| mapped.remove(id)) && !other.exists());
            overwrite(&sound, time);
            for query in &queries {
                errors.extend([
                    mapped.query(kernels(), row, query).err(),
                    lazy.query(kernels(), row, query).err(),
                ]);
            }
            for error in errors {
                let is_named = matches!(&error, Some(IndexError::Input(KernelError::FileChanged { path })) if *path == file);
                assert!(is_named, "{error:?}");
            }
        }
    }
}

#[test]
fn a_mapped_file_may_be_replaced_by_a_rename_or_overwritten_once_its_rows_are_copied() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("index");
    fs::write(&path, FIXTURE).unwrap();
    let replaced = Index::open_mapped(&path).unwrap();
    replaced.save(&path).unwrap();
    let mut copied = Index::open_mapped(&path).unwrap();
    assert!(copied.remove(0) && copied.remove(u64::MAX));
    fs::write(&path, []).unwrap();
    for index in [replaced, copied] {
        let found = index.search(kernels(), view(&[0.1, 0.2, 0.3], 3), Metric::L2, Wanted::Top(1));
        assert_eq!(found.unwrap().value[0][0].id, 7);
    }
}
