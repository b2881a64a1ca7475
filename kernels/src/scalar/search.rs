//! Exact search: every row is scored, then all are put in order.

use crate::exact::{Candidate, Refiner};
use crate::types::{Neighbor, SearchOptions, SearchRows};

/// For each query the wanted rows of the corpus, nearest first, ties by the lower row.
/// Cost: queries × rows × dim.
pub(crate) fn search(
    corpus: SearchRows<'_>,
    queries: SearchRows<'_>,
    options: &SearchOptions<'_>,
) -> Vec<Vec<Neighbor>> {
    let asked = queries.gather(0..queries.rows());
    let mut room = corpus.room();
    let answer = |query| {
        let refiner = Refiner::new(options.metric, corpus, query);
        #[expect(clippy::cast_possible_truncation, reason = "views have at most u32::MAX rows")]
        let rows = (0..corpus.rows() as u32).filter(|&row| options.allows(row as usize));
        let candidates: Vec<Candidate> = rows.map(|row| refiner.candidate(row, &mut room)).collect();
        refiner.nearest(candidates, options.wanted)
    };
    queries.view_of(&asked).iter().map(answer).collect()
}
