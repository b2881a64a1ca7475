//! Divides the memory budget among the buffers of each pass.
//!
//! | pass | 5/8 of the budget | 1/8 | 1/8 | 1/8 |
//! |---|---|---|---|---|
//! | prefixes | frequencies | outboxes | long rows | the workers' rows |
//! | copies, links, candidates | partitions being sorted or split | outboxes | | the workers' segments |
//! | counts | a filter, then partitions being sorted | outboxes | long rows, a sample | the workers' rows |
//! | ordered | the index, cached sets | segments, dropped rows | long rows | the workers' rows |
//!
//! Outside the budget are four bytes and four bits for each row, 32 bytes for each batch and each segment, and one set of buffers
//! for the longest row, with about 64 bytes for each of its columns.

/// A smaller budget counts as this one.
const MIN_BUDGET: u64 = 1 << 20;
/// The budget must hold this times the square of the workers, so 128 MiB occupy 16 threads. More workers would get
/// fewer partitions and could sort only smaller ones, so that more would be split again.
const BUDGET_PER_SQUARED_WORKER: usize = 512 << 10;
/// A sort cannot be cancelled, and a larger one would be no faster than splitting its partition.
const MAX_SORT_BYTES: usize = 16 << 20;
const MIN_WRITE_BYTES: usize = 4 << 10;
/// With more, the ends of a worker's outboxes would not stay in its cache.
const MAX_PARTITIONS: usize = 1024;
const MAX_SEGMENT_WORDS: usize = 1 << 16;
/// A segment has an index of its own, with up to 64 bytes for each word. That may take 1/16 of the budget.
const BUDGET_PER_SEGMENT_WORD: usize = 1024;
/// The counts of a window stay in a core's cache.
const WINDOW_SLOTS: usize = 1 << 14;
/// Up to seven rows of one size are linked directly. Chance rarely gives a column more, even in 10¹⁰ shingles.
const LINKS_PER_ENTRY: usize = 3;

/// Sizes that decide the time and the memory of a search, but never its answer.
#[derive(Debug, Clone, Copy)]
pub(super) struct Limits {
    pub budget: u64,
    pub workers: usize,
    /// One-byte counters of column frequencies.
    pub counters: usize,
    /// The most partitions that records are distributed to at once.
    pub partitions: usize,
    /// One worker's write buffers for all partitions.
    pub outbox_bytes: usize,
    /// The largest partition that a worker sorts. It needs as much again.
    pub sort_bytes: usize,
    /// A column that would give more direct links for each of its rows is indexed instead.
    pub links_per_entry: usize,
    pub segment_words: usize,
    pub index_bytes: usize,
    /// One worker's cache of the sets that it compares.
    pub cache_bytes: usize,
    /// The most indexed rows whose shared columns are counted at once.
    pub window_slots: usize,
    /// What all workers together keep for ordinary rows, and also what they can borrow for long ones.
    pub row_bytes: usize,
}

impl Limits {
    pub(super) fn new(budget: u64, threads: usize) -> Self {
        let budget = budget.max(MIN_BUDGET);
        let bytes = usize::try_from(budget).unwrap_or(usize::MAX);
        let workers = (bytes / BUDGET_PER_SQUARED_WORKER).isqrt().clamp(1, threads);
        let outbox_bytes = bytes / 8 / workers;
        Self {
            budget,
            workers,
            counters: (bytes / 2).min(u32::MAX as usize),
            partitions: (outbox_bytes / MIN_WRITE_BYTES).min(MAX_PARTITIONS),
            outbox_bytes,
            sort_bytes: (bytes / 4 / workers).min(MAX_SORT_BYTES),
            links_per_entry: LINKS_PER_ENTRY,
            segment_words: (bytes / BUDGET_PER_SEGMENT_WORD).min(MAX_SEGMENT_WORDS),
            index_bytes: bytes / 16 * 9,
            cache_bytes: bytes / 16 / workers,
            window_slots: WINDOW_SLOTS,
            row_bytes: bytes / 8,
        }
    }
}
