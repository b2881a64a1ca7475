//! The ids that a search of an index is restricted to.

use std::collections::HashSet;

use numpy::PyReadonlyArray1;
use pyo3::prelude::*;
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

/// A filter as Python passes it.
#[derive(FromPyObject)]
pub(super) enum PyAmong<'py> {
    Kept(Bound<'py, IdFilter>),
    /// Ids, and whether they are the excluded ones.
    Ids(PyReadonlyArray1<'py, u64>, bool),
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
    /// For a dense index.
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
