//! The prefixes of the indexed rows as bit planes, for texts from one template.
//!
//! Such texts have no rare columns, so each row's posting lists hold a fixed share of all rows. Here a *plane* has a bit
//! for each row of a chunk, which says whether the row's prefix has one of the plane's columns. Adding up the planes of a
//! probe's prefix counts for 512 rows at once. Columns that share a plane can only raise a count.
//!
//! How many columns a pair must share depends on its sizes, so each chunk has rows of nearly one size.

use std::collections::BTreeMap;

use crate::tasks::corpus::sets::candidates::Candidate;
use crate::tasks::corpus::sets::jaccard::Jaccard;
use crate::tasks::corpus::sets::signature::ShortSignature;

const WORDS: usize = 8;
const CHUNK_ROWS: usize = WORDS * u64::BITS as usize;
/// Blocks double up to so many chunks. So a small class wastes little, and a match is found early among many.
const MAX_BLOCK_CHUNKS: usize = 32;
/// So a column is in the plane of a row that lacks it at most once in so many times.
const PLANES_PER_COLUMN: u32 = 24;
/// Rows with a longer prefix have no planes.
const MAX_PREFIX: u32 = 1 << 10;
const MAX_PLANES: u32 = 1 << 12;
/// The sizes of a class agree in so many leading bits.
const CLASS_BITS: u32 = 7;

/// A bit for each row of a chunk.
#[derive(Clone, Copy, Default)]
#[repr(align(64))]
struct Plane([u64; WORDS]);

impl Plane {
    const FULL: Self = Self([u64::MAX; WORDS]);

    /// Adds two planes to this one, and returns the carry.
    #[inline(always)]
    fn add_two(&mut self, a: &Self, b: &Self) -> Self {
        Self(std::array::from_fn(|word| {
            let partial = self.0[word] ^ a.0[word];
            let carry = self.0[word] & a.0[word] | partial & b.0[word];
            self.0[word] = partial ^ b.0[word];
            carry
        }))
    }

    #[inline(always)]
    fn add(&mut self, other: &Self) -> Self {
        self.add_two(other, &Self::default())
    }

    /// The positions of the ones, ascending.
    fn ones(self) -> impl Iterator<Item = usize> {
        let mut words = self.0;
        let mut filled = (0..WORDS).fold(0_u32, |filled, word| filled | u32::from(words[word] != 0) << word);
        std::iter::from_fn(move || {
            let word = (filled != 0).then(|| filled.trailing_zeros() as usize % WORDS)?;
            let bit = words[word].trailing_zeros() as usize;
            words[word] &= words[word] - 1;
            filled ^= u32::from(words[word] == 0) << word;
            Some(word * u64::BITS as usize + bit)
        })
    }
}

/// Consecutive chunks. A plane's bits for all of them lie together, so that the processor prefetches them.
pub(super) struct Block {
    chunks: usize,
    planes: Box<[Plane]>,
    /// Ascending.
    slots: Vec<u32>,
    /// Of those rows. They lie together, so that testing them stays in the cache.
    signatures: Vec<ShortSignature>,
}

/// What a row must have in common with the one that looks for a match.
pub(super) struct Probe<'a> {
    /// It must be in `needed` of these.
    pub planes: &'a [usize],
    pub needed: u32,
    pub signature: ShortSignature,
    pub max_difference: u32,
}

impl Block {
    const fn is_full(&self) -> bool {
        self.slots.len() == self.chunks * CHUNK_ROWS
    }

    /// Sets `found` to the slots below `end` that the probe leaves open, ascending. Returns how many signatures it tested.
    pub(super) fn find(&self, probe: &Probe<'_>, end: u32, found: &mut Vec<u32>) -> usize {
        let rows = self.slots.partition_point(|&slot| slot < end);
        found.clear();
        let mut tested = 0;
        for (chunk, signatures) in self.signatures[..rows].chunks(CHUNK_ROWS).enumerate() {
            for at in at_least(&self.planes[chunk..], self.chunks, probe.planes, probe.needed).ones() {
                let Some(&signature) = signatures.get(at) else { break };
                tested += 1;
                if probe.signature.is_within(signature, probe.max_difference) {
                    found.push(self.slots[chunk * CHUNK_ROWS + at]);
                }
            }
        }
        tested
    }
}

/// The indexed rows of nearly one size.
pub(super) struct SizeClass {
    pub min_size: u32,
    pub max_size: u32,
    /// A power of two.
    planes: u32,
    blocks: Vec<Block>,
    rows: usize,
    /// Whether it holds all rows of its sizes.
    is_complete: bool,
}

impl SizeClass {
    /// The rows that its chunks have room for.
    pub(super) const fn padded_rows(&self) -> usize {
        self.rows.next_multiple_of(CHUNK_ROWS)
    }

    #[inline]
    pub(super) fn plane_of(&self, column: u32) -> usize {
        ((u64::from(column) * u64::from(self.planes)) >> 32) as usize
    }

    /// In the order of their slots.
    pub(super) fn blocks(&self) -> &[Block] {
        &self.blocks
    }

    /// Adds a block of at most so many bytes, and returns those that it takes.
    fn grow(&mut self, free_bytes: usize) -> Option<usize> {
        let row_bytes = size_of::<u32>() + size_of::<ShortSignature>();
        let chunk_bytes = self.planes as usize * size_of::<Plane>() + CHUNK_ROWS * row_bytes;
        let chunks = (self.rows / CHUNK_ROWS).clamp(1, MAX_BLOCK_CHUNKS).min(free_bytes / chunk_bytes);
        if chunks == 0 {
            return None;
        }

        let planes = vec![Plane::default(); self.planes as usize * chunks].into();
        let rows = chunks * CHUNK_ROWS;
        self.blocks.push(Block {
            chunks,
            planes,
            slots: Vec::with_capacity(rows),
            signatures: Vec::with_capacity(rows),
        });
        Some(chunks * chunk_bytes)
    }
}

/// The rows that are in at least `needed` of the `chosen` planes of a chunk, which lie `stride` apart.
fn at_least(chunk: &[Plane], stride: usize, chosen: &[usize], needed: u32) -> Plane {
    const HIGH_BITS: usize = MAX_PREFIX.ilog2() as usize;

    match needed {
        0 => Plane::FULL,
        1..=4 => overflows::<0>(chunk, stride, chosen, needed),
        5..=8 => overflows::<1>(chunk, stride, chosen, needed),
        9..=32 => overflows::<3>(chunk, stride, chosen, needed),
        _ => overflows::<HIGH_BITS>(chunk, stride, chosen, needed.min(MAX_PREFIX)),
    }
}

/// Counts in a bit-sliced counter of `HIGH + 2` bits, which starts so that it overflows at `needed`.
fn overflows<const HIGH: usize>(chunk: &[Plane], stride: usize, chosen: &[usize], needed: u32) -> Plane {
    let start = (4_u32 << HIGH) - needed;
    let start_bit = |bit: usize| if start >> bit & 1 == 1 { Plane::FULL } else { Plane::default() };
    let mut ones = start_bit(0);
    let mut twos = start_bit(1);
    let mut higher: [Plane; HIGH] = std::array::from_fn(|bit| start_bit(bit + 2));
    let mut overflowed = Plane::default();

    let empty = Plane::default();
    for four in chosen.chunks(4) {
        let plane = |at: usize| four.get(at).map_or(&empty, |&plane| &chunk[plane * stride]);
        let first = ones.add_two(plane(0), plane(1));
        let second = ones.add_two(plane(2), plane(3));
        let mut carry = twos.add_two(&first, &second);
        for slice in &mut higher {
            carry = slice.add(&carry);
        }
        for (word, carry) in overflowed.0.iter_mut().zip(carry.0) {
            *word |= carry;
        }
    }
    overflowed
}

pub(super) struct Planes {
    jaccard: Jaccard,
    /// By the least size that each can have.
    classes: BTreeMap<u32, SizeClass>,
    max_bytes: usize,
    bytes: usize,
}

impl Planes {
    pub(super) const fn new(jaccard: Jaccard, max_bytes: usize) -> Self {
        Self { jaccard, classes: BTreeMap::new(), max_bytes, bytes: 0 }
    }

    pub(super) fn clear(&mut self) {
        self.classes.clear();
        self.bytes = 0;
    }

    /// Adds a row after all others. Without room for it, its class is of no more use.
    pub(super) fn push(&mut self, row: &Candidate<'_>, slot: u32) {
        let prefix = row.size - self.jaccard.shape(row.size).after_prefix;
        let class = self.classes.entry(class_of(row.size)).or_insert_with(|| SizeClass {
            min_size: row.size,
            max_size: row.size,
            planes: (PLANES_PER_COLUMN * prefix.min(MAX_PREFIX)).next_power_of_two().min(MAX_PLANES),
            blocks: Vec::new(),
            rows: 0,
            is_complete: prefix <= MAX_PREFIX,
        });
        class.min_size = class.min_size.min(row.size);
        class.max_size = class.max_size.max(row.size);

        if class.is_complete && class.blocks.last().is_none_or(Block::is_full) {
            match class.grow(self.max_bytes - self.bytes) {
                Some(bytes) => self.bytes += bytes,
                None => class.is_complete = false,
            }
        }
        if !class.is_complete {
            return;
        }

        let last = class.blocks.len() - 1;
        let Block { chunks, ref slots, .. } = class.blocks[last];
        let chunk = slots.len() / CHUNK_ROWS;
        let at = slots.len() % CHUNK_ROWS;
        for column in row.indexed_columns() {
            let plane = class.plane_of(column) * chunks + chunk;
            class.blocks[last].planes[plane].0[at / 64] |= 1 << (at % 64);
        }
        class.blocks[last].slots.push(slot);
        class.blocks[last].signatures.push(ShortSignature::new(row.signature));
        class.rows += 1;
    }

    /// The classes with all rows whose size allows a pair with a set of this size; `None` if they lack some.
    pub(super) fn partners_of(&self, size: u32) -> Option<impl Iterator<Item = &SizeClass> + Clone> {
        let smallest = self.jaccard.shape(size).after_prefix + 1;
        let largest = size.saturating_add(self.jaccard.max_difference(size));
        let classes = self.classes.range(class_of(smallest)..=largest).map(|(_, class)| class);
        classes.clone().all(|class| class.is_complete).then_some(classes)
    }
}

fn class_of(size: u32) -> u32 {
    let dropped_bits = size.bit_width().saturating_sub(CLASS_BITS);
    size >> dropped_bits << dropped_bits
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_counter_finds_the_rows_that_are_in_enough_planes() {
        // Row r is in the first r planes.
        let plane = |number: usize| {
            let mut plane = Plane::default();
            (number + 1..CHUNK_ROWS).for_each(|row| plane.0[row / 64] |= 1 << (row % 64));
            plane
        };
        let chunk = Vec::from_iter((0..70).map(plane));

        for planes in [0, 1, 5, 38, 70] {
            let chosen = Vec::from_iter((0..planes).rev());
            for needed in 0..75 {
                let expected = (0..CHUNK_ROWS).filter(|&row| row.min(planes) >= needed);
                assert!(
                    at_least(&chunk, 1, &chosen, needed as u32).ones().eq(expected),
                    "{needed} of {planes}"
                );
            }
        }
    }
}
