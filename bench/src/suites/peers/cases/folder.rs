//! Reads the data files that the selected cases need, and builds each case's workload from them.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;

use tensor_datasets::files::{TextOptions, load_texts};
use tensor_datasets::generate::{Distribution, dense_rows};
use tensor_datasets::{Sha256, Terms, tfidf};
use tensor_kernels::{DenseView, SparseBatch};

use super::everyday::{Data, TEXTS};
use super::scoreboard::{Call, Case, Input};
use crate::error::BenchError;
use crate::harness::user_data::UserData;
use crate::suites::peers::check_searchable;
use crate::suites::peers::setting::{Setting, Task as DenseTask};
use crate::suites::peers::sparse_inputs::{self as inputs, SparseData};
use crate::suites::peers::workloads::Workload;
use crate::suites::peers::workloads::classes::PairsWork;
use crate::suites::peers::workloads::conflicts::ConflictListWork;
use crate::suites::peers::workloads::hamming::HammingWork;
use crate::suites::peers::workloads::joins::{JoinWork, Task};
use crate::suites::peers::workloads::nearest::NearestWork;
use crate::suites::peers::workloads::quantize::QuantizeWork;
use crate::suites::peers::workloads::recall::RecallWork;
use crate::suites::peers::workloads::sparse_lists::SparseListsWork;

/// The most rows of a case with `--quick`.
const QUICK_ROWS: usize = 500;

#[derive(Default)]
pub struct Folder {
    arrays: BTreeMap<&'static str, UserData>,
    texts: BTreeMap<&'static str, Vec<String>>,
    /// The SHA-256 of each file.
    pub digests: BTreeMap<String, String>,
    quick: bool,
}

impl Folder {
    pub fn read(dir: &Path, cases: &[Case], quick: bool) -> Result<Self, BenchError> {
        let names: BTreeSet<_> = cases.iter().filter_map(Case::file).collect();
        let missing: Vec<_> = names.iter().copied().filter(|name| !dir.join(name).exists()).collect();
        if !missing.is_empty() {
            let (dir, missing) = (dir.display(), missing.join(", "));
            return Err(io::Error::other(format!(
                "{dir} lacks {missing}; run: python bench/peers/real_data.py {dir}"
            ))
            .into());
        }
        let mut folder = Self { quick, ..Self::default() };
        for name in names {
            let path = dir.join(name);
            if path.extension().is_some_and(|extension| extension == "txt") {
                let texts = load_texts(&path, &TextOptions::default()).map_err(io::Error::other)?.texts;
                folder.digests.insert(name.to_owned(), Sha256::of_file(&path)?.to_string());
                folder.texts.insert(name, texts);
            } else {
                let file = UserData::open(&path.to_string_lossy())?;
                if file.sparse().is_err() {
                    check_searchable(&file)?;
                }
                folder.digests.insert(name.to_owned(), file.sha256.clone());
                folder.arrays.insert(name, file);
            }
        }
        Ok(folder)
    }

    /// The workload of one of the cases for which the folder was read.
    pub fn workload(&self, case: &Case) -> Result<Box<dyn Workload>, BenchError> {
        let id = case.id.as_str();
        match case.input {
            Input::Dense(data, setting, call) => {
                let setting = Setting { rows: self.most(setting.rows), ..setting };
                match data {
                    Data::File(name) => dense(id, name, self.arrays[name].dense()?, &setting, call),
                    Data::Gaussian(dim) => {
                        let rows = dense_rows(Distribution::Gaussian, setting.rows, dim, 7)?;
                        dense(id, "gaussian", rows.view(), &setting, call)
                    }
                }
            }
            Input::Texts(terms) => {
                let rows = self.short_texts(terms)?;
                let input = format!("{TEXTS}, {} x {} TF-IDF", rows.rows(), rows.dim());
                Ok(Box::new(JoinWork::new(id, &input, Task::Top(rows), 1.0)?))
            }
            Input::Sparse(data, threshold) => {
                let file = data.file().unwrap_or_default();
                let input = match data {
                    SparseData::Molecules => inputs::sets(self.arrays[file].sparse()?, self.most(15_000)),
                    SparseData::SignBits => inputs::sign_bits(self.arrays[file].dense()?, self.most(20_000)),
                    SparseData::Trigrams => inputs::sets(&self.short_texts(Terms::Trigrams)?, usize::MAX),
                    SparseData::Shingles => inputs::shingles(&self.texts[file], self.most(10_000)),
                    SparseData::Bm25 => inputs::bm25(self.lines(file)),
                    SparseData::Learned => inputs::learned(self.most(50_000)),
                };
                Ok(Box::new(SparseListsWork::new(id, data, input?, threshold.map(str::parse).transpose()?)?))
            }
        }
    }

    fn most(&self, rows: usize) -> usize {
        if self.quick { rows.min(QUICK_ROWS) } else { rows }
    }

    fn lines(&self, file: &str) -> &[String] {
        let lines = &self.texts[file];
        &lines[..lines.len().min(self.most(50_000))]
    }

    fn short_texts(&self, terms: Terms) -> Result<SparseBatch<'static>, BenchError> {
        Ok(tfidf(&[self.lines(TEXTS)], terms)?.remove(0))
    }
}

fn dense(
    id: &str,
    name: &str,
    data: DenseView<'_>,
    setting: &Setting,
    call: Call,
) -> Result<Box<dyn Workload>, BenchError> {
    if let Some(dim) = setting.dim.filter(|&dim| dim > data.dim()) {
        return Err(
            io::Error::other(format!("{name} has {} columns, but {id} needs {dim}", data.dim())).into()
        );
    }
    let (rows, queries) = setting.input(data)?;
    let input = format!("{name}, {} x {} f32", rows.wide.rows(), rows.wide.dim());
    let batch = if setting.task == DenseTask::SingleSearches { 1 } else { queries.wide.rows() };
    Ok(match call {
        Call::Task => setting.workload_on(id, name, rows, queries)?,
        Call::Indexed(recall) => {
            Box::new(RecallWork::new(id, &input, &rows.wide, &queries.wide, batch, recall)?)
        }
        Call::Hamming(bits) => {
            Box::new(HammingWork::new(id, name, [rows.wide.view()?, queries.wide.view()?], bits, batch)?)
        }
        Call::NearestCentroid => Box::new(NearestWork::predict(id, &input, rows.wide, setting.k)?),
        Call::ConflictClasses => Box::new(PairsWork::of_rows(id, &input, &rows.wide)),
        Call::ConflictList(least) => Box::new(ConflictListWork::new(id, &input, &rows.wide, least.parse()?)),
        Call::Quantize => Box::new(QuantizeWork::new(id, &input, rows.wide)?),
    })
}
