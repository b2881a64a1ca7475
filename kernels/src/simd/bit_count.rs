//! Counts the set bits of packed rows, and the bits in which they differ from a query.

/// A level's way to count bits. [`with_bit_counter!`](super::with_bit_counter) gives it.
pub(crate) trait BitCounter: Copy {
    /// Runs code that is compiled for the level. The closure must be `#[inline(always)]`.
    fn run<T>(self, work: impl FnOnce() -> T) -> T;

    /// [`count`] for four consecutive rows.
    fn count_four<const XOR: bool>(self, rows: &[u8], query: &[u8]) -> [u32; 4];
}

/// The first eight bytes, or as many as there are.
#[inline(always)]
pub(crate) fn word_of(bytes: &[u8]) -> u64 {
    match bytes.first_chunk() {
        Some(word) => u64::from_le_bytes(*word),
        None => bytes.iter().rfold(0, |word, &byte| word << 8 | u64::from(byte)),
    }
}

#[inline(always)]
pub(crate) fn count_ones(row: &[u8]) -> u32 {
    count::<false>(row, row)
}

/// The set bits of `a`, or with `XOR` those in which it differs from `b`.
#[inline(always)]
pub(crate) fn count<const XOR: bool>(a: &[u8], b: &[u8]) -> u32 {
    let combine = |a: u64, b: u64| if XOR { a ^ b } else { a };
    let mut count = 0;
    let tail = a.len() % 8;
    for (a, b) in a.as_chunks::<8>().0.iter().zip(b.as_chunks::<8>().0) {
        count += u64::from(combine(word_of(a), word_of(b)).count_ones());
    }

    if tail > 0 {
        // The last eight bytes, without those that are counted already.
        let start = a.len().saturating_sub(8);
        let last = combine(word_of(&a[start..]), word_of(&b[start..]));
        let counted_bytes = a.len() - tail - start;
        count += u64::from((last >> (8 * counted_bytes)).count_ones());
    }
    count as u32
}

#[inline(always)]
pub(super) fn four_rows(rows: &[u8], width: usize) -> [&[u8]; 4] {
    let row = |at: usize| &rows[at * width..][..width];
    [row(0), row(1), row(2), row(3)]
}

/// The same as [`set_bits`](crate::platform::bits::set_bits) with a known length, so that a vector is extended without
/// a check for each item.
#[inline(always)]
pub(crate) fn counted_bits(mut mask: u64) -> impl Iterator<Item = usize> {
    (0..mask.count_ones()).map(move |_| {
        let position = mask.trailing_zeros() as usize;
        mask &= mask - 1;
        position
    })
}

/// A bit for each of at most 64 items that passes a test. Filtering by it takes no unpredictable branch for each item,
/// and no load waits for the address of a store.
#[inline(always)]
pub(crate) fn mask_of<T>(items: &[T], passes: impl Fn(&T) -> bool) -> u64 {
    items.iter().rfold(0, |mask, item| 2 * mask + u64::from(passes(item)))
}
