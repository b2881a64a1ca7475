//! Reports the damage that searches have found in mapped rows, codes and graphs, and verifies what they have not read.

use super::{codes_file, graph_file, nodes_file};
use crate::graph::NodeArray;
use crate::index::lazy_checks::{Damage, LazyChecks};
use crate::index::{Index, IndexError, Training};
use crate::types::KernelError;

impl Index {
    /// Verifies all that has been mapped and not read yet. Anything but a search needs that first.
    #[doc(hidden)]
    pub fn verify(&self) -> Result<(), IndexError> {
        let metric = self.training().map(Training::metric);
        let verify = || {
            for rows in self.segments.list.iter().map(|segment| &segment.rows) {
                if let Some(checks) = rows.checks() {
                    checks.verify_all(metric.and_then(|metric| rows.prepared(metric)?.codes.get()));
                }
            }
            if let Some(graph) = self.training().and_then(Training::as_graph) {
                graph.verify();
            }
            Ok(())
        };
        self.unless_damaged(self.guarded(verify))
    }

    /// Fails if damage has been found in what was read so far.
    #[doc(hidden)]
    pub fn check_damage(&self) -> Result<(), IndexError> {
        self.segments.list.iter().filter_map(|segment| segment.rows.checks()).try_for_each(report)?;
        match self.training().and_then(Training::as_graph).and_then(|graph| graph.damage()) {
            None => Ok(()),
            Some((path, NodeArray::Nibbles)) => {
                Err(IndexError::DamagedCodes { path: nodes_file::path_of(path) })
            }
            Some((path, NodeArray::Bytes | NodeArray::Edges)) => Err(graph_file::mismatch(path)),
        }
    }

    /// Discards the result of a call that may have read damaged bytes.
    pub(in crate::index) fn unless_damaged<T>(&self, result: Result<T, IndexError>) -> Result<T, IndexError> {
        // Another index in the place of this one fails its checksums too, but is not damaged.
        if !matches!(result, Err(IndexError::Input(KernelError::FileChanged { .. }))) {
            self.check_damage()?;
        }
        result
    }
}

/// Fails if these checks have found damage.
pub(super) fn report(checks: &LazyChecks) -> Result<(), IndexError> {
    match checks.damage() {
        None => Ok(()),
        Some((path, Damage::Rows(reason))) => Err(IndexError::Damaged { path: path.to_owned(), reason }),
        Some((path, Damage::Codes)) => Err(IndexError::DamagedCodes { path: codes_file::path_of(path) }),
    }
}
