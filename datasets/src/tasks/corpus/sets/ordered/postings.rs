//! Posting lists that grow within memory that is allocated once.

use foldhash::{HashMap, HashMapExt};

/// A bucket of the hash map, with its control byte.
const BUCKET_BYTES: usize = size_of::<(u32, [List; 2])>() + 1;
/// A list and the blocks that it has outgrown take fewer words than this for each posting.
const WORDS_PER_POSTING: u64 = 4;
/// Offsets have 32 bits.
const MAX_WORDS: usize = 1 << 31;
/// Ends a list of free blocks.
const NO_BLOCK: u32 = u32::MAX;

/// Where in its prefix a row has a column.
#[derive(Debug, Clone, Copy)]
pub(super) enum Tier {
    Core,
    Rest,
}

/// The ascending slots of the rows that have a column, by [`Tier`].
pub(super) struct ColumnLists<'a> {
    pub core: &'a [u32],
    pub rest: &'a [u32],
}

/// Lies in a block of the arena whose size is the next power of two.
#[derive(Debug, Clone, Copy, Default)]
struct List {
    start: u32,
    len: u32,
}

pub(super) struct Postings {
    lists: HashMap<u32, [List; 2]>,
    arena: Arena,
}

impl Postings {
    /// Allocates what so many columns and postings need, but at most `bytes`.
    pub(super) fn new(columns: u64, postings: u64, bytes: usize) -> Self {
        // The standard map fills 7/8 of its buckets, whose number is a power of two.
        let affordable = 1 << (bytes / 5 * 3 / BUCKET_BYTES).max(1).ilog2();
        let buckets = (columns.div_ceil(7) * 8).next_power_of_two().min(affordable) as usize;
        let words_left = bytes.saturating_sub(buckets * BUCKET_BYTES) / size_of::<u32>();
        let words = (WORDS_PER_POSTING * postings).min(words_left.min(MAX_WORDS) as u64) as usize;
        Self {
            lists: HashMap::with_capacity(buckets / 8 * 7),
            arena: Arena { words: Vec::with_capacity(words), free: [NO_BLOCK; _] },
        }
    }

    pub(super) fn clear(&mut self) {
        self.lists.clear();
        self.arena.words.clear();
        self.arena.free.fill(NO_BLOCK);
    }

    #[inline]
    pub(super) fn get(&self, column: u32) -> Option<ColumnLists<'_>> {
        let [core, rest] = self.lists.get(&column)?;
        let slots = |list: &List| &self.arena.words[list.start as usize..][..list.len as usize];
        Some(ColumnLists { core: slots(core), rest: slots(rest) })
    }

    /// Adds a posting, and returns whether there was room for it.
    #[inline]
    pub(super) fn push(&mut self, column: u32, tier: Tier, slot: u32, may_grow: bool) -> bool {
        if self.lists.len() == self.lists.capacity() && !may_grow {
            return false;
        }

        let list = &mut self.lists.entry(column).or_default()[tier as usize];
        if list.len == 0 || list.len.is_power_of_two() {
            let Some(start) = self.arena.allocate((2 * list.len).max(1), may_grow) else {
                return false;
            };
            self.arena.relocate(list, start);
        }
        self.arena.words[(list.start + list.len) as usize] = slot;
        list.len += 1;
        true
    }
}

struct Arena {
    words: Vec<u32>,
    /// The first free block of each size. Its first word leads to the next.
    free: [u32; u32::BITS as usize],
}

impl Arena {
    fn allocate(&mut self, size: u32, may_grow: bool) -> Option<u32> {
        let free = &mut self.free[size.ilog2() as usize];
        if *free != NO_BLOCK {
            return Some(std::mem::replace(free, self.words[*free as usize]));
        }

        let start = self.words.len();
        let end = start + size as usize;
        if end > self.words.capacity() && !may_grow {
            return None;
        }
        self.words.resize(end, 0);
        Some(start as u32)
    }

    /// Moves a list out of the block that it has filled, and frees that.
    fn relocate(&mut self, list: &mut List, start: u32) {
        if list.len > 0 {
            let old = list.start as usize;
            self.words.copy_within(old..old + list.len as usize, start as usize);
            self.words[old] = std::mem::replace(&mut self.free[list.len.ilog2() as usize], list.start);
        }
        list.start = start;
    }
}
