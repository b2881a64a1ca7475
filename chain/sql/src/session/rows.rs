//! The result of a statement.

use std::fmt;

use super::statement::Prepared;
use crate::budget::{Budget, Reservation};
use crate::execute::Pages;
use crate::value::Column;

/// The result of a statement, which [`Session::fetch`](super::Session::fetch) reads. It keeps the statement's state,
/// whatever runs in between.
pub struct Rows {
    pub(super) prepared: Prepared,
    /// `None` after the last page.
    pub(super) pages: Option<Pages>,
    /// Whether the statement has done all its work.
    pub(super) is_computed: bool,
    pub(super) budget: Budget,
    /// Covers the last page, which the caller may still have.
    pub(super) page: Reservation,
    /// `None` for `SELECT`, whose tag counts the rows.
    pub(super) tag: Option<String>,
    pub(super) fetched: usize,
}

impl Rows {
    /// The columns; `None` if the statement returns no rows.
    #[must_use]
    pub fn columns(&self) -> Option<&[Column]> {
        self.prepared.columns()
    }

    /// PostgreSQL's command tag, such as `INSERT 0 2`. That of a `SELECT` counts the rows fetched so far.
    #[must_use]
    pub fn tag(&self) -> String {
        self.tag.clone().unwrap_or_else(|| format!("SELECT {}", self.fetched))
    }
}

impl fmt::Debug for Rows {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Rows")
            .field("columns", &self.columns())
            .field("tag", &self.tag())
            .finish_non_exhaustive()
    }
}
