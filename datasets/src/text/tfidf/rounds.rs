//! Cuts a list of texts into tasks, and hands out as many at a time as keep the threads busy.

use crate::workers::Workers;

/// A task ends with the row that gives it this many bytes.
pub(super) const TASK_BYTES: usize = if cfg!(test) { 1 << 7 } else { 1 << 14 };
/// What a cell costs beside its text, in bytes of text.
const CELL_BYTES: usize = 4;
/// Enough that threads seldom wait for the last task of a round.
const TASKS_PER_THREAD: usize = 16;
/// Bounds the memory of a round of long texts.
const MAX_ROUND_BYTES: usize = 8 << 20;
/// A byte gives about one term at most, which takes 8 bytes in a list that doubles.
const MEMORY_PER_BYTE: usize = 16;
/// What an unknown term takes in the vocabulary of a task, and for how many a round leaves room.
const MEMORY_PER_TERM: usize = 96;
const MAX_EXPECTED_TERMS: usize = 1 << 20;

/// The cells of a list, row by row. Their type is erased, since it need not be `Sync`, and so that the work is
/// optimised with this crate and not with the caller's.
pub(super) struct Cells<'a> {
    rest: Box<dyn Iterator<Item = &'a str> + 'a>,
    /// The cells of the whole list.
    pub(super) count: usize,
    /// An estimate for the whole list.
    pub(super) tasks: usize,
    /// Rounds start small, because at first every task would find the same unknown terms.
    round_tasks: usize,
}

/// The cells of some consecutive tasks.
#[derive(Default)]
pub(super) struct Round<'a> {
    pub(super) tasks: Vec<Vec<&'a str>>,
    bytes: usize,
}

impl<'a> Cells<'a> {
    pub(super) fn new<T: AsRef<str>>(cells: &'a [T]) -> Self {
        let bytes: usize = cells.iter().map(|cell| cell.as_ref().len() + CELL_BYTES).sum();
        Self {
            rest: Box::new(cells.iter().map(AsRef::as_ref)),
            count: cells.len(),
            tasks: bytes / TASK_BYTES,
            round_tasks: 1,
        }
    }

    /// Each task has whole rows of `width` cells.
    pub(super) fn next_round(&mut self, width: usize, workers: &Workers) -> Option<Round<'a>> {
        let mut round = Round::default();
        while round.tasks.len() < self.round_tasks && round.bytes < MAX_ROUND_BYTES {
            let full = round.bytes + TASK_BYTES;
            let mut task = Vec::with_capacity(round.tasks.last().map_or(0, Vec::capacity));
            for cell in &mut self.rest {
                task.push(cell);
                round.bytes += cell.len() + CELL_BYTES;
                if round.bytes >= full && task.len().is_multiple_of(width) {
                    break;
                }
            }

            if task.is_empty() {
                break;
            }
            round.tasks.push(task);
        }

        self.round_tasks = (2 * self.round_tasks).min(TASKS_PER_THREAD * workers.count());
        (!round.tasks.is_empty()).then_some(round)
    }
}

impl Round<'_> {
    /// A term that no earlier one equals takes about three bytes of text.
    pub(super) fn most_new_terms(&self) -> usize {
        (self.bytes / 3).min(MAX_EXPECTED_TERMS)
    }

    /// The bytes that counting may allocate.
    pub(super) fn memory(&self) -> u64 {
        (MEMORY_PER_BYTE * self.bytes + MEMORY_PER_TERM * self.most_new_terms()) as u64
    }
}
