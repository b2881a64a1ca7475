//! `sweep`: varies one property of a base case at a time, to find the settings in which we are slow.

use tensor_kernels::{DenseView, Kernels};

use super::cases::sweep::{Point, axes, bases};
use super::race::Outcome;
use super::sparse_inputs::{SparseData, learned_variants};
use super::workloads::sparse_lists::SparseListsWork;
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
            self.sweep_sparse_rows()?;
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
            let curve = |property, condition: Option<&str>| {
                let suffix = condition.map(|condition| format!("/{condition}")).unwrap_or_default();
                Curve { id: format!("{PREFIX}{task}/{property}/{name}{suffix}"), name, data }
            };
            for axis in axes(base, data.rows(), quick) {
                for (at, point) in axis.points.iter().enumerate() {
                    self.measure_point(&curve(axis.property, axis.condition), at, point, fewest)?;
                }
            }
            // Choices, because more threads should take no more processor time than the fewest do.
            for (at, kernels) in handles.iter().enumerate().filter(|_| handles.len() > 1) {
                let point = Point { label: kernels.threads().to_string(), value: None, setting: base };
                self.measure_point(&curve("threads", None), at, &point, kernels)?;
            }
        }
        Ok(())
    }

    /// One curve of searches in generated sparse rows. It has no peers, since most would compute another metric.
    fn sweep_sparse_rows(&mut self) -> Result<(), BenchError> {
        let id = format!("{PREFIX}search/metric/generated/sparse");
        if !self.wants(&id) {
            return Ok(());
        }

        let kernels = self.kernels.first().ok_or(BenchError::NothingToRun)?.clone();
        let rows = if self.bench.options.quick { 100 } else { 30_000 };
        for (at, (label, input)) in learned_variants(rows)?.into_iter().enumerate() {
            self.begin(&id);
            let workload = SparseListsWork::new(&id, SparseData::Learned, input, None)?;
            let outcomes = self.start(&id, &workload, &kernels)?.finish()?;
            self.record_point(&id, &kernels, outcomes, label, (CHOICE, at as f64));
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

        let position = point.value.map_or((CHOICE, at as f64), |value| (VALUE, value));
        self.record_point(id, kernels, race.finish()?, &point.label, position);
        Ok(())
    }

    /// The key and the value say where on its curve the point lies.
    fn record_point(
        &mut self,
        id: &str,
        kernels: &Kernels,
        mut outcomes: Vec<Outcome>,
        label: &str,
        (key, value): (&str, f64),
    ) {
        for case in outcomes.iter_mut().filter_map(|outcome| outcome.case.as_mut()) {
            case.variant = format!("{label}: {}", case.variant);
            case.params.insert(key.to_owned(), value);
        }
        self.record(id, kernels.threads(), outcomes, &[]);
    }
}
