//! An index of bits against a map of its rows, and its file.

use std::assert_matches;
use std::collections::BTreeMap;
use std::fs;

use crate::kmeans::draws::Draws;
use crate::{
    BitIndex, BitMetric, BitView, Control, CpuLevel, Filter, Index, IndexError, KernelError, Kernels,
    Threads, Threshold,
};

/// Format version 1 with the rows of [`fixture_index`]. Never regenerate it: it shows that old files still open.
const FIXTURE: &[u8] = include_bytes!("v1.index");
const WIDTH: usize = 3;

type Model = BTreeMap<u64, Vec<u8>>;

fn view(bytes: &[u8]) -> BitView<'_> {
    BitView::new(bytes, bytes.len() / WIDTH, WIDTH).unwrap()
}

/// With so few bits set, many scores tie and some rows are empty.
fn rows(count: usize, draws: &mut Draws) -> Vec<u8> {
    let byte = |_| (0..8).map(|bit| u8::from(draws.unit() < 0.15) << bit).sum();
    (0..count * WIDTH).map(byte).collect()
}

fn fixture_index() -> BitIndex {
    let mut index = BitIndex::new(WIDTH).unwrap();
    index.add(&[9, 2, 7], view(&[1, 2, 3, 255, 0, 128, 0, 0, 0])).unwrap();
    index
}

fn open(bytes: &[u8]) -> Result<BitIndex, IndexError> {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, bytes).unwrap();
    BitIndex::open(&file)
}

fn assert_answers_as_the_model(index: &BitIndex, model: &Model, excluded: &[u64], queries: BitView<'_>) {
    let passing = model.iter().filter(|(id, _)| !excluded.contains(id));
    let (ids, bytes): (Vec<u64>, Vec<&[u8]>) = passing.map(|(&id, row)| (id, &row[..])).unzip();
    let bytes = bytes.concat();
    let reference = Kernels::scalar().unwrap();
    let limit = |text: &str| Some(text.parse::<Threshold>().unwrap());

    for level in CpuLevel::available() {
        let kernels = Kernels::at_level(level, Threads::from_count(2)).unwrap();
        for (metric, k, threshold) in [
            (BitMetric::Jaccard, Some(5), None),
            (BitMetric::Jaccard, None, None),
            (BitMetric::Jaccard, None, limit("0.5")),
            (BitMetric::Hamming, Some(5), None),
            (BitMetric::Hamming, Some(40), limit("2")),
            (BitMetric::Hamming, Some(0), None),
        ] {
            let expected = reference.search_bits(view(&bytes), queries, metric, k, threshold).unwrap().value;
            let filter = Some(Filter::Except(excluded));
            let found = index.search(&kernels, queries, metric, k, threshold, filter).unwrap().value;

            assert_eq!(found.len(), expected.len());
            for (found, expected) in found.iter().zip(expected) {
                let expected = expected.iter().map(|near| (ids[near.row as usize], near.score));
                assert!(found.iter().map(|hit| (hit.id, hit.score)).eq(expected), "{level}, {metric}, {k:?}");
            }
        }
    }
}

#[test]
fn any_history_gives_the_ranking_of_the_rows_that_pass() {
    let mut draws = Draws::new(1);
    let mut index = BitIndex::new(WIDTH).unwrap();
    let mut model = Model::new();

    // The larger segments get planes, and the smaller ones are scanned.
    for (first, count) in [(500, 1_300), (300, 400), (1_790, 30), (0, 1), (100, 900)] {
        let bytes = rows(count, &mut draws);
        let ids = Vec::from_iter((first..).take(count));
        index.upsert(&ids, view(&bytes)).unwrap();
        model.extend(ids.into_iter().zip(bytes.chunks(WIDTH).map(Vec::from)));

        let queries = [rows(4, &mut draws), vec![0; WIDTH]].concat();
        assert_answers_as_the_model(&index, &model, &[], view(&queries));
        for _ in 0..50 {
            let id = (draws.unit() * 2_000.0) as u64;
            assert_eq!(index.remove(id), model.remove(&id).is_some());
        }
        let excluded = Vec::from_iter((0..2_000).step_by(3));
        assert_answers_as_the_model(&index, &model, &excluded, view(&queries[..WIDTH]));
    }
    assert!(index.prepared_bytes() > index.len() * WIDTH);
}

#[test]
fn wrong_ids_and_widths_and_a_cancelled_search_change_nothing() {
    let mut index = fixture_index();
    let narrow = BitView::new(&[1], 1, 1).unwrap();
    assert_matches!(index.add(&[2], view(&[1; WIDTH])), Err(IndexError::IdExists { id: 2 }));
    assert_matches!(index.replace(&[3], view(&[1; WIDTH])), Err(IndexError::NoSuchId { id: 3 }));
    assert_matches!(index.upsert(&[2], narrow), Err(IndexError::Input(_)));
    assert!(BitIndex::new(0).is_err() && BitIndex::new((1 << 22) + 1).is_err());

    let control = Control::new();
    let kernels = Kernels::detect().unwrap().with_control(&control);
    let search = |queries| index.search(&kernels, queries, BitMetric::Hamming, None, None, None);
    assert_eq!(search(narrow), Err(KernelError::DimensionMismatch { got: 1, expected: WIDTH }));
    control.cancel();
    assert_eq!(search(view(&[1; WIDTH])), Err(KernelError::Cancelled));
    assert!(index.iter().eq(fixture_index().iter()));
}

#[test]
fn the_version_1_file_opens_and_is_what_save_writes() {
    let mut index = open(FIXTURE).unwrap();
    assert!(index.iter().eq(fixture_index().iter()));

    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("rows.index");
    index.add(&[3], view(&[1; WIDTH])).unwrap();
    index.remove(3);
    index.save(&path).unwrap();
    assert_eq!(fs::read(&path).unwrap(), FIXTURE);

    assert_matches!(Index::open(&path), Err(IndexError::WrongKind { kind: "BitIndex", .. }));
    BitIndex::new(WIDTH).unwrap().save(&path).unwrap();
    assert!(BitIndex::open(&path).unwrap().is_empty());
}

#[test]
fn every_changed_byte_and_every_truncation_is_reported() {
    for at in 0..FIXTURE.len() {
        assert_matches!(open(&FIXTURE[..at]), Err(IndexError::Truncated { .. }), "{at}");
        let mut bytes = FIXTURE.to_vec();
        bytes[at] ^= 1 << (at % 8);
        assert_matches!(
            open(&bytes),
            Err(IndexError::Damaged { .. } | IndexError::NotAnIndex { .. }),
            "{at}"
        );
    }
}

#[test]
fn wrong_sizes_under_a_valid_checksum_are_reported() {
    // The width twice, and the rows.
    for (at, word) in [(12, 0), (12, u32::MAX), (16, u32::MAX)] {
        let mut bytes = FIXTURE.to_vec();
        bytes[at..at + 4].copy_from_slice(&word.to_le_bytes());
        let checksum = crc32c::crc32c(&bytes[..60]);
        bytes[60..64].copy_from_slice(&checksum.to_le_bytes());
        let error = open(&bytes).unwrap_err().to_string();
        assert!(error.contains("width") || error.contains("truncated"), "{at}: {error}");
    }
}
