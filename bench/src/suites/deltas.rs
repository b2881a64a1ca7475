//! The deltas that the transactions of the chain and cluster benchmarks carry.

use std::fmt;

use tensor_datasets::generate::{Distribution, PROFILE_DIM, Profile, dense_rows};

use crate::error::BenchError;

/// Dimension of the dense deltas.
pub(super) const DENSE_DIM: u32 = 384;
/// Deltas that one client cycles through.
const ROWS_PER_CLIENT: usize = 16;

/// One kind of delta at one level of contention.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct DeltaMix {
    /// `None` for dense deltas, which need a chain with the dense preset.
    pub(super) profile: Option<Profile>,
    /// The share of transactions that carry the hot delta. It is the same for all clients, so they conflict.
    pub(super) hot_percent: usize,
}

impl DeltaMix {
    /// Dense deltas of which no two conflict.
    pub(super) const CONFLICT_FREE: Self = Self { profile: None, hot_percent: 0 };

    pub(super) fn all() -> impl Iterator<Item = Self> {
        let profiles = [None].into_iter().chain(Profile::ALL.map(Some));
        profiles.flat_map(|profile| [0, 10, 50].map(|hot_percent| Self { profile, hot_percent }))
    }

    /// Dense rows have cosines near 0.8, like text embeddings: neither orthogonal nor in conflict.
    pub(super) fn generate(self, clients: usize) -> Result<Deltas, BenchError> {
        let count = 1 + clients * ROWS_PER_CLIENT;
        let rows = match self.profile {
            None => {
                let rows = dense_rows(Distribution::CommonMean, count, DENSE_DIM as usize, 1)?;
                rows.view().iter().map(<[f32]>::to_vec).collect()
            }
            Some(profile) => {
                let rows = profile.generate(count, 1)?;
                let expand = |row| {
                    let (indices, values) = rows.row(row);
                    let mut dense = vec![0.0; PROFILE_DIM as usize];
                    indices.iter().zip(values).for_each(|(&index, &value)| dense[index as usize] = value);
                    dense
                };
                (0..count).map(expand).collect()
            }
        };
        Ok(Deltas { rows, hot_percent: self.hot_percent })
    }
}

impl fmt::Display for DeltaMix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} deltas, {}% hot", self.profile.map_or("dense", Profile::name), self.hot_percent)
    }
}

/// The hot delta, then those of each client.
#[derive(Debug)]
pub(super) struct Deltas {
    rows: Vec<Vec<f32>>,
    hot_percent: usize,
}

impl Deltas {
    pub(super) const fn is_hot(&self, client: usize, attempt: usize) -> bool {
        // Both factors are coprime to 100, so the share is exact and hot attempts are spread out.
        (attempt * 37 + client * 61) % 100 < self.hot_percent
    }

    pub(super) fn get(&self, client: usize, attempt: usize) -> &[f32] {
        let own = 1 + client * ROWS_PER_CLIENT + attempt % ROWS_PER_CLIENT;
        &self.rows[if self.is_hot(client, attempt) { 0 } else { own }]
    }
}
