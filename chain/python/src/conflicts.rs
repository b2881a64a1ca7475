//! Classifies all pairs of rows by the conflict rules.

use numpy::{IntoPyArray, PyArray1};
use pyo3::prelude::*;
use tensor_kernels::{ConflictClass, ConflictPair, Decimal, KeySets, Run, ThresholdsBuilder};

use crate::engine::Engine;
use crate::error::Result;
use crate::memory::Collector;
use crate::rows::PyRows;

type Column<'py> = Bound<'py, PyArray1<i64>>;

/// The class names, and for each pair that is not orthogonal its rows, the position of its class name, and its rule.
///
/// `thresholds` are orthogonal, conflict, identical, opposite and structural.
#[pyfunction]
pub(crate) fn conflicts<'py>(
    py: Python<'py>,
    engine: &Engine,
    rows: PyRows<'py>,
    keys: Option<Vec<Vec<u32>>>,
    thresholds: [String; 5],
) -> Result<([&'static str; 6], [Column<'py>; 4])> {
    let rows = rows.borrow()?;
    let [orthogonal, conflict, identical, opposite, structural] =
        thresholds.map(|text| text.parse::<Decimal>());
    let thresholds = ThresholdsBuilder {
        orthogonal: orthogonal?,
        conflict: conflict?,
        identical: identical?,
        opposite: opposite?,
        structural: structural?,
        ..ThresholdsBuilder::default()
    };
    let thresholds = thresholds.build()?;
    let columns = engine.run(py, rows.work_with(&rows), |kernels| {
        let keys = keys.map(|keys| KeySets::new(keys.iter().map(Vec::as_slice))).transpose()?;
        let (batch, found) = (rows.sparse()?, Collector::new());
        let run =
            kernels.conflict_rows((&batch).into(), keys.as_ref(), &thresholds, &|chunk| found.push(chunk))?;
        let mut pairs = found.finish()?;
        // The stable sort merges the chunks, which are sorted already.
        pairs.sort_by_key(|pair| (pair.left, pair.right));
        let fields: [fn(&ConflictPair) -> u32; 4] = [
            |pair| pair.left,
            |pair| pair.right,
            |pair| ConflictClass::ALL.iter().take_while(|&&class| class != pair.class).count() as u32,
            |pair| pair.rule.number().into(),
        ];
        let value = fields.map(|field| pairs.iter().map(|pair| field(pair).into()).collect::<Vec<i64>>());
        Ok(Run { value, info: run.info })
    })?;
    Ok((ConflictClass::ALL.map(ConflictClass::name), columns.map(|column| column.into_pyarray(py))))
}
