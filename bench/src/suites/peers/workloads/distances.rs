//! The Euclidean distance of every query from every row, in f64 or rounded to f32.

use std::io;
use std::path::Path;

use tensor_kernels::{Kernels, Metric};

use super::{Verdict, Workload, worse};
use crate::error::BenchError;
use crate::harness::inputs::Dense;
use crate::record::work::Work;
use crate::suites::peers::contender::{Contender, Resident};
use crate::suites::peers::exchange;
use crate::suites::peers::oracle::{sampled, squared_distance};

/// Queries whose distances are checked.
const CHECKED: usize = 16;

pub struct DistancesWork {
    work: Work,
    rows: Dense,
    queries: Dense,
    in_f32: bool,
}

impl DistancesWork {
    /// `input` describes the rows.
    pub fn new(id: &str, input: &str, rows: Dense, queries: Dense, in_f32: bool) -> Self {
        let variant = format!(
            "{input}, distances of {} queries{}",
            queries.rows(),
            if in_f32 { " in f32" } else { "" }
        );
        Self {
            work: Work::new(id, variant, ((rows.rows() * queries.rows()) as f64, "pairs")),
            rows,
            queries,
            in_f32,
        }
    }
}

impl Workload for DistancesWork {
    fn work(&self) -> Work {
        self.work.clone()
    }

    fn family(&self) -> Option<&'static str> {
        Some("everyday/distances")
    }

    fn write(&self, folder: &Path) -> io::Result<()> {
        exchange::write(folder, "rows", self.rows.values(), Some(self.rows.dim()))?;
        exchange::write(folder, "queries", self.queries.values(), Some(self.rows.dim()))
    }

    fn ours<'a>(&'a self, kernels: &'a Kernels) -> Result<Option<Box<dyn Contender + 'a>>, BenchError> {
        let rows = self.rows.view()?;
        let queries = self.queries.view()?;
        if self.in_f32 {
            let run = move || kernels.score_matrix_f32(queries, rows, Metric::L2);
            return Ok(Some(Box::new(Resident::new(kernels.level().name(), run, |found| {
                found.iter().flat_map(|run| &run.value).map(|&distance| distance.into()).collect()
            }))));
        }
        let run = move || kernels.score_matrix(queries, rows, Metric::L2);
        Ok(Some(Box::new(Resident::new(kernels.level().name(), run, |found| {
            found.as_ref().map(|run| run.value.clone()).unwrap_or_default()
        }))))
    }

    fn tolerance(&self) -> f64 {
        if self.in_f32 { f64::from(f32::EPSILON) } else { 0.0 }
    }

    /// The error is relative where distances exceed 1.
    fn check(&self, answer: &[f64]) -> Verdict {
        let (Ok(rows), Ok(queries)) = (self.rows.view(), self.queries.view()) else { return Verdict::WRONG };
        if answer.len() != rows.rows() * queries.rows() {
            return Verdict::WRONG;
        }
        let errors = sampled(queries.rows(), CHECKED).flat_map(|query| {
            rows.iter().zip(&answer[query * rows.rows()..]).map(move |(row, got)| {
                let distance = squared_distance(row, queries.row(query)).sqrt();
                (got - distance).abs() / distance.max(1.0)
            })
        });
        Verdict::of(errors.fold(0.0, worse))
    }
}
