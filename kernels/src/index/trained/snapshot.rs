//! Trains or refreshes the rows of one moment, while the index itself is searched and changed.

use crate::api::Kernels;
use crate::index::dense_rows::DenseSegmentRows;
use crate::index::{Index, IndexError, TrainOptions, Training};
use crate::types::{DenseView, KernelError};

/// The rows and the training that an [`Index`] had at one moment. It shares the rows, and keeps them in memory.
///
/// ```
/// use std::sync::RwLock;
/// use tensor_kernels::{DenseView, Index, Kernels, Metric, TrainOptions};
/// let index = RwLock::new(Index::new(1)?);
/// index.write().unwrap().add(&[1, 2], DenseView::new(&[1.0, 2.0], 2, 1)?)?;
///
/// let snapshot = index.read().unwrap().snapshot();
/// let training = snapshot.train(&Kernels::detect()?, &TrainOptions::new(Metric::L2))?; // holds no lock
/// index.write().unwrap().add(&[3], DenseView::new(&[3.0], 1, 1)?)?;
/// index.write().unwrap().adopt(training)?;
///
/// assert_eq!(index.read().unwrap().training().map(|training| training.changed_rows()), Some(1));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct IndexSnapshot(Index);

/// What an [`IndexSnapshot`] has computed, for [`Index::adopt`].
#[derive(Debug)]
pub struct NewTraining {
    training: Training,
    /// The snapshot, which has a copy of that training.
    snapshot: Index,
}

impl NewTraining {
    fn new(training: Training, snapshot: Index) -> Self {
        Self { snapshot: Index { training: Some(training.clone()), ..snapshot }, training }
    }

    /// [Prepares](Index::prepare) the rows for new lists, so that the first search after [`Index::adopt`] need not. It
    /// does nothing for a graph.
    ///
    /// # Errors
    /// As there.
    pub fn prepare(&self, kernels: &Kernels) -> Result<(), KernelError> {
        if self.training.as_lists().is_some() {
            self.snapshot.prepare(kernels, self.training.metric())
        } else {
            kernels.complete_progress();
            Ok(())
        }
    }
}

/// The changes of an index since it was created or opened.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::index) struct ChangeCounts {
    /// Rows that were added, given other values or removed.
    pub(in crate::index) changed: usize,
    /// Those of them that were there before.
    pub(in crate::index) removed: usize,
}

impl IndexSnapshot {
    /// The work of [`Index::train`].
    ///
    /// # Errors
    /// As there.
    pub fn train(self, kernels: &Kernels, options: &TrainOptions<'_>) -> Result<NewTraining, IndexError> {
        self.0.verify()?;
        let training = self.0.guarded(|| self.0.new_training(kernels, options))?;
        Ok(NewTraining::new(training, self.0))
    }

    /// The work of [`Index::refresh`].
    ///
    /// # Errors
    /// As there.
    pub fn refresh(
        self,
        kernels: &Kernels,
        queries: Option<DenseView<'_>>,
    ) -> Result<NewTraining, IndexError> {
        self.0.verify()?;
        let training = self.0.guarded(|| self.0.refreshed_training(kernels, queries))?;
        kernels.complete_progress();
        Ok(NewTraining::new(training, self.0))
    }
}

impl Index {
    /// Today's rows and training, to train or refresh without access to the index. It copies only the ids.
    #[must_use]
    pub fn snapshot(&self) -> IndexSnapshot {
        // The snapshot has no codes to verify. Its methods report any damage.
        let _ = self.verify();
        IndexSnapshot(self.without(&[]))
    }

    /// An index that shares the rows of this one, except those with these ids.
    pub(super) fn without(&self, ids: &[u64]) -> Self {
        let mut segments = self.segments.shared(DenseSegmentRows::shared);
        for &id in ids {
            segments.mark_removed(id);
        }
        Self {
            segments,
            training: self.training.clone(),
            attachment: None,
            files: self.files.clone(),
            ..*self
        }
    }

    /// Takes over what a [`snapshot`](Self::snapshot) of this index has computed. Changes since the snapshot stay, and
    /// count as changes after this training.
    ///
    /// # Errors
    /// The snapshot is of an index of another dimension.
    pub fn adopt(&mut self, new: NewTraining) -> Result<(), IndexError> {
        let NewTraining { mut training, mut snapshot } = new;
        self.segments.check_dim(snapshot.dim())?;
        training.count(ChangeCounts {
            changed: self.changes.changed.saturating_sub(snapshot.changes.changed),
            removed: self.changes.removed.saturating_sub(snapshot.changes.removed),
        });

        let old_lists = self.training.as_ref().and_then(Training::as_lists);
        let keeps_lists =
            old_lists.zip(training.as_lists()).is_some_and(|(old, new)| old.has_centroids_of(new));
        let outdated = old_lists.filter(|_| !keeps_lists).map(|lists| lists.centroids.book.metric());
        for segment in &mut self.segments.list {
            let mut known =
                snapshot.segments.list.iter_mut().find(|known| known.serial() == segment.serial());

            // Prepared rows are sorted into lists, so both the old and the new lists outdate them.
            if let Some(metric) = outdated {
                segment.rows.set_prepared(metric, None);
            }
            if training.as_lists().is_some() && !keeps_lists {
                let prepared = known.as_mut().and_then(|known| known.rows.take_prepared(training.metric()));
                segment.rows.set_prepared(training.metric(), prepared);
            }

            // In a newer segment, a row may have been replaced. The first search finds out.
            let graph = training.as_graph().filter(|_| known.is_some());
            let uncovered = graph.map(|graph| segment.passing(&mut graph.lacks_ascending_ids()).to_rows());
            segment.rows.set_uncovered(uncovered);
        }
        self.training = Some(training);
        Ok(())
    }

    pub(in crate::index) fn count(&mut self, changes: ChangeCounts) {
        self.changes.changed += changes.changed;
        self.changes.removed += changes.removed;
        if let Some(training) = &mut self.training {
            training.count(changes);
        }
    }
}
