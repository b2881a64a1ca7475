//! Classifies all pairs of rows by the conflict rules.

use std::iter::zip;

use numpy::{PyArray1, PyArrayMethods};
use pyo3::prelude::*;
use tensor_kernels::{ClassMatrix, ConflictClass, ConflictPair, Decimal, KeySets, Run, ThresholdsBuilder};

use crate::engine::Engine;
use crate::error::Result;
use crate::memory::{Collector, check_results};
use crate::rows::PyRows;

type Column<'py, T> = Bound<'py, PyArray1<T>>;
type Columns<'py> =
    ([&'static str; 6], Column<'py, i64>, Column<'py, i64>, Column<'py, u8>, Column<'py, i64>);

/// The pairs that are not orthogonal.
enum Found {
    /// Of dense rows they can be half of all pairs, and a list of them takes as long as the kernel.
    Matrix(ClassMatrix),
    List(Vec<ConflictPair>),
}

/// The class names, and for each pair that is not orthogonal its rows, the position of its class name, and its rule.
///
/// `thresholds` are orthogonal, conflict, identical, opposite and structural. Dense rows are classified by cosine
/// alone, and the caller has checked that a byte for each pair fits in memory.
#[pyfunction]
pub(crate) fn conflicts<'py>(
    py: Python<'py>,
    engine: &Engine,
    rows: PyRows<'py>,
    keys: Option<Vec<Vec<u32>>>,
    thresholds: [String; 5],
) -> Result<Columns<'py>> {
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

    let (found, count) = engine.run(py, rows.work_with(&rows), |kernels| {
        if !rows.is_sparse() {
            let (rows, mut matrix) = (rows.dense()?, ClassMatrix::orthogonal(rows.count)?);
            let run = kernels.cosine_classes_into(rows, &thresholds, &mut matrix)?;
            let all = rows.rows() * rows.rows().saturating_sub(1) / 2;
            let count = all - matrix.count(ConflictClass::Orthogonal) as usize;
            check_results(count)?;
            return Ok(Run { value: (Found::Matrix(matrix), count), info: run.info });
        }
        let keys = keys.map(|keys| KeySets::new(keys.iter().map(Vec::as_slice))).transpose()?;
        let (batch, found) = (rows.sparse()?, Collector::new());
        let run =
            kernels.conflict_rows((&batch).into(), keys.as_ref(), &thresholds, &|chunk| found.push(chunk))?;
        let mut pairs = found.finish()?;
        // The stable sort merges the chunks, which are sorted already.
        pairs.sort_by_key(|pair| (pair.left, pair.right));
        let count = pairs.len();
        Ok(Run { value: (Found::List(pairs), count), info: run.info })
    })?;
    columns(py, found, count)
}

/// NumPy allocates them, because it asks for huge pages and so saves most page faults.
fn columns(py: Python<'_>, found: Found, count: usize) -> Result<Columns<'_>> {
    let [left, right, rules] = [(); 3].map(|()| PyArray1::<i64>::zeros(py, count, false));
    let classes = PyArray1::<u8>::zeros(py, count, false);
    let mut out = (left.readwrite(), right.readwrite(), classes.readwrite(), rules.readwrite());
    let rows = zip(out.0.as_slice_mut()?, out.1.as_slice_mut()?);
    let verdicts = zip(out.2.as_slice_mut()?, out.3.as_slice_mut()?);
    py.detach(|| {
        let mut slots = rows.zip(verdicts);
        let write = move |pair: ConflictPair| {
            let Some(((left, right), (class, rule))) = slots.next() else { return };
            (*left, *right) = (pair.left.into(), pair.right.into());
            (*class, *rule) = (pair.class as u8, pair.rule.number().into());
        };
        match found {
            Found::Matrix(matrix) => matrix.for_each_pair(write),
            Found::List(pairs) => pairs.into_iter().for_each(write),
        }
    });
    Ok((ConflictClass::ALL.map(ConflictClass::name), left, right, classes, rules))
}
