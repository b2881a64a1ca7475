//! A text as only its letters and digits, so that neither case, punctuation nor spacing tells two texts apart.

use super::character::Properties;
use super::folding::fold_into;

/// Zeros after the letters, so that this many bytes can be read from any of them on.
pub(crate) const PADDING: usize = 16;
/// A buffer that one text has made larger than this is given back.
const RETAINED_BYTES: usize = 1 << 20;

const IS_ALPHANUMERIC: [bool; 128] = {
    let mut table = [false; 128];
    let mut byte = 0_u8;
    while byte < 128 {
        table[byte as usize] = byte.is_ascii_alphanumeric();
        byte += 1;
    }
    table
};

/// One thread's buffers, which hold the last text that was read.
#[derive(Debug, Default)]
pub(crate) struct Letters {
    folded: String,
    /// Both only grow, and have room for any text of the length so far.
    bytes: Vec<u8>,
    starts: Vec<usize>,
    len: usize,
    words: usize,
}

impl Letters {
    /// A word is a run of letters, digits and marks, or one character of a script without spaces.
    pub(crate) fn read(&mut self, text: &str) {
        if self.bytes.len() > RETAINED_BYTES.max(4 * text.len()) {
            *self = Self::default();
        }
        fold_into(text, &mut self.folded);
        let text = self.folded.as_str();
        if self.bytes.len() < text.len() + PADDING {
            self.bytes.resize(text.len() + PADDING, 0);
            // A word takes two bytes or more, with what parts it from the next.
            self.starts.resize(text.len() / 2 + 2, 0);
        }

        let bytes = self.bytes.as_mut_slice();
        let starts = self.starts.as_mut_slice();
        let mut len = 0;
        let mut words = 0;
        let mut is_in_word = false;
        let mut is_after_unspaced = false;
        let mut at = 0;
        while let Some(&byte) = text.as_bytes().get(at) {
            if byte.is_ascii() {
                // The ends of words cannot be predicted, so no branch depends on them.
                let is_letter = IS_ALPHANUMERIC[usize::from(byte)];
                bytes[len] = byte;
                starts[words] = len;
                words += usize::from(is_letter & !is_in_word);
                len += usize::from(is_letter);
                is_in_word = is_letter;
                is_after_unspaced = false;
                at += 1;
                continue;
            }

            let Some(c) = text[at..].chars().next() else { break };
            let properties = Properties::of(c);
            at += c.len_utf8();
            if !properties.continues_word() {
                is_in_word = false;
                is_after_unspaced = false;
                continue;
            }
            if !(properties.is_mark() && is_after_unspaced) {
                starts[words] = len;
                words += usize::from(!is_in_word || properties.is_unspaced());
                is_after_unspaced = properties.is_unspaced();
                is_in_word = !is_after_unspaced;
            }
            len += c.encode_utf8(&mut bytes[len..]).len();
        }

        starts[words] = len;
        bytes[len..][..PADDING].fill(0);
        self.len = len;
        self.words = words;
    }

    /// The folded letters in UTF-8.
    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes[..self.len]
    }

    /// The same with their [`PADDING`].
    pub(crate) fn padded_bytes(&self) -> &[u8] {
        &self.bytes[..self.len + PADDING]
    }

    /// Where each word begins among the letters, and where the last ends.
    pub(crate) fn bounds(&self) -> &[usize] {
        &self.starts[..=self.words]
    }
}

/// Whether a word of [`Letters`] is a character of a script without spaces.
pub(crate) fn is_unspaced_word(word: &[u8]) -> bool {
    let first = word.utf8_chunks().next().and_then(|chunk| chunk.valid().chars().next());
    first.is_some_and(|c| Properties::of(c).is_unspaced())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(text: &str) -> Vec<String> {
        let mut letters = Letters::default();
        letters.read(text);
        let word =
            |bounds: &[usize]| String::from_utf8(letters.bytes()[bounds[0]..bounds[1]].to_vec()).unwrap();
        letters.bounds().windows(2).map(word).collect()
    }

    #[test]
    fn only_folded_letters_and_digits_stay() {
        assert_eq!(words("  Don’t add $12+7, MÜLLER!"), ["don", "t", "add", "12", "7", "müller"]);
        assert_eq!(words("a水b木c ที่"), ["a", "水", "b", "木", "c", "ที่"]);
        assert_eq!(words("a b c"), ["a", "b", "c"]);
        assert!(words("?! ").is_empty());
    }
}
