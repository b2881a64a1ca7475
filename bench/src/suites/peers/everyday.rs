//! `peers --everyday`: the kernels as they are called in use, on real data in its own order.

use std::path::Path;

use tensor_kernels::Kernels;

use super::cases::everyday::{self, Everyday};
use super::cases::folder::{Folder, MOST_LINES};
use super::sparse_inputs::TEXTS;
use super::targets::{Target, has_vnni};
use super::{Comparison, table};
use crate::error::BenchError;
use crate::record::names::BASELINE;

/// The most dense rows of a case with `--quick`.
const QUICK_ROWS: usize = 1_000;

impl Comparison<'_> {
    /// Measures the everyday cases on the files in `dir`.
    pub(super) fn measure_everyday(&mut self, dir: &Path) -> Result<(), BenchError> {
        // Read first, so that a missing file does not end the run after minutes.
        let mut folder = Folder::new(self.bench.options.quick.then_some(QUICK_ROWS));
        for row in self.selected_everyday(false) {
            match row.case.file() {
                Some(TEXTS) if folder.short_texts.is_empty() => {
                    folder.short_texts = self.read_texts(&dir.join(TEXTS), MOST_LINES)?;
                }
                Some(TEXTS) | None => {}
                Some(name) => folder.read_array(dir, name)?,
            }
        }
        self.bench.record.environment.data.extend(folder.digests.clone());

        for kernels in self.kernels.clone() {
            for row in self.selected_everyday(has_vnni(kernels.level())) {
                self.measure_case(&row, &folder, &kernels)?;
            }
        }
        Ok(())
    }

    fn selected_everyday(&self, vnni: bool) -> Vec<Everyday> {
        everyday::all(vnni).into_iter().filter(|row| self.wants(&row.case.id)).collect()
    }

    fn measure_case(&mut self, row: &Everyday, folder: &Folder, kernels: &Kernels) -> Result<(), BenchError> {
        let id = row.case.id.as_str();
        self.begin(id);
        let workload = folder.workload(id, row.case.input)?;
        let own = row.own.map(|own| folder.workload(id, own.input)).transpose()?;
        let baseline = row.own.map_or(row.case.peer, |own| own.name);

        let mut race = self.start(id, &*workload, kernels)?;
        match &own {
            Some(own) => self.print(&table::row(race.against_own(baseline, own.as_ref(), kernels)?)),
            None => self.run_peers(&mut race, workload.family().unwrap_or(id), baseline)?,
        }
        let mut outcomes = race.finish()?;

        if !baseline.is_empty() {
            for case in outcomes.iter_mut().skip(1).filter_map(|outcome| outcome.case.as_mut()) {
                case.params.insert(BASELINE.to_owned(), 1.0);
            }
        }
        let target = Target::against(id, baseline, row.target);
        let floor = Target { kind: "floor", least: row.floor, ..target };
        self.record(id, kernels.threads(), outcomes, &[floor, target]);
        Ok(())
    }
}
