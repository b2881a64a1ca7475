//! What rows keep of their preparation when they are merged with others: their trained list, and their codes.
//!
//! The next preparation then sorts and codes only the rows that are new.

use std::sync::Arc;

use super::Cache;
use super::ivf::Centroids;
use crate::dense::bands::KnownCodes;
use crate::types::Metric;

#[derive(Debug)]
pub(super) struct Inherited {
    centroids: Arc<Centroids>,
    /// The list of each row, where it is known.
    pub(super) lists: Vec<Option<u32>>,
    pub(super) codes: Option<KnownCodes>,
}

impl Cache {
    /// Whether the rows have been sorted into trained lists, here or before a merge.
    pub(crate) fn has_trained_lists(&self) -> bool {
        [Metric::Cosine, Metric::L2].into_iter().any(|metric| self.trained_centroids(metric).is_some())
    }

    fn trained_centroids(&self, metric: Metric) -> Option<Arc<Centroids>> {
        match self.prepared(metric) {
            Some(prepared) => prepared.is_trained.then(|| Arc::clone(&prepared.centroids)),
            None => self.inherited(metric).map(|inherited| Arc::clone(&inherited.centroids)),
        }
    }

    /// Takes over from the cache of other rows. `moved` has the number of each among these `rows`, if it has one.
    ///
    /// The rows of an index have one set of centroids. Only codes with the projection of the first ones are kept.
    pub(crate) fn inherit(&mut self, from: &Self, moved: &[Option<u32>], rows: usize) {
        for metric in [Metric::Cosine, Metric::L2] {
            let Some(centroids) = from.trained_centroids(metric) else { continue };
            let own = self.take_inherited(metric).and_then(Arc::into_inner);
            let mut own =
                own.unwrap_or_else(|| Inherited { centroids, lists: vec![None; rows], codes: None });
            own.add(from, metric, moved);
            self.set_inherited(metric, Arc::new(own));
        }
    }
}

impl Inherited {
    fn add(&mut self, from: &Cache, metric: Metric, moved: &[Option<u32>]) {
        let prepared = from.prepared(metric);
        let inherited = from.inherited(metric);
        for (old, &row) in moved.iter().enumerate() {
            let Some(row) = row else { continue };
            self.lists[row as usize] = match prepared {
                Some(prepared) => Some(prepared.members.list_of_row()[old]),
                None => inherited.as_ref().and_then(|inherited| inherited.lists[old]),
            };
        }

        let rows = self.lists.len();
        let empty = |projection| KnownCodes::new(Arc::clone(projection), rows);
        if let Some(prepared) = prepared
            && let Some(codes) = prepared.codes.get()
        {
            self.codes.get_or_insert_with(|| empty(&codes.projection)).add_panels(
                codes,
                &prepared.members,
                moved,
            );
        } else if let Some(Self { codes: Some(known), .. }) = inherited.as_deref() {
            self.codes.get_or_insert_with(|| empty(&known.projection)).add_known(known, moved);
        }
    }
}
