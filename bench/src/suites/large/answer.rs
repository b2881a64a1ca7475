//! The result of one of our methods, and what its process leaves of it for the harness.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use tensor_datasets::Sha256;
use tensor_kernels::conflicts::WindowConflicts;
use tensor_kernels::{Codebook, ConflictList, Neighbor, ScoredPair};

use super::protocol::{self, ExactAnswer};

/// The whole result of a job, in memory.
pub(super) enum Answer {
    /// The lists of the rows from `first_row` on.
    Neighbours {
        first_row: usize,
        lists: Vec<Vec<Neighbor>>,
    },
    Pairs(Vec<ScoredPair>),
    Centroids(Codebook),
    Labels {
        first_row: usize,
        labels: Vec<u32>,
    },
    /// Each dropped row, with the kept row that it duplicates.
    Removed(Vec<(usize, usize)>),
    Conflicts(ConflictList),
    /// The conflicts of each block.
    Verdicts(Vec<WindowConflicts>),
}

impl Answer {
    /// Writes what the harness scores: for most tasks, the lists of the sampled rows.
    pub fn save(&self, sample: &[ExactAnswer], folder: &Path) -> io::Result<()> {
        let mut lists: BTreeMap<usize, Vec<u32>> =
            sample.iter().map(|exact| (exact.row, Vec::new())).collect();
        match self {
            Self::Centroids(codebook) => {
                return protocol::write_dense(&folder.join(protocol::CENTROIDS), codebook.view());
            }
            Self::Removed(removed) => {
                let lines: String = removed.iter().map(|(row, _)| format!("{{\"row\":{row}}}\n")).collect();
                return fs::write(folder.join(protocol::REMOVED), lines);
            }
            Self::Conflicts(_) | Self::Verdicts(_) => return Ok(()),
            Self::Neighbours { first_row, lists: neighbours } => {
                for (&row, list) in &mut lists {
                    list.extend(neighbours[row - first_row].iter().map(|neighbour| neighbour.row));
                }
            }
            Self::Labels { first_row, labels } => {
                for (&row, list) in &mut lists {
                    list.push(labels[row - first_row]);
                }
            }
            Self::Pairs(pairs) => {
                for pair in pairs {
                    lists.entry(pair.left as usize).and_modify(|list| list.push(pair.right));
                    lists.entry(pair.right as usize).and_modify(|list| list.push(pair.left));
                }
            }
        }

        let in_order: Vec<_> = sample.iter().map(|exact| &lists[&exact.row]).collect();
        protocol::write_json(&folder.join(protocol::LISTS), &in_order)
    }

    /// A digest of every row number, and of every bit of every score.
    pub fn digest(&self) -> Sha256 {
        let mut words: Vec<u64> = Vec::new();
        match self {
            Self::Neighbours { lists, .. } => {
                for list in lists {
                    words.push(list.len() as u64);
                    words.extend(list.iter().flat_map(|near| [near.row.into(), near.score.to_bits()]));
                }
            }
            Self::Pairs(pairs) => {
                words.extend(
                    pairs.iter().flat_map(|pair| [pair.left.into(), pair.right.into(), pair.score.to_bits()]),
                );
            }
            Self::Centroids(codebook) => {
                words.extend(codebook.view().iter().flatten().map(|value| u64::from(value.to_bits())));
            }
            Self::Labels { labels, .. } => words.extend(labels.iter().copied().map(u64::from)),
            Self::Removed(removed) => {
                words.extend(removed.iter().flat_map(|&(row, kept)| [row as u64, kept as u64]));
            }
            Self::Conflicts(list) => {
                for pair in list.pairs() {
                    words.extend([
                        pair.left.into(),
                        pair.right.into(),
                        pair.class as u64,
                        pair.rule.number().into(),
                    ]);
                }
            }
            Self::Verdicts(blocks) => {
                for WindowConflicts { first, within, .. } in blocks {
                    words.extend(first.iter().map(|row| row.unwrap_or(u64::MAX)));
                    words.push(within.len() as u64);
                    words
                        .extend(within.iter().flat_map(|&(left, right)| [u64::from(left), u64::from(right)]));
                }
            }
        }
        Sha256::of(bytemuck::cast_slice(&words))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_digest_sees_the_last_bit_of_a_score_and_the_end_of_a_list() {
        let digest = |lists| Answer::Neighbours { first_row: 0, lists }.digest();
        let near = Neighbor { row: 3, score: 0.5 };
        let nearer = Neighbor { row: 3, score: 0.5f64.next_up() };

        assert_eq!(digest(vec![vec![near]]), digest(vec![vec![near]]));
        assert_ne!(digest(vec![vec![near]]), digest(vec![vec![nearer]]));
        assert_ne!(digest(vec![vec![near], vec![]]), digest(vec![vec![], vec![near]]));
    }
}
