//! `peers --everyday` and `sweep`: the kernels as they are called in use, on real data in its own order.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use tensor_datasets::generate::{Distribution, dense_rows};
use tensor_datasets::tfidf;
use tensor_kernels::DenseView;

use super::cases::everyday::{self as cases, Against, Data, Everyday, Input, TEXTS};
use super::setting::Setting;
use super::targets::{Target, has_vnni};
use super::workloads::Workload;
use super::workloads::classes::PairsWork;
use super::workloads::joins::{JoinWork, Task};
use super::{Comparison, check_searchable};
use crate::error::BenchError;
use crate::harness::user_data::UserData;
use crate::record::names::BASELINE;

/// The most rows of a case with `--quick`.
const QUICK_ROWS: usize = 1_000;

impl Comparison<'_> {
    /// Measures the everyday cases on the files in `folder`.
    pub(super) fn measure_everyday(&mut self, folder: &Path) -> Result<(), BenchError> {
        // Read first, so that a missing file does not end the run after minutes.
        let (mut files, mut texts) = (BTreeMap::new(), Vec::new());
        for case in cases::all(false) {
            match case.input {
                _ if !self.wants(&case.id) => {}
                Input::Dense(Data::File(name), _) if !files.contains_key(name) => {
                    let file = UserData::open(&folder.join(name).to_string_lossy())?;
                    check_searchable(&file)?;
                    self.bench.record.environment.data.insert(file.name.clone(), file.sha256.clone());
                    files.insert(name, file);
                }
                Input::Texts(_) if texts.is_empty() => {
                    texts = self.read_texts(&folder.join(TEXTS), 50_000)?
                }
                _ => {}
            }
        }
        for kernels in self.kernels.clone() {
            for case in cases::all(has_vnni(kernels.level())) {
                if self.wants(&case.id) {
                    self.begin(&case.id);
                    let (workload, own) = self.prepare(&case, &files, &texts)?;
                    self.measure_case(&case, &*workload, own.as_deref(), &kernels)?;
                }
            }
        }
        Ok(())
    }

    /// The workload of a case, and that of its baseline if it is our own.
    fn prepare(
        &self,
        case: &Everyday,
        files: &BTreeMap<&str, UserData>,
        texts: &[String],
    ) -> Result<Prepared, BenchError> {
        let (id, quick) = (case.id.as_str(), self.bench.options.quick);
        let (data, setting) = match case.input {
            Input::Dense(data, setting) => (data, setting),
            Input::Classes => return Ok((Box::new(PairsWork::f32(128, quick)?.named(id)), None)),
            Input::Texts(terms) => {
                let rows = tfidf(&[texts], terms)?.remove(0);
                let input = format!("{TEXTS}, {} x {} TF-IDF", rows.rows(), rows.dim());
                return Ok((Box::new(JoinWork::new(id, &input, Task::Top(rows), case.target)?), None));
            }
        };
        let rows = if quick { setting.rows.min(QUICK_ROWS) } else { setting.rows };
        let both = |name: &str, data: DenseView<'_>| {
            let make = |setting| Setting { rows, ..setting }.workload(id, name, data);
            let own = if let Against::Own(_, own) = case.against { Some(make(own)?) } else { None };
            Ok((make(setting)?, own))
        };
        match data {
            Data::File(name) => {
                both(name, files.get(name).ok_or(io::Error::from(io::ErrorKind::NotFound))?.dense()?)
            }
            Data::Gaussian(dim) => both("gaussian", dense_rows(Distribution::Gaussian, rows, dim, 7)?.view()),
        }
    }

    fn measure_case(
        &mut self,
        case: &Everyday,
        workload: &dyn Workload,
        own: Option<&dyn Workload>,
        kernels: &tensor_kernels::Kernels,
    ) -> Result<(), BenchError> {
        let (id, Against::Peer(named) | Against::Own(named, _)) = (case.id.as_str(), case.against);
        let mut race = self.start(id, workload, kernels)?;
        match own {
            Some(own) => self.print(&super::table::row(race.against_own(named, own, kernels)?)),
            None => self.run_peers(&mut race, workload.family().unwrap_or(id), named)?,
        }
        let mut outcomes = race.finish()?;
        if !named.is_empty() {
            let cases = outcomes.iter_mut().skip(1).filter_map(|outcome| outcome.case.as_mut());
            cases.for_each(|case| case.params.extend([(BASELINE.to_owned(), 1.0)]));
        }
        let target = Target::against(id, named, case.target);
        self.record(
            id,
            kernels.threads(),
            outcomes,
            &[Target { kind: "floor", least: case.floor, ..target }, target],
        );
        Ok(())
    }
}

type Prepared = (Box<dyn Workload>, Option<Box<dyn Workload>>);
