//! A set of a part's rows, one bit each.

#[derive(Debug, Clone)]
pub(super) struct Mask {
    /// The bits after the last row are zero.
    words: Vec<u64>,
    rows: usize,
}

impl Mask {
    pub(super) fn none(rows: usize) -> Self {
        Self { words: vec![0; rows.div_ceil(64)], rows }
    }

    pub(super) fn set(&mut self, row: usize) {
        self.words[row / 64] |= 1 << (row % 64);
    }

    pub(super) fn has(&self, row: usize) -> bool {
        self.words[row / 64] >> (row % 64) & 1 == 1
    }

    pub(super) fn len(&self) -> usize {
        self.words.iter().map(|word| word.count_ones() as usize).sum()
    }

    pub(super) fn not(mut self) -> Self {
        self.words.iter_mut().for_each(|word| *word = !*word);
        self.words
            .last_mut()
            .into_iter()
            .for_each(|last| *last &= u64::MAX >> (self.rows.wrapping_neg() % 64));
        self
    }

    pub(super) fn and(mut self, other: &Self) -> Self {
        self.words.iter_mut().zip(&other.words).for_each(|(word, other)| *word &= other);
        self
    }

    /// The empty set of the same part.
    pub(super) fn cleared(&self) -> Self {
        Self::none(self.rows)
    }

    pub(super) fn retain(&mut self, mut keeps: impl FnMut(usize) -> bool) {
        for (first, word) in (0..).step_by(64).zip(&mut self.words) {
            *word = bits(*word).fold(0, |kept, bit| kept | u64::from(keeps(first + bit)) << bit);
        }
    }

    /// Ascending.
    pub(super) fn rows(&self) -> impl Iterator<Item = usize> {
        (0..).step_by(64).zip(&self.words).flat_map(|(first, &word)| bits(word).map(move |bit| first + bit))
    }
}

fn bits(word: u64) -> impl Iterator<Item = usize> {
    let rest = |&word: &u64| Some(word & word.wrapping_sub(1));
    std::iter::successors(Some(word), rest)
        .take_while(|&word| word != 0)
        .map(|word| word.trailing_zeros() as usize)
}
