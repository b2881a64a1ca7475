//! What the tests of the tasks share.

use std::io;

use tensor_kernels::{CpuLevel, Kernels, Threads};

use super::frontend::Frontend;
use super::metric::RowMetric;

/// A front end that shows nothing.
pub(super) struct Silent;

impl Frontend for Silent {
    type Error = Box<dyn std::error::Error>;

    fn unsuitable_metric(&self, metric: RowMetric) -> Self::Error {
        format!("not by {metric}").into()
    }

    fn too_large(&self, error: io::Error) -> Self::Error {
        error.into()
    }
}

pub(super) fn kernels() -> Kernels {
    Kernels::at_level(CpuLevel::best(), Threads::from_count(1)).unwrap()
}
