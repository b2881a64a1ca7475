//! Clusters rows that lie too far from 0 for f32, such as coordinates and times.
//!
//! The kernel clusters the rows minus an offset. The centroids of a run that has converged are then the means of the
//! given values, and each row goes to the centroid that is nearest by those values.

use tensor_kernels::{
    Codebook, Corpus, KMeans, KMeansFitOptions, KMeansInit, KernelError, Kernels, LocalKMeansOptions, Metric,
    Query,
};

use super::{Clustering, kmeans};
use crate::files::WideView;
use crate::tasks::rows::{Offset, RowsView};
use crate::tasks::search::GivenSearch;

/// The usual share of the kernel's run in the time.
const FITTING_SHARE: f64 = 0.9;

/// The result of [`kmeans_as_given`].
#[derive(Debug)]
#[non_exhaustive]
pub struct GivenClustering {
    /// Its codebook holds the centroids rounded to f32.
    pub clustering: Clustering,
    /// Row by row.
    pub centroids: Vec<f64>,
    /// The distance of each row from its centroid.
    pub distances: Vec<f64>,
}

/// As [`kmeans`], with centroids in f64. `None` if rounding does not matter, so that [`kmeans`] will do.
///
/// `first` are the centroids of [`KMeansInit::Given`] before they were rounded.
pub fn kmeans_as_given(
    kernels: &Kernels,
    rows: RowsView<'_>,
    first: Option<RowsView<'_>>,
    options: &KMeansFitOptions<'_>,
    local: Option<LocalKMeansOptions>,
) -> Result<Option<GivenClustering>, KernelError> {
    let has_offset = |rows: RowsView<'_>| rows.wide().is_some_and(|rows| rows.precision.has_offset);
    let is_needed = options.metric == Metric::L2 && (has_offset(rows) || first.is_some_and(has_offset));
    if !is_needed || rows.dense().is_none() || first.is_some_and(|first| first.dim() != rows.dim()) {
        return Ok(None);
    }

    let offset = Offset::of(rows);
    let shifted_first = first.map(|first| offset.shift_all(first)).transpose()?;
    let mut options = *options;
    if let Some(first) = &shifted_first {
        options.init = KMeansInit::Given(first.view());
    }
    let mut clustering =
        kmeans(&kernels.part(FITTING_SHARE), offset.shift_all(rows)?.view().into(), &options, local)?;

    let fitted = &mut clustering.kmeans;
    let mut centroids = match first.filter(|_| options.max_iterations == 0) {
        Some(first) => (0..first.rows()).flat_map(|row| first.given(row).into_owned()).collect(),
        None => offset.restore(fitted.codebook.view()),
    };
    let weight = |row: usize| options.weights.map_or(1.0, |weights| f64::from(weights[row]));
    if fitted.converged && options.max_iterations > 0 {
        move_to_means(&mut centroids, rows, &fitted.assignments, weight);
    }

    let rounded = centroids.iter().map(|&value| value as f32).collect();
    fitted.codebook = Codebook::new(Metric::L2, centroids.len() / rows.dim(), rows.dim(), rounded)?;
    let distances = assign(kernels, rows, &offset, &centroids, fitted)?;
    fitted.inertia =
        distances.iter().enumerate().map(|(row, distance)| weight(row) * distance * distance).sum();
    kernels.control().inspect(|control| control.finish());
    Ok(Some(GivenClustering { clustering, centroids, distances }))
}

/// Sums the rows' differences from their centroids, which are small. A centroid without rows stays.
fn move_to_means(centroids: &mut [f64], rows: RowsView<'_>, clusters: &[u32], weight: impl Fn(usize) -> f64) {
    let dim = rows.dim();
    let mut sums = vec![0.0; centroids.len()];
    let mut weights = vec![0.0; centroids.len() / dim];
    for (row, cluster) in clusters.iter().map(|&cluster| cluster as usize).enumerate() {
        weights[cluster] += weight(row);
        for (at, value) in (cluster * dim..).zip(&*rows.given(row)) {
            sums[at] += weight(row) * (value - centroids[at]);
        }
    }
    for (at, (centroid, sum)) in centroids.iter_mut().zip(sums).enumerate() {
        if weights[at / dim] > 0.0 {
            *centroid += sum / weights[at / dim];
        }
    }
}

/// Gives each row its nearest centroid, and returns the distances.
fn assign(
    kernels: &Kernels,
    rows: RowsView<'_>,
    offset: &Offset,
    centroids: &[f64],
    fitted: &mut KMeans,
) -> Result<Vec<f64>, KernelError> {
    let corpus = RowsView::Wide(WideView::new(centroids, fitted.codebook.view())?);
    let shifted = offset.shift_all(corpus)?;
    let shifted = Corpus::unpacked(shifted.view());

    let mut distances = Vec::with_capacity(rows.rows());
    GivenSearch { corpus, offset, queries: rows, k: Some(1), threshold: None }.run::<KernelError>(
        kernels,
        &mut |kernels, wanted, visit| {
            let mut query = Query::new(Metric::L2);
            query.k = wanted.k;
            let lists = kernels.query(&shifted, wanted.queries, &query)?.value.nearest;
            lists.into_iter().enumerate().try_for_each(|(query, found)| visit(query, found))
        },
        &mut |row, nearest| {
            fitted.assignments[row] = nearest[0].row;
            distances.push(nearest[0].score);
            Ok(())
        },
    )?;
    Ok(distances)
}
