//! Derives the rows and the queries of a [`Setting`] from a data set.

use tensor_kernels::{
    ByteView, DenseView, FloatSlice, HalfKind, HalfRows, HalfView, KernelError, Kernels, SearchRows, Wanted,
};

use super::oracle::{Normed, codes_of, norm, sampled, score, widened};
use super::setting::{Element, Order, Setting};
use super::values::Values;
use crate::error::BenchError;
use crate::harness::inputs::Dense;

/// The relative spread of the values of nearly equal rows.
const ALIKE_SPREAD: f32 = 1e-3;
/// The clusters of [`Order::ByCluster`].
const CLUSTERS: usize = 64;
/// A row that is too short continues with the row this far ahead.
const CONTINUATION: usize = 7_919;

impl Setting {
    /// The rows and the queries. The queries are spread over the same part of the data, and are not among the rows.
    pub fn input(&self, data: DenseView<'_>) -> Result<(Typed, Typed), BenchError> {
        let query_count = if self.task.has_queries() { self.queries } else { 0 };
        let used = self.rows.saturating_add(query_count).min(data.rows());
        let query_count = query_count.min(used / 2);
        let queries: Vec<usize> =
            (0..query_count).map(|at| (2 * at + 1) * used / (2 * query_count)).collect();
        let mut rows: Vec<usize> = (0..used).filter(|row| queries.binary_search(row).is_err()).collect();
        for at in (1..rows.len()).filter(|&at| uniform(at, 1) < self.duplicates) {
            rows[at] = rows[(uniform(at, 2) * at as f64) as usize];
        }

        let dim = self.dim.unwrap_or(data.dim());
        let mut queries = resized(data, &queries, dim);
        let mut values = resized(data, &rows, dim);
        if self.values != Values::Given {
            self.values.apply(&mut queries, &mut values, dim);
        }
        for at in dim..self.alike.min(rows.len() / 2) * dim {
            values[at] = values[at % dim] * (1.0 + ALIKE_SPREAD * (uniform(at, 3) as f32 - 0.5));
        }

        let view = DenseView::new(&values, rows.len(), dim)?;
        let keys = self.keys(view, if queries.is_empty() { view.row(0) } else { &queries })?;
        let mut order: Vec<usize> = (0..rows.len()).collect();
        order.sort_by(|&a, &b| keys[a].total_cmp(&keys[b]));

        let rows = Dense::copy(order.iter().map(|&row| view.row(row)), dim);
        let queries = Dense::copy(queries.chunks_exact(dim), dim);
        Ok((Typed::new(rows, self.element)?, Typed::new(queries, self.element)?))
    }

    /// Whether the filter passes a row. The first always passes, so that there is something to find.
    pub fn passes(&self, row: usize) -> bool {
        row == 0 || uniform(row, 5) < self.filter.unwrap_or(1.0)
    }

    /// Whether a row is removed from the index. The first never is.
    pub fn removes(&self, row: usize) -> bool {
        row > 0 && uniform(row, 6) < self.removed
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
                let sum = Normed::new(&sum);
                rows.iter().map(|row| score(self.metric, Normed::new(row), sum)).collect()
            }
            Order::ByCluster => {
                let centres: Vec<usize> = sampled(rows.rows(), CLUSTERS).collect();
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
    let continued = |&row: &usize| {
        (0..).flat_map(move |part| data.row((row + part * CONTINUATION) % data.rows())).take(dim)
    };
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
    Unsigned(Vec<u8>),
}

impl From<Dense> for Typed {
    fn from(wide: Dense) -> Self {
        Self { wide, narrow: Narrow::None }
    }
}

impl Typed {
    pub fn new(rows: Dense, element: Element) -> Result<Self, BenchError> {
        let dim = rows.dim();
        Ok(match element {
            Element::F32 => rows.into(),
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
            Element::Uint8 => {
                let codes: Vec<u8> = codes_of(&rows)?.iter().map(|code| code.abs_diff(i8::MIN)).collect();
                Self { wide: widened(&codes, dim), narrow: Narrow::Unsigned(codes) }
            }
        })
    }

    /// The values, if they are int8.
    pub fn codes(&self) -> Option<&[i8]> {
        match &self.narrow {
            Narrow::Codes(codes) => Some(codes),
            Narrow::None | Narrow::Half(_) | Narrow::Unsigned(_) => None,
        }
    }

    /// The values, unchecked, if they are floats.
    pub fn floats(&self) -> Option<FloatSlice<'_>> {
        match &self.narrow {
            Narrow::None => Some(FloatSlice::F32(self.wide.values())),
            Narrow::Half(half) => Some(match half.view().kind() {
                HalfKind::F16 => FloatSlice::F16(bytemuck::cast_slice(half.view().bits())),
                HalfKind::Bf16 => FloatSlice::Bf16(bytemuck::cast_slice(half.view().bits())),
            }),
            Narrow::Codes(_) | Narrow::Unsigned(_) => None,
        }
    }

    /// Checks the values, as a caller who has only an array must.
    pub fn view(&self) -> Result<SearchRows<'_>, KernelError> {
        let rows = self.wide.rows();
        let dim = self.wide.dim();
        Ok(match &self.narrow {
            Narrow::None => self.wide.view()?.into(),
            Narrow::Half(half) => {
                HalfView::from_bits(half.view().kind(), half.view().bits(), rows, dim)?.into()
            }
            Narrow::Codes(codes) => ByteView::new(codes, rows, dim)?.into(),
            Narrow::Unsigned(codes) => ByteView::unsigned(codes, rows, dim)?.into(),
        })
    }
}

#[cfg(test)]
mod tests {
    use tensor_kernels::Metric;

    use super::*;
    use crate::suites::peers::setting::SEARCH;

    fn input(setting: Setting) -> (Vec<f32>, Vec<f32>) {
        let data = [5.0, 1.0, 4.0, 2.0, 6.0, 3.0, 9.0];
        let setting = Setting { rows: 4, queries: 2, metric: Metric::Dot, ..setting };
        let (rows, queries) = setting.input(DenseView::new(&data, 7, 1).unwrap()).unwrap();
        (rows.wide.values().to_vec(), queries.wide.values().to_vec())
    }

    #[test]
    fn rows_keep_their_order_unless_the_setting_changes_it() {
        let base = SEARCH;
        assert_eq!(input(base), (vec![5.0, 4.0, 2.0, 3.0], vec![1.0, 6.0]));
        assert_eq!(input(Setting { order: Order::ByScore, ..base }).0, [2.0, 3.0, 4.0, 5.0]);
        assert_eq!(input(Setting { duplicates: 1.0, ..base }).0, [5.0; 4]);
        assert_eq!(input(Setting { dim: Some(2), ..base }).1, [1.0, 2.0, 6.0, 9.0]);
        let scaled = input(Setting { values: Values::Scaled(2.0), ..base });
        assert_eq!(scaled, (vec![10.0, 8.0, 4.0, 6.0], vec![2.0, 12.0]));
        let alike = input(Setting { alike: 2, ..base }).0;
        assert!(alike[1] != 5.0 && (alike[1] - 5.0).abs() < 0.01 && alike[2] == 2.0, "{alike:?}");
    }
}
