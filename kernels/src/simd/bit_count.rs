//! Counts the set bits of packed rows, and the bits in which they differ from a query.

use crate::platform::isa::Level;

/// The most vectors whose counts can be added up in bytes: 31 · 8 < 256.
#[cfg(target_arch = "x86_64")]
const MAX_VECTORS: usize = 31;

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

/// [`count`] for four consecutive rows.
#[inline(always)]
#[cfg_attr(not(target_arch = "x86_64"), expect(unused_variables, reason = "only x86-64 has two versions"))]
pub(crate) fn count_four<const XOR: bool>(level: Option<Level>, rows: &[u8], query: &[u8]) -> [u32; 4] {
    let row = |at: usize| &rows[at * query.len()..][..query.len()];

    #[cfg(target_arch = "x86_64")]
    if let Some(simd) = level.map(Level::avx2)
        && let (vectors, []) = query.as_chunks::<32>()
        && vectors.len() <= MAX_VECTORS
    {
        use bytemuck::cast;
        // Looks up the count of each half byte (Muła, Kurz and Lemire, 2018).
        let avx2 = simd.avx2;
        let table = cast([[0_u8, 1, 1, 2, 1, 2, 2, 3, 1, 2, 2, 3, 2, 3, 3, 4]; 2]);
        let zero = cast([0_u8; 32]);
        let nibble_mask = cast([15_u8; 32]);
        let mut sums = [zero; 4];
        for (at, sum) in sums.iter_mut().enumerate() {
            for (&bits, &other) in row(at).as_chunks::<32>().0.iter().zip(vectors) {
                let bits = if XOR { avx2._mm256_xor_si256(cast(bits), cast(other)) } else { cast(bits) };
                for half in [bits, avx2._mm256_srli_epi16::<4>(bits)] {
                    let counts = avx2._mm256_shuffle_epi8(table, avx2._mm256_and_si256(half, nibble_mask));
                    *sum = avx2._mm256_add_epi8(*sum, counts);
                }
            }
            *sum = avx2._mm256_sad_epu8(*sum, zero);
        }

        // Each row has four partial sums. Add them up for all rows at once.
        let packed = avx2._mm256_packus_epi32(
            avx2._mm256_packus_epi32(sums[0], sums[1]),
            avx2._mm256_packus_epi32(sums[2], sums[3]),
        );
        let [low, high] = cast::<_, [_; 2]>(avx2._mm256_madd_epi16(packed, cast([1_i16; 16])));
        return cast(simd.sse2._mm_add_epi32(low, high));
    }

    [
        count::<XOR>(row(0), query),
        count::<XOR>(row(1), query),
        count::<XOR>(row(2), query),
        count::<XOR>(row(3), query),
    ]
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
