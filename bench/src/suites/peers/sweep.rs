//! `sweep`: varies one property of a base case at a time, to find the settings in which we are slow.

use tensor_kernels::{DenseView, Kernels};

use super::cases::sweep::{self as axes, Point};
use super::{Comparison, check_searchable, table};
use crate::error::BenchError;
use crate::harness::inputs::points;
use crate::record::sweep::{CHOICE, PREFIX, VALUE, findings};
use crate::report::text;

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
        let (handles, quick) = (self.kernels.clone(), self.bench.options.quick);
        let fewest = handles.first().ok_or(BenchError::NothingToRun)?;
        for (task, base) in axes::bases(quick) {
            for axis in axes::of(task, base, data.rows(), quick) {
                for (at, point) in axis.points.iter().enumerate() {
                    self.measure_point((&axis.name, at), point, (name, data), fewest)?;
                }
            }
            // Choices, because more threads should take no more processor time than the fewest do.
            for (at, kernels) in handles.iter().enumerate().filter(|_| handles.len() > 1) {
                let point = Point { label: kernels.threads().to_string(), value: None, setting: base };
                self.measure_point((&format!("{task}/threads"), at), &point, (name, data), kernels)?;
            }
        }
        Ok(())
    }

    fn measure_point(
        &mut self,
        (axis, at): (&str, usize),
        point: &Point,
        (name, data): (&str, DenseView<'_>),
        kernels: &Kernels,
    ) -> Result<(), BenchError> {
        let id = format!("{PREFIX}{axis}/{name}");
        if !self.wants(&id) {
            return Ok(());
        }
        self.begin(&id);
        let workload = point.setting.workload(&id, name, data)?;
        let mut race = self.start(&id, &*workload, kernels)?;
        self.run_peers(&mut race, workload.family().unwrap_or(&id), "")?;
        for (name, forced) in workload.forced(kernels)? {
            self.print(&table::row(race.against(&name, Ok(forced))?));
        }
        let mut outcomes = race.finish()?;
        let (key, value) = point.value.map_or((CHOICE, at as f64), |value| (VALUE, value));
        for case in outcomes.iter_mut().filter_map(|outcome| outcome.case.as_mut()) {
            case.variant = format!("{}: {}", point.label, case.variant);
            case.params.insert(key.to_owned(), value);
        }
        self.record(&id, kernels.threads(), outcomes, &[]);
        Ok(())
    }
}
