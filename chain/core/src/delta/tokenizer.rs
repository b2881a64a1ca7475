//! Splits a key or value into words: maximal runs of ASCII letters, digits and non-ASCII bytes, which cover UTF-8
//! letters.

use wide::u8x16;

/// Visits the words in their order.
#[inline(always)]
pub(crate) fn for_each_word<'b>(bytes: &'b [u8], mut visit: impl FnMut(&'b [u8])) {
    let (whole, rest) = bytes.as_chunks();
    // Filled up with what is no letter, so that the last word ends.
    let mut last = [0; 64];
    last[..rest.len()].copy_from_slice(rest);
    let (mut begin, mut is_in_word) = (0, false);
    for (start, bytes_here) in (0..).step_by(64).zip(whole.iter().chain([&last])) {
        let letters = letters(bytes_here);
        let after_letters = letters << 1 | u64::from(is_in_word);
        let (mut begins, mut ends) = (letters & !after_letters, !letters & after_letters);
        // Beginnings and ends alternate, so the position that an empty mask gives is never used.
        let take_first = |bits: &mut u64| {
            let position = start + bits.trailing_zeros() as usize;
            *bits &= bits.wrapping_sub(1);
            position
        };
        if !is_in_word {
            begin = take_first(&mut begins);
        }
        while ends != 0 {
            visit(&bytes[begin..take_first(&mut ends)]);
            begin = take_first(&mut begins);
        }
        is_in_word = letters >> 63 == 1;
    }
}

/// A bit for each byte that is a letter in this sense, the first the lowest.
fn letters(bytes: &[u8; 64]) -> u64 {
    let within = |bytes: u8x16, first: u8, last: u8| {
        let above_first = bytes - u8x16::splat(first);
        above_first.min(u8x16::splat(last - first)).simd_eq(above_first)
    };
    bytes.as_chunks().0.iter().rfold(0, |later, &sixteen| {
        let bytes = u8x16::from_array(sixteen);
        let lower_case = bytes | u8x16::splat(0x20);
        let letters = within(bytes, 0x80, 0xff) | within(bytes, b'0', b'9') | within(lower_case, b'a', b'z');
        later << 16 | u64::from(letters.to_bitmask())
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn words_split_at_ascii_punctuation_and_keep_other_letters() {
        assert_eq!(words("a-b:c  É1".as_bytes()), [b"a", b"b", b"c", "É1".as_bytes()]);
        assert!(words(&[0, 1, 2]).is_empty());
    }

    fn words(bytes: &[u8]) -> Vec<&[u8]> {
        let mut words = Vec::new();
        for_each_word(bytes, |word| words.push(word));
        words
    }

    fn is_letter(byte: u8) -> bool {
        !byte.is_ascii() || byte.is_ascii_alphanumeric()
    }

    #[test]
    fn letters_are_told_apart_in_every_place() {
        for first in 0..=u8::MAX {
            let bytes = std::array::from_fn(|place| first.wrapping_add(place as u8));
            let expected = (0..).zip(bytes).map(|(place, byte)| u64::from(is_letter(byte)) << place);
            assert_eq!(letters(&bytes), expected.sum::<u64>(), "{bytes:x?}");
        }
    }

    proptest! {
        #[test]
        fn words_are_what_lies_between_separators(bytes in proptest::collection::vec(
            prop_oneof![2 => any::<u8>(), 1 => Just(b' '), 9 => Just(b'a')], 0..200,
        )) {
            let between = bytes.split(|&byte| !is_letter(byte));
            prop_assert_eq!(words(&bytes), between.filter(|word| !word.is_empty()).collect::<Vec<_>>());
        }
    }
}
