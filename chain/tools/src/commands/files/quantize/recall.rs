//! Measures on a sample how many of the true neighbours a search still finds in quantised rows.

use serde::Serialize;
use tensor_kernels::{DenseView, KernelError, Kernels, Metric, Neighbor, Wanted};

use super::codes::{Codes, Mode};

pub(super) const NEIGHBOURS: usize = 10;
const MAX_QUERIES: usize = 200;
/// A sample has at most this many rows, and this many values.
const MAX_ROWS: usize = 20_000;
const MAX_VALUES: usize = 8 << 20;
/// Among fewer rows, any search finds most of the nearest.
const MIN_ROWS: usize = 10 * NEIGHBOURS;
/// At most one sampled row in this many becomes a query.
const MIN_ROWS_PER_QUERY: usize = 10;
/// Symmetric codes that reach this recall by both metrics are kept.
const ENOUGH_RECALL: f64 = 0.95;
/// A smaller gain may be chance.
const NOISE: f64 = 0.005;

/// The share of the true nearest rows that was found.
#[derive(Debug, Clone, Copy, Serialize)]
pub(super) struct Recall {
    pub(super) cosine: f64,
    pub(super) l2: f64,
}

/// Rows from all over a file, and others that are held out as queries.
pub(super) struct RecallSample {
    dim: usize,
    rows: Vec<f32>,
    queries: Vec<f32>,
}

impl RecallSample {
    /// `None` if there are too few rows, or they are too long for enough of them to be copied.
    pub(super) fn of(all: DenseView<'_>) -> Option<Self> {
        let dim = all.dim();
        let count = all.rows().min(MAX_ROWS).min(MAX_VALUES / dim.max(1));
        if count < MIN_ROWS {
            return None;
        }

        let rows_per_query = count.div_ceil(MAX_QUERIES).max(MIN_ROWS_PER_QUERY);
        let mut sample = Self { dim, rows: Vec::with_capacity(count * dim), queries: Vec::new() };
        for at in 0..count {
            let side = if at % rows_per_query == 0 { &mut sample.queries } else { &mut sample.rows };
            side.extend_from_slice(all.row((at as u64 * all.rows() as u64 / count as u64) as usize));
        }
        Some(sample)
    }

    pub(super) const fn rows(&self) -> usize {
        self.rows.len() / self.dim
    }

    pub(super) const fn queries(&self) -> usize {
        self.queries.len() / self.dim
    }

    /// The mode and its recall. Unless one is named, the rows are centred if symmetric codes lose neighbours and that helps.
    pub(super) fn choose(
        &self,
        kernels: &Kernels,
        named: Option<Mode>,
    ) -> Result<(Mode, Recall), KernelError> {
        let truth = self.nearest(kernels, &self.rows)?;
        let measure = |mode| {
            let codes = Codes::new(kernels, DenseView::new(&self.rows, self.rows(), self.dim)?, mode)?;
            let restored = (0..self.rows()).flat_map(|row| codes.restored(row));
            let restored = Vec::from_iter(restored.map(|value| (value as f32).clamp(f32::MIN, f32::MAX)));
            let [cosine, l2] = self.nearest(kernels, &restored)?;
            let recall = Recall { cosine: found_share(&truth[0], &cosine), l2: found_share(&truth[1], &l2) };
            Ok::<_, KernelError>((mode, recall))
        };

        let first = measure(named.unwrap_or(Mode::Symmetric))?;
        if named.is_some() || first.1.least() >= ENOUGH_RECALL {
            return Ok(first);
        }
        let centred = measure(Mode::Centred)?;
        Ok(if centred.1.least() > first.1.least() + NOISE { centred } else { first })
    }

    /// The nearest of these rows by cosine and by distance. The queries stay f32.
    fn nearest(&self, kernels: &Kernels, rows: &[f32]) -> Result<[Vec<Vec<Neighbor>>; 2], KernelError> {
        let rows = DenseView::new(rows, self.rows(), self.dim)?;
        let queries = DenseView::new(&self.queries, self.queries(), self.dim)?;
        let search =
            |metric| kernels.search(rows, queries, metric, Wanted::Top(NEIGHBOURS)).map(|run| run.value);
        Ok([search(Metric::Cosine)?, search(Metric::L2)?])
    }
}

impl Recall {
    const fn least(self) -> f64 {
        self.cosine.min(self.l2)
    }
}

fn found_share(truth: &[Vec<Neighbor>], found: &[Vec<Neighbor>]) -> f64 {
    let common = |(truth, found): (&Vec<Neighbor>, &Vec<Neighbor>)| {
        truth.iter().filter(|wanted| found.iter().any(|near| near.row == wanted.row)).count()
    };
    truth.iter().zip(found).map(common).sum::<usize>() as f64 / (truth.len() * NEIGHBOURS) as f64
}
