//! Decides on a sample whether bands are faster than the scan of all columns. With a flat spectrum they are not.

use std::sync::Arc;

use super::codes::{BLOCK, Codes};
use super::projection::Projection;
use super::scan::{Members, Scan};
use super::worker::Worker;
use crate::platform::cpu_level::CpuLevel;
use crate::platform::isa::Level;
use crate::simd::search::picks::sample;
use crate::simd::search::{CorpusView, FEW_QUERIES, Query, Search, search};
use crate::types::{SearchRows, SearchSpec, Watch};

const QUERIES: usize = 64;
const ROWS: usize = 8 * BLOCK;
/// Ten neighbours, and the row itself.
const K: usize = 11;

/// The work of a search with bands, as a share of the work of multiplying all columns. Rows of a sample are taken through
/// a sample of the others, with the floors that an exact search finds for them.
pub(crate) fn trial(level: Level, rows: SearchRows<'_>, projection: &Arc<Projection>, watch: &Watch) -> f32 {
    // Other rows than the directions were fitted to.
    let draw = |draw: usize, count: usize| (0..count).map(move |index| sample(rows, (draw << 16) + index));
    let values = rows.gather(draw(1, QUERIES));
    let asked = rows.view_of(&values);
    let spec = SearchSpec::new(projection.metric, Some(K), None);
    let corpus = CorpusView { rows, coded: None };
    let (found, _) = search(level, corpus, asked.into(), spec, watch);

    let members = Members { starts: Vec::new(), rows: draw(2, ROWS).map(|row| row as u32).collect() };
    let codes = Codes::of(level, projection, (rows, &members.rows));
    let scan = Scan { level, rows, members: &members, codes: &codes, guard: None, is_exhaustive: false };
    let search = Search::new(level, corpus, asked.into(), spec, Watch::NONE);
    let limits = found.iter().map(|found| found.last().map(|last| last.score));
    let queries: Vec<_> = asked.iter().zip(limits).map(|(values, limit)| Query { values, limit }).collect();
    let (placed, mut worker) = Worker::start(scan, &search, &queries);
    (0..ROWS / BLOCK).for_each(|block| worker.visit_by_the_rest(&placed, block, &[]));
    worker.work(ROWS) as f32 / (QUERIES * ROWS * rows.dim()) as f32
}

/// Whether bands with this result of their [`trial`] are faster than the scan of all columns.
pub(crate) fn pays(level: Level, share: f32, queries: usize) -> bool {
    // Few queries wait for memory. Many are multiplied fastest in the large tiles of that scan, the more so the better the
    // instructions are.
    let most = match level.cpu_level() {
        _ if queries <= FEW_QUERIES => 0.8,
        CpuLevel::Amx => 0.15,
        _ if level.lacks_vnni() => 0.9,
        _ => 0.6,
    };
    share <= most
}
