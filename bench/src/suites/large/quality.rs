//! Scores a contender's answer, in the same way for ours and for a peer's.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::{fs, io};

use serde::Deserialize;
use tensor_kernels::{DenseView, Kernels, Metric, Wanted};

use super::jobs::Distance;
use super::protocol::{self, ExactAnswer};
use crate::error::BenchError;
use crate::harness::inputs::Dense;
use crate::record::large::Quality;
use crate::suites::peers::oracle::{dot, squared_distance};

/// Distances that differ by less than this share are a tie, since f32 cannot tell them apart.
pub(super) const TIE: f64 = 1e-6;

/// How a job's answers are scored, with the rows that this takes.
pub(super) enum Check {
    Neighbours {
        rows: Arc<Dense>,
        distance: Distance,
    },
    Pairs,
    BestMatch,
    Codebook {
        held_out: Dense,
        entries: usize,
    },
    Duplicates,
    /// Only our own answers exist, and they are compared with each other.
    DigestOnly,
}

impl Check {
    /// Scores the answer in the job's folder.
    pub fn score(&self, sample: &[ExactAnswer], folder: &Path) -> Result<Quality, BenchError> {
        Ok(match self {
            Self::Neighbours { rows, distance } => {
                of_neighbours(rows.view()?, *distance, sample, &read_lists(folder, sample.len())?)
            }
            Self::Pairs => of_pairs(sample, &read_lists(folder, sample.len())?),
            Self::BestMatch => of_best_matches(sample, &read_lists(folder, sample.len())?),
            Self::Codebook { held_out, entries } => {
                let centroids = protocol::read_rows(&folder.join(protocol::CENTROIDS))?;
                of_codebook(held_out.view()?, protocol::dense(&centroids)?, *entries)?
            }
            Self::Duplicates => of_duplicates(sample, &read_removed(folder)?),
            Self::DigestOnly => Quality::default(),
        })
    }
}

fn read_lists(folder: &Path, expected: usize) -> io::Result<Vec<Vec<usize>>> {
    let lists: Vec<_> = protocol::read_json(&folder.join(protocol::LISTS))?;
    if lists.len() != expected {
        return Err(io::Error::other(format!("got {} lists, expected {expected}", lists.len())));
    }
    Ok(lists)
}

fn read_removed(folder: &Path) -> io::Result<BTreeSet<usize>> {
    #[derive(Deserialize)]
    struct Removed {
        row: usize,
    }

    let text = fs::read_to_string(folder.join(protocol::REMOVED))?;
    text.lines().map(|line| Ok(serde_json::from_str::<Removed>(line)?.row)).collect()
}

/// Of the first k other rows in a list, each one counts that is as near as the true k-th.
fn of_neighbours(
    rows: DenseView<'_>,
    distance: Distance,
    sample: &[ExactAnswer],
    lists: &[Vec<usize>],
) -> Quality {
    let mut recalls = Vec::new();
    for (exact, list) in sample.iter().zip(lists) {
        let Some(&kth) = exact.partners.last() else { continue };
        let key = |other| sort_key(distance, rows.row(exact.row), rows.row(other));
        let limit = key(kth) + TIE * key(kth).abs();

        let others = list.iter().copied().filter(|&other| other != exact.row);
        let found: BTreeSet<usize> = others.take(exact.partners.len()).collect();
        let hits = found.into_iter().filter(|&other| other < rows.rows() && key(other) <= limit).count();
        recalls.push(hits as f64 / exact.partners.len() as f64);
    }

    let are_right: Vec<f64> = recalls.iter().map(|&recall| f64::from(recall == 1.0)).collect();
    Quality { recall: mean(&recalls), right_lists: mean(&are_right), ..Quality::default() }
}

/// Lower is nearer.
fn sort_key(distance: Distance, a: &[f32], b: &[f32]) -> f64 {
    match distance {
        Distance::Euclidean => squared_distance(a, b),
        Distance::Cosine => -dot(a, b) / (dot(a, a) * dot(b, b)).sqrt().max(f64::MIN_POSITIVE),
    }
}

/// Each row with partners counts equally, so that one crowd of similar rows does not decide the recall.
fn of_pairs(sample: &[ExactAnswer], lists: &[Vec<usize>]) -> Quality {
    let mut recalls = Vec::new();
    let mut false_matches = 0;
    for (exact, list) in sample.iter().zip(lists) {
        let found: BTreeSet<usize> = list.iter().copied().filter(|&other| other != exact.row).collect();
        let partners = exact.partners.iter().filter(|row| found.contains(row)).count();
        let copies = exact.copies.iter().filter(|row| found.contains(row)).count();

        false_matches += found.len() - partners - copies;
        if !exact.partners.is_empty() {
            recalls.push(partners as f64 / exact.partners.len() as f64);
        }
    }
    Quality { recall: mean(&recalls), false_matches: Some(false_matches), ..Quality::default() }
}

/// The partners of a row are those that tie for its best match.
fn of_best_matches(sample: &[ExactAnswer], lists: &[Vec<usize>]) -> Quality {
    let mut recalls = Vec::new();
    for (exact, list) in sample.iter().zip(lists) {
        if !exact.partners.is_empty() {
            recalls.push(f64::from(list.first().is_some_and(|row| exact.partners.contains(row))));
        }
    }
    Quality { recall: mean(&recalls), ..Quality::default() }
}

/// A row should go if an earlier partner stays, and must stay if it has no earlier partner.
fn of_duplicates(sample: &[ExactAnswer], removed: &BTreeSet<usize>) -> Quality {
    let mut recalls = Vec::new();
    let mut false_matches = 0;
    for exact in sample {
        let is_removed = removed.contains(&exact.row);
        let earlier: Vec<usize> = exact.partners.iter().copied().filter(|&row| row < exact.row).collect();

        if earlier.is_empty() {
            false_matches += usize::from(is_removed);
        } else if earlier.iter().any(|row| !removed.contains(row)) {
            recalls.push(f64::from(is_removed));
        }
    }
    Quality { recall: mean(&recalls), false_matches: Some(false_matches), ..Quality::default() }
}

fn of_codebook(
    held_out: DenseView<'_>,
    centroids: DenseView<'_>,
    entries: usize,
) -> Result<Quality, BenchError> {
    if centroids.rows() > entries {
        return Err(
            io::Error::other(format!("got {} centroids, expected {entries}", centroids.rows())).into()
        );
    }

    let nearest = Kernels::detect()?.search(centroids, held_out, Metric::L2, Wanted::Top(1))?.value;
    let errors: Vec<f64> = nearest.iter().flatten().map(|centroid| centroid.score.powi(2)).collect();
    Ok(Quality { held_out_error: mean(&errors), ..Quality::default() })
}

fn mean(values: &[f64]) -> Option<f64> {
    (!values.is_empty()).then(|| values.iter().sum::<f64>() / values.len() as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn exact(row: usize, partners: &[usize]) -> ExactAnswer {
        ExactAnswer { row, partners: partners.to_vec(), copies: Vec::new() }
    }

    fn column(values: &[f32]) -> DenseView<'_> {
        DenseView::new(values, values.len(), 1).unwrap()
    }

    #[test]
    fn only_the_first_k_distinct_neighbours_count_and_ties_are_hits() {
        let rows = column(&[0.0, 1.0, 2.0, -2.0, 9.0]);
        let recall = |list| of_neighbours(rows, Distance::Euclidean, &[exact(0, &[1, 2])], &[list]).recall;

        assert_eq!(recall(vec![0, 1, 3]), Some(1.0));
        assert_eq!(recall(vec![1, 4, 2]), Some(0.5));
        assert_eq!(recall(vec![1, 1]), Some(0.5));
        assert_eq!(recall(vec![0, 99]), Some(0.0));
    }

    #[test]
    fn a_list_is_right_only_with_all_its_neighbours() {
        let rows = column(&[0.0, 1.0, 2.0, 9.0]);
        let sample = [exact(0, &[1, 2]), exact(1, &[0, 2])];
        let quality = of_neighbours(rows, Distance::Euclidean, &sample, &[vec![1, 2], vec![0, 3]]);

        assert_eq!(quality.recall, Some(0.75));
        assert_eq!(quality.right_lists, Some(0.5));
    }

    #[test]
    fn copies_are_neither_hits_nor_false_pairs() {
        let sample = [ExactAnswer { copies: vec![3], ..exact(0, &[1, 2]) }, exact(4, &[5]), exact(6, &[])];
        let quality = of_pairs(&sample, &[vec![0, 1, 3], vec![5], vec![7]]);

        assert_eq!(quality.recall, Some(0.75));
        assert_eq!(quality.false_matches, Some(1));
    }

    #[test]
    fn any_tie_is_a_best_match_if_it_comes_first() {
        let sample = [exact(0, &[1, 2]), exact(1, &[5]), exact(2, &[])];
        assert_eq!(of_best_matches(&sample, &[vec![2], vec![4, 5], vec![7]]).recall, Some(0.5));
    }

    #[test]
    fn a_row_may_stay_if_its_partner_was_dropped() {
        let sample = [exact(0, &[1, 3]), exact(1, &[0, 2]), exact(2, &[1]), exact(3, &[0]), exact(4, &[])];
        let quality = of_duplicates(&sample, &BTreeSet::from([1, 4]));

        assert_eq!(quality.recall, Some(0.5));
        assert_eq!(quality.false_matches, Some(1));
    }

    #[test]
    fn the_error_is_the_mean_squared_distance_from_the_nearest_centroid() {
        let held_out = column(&[1.0, 7.0]);
        let centroids = column(&[0.0, 10.0]);

        assert_eq!(of_codebook(held_out, centroids, 2).unwrap().held_out_error, Some(5.0));
        assert!(of_codebook(held_out, centroids, 1).is_err());
    }
}
