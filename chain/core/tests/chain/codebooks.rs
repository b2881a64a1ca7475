//! Training, installing and reporting on codebooks, and drift.

use std::assert_matches;
use std::collections::BTreeSet;
use std::num::NonZeroU32;

use tensor_chain::codebooks::{
    Error, MAX_LOCAL_PREFIXES, Scope, TrainOptions, VectorKind, key_prefix, max_entries,
};
use tensor_chain::encoding::Encode;
use tensor_chain::{
    ChainConfig, Changeset, GlobalCodebook, Height, Operation, RejectionReason, TensorChain, ValidationConfig,
};
use tensor_kernels::{DeltaVector, Kernels, Metric, SparseVec};

use crate::common::{chain_with, config, put};

const DIM: usize = 16;

fn chain_on(kernels: Option<Kernels>) -> TensorChain {
    chain_with(ChainConfig { embedding_dim: NonZeroU32::new(DIM as u32).unwrap(), kernels, ..config() })
}

/// A vector that starts with `values`.
fn padded(values: &[f32]) -> Vec<f32> {
    values.iter().copied().chain(std::iter::repeat(0.0)).take(DIM).collect()
}

fn vector(values: &[f32]) -> DeltaVector {
    DeltaVector::from_sparse(&SparseVec::from_dense(&padded(values)).unwrap()).unwrap()
}

fn embed(key: &str, values: &[f32]) -> Operation {
    Operation::Embed { key: key.to_owned(), vector: vector(values) }
}

fn commit(chain: &TensorChain, operations: Vec<Operation>, delta: Option<DeltaVector>) -> Height {
    chain.commit_changeset(Changeset::new(None, BTreeSet::new(), operations, delta).unwrap()).unwrap().height
}

/// A unit vector along one of three axes, with uniform noise of ±`noise` that depends only on `n`.
fn noisy(n: u64, noise: f32) -> Vec<f32> {
    let mut state = n.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let component = |index: u64| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        f32::from(index == n % 3) + noise * (f32::from((state >> 48) as u16) / 32_768.0 - 1.0)
    };
    (0..DIM as u64).map(component).collect()
}

/// A codebook of the first `count` axes.
fn axes(count: usize) -> GlobalCodebook {
    let axis = |axis| (0..DIM).map(|index| f32::from(index == axis)).collect();
    GlobalCodebook::from_centroids((0..count).map(axis).collect()).unwrap()
}

fn chain_with_axes(count: usize) -> TensorChain {
    let chain = chain_on(None);
    chain.install_codebook(&axes(count)).unwrap();
    chain
}

#[track_caller]
fn assert_near(got: f64, expected: f64) {
    assert!((got - expected).abs() < 1e-3, "{got} is not {expected}");
}

#[test]
fn training_finds_the_clusters_and_gives_the_same_bytes_on_every_backend() {
    for metric in [Metric::Cosine, Metric::L2] {
        let [scalar, simd] = [Kernels::scalar(), Kernels::detect()].map(|kernels| {
            let chain = chain_on(Some(kernels.unwrap()));
            commit(&chain, (0..90).map(|n| embed(&format!("k{n}"), &noisy(n, 0.05))).collect(), None);
            let mut options = TrainOptions::new(3);
            options.metric = metric;
            let trained = chain.train_codebook(&Scope::default(), &options).unwrap();
            assert_eq!((trained.vectors, trained.converged), (90, true));
            chain.install_codebook(&trained.codebook).unwrap();
            let usage = chain.codebook_usage(&Scope::default()).unwrap();
            assert_eq!(usage.entries.iter().map(|entry| entry.vectors).collect::<Vec<_>>(), [30; 3]);
            assert!((usage.errors.mean().unwrap() - trained.mean_error).abs() < 0.01);
            usage.codebook.to_bytes()
        });
        assert_eq!(scalar, simd);
    }
}

#[test]
fn each_install_is_the_next_epoch_and_a_stale_one_is_rejected() {
    let chain = chain_with_axes(2);
    let (stale, _) = chain.codebook_changeset(&axes(3)).unwrap();
    let (receipt, installed) = chain.install_codebook(&axes(4)).unwrap();
    assert!(chain.commit_changeset(stale).is_err());
    let usage = chain.codebook_usage(&Scope::default()).unwrap();
    assert_eq!((installed.epoch(), usage.installed_at, &usage.codebook), (2, receipt.height, &installed));
    // The blocks that installed codebooks are not data.
    assert_eq!(usage.errors.mean(), None);
    let next = chain.put("k", "v").unwrap().height;
    assert_eq!(chain.get_block(next).unwrap().unwrap().header.codebook_epoch, 2);
}

#[test]
fn the_largest_codebook_fits_in_a_block() {
    let chain = chain_on(None);
    let book = |entries| GlobalCodebook::from_centroids(vec![padded(&[1.0]); entries]).unwrap();
    chain.install_codebook(&book(max_entries(DIM))).unwrap();
    assert_matches!(chain.install_codebook(&book(max_entries(DIM) + 1)), Err(Error::Entries { .. }));
}

#[test]
fn bad_requests_name_their_cause() {
    let (chain, all) = (chain_on(None), Scope::default());
    assert_matches!(chain.codebook_usage(&all), Err(Error::NoCodebook));
    assert_matches!(chain.drift_series(&all, 10), Err(Error::NoCodebook));
    assert_matches!(chain.local_codebook(""), Err(Error::NoCodebook));
    assert_matches!(chain.analyze_transitions(&all, ValidationConfig::default()), Err(Error::NoCodebook));
    chain.update_local_codebooks().unwrap();
    assert_matches!(chain.train_codebook(&all, &TrainOptions::new(2)), Err(Error::NoVectors));
    assert_matches!(chain.train_codebook(&all, &TrainOptions::new(0)), Err(Error::Entries { .. }));
    let narrow = GlobalCodebook::from_centroids(vec![vec![1.0]]).unwrap();
    assert_matches!(chain.install_codebook(&narrow), Err(Error::Dimension { got: 1, expected: DIM }));
    assert_matches!(
        chain.install_codebook(&axes(1).with_metric(Metric::Dot).unwrap()),
        Err(Error::Invalid(_))
    );
    assert_eq!(chain.height(), Height::GENESIS);

    chain.install_codebook(&axes(1)).unwrap();
    assert_matches!(chain.codebook_usage(&Scope::heights(None, Some(2))), Err(Error::AboveTip { .. }));
    assert_matches!(chain.codebook_usage(&Scope::heights(Some(1), Some(0))), Err(Error::Invalid(_)));
    assert_matches!(chain.drift_series(&all, 0), Err(Error::Invalid(_)));
}

#[test]
fn a_scope_selects_by_kind_prefix_and_height() {
    let chain = chain_with_axes(2);
    commit(&chain, vec![embed("a/1", &[4.0, 0.0, 3.0]), embed("b/1", &[0.0, 2.0]), embed("a/0", &[])], None);
    commit(&chain, vec![put("a/2", "")], Some(vector(&[-1.0, -1.0])));
    commit(&chain, vec![put("c/1", "")], None);
    let seen = |scope: Scope| {
        let usage = chain.codebook_usage(&scope).unwrap();
        (usage.scanned.kind, usage.errors.vectors, usage.errors.total)
    };
    for (scope, kind, vectors, total) in [
        (Scope::default(), VectorKind::Keys, 2, 0.6),
        (Scope::default().prefix("b/"), VectorKind::Keys, 1, 0.0),
        // Opposite to every entry, so none explains any of it.
        (Scope::heights(Some(3), None), VectorKind::Deltas, 1, 1.0),
        (Scope::default().prefix("b/").kind(VectorKind::Deltas), VectorKind::Deltas, 0, 0.0),
    ] {
        let got = seen(scope);
        assert_eq!((got.0, got.1), (kind, vectors));
        assert_near(got.2, total);
    }
    let (kind, vectors, _) = seen(Scope::default().prefix("c/"));
    assert_eq!((kind, vectors), (VectorKind::Blocks, 1));
}

#[test]
fn vectors_corrupted_from_one_height_on_are_located_within_ten_blocks() {
    const CORRUPT_FROM: u64 = 1_137;
    let chain = chain_on(None);
    for height in 1..=1_500 {
        // The corrupted errors overlap the sound ones, and an earlier burst is much worse than either.
        let noise = match height {
            400..420 => 0.5,
            CORRUPT_FROM.. => 0.13,
            _ => 0.1,
        };
        commit(&chain, vec![embed(&format!("sensor/{}", height % 7), &noisy(height, noise))], None);
    }
    let trained = chain.train_codebook(&Scope::heights(None, Some(300)), &TrainOptions::new(3)).unwrap();
    chain.install_codebook(&trained.codebook).unwrap();

    let series = chain.drift_series(&Scope::default(), 15).unwrap();
    let change = series.change.unwrap();
    assert!(change.height.0.abs_diff(CORRUPT_FROM) <= 10 && change.after > change.before, "{change:?}");
    let spans = series.points.iter().map(|point| (point.from.0, point.to.0, point.errors.vectors));
    assert!(spans.eq((0..15).map(|point| (point * 100 + 1, point * 100 + 100, 100))));
    let sound = chain.drift_series(&Scope::heights(None, Some(CORRUPT_FROM - 1)), 1).unwrap();
    assert_eq!(sound.change, None);
}

#[test]
fn analysis_validates_each_keys_successive_vectors() {
    let chain = chain_with_axes(2);
    commit(&chain, vec![embed("a", &[1.0]), embed("b", &[0.0, 1.0]), embed("c", &[1.0])], None);
    // Valid; then, within the same block, a step of 2.
    let second = commit(&chain, vec![embed("a", &[1.5]), embed("a", &[3.5]), put("c", "text")], None);
    commit(&chain, vec![embed("b", &[0.0, 0.0, 1.0]), embed("c", &[9.0])], None);
    commit(&chain, vec![embed("b", &[0.0, 1.0])], None);

    let analyze = |scope: Scope| chain.analyze_transitions(&scope, ValidationConfig::default()).unwrap();
    let all = analyze(Scope::default());
    assert_eq!([all.vectors, all.transitions], [8, 4]);
    assert_eq!([all.valid, all.too_far, all.invalid_to, all.invalid_from], [1; 4]);
    assert_near(all.max_step, 2.0);
    assert_near(all.mean_step, (2.5 + 2.0 * 2f64.sqrt()) / 4.0);
    assert_near(all.mean_similarity, 0.5);
    let first = &all.first_invalid[0];
    assert_eq!((first.key.as_str(), first.height), ("a", second));
    assert_matches!(first.reason, RejectionReason::TooFar { .. });
    // The old vector is from before the range.
    assert_eq!(analyze(Scope::heights(Some(5), None)).invalid_from, 1);
    assert_eq!(analyze(Scope::default().prefix("a")).transitions, 2);
}

#[test]
fn local_codebooks_learn_each_prefixs_residuals_and_restart_with_the_epoch() {
    assert_eq!(["a/b/c", "users:1/x", "plain"].map(key_prefix), ["a/", "users:", ""]);
    let chain = chain_with_axes(1);
    for _ in 0..3 {
        commit(&chain, vec![embed("a/1", &[4.0, 3.0]), embed("a/2", &[7.0])], None);
        commit(&chain, vec![put("b:1", "")], Some(vector(&[3.0, 0.0, -4.0])));
        chain.update_local_codebooks().unwrap();
    }
    let a = chain.local_codebook("a/").unwrap();
    assert_eq!((a.vectors, a.entries.len(), a.entries[0].uses, a.to), (6, 1, 3, chain.height()));
    assert_eq!(a.prefixes, ["a/", "b:"]);
    assert_near(a.entries[0].centroid[1].into(), 0.6);
    assert_near(a.mean_error.unwrap(), 0.3);
    assert_near(chain.local_codebook("b:").unwrap().entries[0].centroid[2].into(), -0.8);
    assert_eq!(chain.local_codebook("c/").unwrap().mean_error, None);

    chain.install_codebook(&axes(3)).unwrap();
    let again = chain.local_codebook("a/").unwrap();
    assert_eq!((again.epoch, again.vectors), (2, 6));
}

#[test]
fn local_codebooks_are_bounded() {
    let chain = chain_with_axes(3);
    for n in 0..MAX_LOCAL_PREFIXES + 5 {
        commit(&chain, vec![embed(&format!("p{n}/k"), &noisy(0, 0.3))], None);
    }
    for block in 0..5 {
        commit(&chain, (0..70).map(|n| embed("wide/k", &noisy(block * 70 + n, 0.3))).collect(), None);
    }
    let wide = chain.local_codebook("wide/").unwrap();
    assert_eq!(
        (wide.vectors, wide.entries.len(), wide.prefixes.len()),
        (320, wide.capacity, MAX_LOCAL_PREFIXES)
    );
    assert!(wide.stats.total_prunes > 0);
    assert!(!wide.prefixes.contains(&"p0/".to_owned()));
}
