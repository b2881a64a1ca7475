//! Measures on a sample how many codes and rows a search of the bands reads. With a flat PCA spectrum it reads all
//! codes.

use std::sync::atomic::Ordering::Relaxed;

use bytemuck::{Pod, Zeroable};

use super::fixed::dot;
use super::{Banded, bands};
use crate::coding::{PANEL, sample};
use crate::dense::search::DenseSearch;
use crate::platform::isa::Level;
use crate::types::{Cancellation, SearchRows, SearchSpec};

/// Rows that a trial searches for.
const QUERIES: usize = 48;
/// The number of four-row samples from which the spectrum is estimated.
const QUADRUPLES: usize = 512;
/// A spectrum counts as flat if the mean squared cosine is below this many times 1 / dim.
const FLAT_RATIO: f64 = 1.3;

/// What an exact search for ten neighbours reads.
#[derive(Debug, Clone, Copy, Zeroable, Pod)]
#[repr(C)]
pub(crate) struct Profile {
    /// The share of the bands.
    pub(crate) depth: f32,
    /// The rows that pass them all.
    pub(crate) survivors: f32,
}

impl Profile {
    /// As with sentence embeddings.
    pub(crate) const TYPICAL: Self = Self { depth: 0.4, survivors: 150.0 };

    /// A guess before anything is prepared. The mean squared cosine of the differences of random rows is 1 / dim for a
    /// flat spectrum, and several times that for a falling one.
    pub(crate) fn guess(rows: SearchRows<'_>) -> Self {
        let squared_cosine = |draw: usize| {
            let values = rows.gather((4 * draw..4 * draw + 4).map(|index| sample::nth(rows.rows(), index)));
            let differences: Vec<f32> =
                values.iter().zip(&values[2 * rows.dim()..]).map(|(a, b)| a - b).collect();
            let (a, b) = differences.split_at(rows.dim());
            (dot(a, b).powi(2) / dot(a, a) / dot(b, b)).max(0.0)
        };

        let total: f64 = (0..QUADRUPLES).map(squared_cosine).sum();
        let is_flat = total * (rows.dim() as f64) < FLAT_RATIO * QUADRUPLES as f64;
        if is_flat { Self { depth: 1.0, survivors: rows.rows() as f32 / 10.0 } } else { Self::TYPICAL }
    }

    /// Searches for a sample of the rows.
    pub(crate) fn measure(
        level: Level,
        rows: SearchRows<'_>,
        banded: Banded<'_>,
        cancellation: &Cancellation,
    ) -> Self {
        // Other rows than the directions were fitted to. Each finds itself too.
        let values = rows.gather((0..QUERIES).map(|index| sample::nth(rows.rows(), (1 << 16) + index)));
        let spec = SearchSpec::new(banded.centroids.metric, Some(11), None);
        // Threads would each keep cutoffs of their own, and a saved profile must not depend on their number.
        let search = DenseSearch::new(level, rows, spec, 1, cancellation);
        search.by_bands(rows.view_of(&values).into(), banded, None);

        let read = search.counts.bands.load(Relaxed) as f32 / QUERIES as f32;
        let survivors = search.counts.candidates.load(Relaxed) as f32 / QUERIES as f32;
        Self { depth: read * PANEL as f32 / (rows.rows() * bands(rows.dim())) as f32, survivors }
    }
}
