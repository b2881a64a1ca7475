//! Every task gives the answer that the plainest loops give on the given values.

use proptest::prelude::*;
use tensor_kernels::{DenseView, KMeansFitOptions, SparseMetric, Threshold};

use crate::files::{WideView, distance};
use crate::tasks::testing::{Silent, kernels};
use crate::tasks::{
    DbscanOptions, DuplicateOptions, GivenIndex, PairOptions, RowsView, SearchOptions, Tables, dbscan,
    duplicates, kmeans_as_given, pairs, search,
};

const DIM: usize = 2;
const L2: SparseMetric = SparseMetric::L2;

#[derive(Debug)]
struct Points {
    given: Vec<f64>,
    rounded: Vec<f32>,
}

impl Points {
    fn view(&self) -> RowsView<'_> {
        let rounded = DenseView::new(&self.rounded, self.len(), DIM).unwrap();
        RowsView::Wide(WideView::new(&self.given, rounded).unwrap())
    }

    fn len(&self) -> usize {
        self.given.len() / DIM
    }

    fn row(&self, row: usize) -> &[f64] {
        &self.given[row * DIM..][..DIM]
    }

    /// The rows within `limit` of a point, nearest first.
    fn near(&self, point: &[f64], limit: f64) -> Vec<(u32, f64)> {
        let all = (0..self.len()).map(|row| (row as u32, distance(point, self.row(row))));
        let mut near = Vec::from_iter(all.filter(|&(_, distance)| distance <= limit));
        near.sort_by(|a, b| a.1.total_cmp(&b.1));
        near
    }
}

/// Points of a grid around three sites, with many ties and copies. If the sites are far apart, no offset suits them all.
fn points(spacing: f64) -> impl Strategy<Value = Points> {
    prop::collection::vec((0_u8..3, [0_u8..6, 0_u8..6]), 1..60).prop_map(move |points| {
        let coordinates = |(site, steps): (u8, [u8; 2])| {
            steps.map(|step| 1.7e12 + f64::from(site) * spacing + f64::from(step) * 0.25)
        };
        let given = Vec::from_iter(points.into_iter().flat_map(coordinates));
        Points { rounded: given.iter().map(|&value| value as f32).collect(), given }
    })
}

fn tables() -> impl Strategy<Value = (Points, Points)> {
    prop::sample::select(vec![1.1, 3e6, 3e10]).prop_flat_map(|spacing| (points(spacing), points(spacing)))
}

fn thresholds() -> impl Strategy<Value = Threshold> {
    prop::sample::select(vec!["0", "0.25", "0.3", "1"]).prop_map(|text| text.parse().unwrap())
}

proptest! {
    #[test]
    fn neighbours((corpus, queries) in tables(), k in prop::option::of(1_usize..8), threshold in prop::option::of(thresholds())) {
        let limit = threshold.map_or(f64::INFINITY, Threshold::to_f64);
        let nearest = |query| Vec::from_iter(corpus.near(queries.row(query), limit).into_iter().take(k.unwrap_or(99)));
        let expected = Vec::from_iter((0..queries.len()).map(nearest));

        let mut found = Vec::new();
        let visit = &mut |_, list: Vec<tensor_kernels::Neighbor>| {
            found.push(Vec::from_iter(list.iter().map(|near| (near.row, near.score))));
            Ok(())
        };
        let tables = Tables { first: corpus.view(), second: Some(queries.view()), blocks: None };
        let options = SearchOptions { k, threshold, ..SearchOptions::new(L2.into()) };
        search(&kernels(), &Silent, tables, &options, visit).unwrap();
        GivenIndex::new(corpus.view()).unwrap().search(&kernels(), queries.view(), k, threshold, visit).unwrap();
        prop_assert_eq!(found, [expected.clone(), expected].concat());
    }

    #[test]
    fn close_pairs((left, right) in tables(), threshold in thresholds()) {
        let mut expected = Vec::new();
        for row in 0..left.len() {
            let mut near = right.near(left.row(row), threshold.to_f64());
            near.sort_by_key(|&(other, _)| other);
            expected.extend(near.into_iter().map(|(other, score)| (row as u32, other, score)));
        }

        let mut found = Vec::new();
        let tables = Tables { first: left.view(), second: Some(right.view()), blocks: None };
        pairs(&kernels(), &Silent, tables, &PairOptions::new(L2.into(), threshold), &mut |pairs| {
            found.extend(pairs.iter().map(|pair| (pair.left, pair.right, pair.score)));
            Ok(())
        })
        .unwrap();
        prop_assert_eq!(found, expected);
    }

    #[test]
    fn dropped_rows((rows, _) in tables(), threshold in thresholds()) {
        let mut kept: Vec<usize> = Vec::new();
        let mut expected = Vec::new();
        for row in 0..rows.len() {
            match kept.iter().find(|&&other| distance(rows.row(other), rows.row(row)) <= threshold.to_f64()) {
                Some(&other) => expected.push((row, other)),
                None => kept.push(row),
            }
        }

        let options = DuplicateOptions::new(PairOptions::new(L2.into(), threshold));
        let found = duplicates(&kernels(), &Silent, rows.view(), None, &options).unwrap();
        prop_assert_eq!(Vec::from_iter(found.duplicates.removed()), expected);
    }

    #[test]
    fn core_rows_and_their_clusters((rows, _) in tables(), threshold in thresholds(), least in 1_usize..5) {
        let options = DbscanOptions::new(L2.into(), threshold, least as u64);
        let found = dbscan(&kernels(), &Silent, rows.view(), None, &options).unwrap();
        for row in 0..rows.len() {
            let near = rows.near(rows.row(row), threshold.to_f64());
            prop_assert_eq!(found.is_core[row], near.len() >= least);
            let cores = near.iter().map(|&(other, _)| other as usize).filter(|&other| found.is_core[other]);
            prop_assert_eq!(found.labels[row], cores.filter_map(|other| found.labels[other]).min());
        }
    }

    #[test]
    fn nearest_centroids((rows, _) in tables(), k in 1_usize..6) {
        let options = KMeansFitOptions::new(k.min(rows.len()));
        let found = kmeans_as_given(&kernels(), rows.view(), None, &options, None).unwrap().unwrap();
        let centroids = Points { given: found.centroids, rounded: Vec::new() };
        for (row, &cluster) in found.clustering.kmeans.assignments.iter().enumerate() {
            prop_assert_eq!((cluster, found.distances[row]), centroids.near(rows.row(row), f64::INFINITY)[0]);
        }
    }
}
