//! Exact dense searches and joins in any [`Setting`].
//!
//! An answer is the k rows of each query or, with a threshold, a list of (query, row). A join's queries are its rows.

mod calls;
mod check;

use std::io;
use std::path::Path;

use tensor_kernels::{Kernels, Metric, Threshold};

use super::{Baseline, Forced, Verdict, Workload};
use crate::error::BenchError;
use crate::record::Case;
use crate::record::names::KNN;
use crate::record::ratios::LEAST_RECALL;
use crate::record::work::Work;
use crate::suites::peers::contender::Contender;
use crate::suites::peers::dense_inputs::Typed;
use crate::suites::peers::exchange::{self, integer, metric_code};
use crate::suites::peers::setting::{Setting, Store, Task};
use check::Truth;

pub const FAISS: &str = "faiss";
pub const SKLEARN: &str = "scikit-learn";

/// A k-d tree is no rival above this dimension.
const TREE_DIM: usize = 8;
/// NumPy runs only for smaller batches.
const NUMPY_QUERIES: usize = 100;
/// NumPy's top-k needs k groups of this many rows.
const NUMPY_GROUP: usize = 32;

/// The group of cases that a search belongs to. Each has its own peers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Suite {
    /// The named workloads. Their peers take int8 rows as they are, and their errors are absolute, without a recall.
    Named,
    /// `knn`. Without a fixed baseline, it is FAISS unless that misses neighbours.
    Knn { baseline: Option<&'static str> },
    /// The everyday cases, the sweep and the scoreboard.
    Everyday,
}

pub struct ListsWork {
    work: Work,
    suite: Suite,
    setting: Setting,
    rows: Typed,
    /// Empty if the rows are their own queries.
    queries: Typed,
    /// Whether each row may be found.
    allowed: Vec<bool>,
    k: usize,
    threshold: Option<Threshold>,
    truth: Vec<Truth>,
}

impl ListsWork {
    pub fn new(
        work: Work,
        suite: Suite,
        setting: Setting,
        rows: Typed,
        queries: Typed,
    ) -> Result<Self, BenchError> {
        let is_allowed = |row| setting.passes(row) && !setting.removes(row);
        let allowed: Vec<bool> = (0..rows.wide.rows()).map(is_allowed).collect();
        let k = setting.k.min(allowed.iter().filter(|&&allowed| allowed).count());

        let mut lists =
            Self { work, suite, setting, rows, queries, allowed, k, threshold: None, truth: Vec::new() };
        lists.truth = lists.brute_force();
        if let Some(reach) = setting.reach {
            lists.threshold = Some(lists.threshold_of(reach)?);
        }
        Ok(lists)
    }

    /// A case of [`Suite::Everyday`]. `input` describes the rows.
    pub fn everyday(
        id: &str,
        input: &str,
        setting: Setting,
        rows: Typed,
        queries: Typed,
    ) -> Result<Self, BenchError> {
        let count = if setting.task.has_queries() { queries.wide.rows() } else { rows.wide.rows() };
        let work = Work::new(id, input.to_owned(), (count as f64, "queries"));
        let mut lists = Self::new(work, Suite::Everyday, setting, rows, queries)?;

        // The threshold and k depend on the data, so they are known only now.
        let wanted = match lists.threshold {
            Some(least) => format!("threshold {least}"),
            None => format!("top {}", lists.k),
        };
        lists.work.variant += &match setting.task {
            Task::AllNeighbours => format!(", {wanted} of every row"),
            Task::Join => format!(", pairs at {wanted}"),
            _ if setting.one_at_a_time => format!(", {wanted}, {count} calls of one query"),
            _ => format!(", {wanted}, batch of {count}"),
        };
        Ok(lists)
    }

    fn queries(&self) -> &Typed {
        if self.setting.task.has_queries() { &self.queries } else { &self.rows }
    }

    fn allowed_rows(&self) -> impl Iterator<Item = usize> {
        (0..self.allowed.len()).filter(|&row| self.allowed[row])
    }
}

impl Workload for ListsWork {
    fn work(&self) -> Work {
        self.work.clone()
    }

    fn family(&self) -> Option<&'static str> {
        let scans_bytes = self.setting.store == Store::Plain && self.rows.floats().is_none();
        match self.suite {
            Suite::Named => None,
            Suite::Knn { .. } => Some(KNN),
            Suite::Everyday if self.threshold.is_some() => Some("everyday/within"),
            Suite::Everyday if scans_bytes => Some("everyday/bytes"),
            Suite::Everyday => Some("everyday/top"),
        }
    }

    /// A peer may not prepare what we may not: the rows of a filter, or an index that we do not have.
    fn admits(&self, peer: &str) -> bool {
        if self.suite != Suite::Everyday {
            return true;
        }
        let is_prepared = self.setting.filter.is_none() && self.setting.store != Store::Plain;
        match peer {
            "scipy:cKDTree" => self.rows.wide.dim() <= TREE_DIM && self.setting.metric != Metric::Dot,
            "faiss:knn" => !is_prepared,
            "faiss:IndexFlat" => is_prepared,
            "numpy:matmul" => {
                is_prepared
                    && self.queries().wide.rows() < NUMPY_QUERIES
                    && NUMPY_GROUP * self.k <= self.allowed_rows().count()
            }
            _ => true,
        }
    }

    fn baseline(&self, measured: &[&Case]) -> Option<Baseline> {
        let Suite::Knn { baseline } = self.suite else { return None };
        let faiss_is_exact = measured.iter().any(|case| {
            case.implementation.starts_with(FAISS) && case.recall.is_some_and(|got| got >= LEAST_RECALL)
        });
        // scikit-learn cannot search by dot product.
        let automatic = if faiss_is_exact || self.setting.metric == Metric::Dot { FAISS } else { SKLEARN };
        let library = baseline.unwrap_or(automatic);

        let (target, target_with_vnni) = match (library, self.k) {
            (FAISS, ..=10) => (1.3, 3.0),
            (FAISS, 11..=100) => (1.0, 2.0),
            _ => (1.0, 1.0),
        };
        Some(Baseline { library, target, target_with_vnni })
    }

    fn write(&self, folder: &Path) -> io::Result<()> {
        for (name, rows) in [("rows", &self.rows), ("queries", &self.queries)] {
            let dim = Some(rows.wide.dim());
            match rows.codes() {
                Some(codes) if self.suite == Suite::Named => exchange::write(folder, name, codes, dim)?,
                _ => exchange::write(folder, name, rows.wide.values(), dim)?,
            }
        }

        let only: Vec<i64> = self.allowed_rows().map(integer).collect();
        exchange::write(folder, "only", &only, None)?;
        exchange::write(folder, "parameters", &[integer(self.k), metric_code(self.setting.metric)], None)?;
        exchange::write(folder, "threshold", &[self.threshold.map_or(0.0, Threshold::to_f64)], None)
    }

    fn ours<'a>(&'a self, kernels: &'a Kernels) -> Result<Option<Box<dyn Contender + 'a>>, BenchError> {
        self.planned(kernels).map(Some)
    }

    fn forced<'a>(&'a self, kernels: &'a Kernels) -> Result<Vec<Forced<'a>>, BenchError> {
        self.by_each_method(kernels)
    }

    #[cfg(feature = "peers")]
    fn linked(&self, threads: usize) -> Vec<super::Linked<'_>> {
        match self.suite {
            Suite::Named => super::linked::search(&self.rows, &self.queries, threads),
            Suite::Knn { .. } | Suite::Everyday => Vec::new(),
        }
    }

    fn check(&self, answer: &[f64]) -> Verdict {
        match self.threshold {
            Some(threshold) => self.check_within(answer, threshold),
            None => self.check_top(answer),
        }
    }
}

#[cfg(test)]
mod tests {
    use tensor_kernels::DenseView;

    use super::*;
    use crate::harness::named::TOP;
    use crate::suites::peers::cases::{knn, named};
    use crate::suites::peers::setting::{Reach, SEARCH};
    use crate::suites::peers::workloads;

    fn answered(setting: Setting) -> (Box<dyn Workload>, Vec<f64>) {
        let line: Vec<f32> = (0u8..12).map(|at| f32::from(at * at)).collect();
        let setting = Setting { metric: Metric::L2, queries: 1, k: 2, ..setting };
        let work = workloads::dense("case", "line", DenseView::new(&line, 12, 1).unwrap(), setting).unwrap();
        let answer = work.ours(&Kernels::detect().unwrap()).unwrap().unwrap().answer().unwrap();
        assert!(work.check(&answer).exact);
        (work, answer)
    }

    #[test]
    fn a_farther_a_repeated_and_a_filtered_row_are_seen() {
        let (work, nearest) = answered(SEARCH);
        assert_eq!(nearest, [5.0, 6.0], "25 and 49 for the query 36");
        assert_eq!(work.check(&[5.0, 4.0]).recall, Some(0.5));
        assert_eq!(work.check(&[5.0, 5.0]), Verdict::WRONG);
        let (work, answer) = answered(SEARCH.filter(0.0));
        assert_eq!((answer, work.check(&[5.0])), (vec![0.0], Verdict::WRONG));
    }

    #[test]
    fn a_missing_a_surplus_and_a_repeated_pair_are_seen() {
        let (work, pairs) = answered(Setting::of(Task::Join).reach(Reach::Score(3.5)));
        assert_eq!(pairs, [0.0, 1.0, 1.0, 2.0]);
        assert!(work.check(&pairs[..2]).max_error > 0.1);
        assert!(work.check(&[&pairs[..], &[0.0, 2.0]].concat()).max_error > 0.1);
        assert_eq!(work.check(&[&pairs[..], &pairs[..2]].concat()), Verdict::WRONG);
    }

    /// Rows 0, 10, 30 and 70 on a line, and the queries 1, 12, 69 and 20.
    fn on_a_line() -> ListsWork {
        let values = [0.0, 10.0, 30.0, 70.0, 1.0, 12.0, 69.0, 20.0];
        let setting = SEARCH.rows(4).queries(4).metric(Metric::L2).k(2);
        knn::workload("line", DenseView::new(&values, 8, 1).unwrap(), setting, None).unwrap()
    }

    #[test]
    fn the_check_accepts_ties_and_counts_missed_neighbours() {
        let work = on_a_line();
        let mut answer = [0.0, 1.0, 1.0, 0.0, 3.0, 2.0, 2.0, 1.0];
        assert_eq!(work.check(&answer), Verdict { recall: Some(1.0), ..Verdict::of(0.0) });
        answer[1] = 2.0;
        assert_eq!(work.check(&answer), Verdict { recall: Some(0.875), ..Verdict::of(20.0 / 9.0) });
        for wrong in [0.0, 4.0, -1.0, f64::NAN] {
            answer[1] = wrong;
            assert_eq!(work.check(&answer), Verdict::WRONG, "{wrong}");
        }
        assert_eq!(work.check(&[]), Verdict::WRONG);
    }

    #[test]
    fn a_file_is_compared_with_scikit_learn_only_where_faiss_misses_neighbours() {
        let with = |recall| {
            let faiss = Case { recall: Some(recall), ..Case::new(KNN, "faiss 1.0 IndexFlat", "line") };
            on_a_line().baseline(&[&faiss]).unwrap().library
        };
        assert_eq!((with(1.0), with(0.5)), (FAISS, SKLEARN));
    }

    #[test]
    fn a_wrong_neighbour_is_seen_in_the_named_workloads() {
        for id in ["search-batch/128", "search-batch-int8/128"] {
            let work = named::quick(id);
            let kernels = Kernels::detect().unwrap();
            let mut answer = work.ours(&kernels).unwrap().unwrap().answer().unwrap();
            assert_eq!(work.check(&answer), Verdict::of(0.0));
            answer[TOP - 1] = if answer[TOP - 1] == 0.0 { 1.0 } else { 0.0 };
            assert!(work.check(&answer).max_error > 0.01);
            answer[0] = answer[1];
            assert_eq!(work.check(&answer), Verdict::WRONG, "a row twice");
            answer[0] = 1e9;
            assert_eq!(work.check(&answer), Verdict::WRONG, "no such row");
            assert_eq!(work.check(&answer[1..]), Verdict::WRONG);
        }
    }
}
