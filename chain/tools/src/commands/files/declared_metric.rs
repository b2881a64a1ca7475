//! The metric that a file of ann-benchmarks names in its attribute `distance`. Its true neighbours hold only for that.

use std::path::Path;

use tensor_datasets::files::declared_distance;

use super::comparison::MetricArg;
use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::notice;

/// The metric for a value of the attribute.
pub(super) fn parse(distance: &str) -> Option<MetricArg> {
    Some(match distance {
        "angular" | "cosine" => MetricArg::Cosine,
        "euclidean" | "l2" => MetricArg::L2,
        "ip" | "dot" => MetricArg::Dot,
        "jaccard" => MetricArg::Jaccard,
        "hamming" => MetricArg::Hamming,
        _ => return None,
    })
}

/// The `given` metric, or else the file's.
pub(super) fn adopt(config: &Config, given: Option<MetricArg>, file: &Path) -> Option<MetricArg> {
    given.or_else(|| {
        let declared = parse(&declared_distance(file)?)?;
        notice::info(config, format_args!("{}: its attribute `distance` selects {declared}", file.display()));
        Some(declared)
    })
}

/// Like [`adopt`], for a job with a threshold. One that is meant as a cosine must not become a distance.
pub(super) fn confirm(given: Option<MetricArg>, file: &Path) -> Result<Option<MetricArg>, Failure> {
    match given.or_else(|| parse(&declared_distance(file)?)) {
        Some(declared) if given.is_none() && declared != MetricArg::Cosine => {
            let message = format!(
                "{}: its attribute `distance` is not the default, cosine; say what --threshold means with --metric \
                 {declared} or --metric cosine",
                file.display()
            );
            Err(Failure::new(Exit::Usage, message))
        }
        metric => Ok(metric),
    }
}
