//! The ids that a search of an index is restricted to.

use std::collections::HashSet;

use numpy::{IntoPyArray, PyArray1, PyArrayMethods, PyReadonlyArray1};
use pyo3::prelude::*;
use pyo3::types::{PyInt, PyList};
use tensor_kernels::Filter;

use crate::error::Result;

/// A filter for many searches.
#[derive(Debug)]
#[pyclass(frozen, module = "tensorchain._native")]
pub(crate) struct IdFilter(tensor_kernels::IdFilter);

#[pymethods]
impl IdFilter {
    #[new]
    fn new(ids: PyReadonlyArray1<'_, u64>, excludes: bool) -> Result<Self> {
        let ids = ids.as_slice()?.iter().copied();
        Ok(Self(match excludes {
            true => tensor_kernels::IdFilter::except(ids),
            false => tensor_kernels::IdFilter::only(ids),
        }))
    }

    fn allows(&self, id: u64) -> bool {
        self.0.allows(id)
    }
}

/// A copy of valid ids from a list of `int` or a contiguous int64 array; `None` for anything else. NumPy's conversions
/// would add a fifth to the time of a query in a graph.
#[pyfunction]
pub(crate) fn plain_ids<'py>(ids: &Bound<'py, PyAny>) -> Option<Bound<'py, PyArray1<u64>>> {
    let valid = |id: i64| u64::try_from(id).ok();
    let copy: Option<Vec<u64>> = if let Ok(list) = ids.cast_exact::<PyList>() {
        list.iter().map(|id| valid(id.cast_exact::<PyInt>().ok()?.extract().ok()?)).collect()
    } else {
        let array = ids.cast_exact::<PyArray1<i64>>().ok()?.try_readonly().ok()?;
        let ids = array.as_slice().ok()?;
        ids.iter().all(|&id| id >= 0).then(|| ids.iter().map(|id| id.cast_unsigned()).collect())
    };
    Some(copy?.into_pyarray(ids.py()))
}

/// A filter as Python passes it.
pub(super) enum PyAmong<'py> {
    Kept(Bound<'py, IdFilter>),
    /// Ids, and whether they are the excluded ones.
    Ids(PyReadonlyArray1<'py, u64>, bool),
}

/// A derived conversion would create an exception for each variant that does not fit.
impl<'py> FromPyObject<'_, 'py> for PyAmong<'py> {
    type Error = PyErr;

    fn extract(among: Borrowed<'_, 'py, PyAny>) -> PyResult<Self> {
        if let Ok(filter) = among.cast::<IdFilter>() {
            return Ok(Self::Kept(filter.to_owned()));
        }
        let (ids, excludes) = among.extract()?;
        Ok(Self::Ids(ids, excludes))
    }
}

impl PyAmong<'_> {
    pub(super) fn borrow(&self) -> Result<Among<'_>> {
        Ok(match self {
            Self::Kept(filter) => Among::Kept(&filter.get().0),
            Self::Ids(ids, false) => Among::Only(ids.as_slice()?),
            Self::Ids(ids, true) => Among::Except(ids.as_slice()?),
        })
    }
}

/// A filter that can be read without the GIL.
#[derive(Clone, Copy)]
pub(super) enum Among<'a> {
    Only(&'a [u64]),
    Except(&'a [u64]),
    Kept(&'a tensor_kernels::IdFilter),
}

impl<'a> Among<'a> {
    /// For an index of dense rows or of bits.
    pub(super) const fn filter(self) -> Filter<'a> {
        match self {
            Self::Only(ids) => Filter::Ids(ids),
            Self::Except(ids) => Filter::Except(ids),
            Self::Kept(filter) => Filter::Kept(filter),
        }
    }

    /// For a sparse index.
    pub(super) fn predicate(self) -> Box<dyn Fn(u64) -> bool + Sync + 'a> {
        let (ids, excludes) = match self {
            Self::Only(ids) => (ids, false),
            Self::Except(ids) => (ids, true),
            Self::Kept(filter) => return Box::new(|id| filter.allows(id)),
        };
        let ids: HashSet<u64> = ids.iter().copied().collect();
        Box::new(move |id| ids.contains(&id) != excludes)
    }
}
