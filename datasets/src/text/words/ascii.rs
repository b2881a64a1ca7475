//! Finds plain ASCII words with bit masks, 64 bytes at a time, and says where the full rules must take over.

use wide::u8x16;

use super::splitting::WordVisitor;
use super::symbols::symbol_at;

const LANES: usize = 16;
/// A mask has one bit for each byte of a window.
const WINDOW: usize = 64;
const LOWERCASE_BIT: u8 = 0x20;

/// The number of bytes before the first that is not ASCII.
#[inline]
pub(super) fn ascii_prefix_len(bytes: &[u8]) -> usize {
    let (chunks, tail) = bytes.as_chunks::<LANES>();
    for (index, &chunk) in chunks.iter().enumerate() {
        let high_bits = u8x16::from_array(chunk).simd_gt(u8x16::splat(0x7F)).to_bitmask();
        if high_bits != 0 {
            return index * LANES + high_bits.trailing_zeros() as usize;
        }
    }
    chunks.len() * LANES + tail.iter().take_while(|byte| byte.is_ascii()).count()
}

/// Visits the words from `at` on, while they are ASCII symbols or mere runs of ASCII letters and digits. Returns where
/// it stopped. Neither that position nor `at` lies within such a run.
#[inline]
pub(super) fn scan_plain_words(text: &str, mut at: usize, visitor: &mut impl WordVisitor) -> usize {
    while at < text.len() {
        let masks = Masks::of(&text.as_bytes()[at..]);
        let inside = masks.letters | masks.digits;
        let obstacles = masks.obstacles();
        let before_obstacles = obstacles.wrapping_sub(1) & !obstacles;

        let mut starts = inside & !(inside << 1);
        let mut ends = !inside & (inside << 1) & before_obstacles;
        let mut symbols = masks.symbols;
        while ends != 0 {
            let start = starts.trailing_zeros() as usize;
            visit_symbols_before(start, &mut symbols, text, at, visitor);
            visitor.ascii_word(text, at + start..at + ends.trailing_zeros() as usize);
            starts &= starts.wrapping_sub(1);
            ends &= ends - 1;
        }

        // A word that has not ended begins the next window, unless it fills this one.
        let done = (starts | obstacles).trailing_zeros() as usize;
        visit_symbols_before(done, &mut symbols, text, at, visitor);
        at += done;
        if obstacles != 0 || done == 0 {
            return at;
        }
    }
    text.len()
}

/// Takes the bits below `end` from the `symbols` of the window at the offset `window`, and visits their words.
#[inline]
fn visit_symbols_before(
    end: usize,
    symbols: &mut u64,
    text: &str,
    window: usize,
    visitor: &mut impl WordVisitor,
) {
    while (symbols.trailing_zeros() as usize) < end {
        if let Some(word) = symbol_at(text, window + symbols.trailing_zeros() as usize) {
            visitor.word(word);
        }
        *symbols &= *symbols - 1;
    }
}

/// The classes of a window's bytes. The lowest bit stands for the first byte.
#[derive(Default)]
struct Masks {
    letters: u64,
    digits: u64,
    dots: u64,
    /// `+` and `#`.
    signs: u64,
    /// All bytes that may be a symbol.
    symbols: u64,
    non_ascii: u64,
}

impl Masks {
    /// The window at the start of a text. Spaces follow a text that is too short.
    #[inline]
    fn of(text: &[u8]) -> Self {
        let mut padded;
        let window = if let Some(window) = text.first_chunk() {
            window
        } else {
            padded = [b' '; WINDOW];
            padded[..text.len()].copy_from_slice(text);
            &padded
        };

        let mut masks = Self::default();
        for (index, &chunk) in window.as_chunks::<LANES>().0.iter().enumerate() {
            let bytes = u8x16::from_array(chunk);
            let bits = |lanes: u8x16| u64::from(lanes.to_bitmask()) << (index * LANES);
            let equal = |byte| bytes.simd_eq(u8x16::splat(byte));
            masks.letters |= bits(within(bytes | u8x16::splat(LOWERCASE_BIT), b'a', b'z'));
            masks.digits |= bits(within(bytes, b'0', b'9'));
            masks.dots |= bits(equal(b'.'));
            masks.signs |= bits(equal(b'+') | equal(b'#'));
            let operators = within(bytes, b'*', b'+') | within(bytes, b'<', b'>') | equal(b'-') | equal(b'/');
            masks.symbols |=
                bits(operators | within(bytes, b'$', b'%') | equal(b'!') | equal(b'(') | equal(b'^'));
            masks.non_ascii |= bits(bytes.simd_gt(u8x16::splat(0x7F)));
        }
        masks
    }

    /// The bytes besides ASCII letters and digits that may belong to a word, or join two.
    #[inline]
    const fn obstacles(&self) -> u64 {
        let inside = self.letters | self.digits;
        let after_letter = self.letters << 1;
        let after_single_letter = after_letter & !(inside << 2);
        let before_longer_word = (inside >> 1) & (inside >> 2);
        self.non_ascii | (self.signs & after_letter) | (self.dots & after_single_letter & !before_longer_word)
    }
}

#[inline]
fn within(bytes: u8x16, first: u8, last: u8) -> u8x16 {
    let offsets = bytes - u8x16::splat(first);
    offsets.min(u8x16::splat(last - first)).simd_eq(offsets)
}
