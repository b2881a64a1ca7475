//! A sparse index against a map of its rows, and its file.

use std::assert_matches;
use std::collections::BTreeMap;
use std::fs;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use crate::exact::SparseRefiner;
use crate::{Index, IndexError, KernelError, Kernels, SparseBatch, SparseIndex, SparseMetric, SparseVec};

/// Format version 1 with the rows of [`fixture_index`]. Never regenerate it: it shows that old files still open.
const FIXTURE: &[u8] = include_bytes!("v1.index");

fn fixture_index() -> SparseIndex {
    let mut index = SparseIndex::new(1_000).unwrap();
    let rows = SparseBatch::view(1_000, &[0, 1, 3, 3], &[7, 5, 999], &[0.5, 3.0, -4.0]).unwrap();
    index.add(&[u64::MAX, 2, 7], &rows).unwrap();
    index
}

fn open(bytes: &[u8]) -> Result<SparseIndex, IndexError> {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, bytes).unwrap();
    SparseIndex::open(&file)
}

fn row() -> impl Strategy<Value = SparseVec> {
    let value = prop::sample::select(vec![0.0, 0.0, 0.0, 1.0, -1.0, 0.1]);
    prop::collection::vec(value, 5).prop_map(|values| SparseVec::from_dense(&values).unwrap())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn any_history_gives_the_ranking_of_all_rows(
        steps in prop::collection::vec((0u64..40, prop::option::weighted(0.7, row())), 1..80),
        query in row(),
        k in 0usize..12,
    ) {
        let (kernels, queries) = (Kernels::scalar().unwrap(), SparseBatch::from_rows(5, [&query]).unwrap());
        let (mut index, mut model) = (SparseIndex::new(5).unwrap(), BTreeMap::new());
        for (id, row) in steps {
            if let Some(row) = row {
                index.upsert(&[id], &SparseBatch::from_rows(5, [&row]).unwrap()).unwrap();
                model.insert(id, row);
            } else {
                prop_assert_eq!(index.remove(id), model.remove(&id).is_some());
            }
        }
        let (ids, rows): (Vec<u64>, _) = (model.keys().copied().collect(), SparseBatch::from_rows(5, model.values()).unwrap());
        for metric in [SparseMetric::Cosine, SparseMetric::Dot, SparseMetric::L2, SparseMetric::Jaccard] {
            for (every, threshold) in [(1, None), (2, None), (1, Some("0.5".parse().unwrap()))] {
                let all: Vec<u32> = (0..ids.len() as u32).filter(|&row| ids[row as usize] % every == 0).collect();
                let mut ranked = SparseRefiner::new(metric, &rows, queries.row(0)).nearest(&all, k, threshold);
                metric.order().clamp_scores(ranked.iter_mut().map(|near| &mut near.score));
                let expected: Vec<_> = ranked.iter().map(|near| (ids[near.row as usize], near.score)).collect();
                let run = match every {
                    1 => index.search(&kernels, &queries, metric, Some(k), threshold),
                    _ => index.search_filtered(&kernels, &queries, metric, Some(k), threshold, |id| id % every == 0),
                };
                let found: Vec<_> = run.unwrap().value[0].iter().map(|hit| (hit.id, hit.score)).collect();
                prop_assert_eq!(found, expected, "{}", metric);
            }
        }
    }
}

#[test]
fn wrong_ids_and_dimensions_are_refused() {
    let mut index = fixture_index();
    let row = |dim| SparseBatch::view(dim, &[0, 1], &[0], &[1.0]).unwrap();
    assert_matches!(index.add(&[2], &row(1_000)), Err(IndexError::IdExists { id: 2 }));
    assert_matches!(index.replace(&[3], &row(1_000)), Err(IndexError::NoSuchId { id: 3 }));
    assert_matches!(index.upsert(&[2], &row(9)), Err(IndexError::Input(_)));
    let found = index.search(&Kernels::scalar().unwrap(), &row(2_000), SparseMetric::Dot, None, None);
    assert_eq!(found, Err(KernelError::DimensionMismatch { got: 2_000, expected: 1_000 }));
    assert!(index.iter().eq(fixture_index().iter()));
}

#[test]
fn the_version_1_file_opens_and_is_what_save_writes() {
    fn shareable(_: &(impl Send + Sync + 'static)) {}
    let mut index = open(FIXTURE).unwrap();
    let dir = tempfile::tempdir().unwrap();
    shareable(&index);
    assert!(index.iter().eq(fixture_index().iter()));
    let path = dir.path().join("rows.index");
    index.add(&[3], &SparseBatch::view(1_000, &[0, 1], &[0], &[1.0]).unwrap()).unwrap();
    index.remove(3);
    index.save(&path).unwrap();
    assert_eq!(fs::read(&path).unwrap(), FIXTURE);

    assert_matches!(Index::open(&path), Err(IndexError::WrongKind { kind: "SparseIndex", .. }));
    Index::new(3).unwrap().save(&path).unwrap();
    assert_matches!(SparseIndex::open(&path), Err(IndexError::WrongKind { kind: "Index", .. }));
    SparseIndex::new(3).unwrap().save(&path).unwrap();
    assert!(SparseIndex::open(&path).unwrap().is_empty());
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
fn wrong_content_under_valid_checksums_is_reported() {
    // The dimension, rows, values in all, a length, two columns and two values.
    let max = u32::MAX;
    let nan = f32::NAN.to_bits();
    for (at, word) in [(12, 0), (16, max), (28, max), (64, max), (76, 999), (80, 1_000), (88, 0), (92, nan)] {
        let mut bytes = FIXTURE.to_vec();
        bytes[at..at + 4].copy_from_slice(&word.to_le_bytes());
        for (at, covered) in [(20, 64..100), (60, 0..60)] {
            let checksum = crc32c::crc32c(&bytes[covered]);
            bytes[at..at + 4].copy_from_slice(&checksum.to_le_bytes());
        }
        let error = open(&bytes).unwrap_err().to_string();
        assert!(!error.contains("checksum"), "{at}: {error}");
    }
}
