//! The reference search: scores every row, then sorts.

use crate::exact::{Candidate, Refiner};
use crate::types::{Cancellation, Neighbor, SearchRows, SearchSpec, SearchStats};

/// For each query the wanted rows of the corpus, nearest first, ties by the lower row; and the row counts of each
/// stage. Cost: queries × rows × dim.
pub(crate) fn search(
    corpus: SearchRows<'_>,
    queries: SearchRows<'_>,
    spec: SearchSpec<'_>,
    cancellation: &Cancellation,
) -> (Vec<Vec<Neighbor>>, SearchStats) {
    let corpus = corpus.for_metric(spec.metric);
    let widened = queries.for_metric(spec.metric).gather(0..queries.rows());
    let mut scratch = corpus.scratch();
    let mut scored = 0;
    let mut exact = 0;

    let answer = |query| {
        let refiner = Refiner::new(spec.metric, corpus, query);
        #[expect(clippy::cast_possible_truncation, reason = "views have at most u32::MAX rows")]
        let rows = (0..corpus.rows() as u32).filter(|&row| spec.allows(row as usize));
        let rows = rows.take_while(|_| !cancellation.is_cancelled());
        let candidates: Vec<Candidate> = rows.map(|row| refiner.candidate(row, &mut scratch)).collect();
        scored += candidates.len() as u64;
        let nearest = refiner.nearest(candidates, spec.goal);
        exact += refiner.exact_rows();
        nearest
    };

    let widened = queries.view_of(&widened);
    let answers: Vec<_> =
        cancellation.rows(widened.rows()).map(|query| widened.row(query)).map(answer).collect();
    let stats = SearchStats { candidates: scored, scored, exact, ..SearchStats::of(corpus.rows(), &answers) };
    (answers, stats)
}
