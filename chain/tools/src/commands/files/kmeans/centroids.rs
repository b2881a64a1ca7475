//! The small files of `kmeans`: centroids, with the names and the units of the input's columns, and weights.

use std::path::Path;

use tensor_datasets::files::write::{
    Cell, Column, ColumnType, FileFormat, TableWriter, write_matrix, write_wide_matrix,
};
use tensor_datasets::files::{Heading, Loaded, Narrowing, ReadOptions, Rows, load};
use tensor_datasets::tasks::RowMetric;
use tensor_kernels::{Codebook, DenseView, Metric, SparseMetric};

use crate::commands::files::destination::Destination;
use crate::commands::files::input::Input;
use crate::commands::files::loading::read_same_columns;
use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::format::counted;
use crate::notice;

/// Terms in the name of a cluster.
const LEADING_TERMS: usize = 3;

pub(super) fn write(out: &Destination, centroids: DenseView<'_>, input: &Input) -> Result<(), Failure> {
    let restore = |(at, &value): (usize, &f32)| {
        input.scaling.as_ref().map_or(value, |scaling| scaling.restore(at, value) as f32)
    };
    let values: Vec<f32> = centroids.iter().flat_map(|row| row.iter().enumerate().map(restore)).collect();
    let (centroids, format) = (DenseView::new(&values, centroids.rows(), centroids.dim())?, out.format());
    if input.columns.is_empty() || !FileFormat::TABLES.contains(&format) {
        return out.write(|file| write_matrix(file, format, centroids, None));
    }
    // Where the whole vector has a column of its own, programs may rely on it.
    let is_flat = matches!(format, FileFormat::Csv | FileFormat::Tsv)
        || input.columns.iter().any(|name| name == "vector");
    let vector = &[Column::new("vector", ColumnType::Vector(centroids.dim()))][usize::from(is_flat)..];
    let headings: Vec<Heading> = input.columns.iter().map(|name| Heading::of_f32(name)).collect();
    out.write(|file| {
        let mut table = TableWriter::with_headings(file, format, vector, &headings)?;
        for centroid in centroids.iter() {
            let texts: Vec<String> = centroid.iter().map(|value| format!("{value:?}")).collect();
            let cells: Vec<Option<&str>> = texts.iter().map(|text| Some(text.as_str())).collect();
            table.row_with(&[Cell::Vector(centroid)][..vector.len()], &cells)?;
        }
        table.finish()
    })
}

/// Writes centroids that f32 would not hold.
pub(super) fn write_given(out: &Destination, centroids: &[f64], input: &Input) -> Result<(), Failure> {
    let restore = |(at, &value): (usize, &f64)| {
        input.scaling.as_ref().map_or(value, |scaling| scaling.restore(at % input.dim(), value))
    };
    let values = Vec::from_iter(centroids.iter().enumerate().map(restore));
    out.write(|file| write_wide_matrix(file, out.format(), &values, input.dim(), &input.columns, None))
}

/// How rows and centroids are read for this metric.
pub(super) fn narrowing(metric: Metric) -> Narrowing {
    RowMetric::from(SparseMetric::from(metric)).narrowing()
}

/// Centroids with the columns of the input, by name where both have names: rounded, and as they were read.
pub(super) fn read(
    config: &Config,
    path: &Path,
    input: &Input,
    metric: Metric,
) -> Result<(Codebook, Rows), Failure> {
    let mut options = ReadOptions::default();
    options.narrowing = narrowing(metric);
    options.scaling.clone_from(&input.scaling);
    let loaded =
        read_same_columns((&input.path, &input.columns), options, (path, "rename them"), |options| {
            load(path, &options)
        })?;
    let (values, rows, dim) = values_of(config, path, &loaded)?;
    if dim != input.dim() {
        let (path, expected) = (path.display(), counted(input.dim() as u64, "component"));
        return Err(
            input.failure(format_args!("the vectors have {expected}, but those of {path} have {dim}"))
        );
    }
    if loaded.columns.is_empty() && input.columns.len() > 1 {
        let path = path.display();
        notice::warning(
            config,
            format_args!("{path}: the centroids have no column names and are matched by position"),
        );
    }
    Ok((Codebook::new(metric, rows, dim, values)?, loaded.rows))
}

/// One weight for each row of the file. Those of skipped rows are left out.
pub(super) fn read_weights(config: &Config, path: &Path, input: &Input) -> Result<Vec<f32>, Failure> {
    let mut options = ReadOptions::default();
    options.narrowing = Narrowing::Round;
    let (values, rows, dim) = values_of(config, path, &load(path, &options)?)?;
    if values.len() != input.rows_in_file() || rows.min(dim) > 1 {
        let (path, expected) = (path.display(), counted(input.rows_in_file() as u64, "weight"));
        return Err(input.failure(format_args!("needs a column of {expected}, but {path} is {rows} x {dim}")));
    }
    Ok((0..input.rows()).map(|row| values[input.number(row)]).collect())
}

/// The values of a small dense file, its rows and its columns.
fn values_of(config: &Config, path: &Path, loaded: &Loaded) -> Result<(Vec<f32>, usize, usize), Failure> {
    for warning in &loaded.warnings {
        notice::warning(config, format_args!("{}: {warning}", path.display()));
    }
    let sparse = || Failure::new(Exit::Failed, format!("{}: is sparse; convert it to .npy", path.display()));
    let rows = loaded.rows.dense().ok_or_else(sparse)?;
    Ok((rows.iter().flatten().copied().collect(), rows.rows(), rows.dim()))
}

/// Names each cluster by the terms that weigh most above their mean in the other clusters, which rules out `the`.
pub(super) fn names(centroids: DenseView<'_>, sizes: &[u64], terms: &[String]) -> Vec<String> {
    let (rows, mut sums) = (sizes.iter().sum::<u64>(), vec![0.0; centroids.dim()]);
    for (centroid, &size) in centroids.iter().zip(sizes) {
        sums.iter_mut().zip(centroid).for_each(|(sum, &weight)| *sum += f64::from(weight) * size as f64);
    }
    let name = |(centroid, &size): (&[f32], &u64)| {
        let elsewhere =
            |at: usize| (sums[at] - f64::from(centroid[at]) * size as f64) / (rows - size).max(1) as f64;
        let used = (0..terms.len()).filter(|&at| centroid[at] > 0.0);
        let mut leads: Vec<(f64, &str)> =
            used.map(|at| (f64::from(centroid[at]) - elsewhere(at), terms[at].trim())).collect();
        leads.sort_by(|a, b| b.0.total_cmp(&a.0));
        leads.iter().take(LEADING_TERMS).map(|&(_, term)| term).collect::<Vec<_>>().join(", ")
    };
    centroids.iter().zip(sizes).map(name).collect()
}
