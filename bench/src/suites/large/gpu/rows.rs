//! The table that all jobs share: the user's rows or generated ones, each with the name that the record gives them.

use std::io::{self, Write};

use tensor_datasets::generate::clustered_dense;

use crate::error::BenchError;
use crate::harness::inputs::Dense;
use crate::harness::user_data::UserData;
use crate::record::large::Scale;

/// With fewer rows, some jobs would have too little work for a GPU to accept.
const MIN_ROWS: usize = 2_000;
const CLUSTER_ROWS: usize = 100;
/// Rows of a cluster have a cosine of about 0.8, which is below the threshold of the joins.
const NOISE: f64 = 0.5;
/// One row in so many is a near duplicate of the row before it.
const DUPLICATE_EVERY: usize = 10;
/// The part of a near duplicate that is its own.
const OWN_SHARE: f32 = 0.1;

/// Up to `most` rows of a file or a fetched data set.
pub(super) fn read(path: &str, column: Option<&str>, most: usize) -> Result<(String, Dense), BenchError> {
    let data = UserData::open_column(path, column)?;
    for warning in &data.warnings {
        let _ = writeln!(io::stderr(), "warning: {warning}");
    }

    let rows = Dense::first(data.dense()?, most);
    if rows.rows() < MIN_ROWS {
        let reason = format!("{} has {} rows, but the jobs need {MIN_ROWS}", data.name, rows.rows());
        return Err(io::Error::other(reason).into());
    }
    Ok((data.name, rows))
}

/// Small clusters with some near duplicates, as sentence embeddings have.
pub(super) fn generate(scale: Scale) -> Result<(String, Dense), BenchError> {
    let count = scale.rows();
    let dim = if scale == Scale::Quick { 32 } else { 384 };
    let clustered = clustered_dense(count, dim, (count / CLUSTER_ROWS) as u32, NOISE, 1)?;
    let mut rows = Dense::first(clustered.view()?, count);

    for group in rows.values_mut().chunks_exact_mut(DUPLICATE_EVERY * dim) {
        let (original, others) = group.split_at_mut(dim);
        for (copy, value) in others.iter_mut().zip(original) {
            *copy = *value + OWN_SHARE * *copy;
        }
    }
    Ok(("generated rows".to_owned(), rows))
}
