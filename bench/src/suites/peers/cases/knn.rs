//! The `knn` cases: exact top-k search with 200 queries, on generated distributions and on the user's files.

use tensor_datasets::generate::{Distribution, dense_rows};
use tensor_kernels::{DenseView, Metric};

use super::SEED;
use crate::error::BenchError;
use crate::harness::inputs::Dense;
use crate::record::names::KNN;
use crate::record::work::Work;
use crate::suites::peers::setting::{SEARCH, Setting};
use crate::suites::peers::workloads::lists::{FAISS, ListsWork, SKLEARN, Suite};

const QUICK_ROWS: usize = 1_200;
const QUICK_DIM: usize = 16;

/// A case on generated rows.
pub struct Generated {
    pub name: &'static str,
    distribution: Distribution,
    dim: usize,
    pub setting: Setting,
    baseline: &'static str,
}

/// Every generated case. The baseline is scikit-learn where f32 arithmetic cannot find the neighbours.
pub fn generated() -> Vec<Generated> {
    let row =
        |name, distribution, dim, setting, baseline| Generated { name, distribution, dim, setting, baseline };
    vec![
        row("gaussian", Distribution::Gaussian, 384, SEARCH, FAISS),
        row("gaussian", Distribution::Gaussian, 384, SEARCH.k(100), FAISS),
        row("gaussian", Distribution::Gaussian, 384, SEARCH.k(1_000), FAISS),
        row("common-mean", Distribution::CommonMean, 384, SEARCH.rows(20_000), FAISS),
        row("outlier-columns", Distribution::OutlierColumns, 384, SEARCH.rows(20_000), FAISS),
        row("offset-100", Distribution::Offset, 384, SEARCH.rows(20_000), FAISS),
        row("city", Distribution::City, 2, SEARCH.rows(100_000).metric(Metric::L2), SKLEARN),
        row("unix-time", Distribution::UnixTime, 16, SEARCH.metric(Metric::L2), SKLEARN),
        row("near-copies", Distribution::NearCopies, 384, SEARCH.rows(20_000), SKLEARN),
    ]
}

impl Generated {
    pub fn workload(&self, quick: bool) -> Result<ListsWork, BenchError> {
        let setting = if quick { self.setting.rows(QUICK_ROWS) } else { self.setting };
        let dim = if quick { self.dim.min(QUICK_DIM) } else { self.dim };
        let data = dense_rows(self.distribution, setting.rows + setting.queries, dim, SEED)?;
        workload(self.name, data.view(), setting, Some(self.baseline))
    }
}

/// The settings in which a file of at least two rows is searched.
pub fn of_file(rows: usize, metric: Metric) -> Vec<Setting> {
    let queries = SEARCH.queries.min(rows / 2);
    let base = SEARCH.rows(rows - queries).queries(queries).metric(metric);
    let mut settings = [10, 100, 1_000].map(|k| base.k(base.rows.min(k))).to_vec();
    settings.dedup();
    settings
}

/// The name that `--filter` matches and that heads the table of a case.
pub fn id(name: &str, setting: &Setting) -> String {
    format!("{KNN}/top{}/{name}", setting.k)
}

pub fn work(name: &str, dim: usize, setting: &Setting) -> Work {
    let Setting { rows, queries, k, metric, .. } = *setting;
    let variant = format!("{name}, {metric}, top {k}, {queries} x {rows} x {dim} f32");
    Work { variant, ..Work::search(KNN, queries, rows, dim).with("k", k as f64) }
}

/// The first `setting.rows` rows of `data` are the corpus, and the others the queries.
pub fn workload(
    name: &str,
    data: DenseView<'_>,
    setting: Setting,
    baseline: Option<&'static str>,
) -> Result<ListsWork, BenchError> {
    let (rows, queries) = Dense::split(data, setting.rows);
    ListsWork::new(
        work(name, data.dim(), &setting),
        Suite::Knn { baseline },
        setting,
        rows.into(),
        queries.into(),
    )
}
