//! Runs the search on generated sets, with limits so small that every path is taken.

mod answers;
mod conditions;
mod resources;

use std::sync::Mutex;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use super::*;
use crate::text::shingles::{SMALL_SET, ShingleSet};

const BATCH_ROWS: usize = 37;
/// No row has a passage of shingles this long, so the score alone decides.
const NO_PASSAGES: NonZeroUsize = NonZeroUsize::MAX;

/// The whole hashes of a row's shingles.
type Row = Vec<u64>;

struct Random(ChaCha8Rng);

impl Random {
    fn new(seed: u64) -> Self {
        Self(ChaCha8Rng::seed_from_u64(seed))
    }

    fn below(&mut self, end: usize) -> usize {
        self.0.next_u32() as usize % end
    }

    fn pick<T: Clone>(&mut self, items: &[T]) -> T {
        items[self.below(items.len())].clone()
    }

    fn row(&mut self, size: usize) -> Row {
        (0..size).map(|_| self.0.next_u64()).collect()
    }
}

/// Rows from a template whose `fields` each have one of 12 values, of four to six shingles. Every tenth row is an edited
/// copy, and the edits give some rows a column that few others have.
fn templated_rows(count: usize, fields: usize) -> Vec<Row> {
    let mut random = Random::new(3);
    let fixed = random.row(2 * fields);
    let values: Vec<Vec<Row>> =
        (0..fields).map(|_| (0..12).map(|value| random.row(4 + value % 3)).collect()).collect();

    let mut rows: Vec<Row> = Vec::new();
    for number in 0..count {
        let row = if number % 10 == 9 {
            let original = random.pick(&rows);
            let added = random.below(fields);
            [&original[random.below(fields)..], &random.row(added)].concat()
        } else {
            values.iter().flat_map(|field| random.pick(field)).chain(fixed.clone()).collect()
        };
        rows.push(row);
    }
    rows
}

fn distinct<T: Ord>(items: impl Iterator<Item = T>) -> Vec<T> {
    let mut items: Vec<T> = items.collect();
    items.sort_unstable();
    items.dedup();
    items
}

/// The column of a hash is its high half, so hashes that differ only in low bits collide.
fn set_of(row: &Row) -> disk::OwnedSet {
    let columns = distinct(row.iter().map(|hash| (hash >> 32) as u32 % u32::MAX));
    let hashes = distinct(row.iter().copied());
    disk::OwnedSet {
        columns,
        hashes: if hashes.len() <= SMALL_SET { hashes } else { Vec::new() },
        messages: Vec::new(),
    }
}

/// Appends the batches backwards, with empty ones between them.
fn store_of(rows: &[Row], folder: &std::path::Path) -> SetStore {
    let store = SetStore::new(folder, 0).unwrap();
    let mut sets = SetBatch::default();
    for (shard, rows) in rows.chunks(BATCH_ROWS).enumerate().rev() {
        sets.clear();
        store.append(BatchPosition { shard: shard as u32, batch: 5 }, &sets).unwrap();
        for mut set in rows.iter().map(set_of) {
            set.columns.sort_unstable_by_key(|column| column.reverse_bits());
            sets.push(ShingleSet { columns: &set.columns, hashes: &set.hashes, messages: &[] });
        }
        store.append(BatchPosition { shard: shard as u32, batch: 2 }, &sets).unwrap();
    }
    store
}

struct Outcome {
    dropped: Vec<DroppedRow>,
    steps: usize,
    warnings: Vec<BudgetWarning>,
}

fn roomy_limits() -> Limits {
    Limits::new(8 << 20, 2)
}

fn search(rows: &[Row], threshold: &str, limits: Limits) -> Outcome {
    search_store(store_of(rows, &std::env::temp_dir()), threshold, NO_PASSAGES, limits)
}

fn search_store(store: SetStore, threshold: &str, shingle_words: NonZeroUsize, limits: Limits) -> Outcome {
    let control = Control::new();
    let warnings = Mutex::new(Vec::new());
    let warn = |warning| warnings.lock().unwrap().push(warning);
    let sets = store.finish().unwrap();
    let rows = sets.rows as usize;
    let job = Job::new(sets, threshold.parse().unwrap(), shingle_words, limits, &control, &warn);
    let pool = rayon::ThreadPoolBuilder::new().num_threads(limits.workers).build().unwrap();
    let found = pool.install(|| run_passes(&job)).unwrap();

    let dropped: Vec<_> = found.iter().map(Result::unwrap).collect();
    assert_eq!(found.rows(), rows);
    assert_eq!(found.count(), dropped.len());
    assert!((0..rows).filter(|&row| !found.is_kept(row)).eq(dropped.iter().map(|dropped| dropped.row)));
    assert_eq!(control.fraction(), 1.0);
    let warnings = warnings.lock().unwrap().clone();
    Outcome { dropped, steps: job.steps.into_inner(), warnings }
}
