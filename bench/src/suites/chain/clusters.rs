//! The input of the benchmarks with a codebook: vectors that lie close to its entries.

use std::hash::{DefaultHasher, Hash, Hasher};

use tensor_chain::{ChainError, DEFAULT_EMBEDDING_DIM, GlobalCodebook};
use tensor_client::wire::parse_vector;
use tensor_datasets::generate::clustered_dense;
use tensor_kernels::DeltaVector;

use crate::error::BenchError;

pub(super) const DIM: usize = DEFAULT_EMBEDDING_DIM.get() as usize;
pub(super) const ENTRIES: usize = 256;
/// Numbers of entries that the vectors of a case lie near.
pub(super) const IN_USE: [usize; 3] = [4, 16, ENTRIES];
/// Enough that no cluster is empty.
const ROWS: usize = 32 * ENTRIES;
/// Two vectors of a cluster then have a cosine of about 0.99.
const NOISE: f64 = 0.1;

/// A codebook with one entry in each cluster, and the other vectors of each.
pub(super) struct Clusters {
    pub(super) codebook: GlobalCodebook,
    members: Vec<Vec<DeltaVector>>,
}

impl Clusters {
    pub(super) fn generate() -> Result<Self, BenchError> {
        let rows = clustered_dense(ROWS, DIM, ENTRIES as u32, NOISE, 1)?;
        let (mut entries, mut members) = (vec![Vec::new(); ENTRIES], vec![Vec::new(); ENTRIES]);
        for (row, &label) in rows.view()?.iter().zip(rows.labels()) {
            match &mut entries[label as usize] {
                entry if entry.is_empty() => *entry = row.to_vec(),
                _ => members[label as usize].push(parse_vector(row)?),
            }
        }
        let codebook = GlobalCodebook::from_centroids(entries).map_err(ChainError::from)?;
        Ok(Self { codebook: codebook.with_epoch(1), members })
    }

    /// A vector of the cluster that `owner` keeps to, one of `in_use` that are spread over the codebook.
    pub(super) fn vector(&self, in_use: usize, owner: usize, number: usize) -> &DeltaVector {
        let mut hasher = DefaultHasher::new();
        owner.hash(&mut hasher);
        let spacing = ENTRIES / in_use;
        let members = &self.members[hasher.finish() as usize % in_use * spacing + spacing / 2];
        &members[number % members.len()]
    }
}

/// The opposite of a vector of a cluster, which is near no entry.
pub(super) fn outlier(vector: &DeltaVector) -> Result<DeltaVector, BenchError> {
    let negated: Vec<f32> = vector.to_sparse().to_dense().iter().map(|component| -component).collect();
    Ok(parse_vector(&negated)?)
}
