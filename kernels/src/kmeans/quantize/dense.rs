//! Nearest codebook entries of f32 rows, with their scores.

use rayon::prelude::*;

use crate::kmeans::nearest::PreparedCentroids;
use crate::kmeans::scores::LabelledRows;
use crate::platform::isa::Level;
use crate::types::{Cancellation, Codebook, DenseView, Neighbor};

/// The nearest entry of each row by the codebook's metric, the lowest id among equals; `row` is the
/// entry's id. `None` where the codebook is empty.
pub(crate) fn quantize(
    level: Level,
    book: &Codebook,
    rows: DenseView<'_>,
    cancellation: &Cancellation,
) -> Vec<Option<Neighbor>> {
    let mut found = vec![None; rows.rows()];
    if book.is_empty() || found.is_empty() {
        return found;
    }

    cancellation.begin(rows.rows() as u64);
    let nearest = PreparedCentroids::new(level, book.metric(), book.view(), rows);
    let task_rows = nearest.task_rows();
    found.par_chunks_mut(task_rows).enumerate().for_each(|(task, out)| {
        if cancellation.is_cancelled() {
            return;
        }
        let rows = rows.slice(task * task_rows, out.len());
        let mut labels = vec![0; out.len()];
        nearest.label(rows, None, &mut labels);

        let mut scores = vec![0.0; out.len()];
        let labelled = LabelledRows { rows, centroids: book.view(), labels: &labels };
        labelled.scores(level, book.metric(), &mut scores);

        for (out, (row, score)) in out.iter_mut().zip(labels.into_iter().zip(scores)) {
            *out = Some(Neighbor { row, score });
        }
        cancellation.advance(out.len() as u64);
    });
    found
}
