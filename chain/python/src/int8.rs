//! Quantises rows to int8 and back.

use std::ops::Range;
use std::time::Instant;

use numpy::{IntoPyArray, PyArray1, PyReadonlyArray1, PyReadwriteArray1};
use pyo3::prelude::*;
use tensor_kernels::{ByteView, Int8Mode, Int8Rows, Int8Scale, KernelError, RunInfo};

use crate::engine::Engine;
use crate::error::{Error, Result};
use crate::rows::PyRows;

/// So many values for each thread are checked, quantised and copied while they are in its cache.
const PIECE_VALUES: usize = 1 << 17;

type PyFloats<'py> = Bound<'py, PyArray1<f32>>;

const fn mode(symmetric: bool) -> Int8Mode {
    if symmetric { Int8Mode::Symmetric } else { Int8Mode::MinMax }
}

/// A copy of `_inputs.Scales`.
pub(crate) struct Scales {
    mode: Int8Mode,
    rows: Vec<Int8Scale>,
}

impl Scales {
    pub(crate) fn extract(given: &Bound<'_, PyAny>) -> PyResult<Option<Self>> {
        if given.is_none() {
            return Ok(None);
        }

        let (scales, offsets, symmetric): (PyReadonlyArray1<'_, f32>, PyReadonlyArray1<'_, f32>, bool) =
            given.extract()?;
        let pairs = scales.as_slice()?.iter().zip(offsets.as_slice()?);
        let rows = pairs.map(|(&scale, &offset)| Int8Scale { scale, offset }).collect();
        Ok(Some(Self { mode: mode(symmetric), rows }))
    }

    /// Some rows of the argument `name`, given their codes.
    pub(crate) fn view<'a>(
        &'a self,
        name: &str,
        codes: &'a [i8],
        rows: Range<usize>,
        dim: usize,
    ) -> Result<ByteView<'a>> {
        ByteView::quantized(self.mode, dim, codes, &self.rows[rows.clone()]).map_err(|error| match error {
            KernelError::NonFinite { position } => {
                let row = rows.start + position;
                Error::value(format!(
                    "{name}: row {row}: got NaN or infinity, expected a finite scale and offset"
                ))
            }
            other => Error::value(format!("{name}: {other}")),
        })
    }
}

/// Fills `codes`, and returns the scales and offsets.
#[pyfunction]
pub(crate) fn quantize_int8<'py>(
    py: Python<'py>,
    engine: &Engine,
    rows: PyRows<'py>,
    symmetric: bool,
    mut codes: PyReadwriteArray1<'py, i8>,
) -> Result<(PyFloats<'py>, PyFloats<'py>)> {
    let rows = rows.borrow()?;
    let codes = codes.as_slice_mut()?;
    let mut scales = Vec::with_capacity(rows.count);
    let mut offsets = Vec::with_capacity(rows.count);

    engine.run_any(py, rows.work(), |kernels| {
        let start = Instant::now();
        let piece_rows = (PIECE_VALUES * kernels.threads()).div_ceil(rows.dim.max(1));
        let mut info = None;
        for (first, codes) in (0..).step_by(piece_rows).zip(codes.chunks_mut(piece_rows * rows.dim.max(1))) {
            let piece = rows.dense_part(first..rows.count.min(first + piece_rows))?;
            let run = kernels.int8_quantize(piece, mode(symmetric));
            codes.copy_from_slice(run.value.codes());
            scales.extend(run.value.scales().iter().map(|row| row.scale));
            offsets.extend(run.value.scales().iter().map(|row| row.offset));
            info = Some(RunInfo { elapsed: start.elapsed(), ..run.info });
        }
        Ok(((), info))
    })?;
    Ok((scales.into_pyarray(py), offsets.into_pyarray(py)))
}

/// Fills `out` with the values of the codes.
#[pyfunction]
pub(crate) fn dequantize_int8(
    engine: &Engine,
    codes: PyReadonlyArray1<'_, i8>,
    dim: usize,
    scales: PyReadonlyArray1<'_, f32>,
    offsets: PyReadonlyArray1<'_, f32>,
    symmetric: bool,
    mut out: PyReadwriteArray1<'_, f32>,
) -> Result<()> {
    let py = codes.py();
    let (codes, out) = (codes.as_slice()?, out.as_slice_mut()?);
    let scales = scales.as_slice()?.iter().zip(offsets.as_slice()?);
    engine.run(py, codes.len(), |kernels| {
        let scales = scales.map(|(&scale, &offset)| Int8Scale { scale, offset }).collect();
        Ok(kernels.int8_dequantize_into(&Int8Rows::new(mode(symmetric), dim, codes, scales)?, out)?)
    })
}
