//! Finds the equal rows of tables in memory. Hashes only bring the candidates together, whose values then decide.

use std::hash::BuildHasher;
use std::io;

use bytemuck::cast_slice;
use foldhash::fast::RandomState;
use tensor_kernels::internal::equal_rows::RowHash;
use tensor_kernels::{Control, Kernels, Threads};

use super::Duplicates;
use crate::memory::check_memory;
use crate::tasks::frontend::Frontend;
use crate::tasks::precedence::Precedence;
use crate::tasks::rows::{Block, RowsView, Stack, equal_groups};
use crate::tasks::task::{control_of, failure};
use crate::text::TextTable;
use crate::workers::Workers;

/// Rows that one task hashes.
const TASK_ROWS: usize = 1 << 11;
/// A row's hash, its place among the equal ones, and its result.
const MEMORY_PER_ROW: u64 = 64;

/// The rows of some `parts` whose numbers all equal those of a row that stays. Their score is 1.
///
/// The parts and the blocks are as for [`duplicates_by_precedence`](super::duplicates_by_precedence).
pub fn equal_rows<F: Frontend>(
    kernels: &Kernels,
    frontend: &F,
    parts: &[RowsView<'_>],
    blocks: &[Block],
    precedence: Precedence<'_>,
) -> Result<Duplicates, F::Error> {
    let vectors = Vectors {
        stack: Stack(parts),
        is_sparse: Stack(parts).has_sparse_rows(),
        state: RandomState::default(),
    };
    find(kernels, &vectors, blocks, precedence).map_err(|error| failure(frontend, error))
}

/// The same for texts whose cells have the same bytes. A row without any text is missing, and stays.
pub fn equal_texts<F: Frontend>(
    kernels: &Kernels,
    frontend: &F,
    parts: &[TextTable<'_>],
    blocks: &[Block],
    precedence: Precedence<'_>,
) -> Result<Duplicates, F::Error> {
    let texts = Texts { parts, state: RandomState::default() };
    find(kernels, &texts, blocks, precedence).map_err(|error| failure(frontend, error))
}

/// Rows by their numbers.
trait Compared: Sync {
    fn rows(&self) -> usize;

    /// `None` for a row that equals no other.
    fn hash(&self, row: usize, buffer: &mut Vec<f32>) -> Option<u64>;

    fn are_equal(&self, left: usize, right: usize) -> bool;
}

fn find(
    kernels: &Kernels,
    rows: &dyn Compared,
    blocks: &[Block],
    precedence: Precedence<'_>,
) -> io::Result<Duplicates> {
    check_memory(MEMORY_PER_ROW * rows.rows() as u64)?;
    let control = control_of(kernels);
    let threads = Threads::from_count(kernels.threads());
    let hashes = hash_all(rows, threads, &control)?;
    let numbers = precedence.numbers(rows.rows())?;

    let mut found = Duplicates::new(rows.rows() - precedence.older_rows)?;
    for Block { first: mut members, .. } in precedence.blocks(blocks, &numbers) {
        members.iter_mut().for_each(|member| *member = numbers[*member as usize]);
        members.retain(|&number| hashes[number as usize].is_some());
        let number = |at: usize| members[at] as usize;
        let hash = |at| RowHash::default().bytes(&hashes[number(at)].unwrap_or(0).to_le_bytes());
        let equal = equal_groups(threads, members.len(), &hash, &|a, b| rows.are_equal(number(a), number(b)));

        for at in 0..members.len() {
            let first = equal.group(at)[0] as usize;
            if first != at && number(at) < found.rows() {
                found.assign(number(at), number(first), 1.0);
            }
        }
    }
    control.finish();
    Ok(found)
}

fn hash_all(rows: &dyn Compared, threads: Threads, control: &Control) -> io::Result<Vec<Option<u64>>> {
    control.begin(rows.rows() as u64);
    let mut hashes = vec![None; rows.rows()];
    let workers = Workers::new(threads, rows.rows() / TASK_ROWS);
    workers.map(hashes.chunks_mut(TASK_ROWS).enumerate(), |(task, hashes)| {
        if control.is_cancelled() {
            return;
        }
        let mut buffer = Vec::new();
        for (row, hash) in (task * TASK_ROWS..).zip(&mut *hashes) {
            *hash = rows.hash(row, &mut buffer);
        }
        control.advance(hashes.len() as u64);
    });
    if control.is_cancelled() { Err(io::ErrorKind::Interrupted.into()) } else { Ok(hashes) }
}

struct Texts<'a> {
    parts: &'a [TextTable<'a>],
    state: RandomState,
}

impl Texts<'_> {
    fn cells(&self, row: usize) -> &[&str] {
        let (part, row) = TextTable::locate(self.parts, row);
        self.parts[part].cells(row)
    }
}

impl Compared for Texts<'_> {
    fn rows(&self) -> usize {
        self.parts.iter().map(|part| part.rows()).sum()
    }

    fn hash(&self, row: usize, _: &mut Vec<f32>) -> Option<u64> {
        let cells = self.cells(row);
        cells.iter().any(|cell| !cell.is_empty()).then(|| self.state.hash_one(cells))
    }

    fn are_equal(&self, left: usize, right: usize) -> bool {
        self.cells(left) == self.cells(right)
    }
}

/// The parts may store the same numbers in different types.
struct Vectors<'a> {
    stack: Stack<'a>,
    is_sparse: bool,
    state: RandomState,
}

impl Compared for Vectors<'_> {
    fn rows(&self) -> usize {
        self.stack.rows()
    }

    fn hash(&self, row: usize, buffer: &mut Vec<f32>) -> Option<u64> {
        let (part, row) = self.stack.locate(row);
        buffer.clear();
        match part.dense() {
            _ if self.is_sparse => {
                buffer.extend(part.non_zero_entries(row).flat_map(|(column, value)| [column as f32, value]));
            }
            Some(rows) => {
                buffer.resize(rows.dim(), 0.0);
                rows.write_row(row, buffer);
                // Adding 0 turns -0 into 0.
                buffer.iter_mut().for_each(|value| *value += 0.0);
                // Many times or ids can have one rounded value.
                for at in 0..part.wide().map_or(0, |_| rows.dim()) {
                    let lost = part.given(row)[at] - f64::from(buffer[at]);
                    buffer.extend((lost != 0.0).then_some(lost as f32));
                }
            }
            None => return Some(self.state.hash_one(part.stored(row).2)),
        }
        Some(self.state.hash_one(cast_slice::<f32, u8>(buffer)))
    }

    fn are_equal(&self, left: usize, right: usize) -> bool {
        let (left_part, left) = self.stack.locate(left);
        let (right_part, right) = self.stack.locate(right);
        if self.is_sparse {
            left_part.non_zero_entries(left).eq(right_part.non_zero_entries(right))
        } else if left_part.wide().is_some() || right_part.wide().is_some() {
            left_part.given(left) == right_part.given(right)
        } else {
            left_part.stored(left) == right_part.stored(right)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Colliding(&'static [u8]);

    impl Compared for Colliding {
        fn rows(&self) -> usize {
            self.0.len()
        }

        fn hash(&self, _: usize, _: &mut Vec<f32>) -> Option<u64> {
            Some(7)
        }

        fn are_equal(&self, left: usize, right: usize) -> bool {
            self.0[left] == self.0[right]
        }
    }

    #[test]
    fn equal_hashes_drop_no_row_and_older_rows_come_before_preferred_ones() {
        let precedence = Precedence { older_rows: 2, order: Some(&[4, 3, 2, 1, 0]) };
        let blocks = [Block::whole(5, 2).unwrap()];
        let found = find(&Kernels::detect().unwrap(), &Colliding(b"abcabbb"), &blocks, precedence).unwrap();
        assert_eq!(Vec::from_iter(found.removed()), [(0, 3), (1, 5), (4, 5)]);
    }
}
