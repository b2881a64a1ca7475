//! `sweep`: varies one property of a base case at a time, to find the settings in which we are slow.

use tensor_kernels::{DenseView, Kernels};

use super::cases::sweep::{Point, axes, bases};
use super::{Comparison, check_searchable, table, workloads};
use crate::error::BenchError;
use crate::harness::inputs::points;
use crate::record::sweep::{CHOICE, PREFIX, VALUE, findings};
use crate::report::text;

/// One axis on one data set.
struct Curve<'a> {
    id: String,
    /// The name of the data set.
    name: &'a str,
    data: DenseView<'a>,
}

impl Comparison<'_> {
    /// Sweeps each `--data` file, or generated clusters, and prints the findings.
    pub(super) fn sweep(&mut self) -> Result<(), BenchError> {
        let files = self.bench.data_files();
        files.iter().try_for_each(|file| check_searchable(file))?;
        for file in &files {
            self.sweep_data(&file.name, file.dense()?)?;
        }
        if files.is_empty() {
            let (rows, dim) = if self.bench.options.quick { (2_600, 16) } else { (50_200, 384) };
            self.sweep_data("generated", points(rows, dim)?.view()?)?;
        }
        if !self.bench.record.cases.is_empty() {
            let listed = text::findings(&findings(&self.bench.record));
            self.print(&listed);
        }
        Ok(())
    }

    fn sweep_data(&mut self, name: &str, data: DenseView<'_>) -> Result<(), BenchError> {
        let handles = self.kernels.clone();
        let quick = self.bench.options.quick;
        let fewest = handles.first().ok_or(BenchError::NothingToRun)?;
        for (task, base) in bases(quick) {
            let curve = |property| Curve { id: format!("{PREFIX}{task}/{property}/{name}"), name, data };
            for axis in axes(base, data.rows(), quick) {
                for (at, point) in axis.points.iter().enumerate() {
                    self.measure_point(&curve(axis.property), at, point, fewest)?;
                }
            }
            // Choices, because more threads should take no more processor time than the fewest do.
            for (at, kernels) in handles.iter().enumerate().filter(|_| handles.len() > 1) {
                let point = Point { label: kernels.threads().to_string(), value: None, setting: base };
                self.measure_point(&curve("threads"), at, &point, kernels)?;
            }
        }
        Ok(())
    }

    fn measure_point(
        &mut self,
        curve: &Curve<'_>,
        at: usize,
        point: &Point,
        kernels: &Kernels,
    ) -> Result<(), BenchError> {
        let id = curve.id.as_str();
        if !self.wants(id) {
            return Ok(());
        }
        self.begin(id);
        let workload = workloads::dense(id, curve.name, curve.data, point.setting)?;

        let mut race = self.start(id, &*workload, kernels)?;
        self.run_peers(&mut race, workload.family().unwrap_or(id), "")?;
        for (name, forced) in workload.forced(kernels)? {
            self.print(&table::row(race.against(&name, Ok(forced))?));
        }
        let mut outcomes = race.finish()?;

        let (key, value) = point.value.map_or((CHOICE, at as f64), |value| (VALUE, value));
        for case in outcomes.iter_mut().filter_map(|outcome| outcome.case.as_mut()) {
            case.variant = format!("{}: {}", point.label, case.variant);
            case.params.insert(key.to_owned(), value);
        }
        self.record(id, kernels.threads(), outcomes, &[]);
        Ok(())
    }
}
