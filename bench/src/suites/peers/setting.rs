//! One configuration of a dense kernel call, and how its input is derived from a data set.

use tensor_kernels::{
    ByteView, DenseView, FloatSlice, HalfKind, HalfRows, HalfView, KernelError, Kernels, Metric, SearchRows,
    Wanted,
};

use super::knn::{norm, score};
use super::oracle::{codes_of, sampled, widened};
use super::workloads::Workload;
use super::workloads::distances::DistancesWork;
use super::workloads::kmeans::SeededWork;
use super::workloads::lists::ListsWork;
use crate::error::BenchError;
use crate::harness::inputs::Dense;

/// What is computed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Task {
    /// The nearest rows of a batch of queries.
    Search,
    /// The same, with one call for each query.
    SingleSearches,
    /// The nearest rows of every row.
    AllNeighbours,
    /// The pairs of rows that reach a threshold.
    Join,
    KMeans,
    /// The score of every query with every row.
    Distances,
    /// The same, rounded to f32.
    DistancesF32,
}

/// A threshold in place of k.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Reach {
    /// The one that leaves a row about this many partners, whatever the metric and the dimension.
    Partners(usize),
    Score(f64),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Element {
    F32,
    Half(HalfKind),
    Int8,
}

/// The order of the rows. Scores and norms ascend, so that each row beats those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Order {
    Given,
    Shuffled,
    /// By the score with the sum of the queries.
    ByScore,
    ByNorm,
    ByCluster,
}

/// What holds the rows of a search.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Store {
    /// Nothing: each call checks and searches the caller's array.
    Plain,
    Prepared,
    /// An `Index` that got its rows this many at a time.
    Index(usize),
}

/// An index that got only the rows that it still has, in one call.
pub const ONE_ADD: Store = Store::Index(usize::MAX);

#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Setting {
    pub task: Task,
    /// At most this many, from the start of the data.
    pub rows: usize,
    /// `None` for that of the data.
    pub dim: Option<usize>,
    pub queries: usize,
    /// Neighbours or clusters.
    pub k: usize,
    /// The rounds of k-means; `None` to run until it converges.
    pub rounds: Option<usize>,
    pub reach: Option<Reach>,
    pub metric: Metric,
    pub element: Element,
    /// The share of the ids that a filter passes. Needs an index.
    pub filter: Option<f64>,
    /// The share of the ids that were removed. Needs an index.
    pub removed: f64,
    pub order: Order,
    /// So many of the first rows are nearly equal, before they are ordered.
    pub alike: usize,
    /// The share of the rows that repeat an earlier one.
    pub duplicates: f64,
    pub store: Store,
    /// Whether the index is prepared before the search.
    pub has_bands: bool,
}

impl Setting {
    /// The top 10 of 200 queries in 50,000 prepared rows.
    pub const SEARCH: Self = Self {
        task: Task::Search,
        rows: 50_000,
        dim: None,
        queries: 200,
        k: 10,
        rounds: Some(10),
        reach: None,
        metric: Metric::Cosine,
        element: Element::F32,
        filter: None,
        removed: 0.0,
        order: Order::Given,
        alike: 0,
        duplicates: 0.0,
        store: Store::Prepared,
        has_bands: false,
    };

    /// The workload on `data`, which has at least two rows and is called `name`.
    pub fn workload(
        &self,
        id: &str,
        name: &str,
        data: DenseView<'_>,
    ) -> Result<Box<dyn Workload>, BenchError> {
        let (rows, queries) = self.input(data)?;
        self.workload_on(id, name, rows, queries)
    }

    /// The workload on the result of [`input`](Self::input).
    pub fn workload_on(
        &self,
        id: &str,
        name: &str,
        rows: Typed,
        queries: Typed,
    ) -> Result<Box<dyn Workload>, BenchError> {
        let input = self.describe(name, &rows.wide);
        Ok(match self.task {
            Task::KMeans => Box::new(SeededWork::new(id, &input, self, rows)),
            Task::Distances | Task::DistancesF32 => Box::new(DistancesWork::new(
                id,
                &input,
                rows.wide,
                queries.wide,
                self.task == Task::DistancesF32,
            )),
            _ => Box::new(ListsWork::new(id, &input, *self, rows, queries)?),
        })
    }

    fn describe(&self, name: &str, rows: &Dense) -> String {
        let element = match self.element {
            Element::F32 => "f32".to_owned(),
            Element::Half(kind) => kind.to_string(),
            Element::Int8 => "int8".to_owned(),
        };
        let order = match self.order {
            Order::Given => None,
            Order::Shuffled => Some("shuffled"),
            Order::ByScore => Some("sorted by score"),
            Order::ByNorm => Some("sorted by norm"),
            Order::ByCluster => Some("sorted by cluster"),
        };
        let store = match self.store {
            Store::Prepared => None,
            Store::Plain => Some("no index".to_owned()),
            ONE_ADD => Some("Index".to_owned()),
            Store::Index(step) => Some(format!("Index filled {step} at a time")),
        };
        let parts = [
            Some(format!("{name}, {} x {} {element}, {}", rows.rows(), rows.dim(), self.metric)),
            (self.alike > 0).then(|| format!("{} rows nearly equal", self.alike)),
            (self.duplicates > 0.0).then(|| format!("{} % duplicates", self.duplicates * 100.0)),
            order.map(str::to_owned),
            store,
            (self.removed > 0.0).then(|| format!("{} % removed", self.removed * 100.0)),
            self.filter.map(|share| format!("filter passes {} %", share * 100.0)),
        ];
        parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
    }

    /// The rows and the queries. The queries are spread over the same part of the data, and are not among the rows.
    pub fn input(&self, data: DenseView<'_>) -> Result<(Typed, Typed), BenchError> {
        let asked = if matches!(self.task, Task::AllNeighbours | Task::Join | Task::KMeans) {
            0
        } else {
            self.queries
        };
        let used = self.rows.saturating_add(asked).min(data.rows());
        let asked = asked.min(used / 2);
        let queries: Vec<usize> = (0..asked).map(|at| (2 * at + 1) * used / (2 * asked)).collect();
        let mut rows: Vec<usize> = (0..used).filter(|row| queries.binary_search(row).is_err()).collect();
        for at in (1..rows.len()).filter(|&at| uniform(at, 1) < self.duplicates) {
            rows[at] = rows[(uniform(at, 2) * at as f64) as usize];
        }
        let dim = self.dim.unwrap_or(data.dim());
        let (mut values, queries) = (resized(data, &rows, dim), resized(data, &queries, dim));
        for at in dim..self.alike.min(rows.len() / 2) * dim {
            values[at] = values[at % dim] * (1.0 + 1e-3 * (uniform(at, 3) as f32 - 0.5));
        }
        let view = DenseView::new(&values, rows.len(), dim)?;
        let keys = self.keys(view, if queries.is_empty() { view.row(0) } else { &queries })?;
        let mut order: Vec<usize> = (0..rows.len()).collect();
        order.sort_by(|&a, &b| keys[a].total_cmp(&keys[b]));
        let rows = Dense::copy(order.iter().map(|&row| view.row(row)), dim);
        Ok((
            Typed::new(rows, self.element)?,
            Typed::new(Dense::copy(queries.chunks_exact(dim), dim), self.element)?,
        ))
    }

    /// What the rows are sorted by.
    fn keys(&self, rows: DenseView<'_>, queries: &[f32]) -> Result<Vec<f64>, KernelError> {
        let dim = rows.dim();
        Ok(match self.order {
            Order::Given => vec![0.0; rows.rows()],
            Order::Shuffled => (0..rows.rows()).map(|row| uniform(row, 4)).collect(),
            Order::ByNorm => rows.iter().map(norm).collect(),
            Order::ByScore => {
                let sum: Vec<f32> = (0..dim).map(|at| queries[at..].iter().step_by(dim).sum()).collect();
                let sum = (&sum[..], norm(&sum));
                rows.iter().map(|row| score(self.metric, (row, norm(row)), sum)).collect()
            }
            Order::ByCluster => {
                let centres: Vec<usize> = sampled(rows.rows(), 64).collect();
                let centres = Dense::copy(centres.iter().map(|&row| rows.row(row)), dim);
                let nearest =
                    Kernels::detect()?.search(centres.view()?, rows, self.metric, Wanted::Top(1))?;
                nearest.value.iter().flatten().map(|centre| f64::from(centre.row)).collect()
            }
        })
    }
}

/// These rows, cut to `dim` columns or continued with the columns of distant rows.
fn resized(data: DenseView<'_>, rows: &[usize], dim: usize) -> Vec<f32> {
    let continued =
        |&row: &usize| (0..).flat_map(move |part| data.row((row + part * 7_919) % data.rows())).take(dim);
    rows.iter().flat_map(continued).copied().collect()
}

/// A number in 0..1 that depends only on its arguments: SplitMix64's output function.
pub fn uniform(at: usize, stream: u64) -> f64 {
    let mut x = (at as u64 ^ (stream << 48)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    ((x ^ (x >> 31)) >> 11) as f64 / (1u64 << 53) as f64
}

/// Rows in our element type, and the same values as f32 for the peers and the oracle.
pub struct Typed {
    pub wide: Dense,
    narrow: Narrow,
}

enum Narrow {
    None,
    Half(HalfRows),
    Codes(Vec<i8>),
}

impl Typed {
    fn new(rows: Dense, element: Element) -> Result<Self, BenchError> {
        let dim = rows.dim();
        Ok(match element {
            Element::F32 => Self { wide: rows, narrow: Narrow::None },
            Element::Half(kind) => {
                let kernels = Kernels::detect()?;
                let half = kernels.half_narrow(rows.view()?, kind)?.value;
                let wide = Dense::copy(kernels.half_widen(half.view()).value.chunks_exact(dim), dim);
                Self { wide, narrow: Narrow::Half(half) }
            }
            Element::Int8 => {
                let codes = codes_of(&rows)?;
                Self { wide: widened(&codes, dim), narrow: Narrow::Codes(codes) }
            }
        })
    }

    /// The values, unchecked, if they are floats.
    pub fn floats(&self) -> Option<FloatSlice<'_>> {
        match &self.narrow {
            Narrow::None => Some(FloatSlice::F32(self.wide.values())),
            Narrow::Half(half) => Some(match half.view().kind() {
                HalfKind::F16 => FloatSlice::F16(bytemuck::cast_slice(half.view().bits())),
                HalfKind::Bf16 => FloatSlice::Bf16(bytemuck::cast_slice(half.view().bits())),
            }),
            Narrow::Codes(_) => None,
        }
    }

    /// Checks the values, as a caller who has only an array must.
    pub fn view(&self) -> Result<SearchRows<'_>, KernelError> {
        let (rows, dim) = (self.wide.rows(), self.wide.dim());
        Ok(match &self.narrow {
            Narrow::None => self.wide.view()?.into(),
            Narrow::Half(half) => {
                HalfView::from_bits(half.view().kind(), half.view().bits(), rows, dim)?.into()
            }
            Narrow::Codes(codes) => ByteView::new(codes, rows, dim)?.into(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn input(setting: Setting) -> (Vec<f32>, Vec<f32>) {
        let data = [5.0, 1.0, 4.0, 2.0, 6.0, 3.0, 9.0];
        let setting = Setting { rows: 4, queries: 2, metric: Metric::Dot, ..setting };
        let (rows, queries) = setting.input(DenseView::new(&data, 7, 1).unwrap()).unwrap();
        (rows.wide.values().to_vec(), queries.wide.values().to_vec())
    }

    #[test]
    fn rows_keep_their_order_unless_the_setting_changes_it() {
        let base = Setting::SEARCH;
        assert_eq!(input(base), (vec![5.0, 4.0, 2.0, 3.0], vec![1.0, 6.0]));
        assert_eq!(input(Setting { order: Order::ByScore, ..base }).0, [2.0, 3.0, 4.0, 5.0]);
        assert_eq!(input(Setting { duplicates: 1.0, ..base }).0, [5.0; 4]);
        assert_eq!(input(Setting { dim: Some(2), ..base }).1, [1.0, 2.0, 6.0, 9.0]);
        let alike = input(Setting { alike: 2, ..base }).0;
        assert!(alike[1] != 5.0 && (alike[1] - 5.0).abs() < 0.01 && alike[2] == 2.0, "{alike:?}");
    }
}
