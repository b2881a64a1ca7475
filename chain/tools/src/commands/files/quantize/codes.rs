//! The modes of `quantize`, and the codes that they give.

use clap::ValueEnum;
use serde::Serialize;
use tensor_datasets::tasks::restored_row;
use tensor_kernels::{DenseView, Int8Mode, Int8Rows, KernelError, Kernels, RunInfo};

/// Values that are centred at a time.
const PIECE_VALUES: usize = 1 << 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Mode {
    /// The largest magnitude becomes 127.
    Symmetric,
    /// The same after subtracting the mean of each column. Writes `centred_codes` and `centre`.
    #[value(alias = "centered")]
    Centred,
    /// The least value becomes -128 and the greatest 127, which suits values far from 0. Also writes `offsets`.
    Minmax,
}

/// Quantised rows.
pub(super) struct Codes {
    pub(super) rows: Int8Rows,
    /// What has been subtracted from each row.
    pub(super) centre: Option<Vec<f32>>,
    pub(super) info: Option<RunInfo>,
}

impl Codes {
    pub(super) fn new(kernels: &Kernels, rows: DenseView<'_>, mode: Mode) -> Result<Self, KernelError> {
        let run = match mode {
            Mode::Symmetric => kernels.int8_quantize(rows, Int8Mode::Symmetric),
            Mode::Minmax => kernels.int8_quantize(rows, Int8Mode::MinMax),
            Mode::Centred => return Self::centred(kernels, rows),
        };
        Ok(Self { rows: run.value, centre: None, info: Some(run.info) })
    }

    fn centred(kernels: &Kernels, rows: DenseView<'_>) -> Result<Self, KernelError> {
        let dim = rows.dim();
        let centre = column_means(rows);
        let mut codes = Vec::with_capacity(rows.rows() * dim);
        let mut scales = Vec::with_capacity(rows.rows());
        let mut info = None;

        let piece_rows = PIECE_VALUES.div_ceil(dim);
        for first in (0..rows.rows()).step_by(piece_rows) {
            let piece = first..rows.rows().min(first + piece_rows);
            let mut values = Vec::with_capacity(piece.len() * dim);
            for row in piece.clone() {
                values.extend(rows.row(row).iter().zip(&centre).map(|(value, centre)| value - centre));
            }
            let run = kernels.int8_quantize(DenseView::new(&values, piece.len(), dim)?, Int8Mode::Symmetric);
            codes.extend_from_slice(run.value.codes());
            scales.extend_from_slice(run.value.scales());
            info = Some(run.info);
        }
        Ok(Self {
            rows: Int8Rows::new(Int8Mode::Symmetric, dim, &codes, scales)?,
            centre: Some(centre),
            info,
        })
    }

    /// The values that a row stands for.
    pub(super) fn restored(&self, row: usize) -> impl Iterator<Item = f64> {
        restored_row(&self.rows, self.centre.as_deref(), row)
    }

    /// Of the codes, scales, offsets and centre.
    pub(super) fn bytes(&self) -> usize {
        let floats_per_row = if self.rows.mode() == Int8Mode::MinMax { 2 } else { 1 };
        let floats = self.rows.rows() * floats_per_row + self.centre.as_ref().map_or(0, Vec::len);
        self.rows.codes().len() + floats * size_of::<f32>()
    }
}

fn column_means(rows: DenseView<'_>) -> Vec<f32> {
    let mut sums = vec![0.0; rows.dim()];
    for row in rows.iter() {
        for (sum, &value) in sums.iter_mut().zip(row) {
            *sum += f64::from(value);
        }
    }
    sums.into_iter().map(|sum| (sum / rows.rows().max(1) as f64) as f32).collect()
}
