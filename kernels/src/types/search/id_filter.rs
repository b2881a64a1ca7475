//! [`IdFilter`]: a set of ids that many searches are restricted to.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use crate::types::RowMask;

/// The masks that are kept. An index has fewer segments than this.
const MAX_MASKS: usize = 32;
/// Masks of smaller segments are not cached, because rebuilding one is as fast as looking it up.
const MIN_KEPT_ROWS: usize = 64;

/// A filter that is built once and used for many queries, as [`Filter::Kept`](crate::types::Filter::Kept).
///
/// It remembers which rows pass in each part of an index, so a query does not look its ids up again. It stays right when
/// the index changes, and can serve several indexes and threads.
///
/// ```
/// use tensor_kernels::{DenseView, Filter, IdFilter, Index, Kernels, Metric, Query};
/// let mut index = Index::new(1)?;
/// index.add(&[10, 20, 30], DenseView::new(&[1.0, 2.0, 3.0], 3, 1)?)?;
/// let unseen = IdFilter::except([10, 20]);
/// let query = Query::new(Metric::L2).top(1).among(Filter::Kept(&unseen));
/// let answers = index.query(&Kernels::detect()?, DenseView::new(&[0.0], 1, 1)?, &query)?.value;
/// assert_eq!(answers.nearest[0][0].id, 30);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct IdFilter {
    /// Ascending and distinct.
    ids: Vec<u64>,
    excludes: bool,
    /// By the serial number of a segment, oldest first.
    masks: Mutex<VecDeque<(u64, Arc<RowMask>)>>,
}

impl IdFilter {
    /// Passes only these ids.
    pub fn only(ids: impl IntoIterator<Item = u64>) -> Self {
        let mut ids = Vec::from_iter(ids);
        ids.sort_unstable();
        ids.dedup();
        Self { ids, excludes: false, masks: Mutex::default() }
    }

    /// Passes all ids but these.
    pub fn except(ids: impl IntoIterator<Item = u64>) -> Self {
        Self { excludes: true, ..Self::only(ids) }
    }

    /// Whether an id passes.
    #[must_use]
    pub fn allows(&self, id: u64) -> bool {
        self.ids.binary_search(&id).is_ok() != self.excludes
    }

    /// The most ids that pass.
    pub(crate) const fn most_ids(&self) -> usize {
        if self.excludes { usize::MAX } else { self.ids.len() }
    }

    /// Which of some ascending ids pass. No other ids have the same serial number.
    pub(crate) fn mask(&self, serial: u64, ids: &[u64]) -> Arc<RowMask> {
        // A forked process may have inherited the lock, so nobody waits for it.
        let kept = self.masks.try_lock().ok().and_then(|masks| {
            masks.iter().find(|&&(kept, _)| kept == serial).map(|(_, mask)| Arc::clone(mask))
        });
        if let Some(mask) = kept {
            return mask;
        }

        let mask = Arc::new(RowMask::from_fn(ids.len(), |row| self.allows(ids[row])));
        if ids.len() >= MIN_KEPT_ROWS
            && let Ok(mut masks) = self.masks.try_lock()
        {
            if masks.len() == MAX_MASKS {
                masks.pop_front();
            }
            masks.push_back((serial, Arc::clone(&mask)));
        }
        mask
    }
}
